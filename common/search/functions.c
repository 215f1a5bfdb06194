/* The functions of expressions: mathematics, strings, times and distances. Strings are bytes, and times are
 * seconds since 1970 in UTC. As in RediSearch, a wrong argument makes a mathematical function give NaN, a
 * time function null, and most string functions an error. */
#include "common/search/functions.h"
#include "common/base/num.h"
#include <math.h>
#include <time.h>

#define ROW_BYTES_MAX       ((size_t)16 << 20) /* that functions make, or compare repeatedly, for one row */
#define SPLIT_ITEMS_MAX     1024
#define TIME_CHARS_MAX      1024
#define TIME_SECONDS_MAX    1e16 /* the year still fits an int */
#define EARTH_RADIUS_METERS 6372797.560856

static struct slice text_arg(const struct search_call *call, unsigned index) {
    return search_value_slice(call->args[index]);
}

static bool give_number(struct search_call *call, double number) {
    call->result = search_value_number(number);
    return true;
}

static bool give_text(struct search_call *call, const char *bytes, size_t len) {
    call->result = search_value_string((struct slice){bytes, len});
    return true;
}

static bool has_room(struct search_call *call, size_t bytes) {
    return call->scratch->bytes + bytes <= ROW_BYTES_MAX ||
           search_refuse(call->error, "Function '%s' exceeds the limit of %zu MB for one row",
                         call->function->name, ROW_BYTES_MAX >> 20);
}

static bool give_copy(struct search_call *call, struct slice text) {
    return has_room(call, text.len) && give_text(call, search_arena_copy(call->scratch, text).ptr, text.len);
}

/* --- numbers --- */

static bool run_math(struct search_call *call) {
    double number;
    return give_number(
        call, search_value_to_number(call->args[0], &number) ? call->function->of_number(number) : NAN);
}

/* For the functions that change at most the sign of an integer. */
static bool run_exact_math(struct search_call *call) {
    struct search_value exact;
    if (!search_value_to_exact(call->args[0], &exact) || !exact.remainder) return run_math(call);
    call->result = search_value_number(call->function->of_number(exact.number));
    call->result.remainder =
        (int16_t)(call->result.number == exact.number ? exact.remainder : -exact.remainder);
    return true;
}

static bool run_to_number(struct search_call *call) {
    if (search_value_to_exact(call->args[0], &call->result)) return true;
    struct slice text = call->args[0].kind == SEARCH_VALUE_STRING ? text_arg(call, 0) : SLICE("(null)");
    return search_refuse(call->error, "to_number: cannot convert string '%.*s'", SEARCH_QUOTED(text));
}

static bool run_exists(struct search_call *call) {
    return give_number(call, call->args[0].kind != SEARCH_VALUE_MISSING);
}

/* The parser adds the terms as the last argument. */
static bool run_matched_terms(struct search_call *call) {
    double most;
    if (!search_value_to_number(call->args[0], &most) || !(most >= 1 && most <= 100)) most = 100;
    struct search_value terms = call->args[call->count - 1];
    if (terms.kind == SEARCH_VALUE_ARRAY && terms.len)
        call->result = search_value_array(terms.items, (size_t)fmin(most, terms.len));
    return true;
}

/* --- strings --- */

static struct slice as_text(struct search_value value, char digits[SEARCH_NUMBER_CHARS_MAX]) {
    if (value.kind == SEARCH_VALUE_NUMBER) return search_format_number(digits, value);
    return value.kind == SEARCH_VALUE_STRING ? search_value_slice(value) : SLICE("");
}

static bool run_to_str(struct search_call *call) {
    char digits[SEARCH_NUMBER_CHARS_MAX];
    return give_copy(call, as_text(call->args[0], digits));
}

/* Changes the case of the 26 letters from `first` on. */
static bool change_case(struct search_call *call, char first) {
    if (call->args[0].kind != SEARCH_VALUE_STRING) return true;
    struct slice text = text_arg(call, 0);
    if (!has_room(call, text.len)) return false;
    char *changed = search_arena_alloc(call->scratch, text.len);
    for (size_t i = 0; i < text.len; i++)
        changed[i] = (char)(text.ptr[i] ^ ((unsigned)(text.ptr[i] - first) < 26 ? 0x20 : 0));
    return give_text(call, changed, text.len);
}

static bool run_lower(struct search_call *call) {
    return change_case(call, 'A');
}

static bool run_upper(struct search_call *call) {
    return change_case(call, 'a');
}

/* A position within `len` bytes. A negative one counts from the end. */
static size_t position_within(double position, size_t len) {
    position = trunc(position);
    return (size_t)fmin(fmax(position < 0 ? position + (double)len : position, 0), (double)len);
}

static bool run_substr(struct search_call *call) {
    struct slice text = text_arg(call, 0);
    /* In RediSearch an offset before the beginning gives nothing. */
    if (trunc(call->args[1].number) < -(double)text.len) return give_text(call, "", 0);
    size_t offset = position_within(call->args[1].number, text.len);
    return give_text(call, text.ptr + offset, position_within(call->args[2].number, text.len - offset));
}

static bool run_strlen(struct search_call *call) {
    return give_number(call, call->args[0].len);
}

static bool run_startswith(struct search_call *call) {
    struct slice text = text_arg(call, 0), prefix = text_arg(call, 1);
    return give_number(call, text.len >= prefix.len && memcmp(text.ptr, prefix.ptr, prefix.len) == 0);
}

static bool run_contains(struct search_call *call) {
    struct slice text = text_arg(call, 0), part = text_arg(call, 1);
    if (!part.len) return give_number(call, (double)text.len + 1);
    size_t count = 0;
    const char *end = text.ptr + text.len;
    /* Occurrences may overlap, so without a limit the work could be quadratic. */
    for (const char *at = text.ptr; (at = memmem(at, (size_t)(end - at), part.ptr, part.len)); at++)
        if (!has_room(call, ++count * part.len)) return false;
    return give_number(call, (double)count);
}

/* Measures the result of format(), and writes it unless `out` is NULL. */
static bool expand_format(struct search_call *call, char *out, size_t *len) {
    struct slice format = text_arg(call, 0);
    unsigned next = 1;
    *len = 0;
    for (size_t i = 0; i < format.len; i++) {
        char digits[SEARCH_NUMBER_CHARS_MAX];
        struct slice piece = {format.ptr + i, 1};
        if (format.ptr[i] == '%') {
            if (++i == format.len) return search_refuse(call->error, "Bad format string!");
            if (format.ptr[i] != '%') {
                if (next == call->count) return search_refuse(call->error, "Not enough arguments for format");
                if (format.ptr[i] != 's')
                    return search_refuse(call->error, "Unknown format specifier passed");
                struct search_value value = call->args[next++];
                piece = search_value_is_absent(value) ? SLICE("(null)") : as_text(value, digits);
            }
        }
        if (out) memcpy(out + *len, piece.ptr, piece.len);
        *len += piece.len;
    }
    return true;
}

static bool run_format(struct search_call *call) {
    size_t len;
    if (!has_room(call, call->args[0].len) || !expand_format(call, NULL, &len) || !has_room(call, len))
        return false;
    char *text = search_arena_alloc(call->scratch, len);
    return expand_format(call, text, &len) && give_text(call, text, len);
}

static void mark_bytes(bool set[256], struct slice bytes) {
    for (size_t i = 0; i < bytes.len; i++)
        set[(uint8_t)bytes.ptr[i]] = true;
}

static bool run_split(struct search_call *call) {
    struct slice text = text_arg(call, 0);
    if (!has_room(call, text.len)) return false;
    bool separates[256] = {0}, is_stripped[256] = {0};
    mark_bytes(separates, call->count > 1 ? text_arg(call, 1) : SLICE(","));
    mark_bytes(is_stripped, call->count > 2 ? text_arg(call, 2) : SLICE(" "));
    struct search_value *items = NULL;
    size_t count = 0;
    for (size_t at = 0; at < text.len; at++) {
        size_t from = at;
        while (at < text.len && !separates[(uint8_t)text.ptr[at]])
            at++;
        size_t to = at;
        while (from < to && is_stripped[(uint8_t)text.ptr[from]])
            from++;
        while (from < to && is_stripped[(uint8_t)text.ptr[to - 1]])
            to--;
        if (from == to) continue;
        if (count == SPLIT_ITEMS_MAX)
            return search_refuse(call->error, "Function 'split' exceeds the limit of %d items",
                                 SPLIT_ITEMS_MAX);
        *SEARCH_APPEND(call->scratch, items, count) =
            search_value_string((struct slice){text.ptr + from, to - from});
    }
    call->result = search_value_array(items, count);
    return true;
}

/* --- times --- */

static struct tm calendar(double seconds) {
    time_t whole = (time_t)seconds;
    struct tm parts = {0};
    gmtime_r(&whole, &parts);
    return parts;
}

static double start_of_minute(double seconds) {
    return seconds - fmod(seconds, 60);
}
static double start_of_hour(double seconds) {
    return seconds - fmod(seconds, 3600);
}
static double start_of_day(double seconds) {
    return seconds - fmod(seconds, 86400);
}
static double start_of_month(double seconds) {
    return start_of_day(seconds) - 86400.0 * (calendar(seconds).tm_mday - 1);
}
static double day_of_week(double seconds) {
    return calendar(seconds).tm_wday;
}
static double day_of_month(double seconds) {
    return calendar(seconds).tm_mday;
}
static double day_of_year(double seconds) {
    return calendar(seconds).tm_yday;
}
static double month_of_year(double seconds) {
    return calendar(seconds).tm_mon;
}
static double year_of(double seconds) {
    return calendar(seconds).tm_year + 1900;
}

static bool run_calendar(struct search_call *call) {
    double seconds;
    if (!search_value_to_number(call->args[0], &seconds) || !(seconds >= 0 && seconds < TIME_SECONDS_MAX))
        return true;
    return give_number(call, call->function->of_number(seconds));
}

/* A string argument with a terminator, for the C library. */
static bool time_text_arg(struct search_call *call, unsigned index, const char **text) {
    if (call->args[index].len >= TIME_CHARS_MAX) return false;
    *text = search_arena_copy(call->scratch, text_arg(call, index)).ptr;
    return true;
}

/* Replaces each %s by its number, because strftime would take the calendar time for a local one. */
static void expand_seconds(const char *format, long long seconds, struct buf *out) {
    while (*format) {
        size_t last = *format == '%' ? 1 + strspn(format + 1, "_-^#0123456789EO") : 0;
        size_t len = last + (format[last] != 0);
        if (last && format[last] == 's')
            buf_printf(out, "%lld", seconds);
        else
            buf_append(out, format, len);
        format += len;
    }
}

static bool run_timefmt(struct search_call *call) {
    double seconds;
    const char *format = "%FT%TZ";
    if (!search_value_to_number(call->args[0], &seconds) || !(fabs(seconds) < TIME_SECONDS_MAX)) return true;
    if (call->count > 1 && !time_text_arg(call, 1, &format)) return true;
    struct tm parts = calendar(seconds);
    char text[TIME_CHARS_MAX];
    struct buf expanded = {0};
    expand_seconds(format, (long long)seconds, &expanded);
    size_t len = strftime(text, sizeof(text), buf_cstr(&expanded), &parts);
    buf_deinit(&expanded);
    return !len || give_copy(call, (struct slice){text, len});
}

static bool run_parsetime(struct search_call *call) {
    const char *text, *format;
    struct tm parts = {0};
    if (!time_text_arg(call, 0, &text) || !time_text_arg(call, 1, &format) || !strptime(text, format, &parts))
        return true;
    long offset = parts.tm_gmtoff; /* from %z, or from %s, which yields a local time; timegm clears it */
    return give_number(call, (double)(timegm(&parts) - offset));
}

/* --- distances --- */

/* Reads a point in radians from the arguments at `*next`: two numbers, or "longitude,latitude". */
static bool take_point(const struct search_call *call, unsigned *next, double *longitude, double *latitude) {
    if (*next == call->count) return false;
    struct search_value first = call->args[(*next)++];
    if (search_value_to_number(first, longitude)) {
        if (*next == call->count || !search_value_to_number(call->args[(*next)++], latitude)) return false;
    } else {
        if (first.kind != SEARCH_VALUE_STRING) return false;
        size_t end = 0;
        while (end < first.len && first.bytes[end] != ',' && first.bytes[end] != ' ')
            end++;
        size_t second = end;
        while (second < first.len && (first.bytes[second] == ',' || first.bytes[second] == ' '))
            second++;
        if (!num_parse_double(first.bytes, end, longitude) ||
            !num_parse_double(first.bytes + second, first.len - second, latitude))
            return false;
    }
    *longitude *= M_PI / 180;
    *latitude *= M_PI / 180;
    return true;
}

/* The haversine formula, rounded to centimetres. */
static bool run_geodistance(struct search_call *call) {
    double longitude[2], latitude[2];
    unsigned next = 0;
    for (int i = 0; i < 2; i++)
        if (!take_point(call, &next, &longitude[i], &latitude[i])) return give_number(call, NAN);
    if (next != call->count) return give_number(call, NAN);
    double north = sin((latitude[1] - latitude[0]) / 2), east = sin((longitude[1] - longitude[0]) / 2);
    double angle = 2 * asin(sqrt(north * north + cos(latitude[0]) * cos(latitude[1]) * east * east));
    return give_number(call, round(angle * EARTH_RADIUS_METERS * 100) / 100);
}

static const struct search_function functions[] = {
    {"abs", 1, 1, "", run_exact_math, .of_number = fabs},
    {"ceil", 1, 1, "", run_exact_math, .of_number = ceil},
    {"exp", 1, 1, "", run_math, .of_number = exp},
    {"floor", 1, 1, "", run_exact_math, .of_number = floor},
    {"log", 1, 1, "", run_math, .of_number = log},
    {"log2", 1, 1, "", run_math, .of_number = log2},
    {"sqrt", 1, 1, "", run_math, .of_number = sqrt},
    {"to_number", 1, 1, "", .run = run_to_number},
    {"exists", 1, 1, "", run_exists, .form = SEARCH_FORM_EXISTS},
    {"case", 3, 3, "", .form = SEARCH_FORM_CASE},
    {"matched_terms", 0, 1, "", run_matched_terms, .form = SEARCH_FORM_MATCHED_TERMS},
    {"to_str", 1, 1, "", .run = run_to_str},
    {"lower", 1, 1, "", .run = run_lower},
    {"upper", 1, 1, "", .run = run_upper},
    {"substr", 3, 3, "snn", .run = run_substr},
    {"strlen", 1, 1, "s", .run = run_strlen},
    {"startswith", 2, 2, "ss", .run = run_startswith},
    {"contains", 2, 2, "ss", .run = run_contains},
    {"format", 1, UINT16_MAX, "s", .run = run_format},
    {"split", 1, 3, "sss", .run = run_split},
    {"minute", 1, 1, "", run_calendar, .of_number = start_of_minute},
    {"hour", 1, 1, "", run_calendar, .of_number = start_of_hour},
    {"day", 1, 1, "", run_calendar, .of_number = start_of_day},
    {"month", 1, 1, "", run_calendar, .of_number = start_of_month},
    {"dayofweek", 1, 1, "", run_calendar, .of_number = day_of_week},
    {"dayofmonth", 1, 1, "", run_calendar, .of_number = day_of_month},
    {"dayofyear", 1, 1, "", run_calendar, .of_number = day_of_year},
    {"monthofyear", 1, 1, "", run_calendar, .of_number = month_of_year},
    {"year", 1, 1, "", run_calendar, .of_number = year_of},
    {"timefmt", 1, 2, "?s", .run = run_timefmt},
    {"parsetime", 2, 2, "ss", .run = run_parsetime},
    {"geodistance", 2, 4, "", .run = run_geodistance},
};

const struct search_function *search_function_find(struct slice name) {
    for (size_t i = 0; i < sizeof(functions) / sizeof(*functions); i++)
        if (slice_is(name, functions[i].name)) return &functions[i];
    return NULL;
}

bool search_function_call(struct search_call *call) {
    const char *types = call->function->types;
    for (unsigned i = 0; i < call->count && types[i]; i++) {
        bool wants_string = types[i] == 's';
        if (types[i] != '?' &&
            call->args[i].kind != (wants_string ? SEARCH_VALUE_STRING : SEARCH_VALUE_NUMBER))
            return search_refuse(call->error, "Invalid type for argument %u in function '%s'. Expected %s", i,
                                 call->function->name, wants_string ? "string" : "number");
    }
    call->result = SEARCH_NULL;
    return call->function->run(call);
}
