/* See moment_text.h. */
#include "ctl/backup/moment_text.h"
#include "common/backup/moments.h"
#include "common/base/num.h"
#include <time.h>

#define UNIX_TIME_DIGITS 10

/* These return what follows, or NULL. */
static const char *read_time_of_day(const char *text, struct tm *parts) {
    parts->tm_sec = 0;
    const char *end = strptime(text, "%H:%M", parts);
    if (end == NULL || *end != ':') return end;
    end = strptime(end, ":%S", parts);
    return end && (*end == '.' || *end == ',') ? end + 1 + strspn(end + 1, "0123456789") : end;
}

static const char *read_date_and_time(const char *text, struct tm *parts) {
    const char *end = strptime(text, "%Y-%m-%d", parts);
    return end && (*end == 'T' || *end == ' ') ? read_time_of_day(end + 1, parts) : NULL;
}

/* Returns -1 for a day that does not exist, and for an hour that daylight saving time skips. */
static int64_t seconds_of(struct tm parts, bool is_local) {
    struct tm normal = parts;
    normal.tm_isdst = -1;
    time_t seconds = is_local ? mktime(&normal) : timegm(&normal);
    return normal.tm_mday == parts.tm_mday && normal.tm_hour == parts.tm_hour ? seconds : -1;
}

static int64_t parse_date_and_time(const char *text) {
    struct tm parts = {0}, zone = {0};
    const char *end = read_date_and_time(text, &parts);
    if (end == NULL) return -1;
    if (*end == '\0') return seconds_of(parts, true);
    end = strptime(end, "%z", &zone);
    int64_t seconds = seconds_of(parts, false);
    return end && *end == '\0' && seconds >= 0 ? seconds - zone.tm_gmtoff : -1;
}

static int64_t parse_time_of_day(const char *text, int64_t now) {
    struct tm parts;
    localtime_r(&(time_t){now}, &parts);
    const char *end = read_time_of_day(text, &parts);
    if (end == NULL || *end != '\0') return -1;
    if (seconds_of(parts, true) <= now) return seconds_of(parts, true);
    parts.tm_mday--;
    parts.tm_isdst = -1;
    return mktime(&parts);
}

bool moment_parse(const char *text, int64_t now, int64_t *moment) {
    int64_t span_s;
    tzset();
    if (span_parse(slice_of(text), &span_s))
        *moment = now - span_s;
    else if (strlen(text) != UNIX_TIME_DIGITS || !num_parse_int64(text, UNIX_TIME_DIGITS, moment))
        *moment = strchr(text, '-') ? parse_date_and_time(text) : parse_time_of_day(text, now);
    return *moment > 0;
}

struct moment_text moment_text(int64_t moment) {
    struct moment_text out = {""};
    struct tm parts;
    tzset();
    if (localtime_r(&(time_t){moment}, &parts) == NULL) return out;
    size_t len = strftime(out.text, sizeof(out.text) - 1, parts.tm_gmtoff ? "%FT%T%z" : "%FT%TZ", &parts);
    if (parts.tm_gmtoff == 0 || len == 0) return out;
    memmove(out.text + len - 1, out.text + len - 2, 3);
    out.text[len - 2] = ':';
    return out;
}
