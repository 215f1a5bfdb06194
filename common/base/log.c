/* One line per call:  26:M 22 Nov 2026 11:00:00.123 * Ready to accept connections
 *                     pid role  local time          sign text
 *
 * or with log-format:  pid=26 role=primary timestamp="…" level=notice message="Ready to accept connections"
 *                      {"pid":26,"role":"primary","timestamp":"…","level":"notice","message":"Ready …"}
 *
 * A line is built on the stack and written by one write(2), so that lines of several threads and processes do
 * not mix.
 *
 * localtime takes a process-wide lock and may read the zone file. Zones change their offset only at full
 * quarters of an hour, so each thread asks once per quarter and computes the rest. */
#include "common/base/clock.h"
#include "common/base/log_int.h"
#include "common/base/split.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#define TEXT_BYTES_MAX 1024
#define TIME_BYTES_MAX 96
#define QUARTER_S      900
#define DAY_S          86400

struct logger log_default = {.level = LOG_LEVEL_NOTICE, .role = 'M'};

static const char level_sign[] = {
    [LOG_LEVEL_DEBUG] = '.', [LOG_LEVEL_VERBOSE] = '-', [LOG_LEVEL_NOTICE] = '*', [LOG_LEVEL_WARNING] = '#'};
static const int level_priority[] = {[LOG_LEVEL_DEBUG] = LOG_DEBUG,
                                     [LOG_LEVEL_VERBOSE] = LOG_INFO,
                                     [LOG_LEVEL_NOTICE] = LOG_NOTICE,
                                     [LOG_LEVEL_WARNING] = LOG_WARNING};

static int64_t zone_offset_s(int64_t now_s) {
    static _Thread_local int64_t quarter = INT64_MIN, offset_s;
    if (now_s / QUARTER_S != quarter) {
        time_t t = (time_t)now_s;
        struct tm local;
        if (localtime_r(&t, &local) == NULL) return 0;
        offset_s = local.tm_gmtoff;
        quarter = now_s / QUARTER_S;
    }
    return offset_s;
}

/* Day, month (from 1) and year of a day number since 1970. Years are counted from March, which puts the leap
 * day at the end, so that the days before a month are (153 × month + 2) / 5. */
static void civil_date(int64_t days, int *day, int *month, int *year) {
    int64_t z = days + 719468; /* since 1 March of year 0 */
    int64_t era = z / 146097;  /* 400 years each */
    int64_t day_of_era = z - era * 146097;
    int64_t year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    int64_t day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    int64_t from_march = (5 * day_of_year + 2) / 153;
    *day = (int)(day_of_year - (153 * from_march + 2) / 5 + 1);
    *month = (int)(from_march < 10 ? from_march + 3 : from_march - 9);
    *year = (int)(year_of_era + era * 400 + (*month <= 2));
}

static void format_time(char out[TIME_BYTES_MAX], enum log_timestamp style, int64_t now_us) {
    static const char months[12][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                       "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    int64_t offset_s = zone_offset_s(now_us / 1000000), local_s = now_us / 1000000 + offset_s;
    int64_t days = local_s / DAY_S - (local_s % DAY_S < 0); /* it may still be 1969 in the west */
    int day, month, year, second = (int)(local_s - days * DAY_S);
    civil_date(days, &day, &month, &year);
    int hour = second / 3600, minute = second / 60 % 60, ms = (int)(now_us / 1000 % 1000);
    int zone_minutes = abs((int)offset_s) / 60;
    if (style == LOG_TIMESTAMP_MILLISECONDS)
        snprintf(out, TIME_BYTES_MAX, "%lld", (long long)now_us / 1000);
    else if (style == LOG_TIMESTAMP_ISO8601)
        snprintf(out, TIME_BYTES_MAX, "%d-%02d-%02dT%02d:%02d:%02d.%03d%c%02d:%02d", year, month, day, hour,
                 minute, second % 60, ms, offset_s < 0 ? '-' : '+', zone_minutes / 60, zone_minutes % 60);
    else
        snprintf(out, TIME_BYTES_MAX, "%02d %s %d %02d:%02d:%02d.%03d", day, months[month - 1], year, hour,
                 minute, second % 60, ms);
}

static const char *role_name(char role) {
    switch (role) {
    case 'S': return "replica";
    case 'X': return "sentinel";
    case 'P': return "proxy";
    case 'C': return "tool";
    default: return "primary";
    }
}

size_t log_format_prefix(char *out, struct log_style style, int64_t now_us, char role, enum log_level level) {
    static const char *const level_names[] = {"debug", "verbose", "notice", "warning"};
    char time_text[TIME_BYTES_MAX];
    format_time(time_text, (enum log_timestamp)style.timestamp, now_us);
    if (style.format == LOG_FORMAT_LEGACY)
        return (size_t)snprintf(out, LOG_PREFIX_BYTES_MAX, "%d:%c %s %c ", (int)getpid(), role ? role : 'M',
                                time_text, level_sign[level]);
    return (size_t)snprintf(
        out, LOG_PREFIX_BYTES_MAX,
        style.format == LOG_FORMAT_JSON
            ? "{\"pid\":%d,\"role\":\"%s\",\"timestamp\":\"%s\",\"level\":\"%s\",\"message\":\""
            : "pid=%d role=%s timestamp=\"%s\" level=%s message=\"",
        (int)getpid(), role_name(role), time_text, level_names[level]);
}

/* Below 0, with errno, if the file cannot be opened. */
static int open_output(const struct logger *log, bool to_file) {
    return to_file ? open(log->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644) : STDOUT_FILENO;
}

int log_try_file(const struct logger *log) {
    if (log->sink || !log->path || !log->path[0]) return 0;
    int fd = open_output(log, true);
    if (fd < 0) return errno;
    close(fd);
    return 0;
}

/* Logging has nobody to report its own failure to, so a file that cannot be opened or written loses the line.
 */
static void write_line(const struct logger *log, enum log_level level, const char *line, size_t len) {
    if (log->sink) {
        log->sink(log->sink_owner, level, line, len);
        return;
    }
    bool to_file = log->path && log->path[0];
    int fd = open_output(log, to_file);
    if (fd < 0) return;
    while (len > 0) {
        ssize_t wrote = write(fd, line, len);
        if (wrote < 0 && errno == EINTR) continue;
        if (wrote <= 0) break;
        line += wrote;
        len -= (size_t)wrote;
    }
    if (to_file) close(fd);
}

static bool wanted(const struct logger *log, enum log_level level) {
    return level >= log->level && level < LOG_LEVEL_NOTHING;
}

/* A line of the log is one line, whatever names and keys are in it, and moves no cursor: what is written out
 * is longer, and cut where there is no room. Returns the length. */
static size_t write_out(char *out, const char *text) {
    static const char letters[] = {['\a'] = 'a', ['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\r'] = 'r'};
    size_t len = 0;
    for (; *text && len + 4 < TEXT_BYTES_MAX; text++) {
        unsigned char c = (unsigned char)*text;
        if (c >= 32 && c != 127)
            out[len++] = *text;
        else if (c < sizeof(letters) && letters[c])
            len += (size_t)snprintf(out + len, 5, "\\%c", letters[c]);
        else
            len += (size_t)snprintf(out + len, 5, "\\x%02x", c);
    }
    out[len] = '\0';
    return len;
}

/* Replaces the values of the fields of CLIENT LIST that a client chooses, in place, by a star. */
static void hide_client_names(char *text) {
    static const char *const fields[] = {" name=", " user="};
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++)
        for (char *at = text; (at = strstr(at, fields[i])) != NULL;) {
            at += strlen(fields[i]);
            size_t len = strcspn(at, " ");
            if (len == 0) continue;
            *at = '*';
            memmove(at + 1, at + len, strlen(at + len) + 1);
        }
}

/* Ends a line of logfmt or JSON with its message. Bytes above ASCII are written as \xHH, like control
 * characters: a key need not be UTF-8, and JSON must be. Returns the length. */
static size_t write_quoted(char *out, const char *text, enum log_format format) {
    size_t len = 0;
    for (; *text && len + 8 < 2 * TEXT_BYTES_MAX; text++) {
        unsigned char c = (unsigned char)*text;
        if (c == '"' || c == '\\') out[len++] = '\\';
        if (c < 128)
            out[len++] = *text;
        else
            len += (size_t)snprintf(out + len, 6, "\\\\x%02x", c);
    }
    out[len++] = '"';
    if (format == LOG_FORMAT_JSON) out[len++] = '}';
    return len;
}

void log_vat(struct logger *log, enum log_level level, const char *fmt, va_list args) {
    if (!wanted(log, level)) return;
    int saved_errno = errno; /* callers log in the middle of handling an error */
    struct log_style style = log->style;
    char line[LOG_PREFIX_BYTES_MAX + 2 * TEXT_BYTES_MAX], text[TEXT_BYTES_MAX], message[TEXT_BYTES_MAX];
    size_t len =
        log_format_prefix(line, style, clock_wall_us(), __atomic_load_n(&log->role, __ATOMIC_RELAXED), level);
    if (vsnprintf(text, sizeof(text), fmt, args) < 0) text[0] = '\0';
    if (style.hides_user_data) hide_client_names(text);
    size_t message_len = write_out(message, text);
    if (log->syslog) syslog(level_priority[level], "%s", message);
    if (style.format == LOG_FORMAT_LEGACY) {
        memcpy(line + len, message, message_len);
        len += message_len;
    } else {
        len += write_quoted(line + len, message, (enum log_format)style.format);
    }
    line[len++] = '\n';
    write_line(log, level, line, len);
    errno = saved_errno;
}

void log_at(struct logger *log, enum log_level level, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    log_vat(log, level, fmt, args);
    va_end(args);
}

/* In logfmt and JSON, each line of the text becomes a record, so that the whole log can be parsed. */
static void log_lines(const struct logger *log, enum log_level level, struct slice rest) {
    struct logger file_only = *log;
    file_only.syslog = false;
    while (rest.len) {
        struct slice line = slice_take_until(&rest, '\n');
        if (line.len && line.ptr[line.len - 1] == '\r') line.len--;
        if (line.len) log_at(&file_only, level, "%.*s", (int)line.len, line.ptr);
    }
}

void log_raw(struct logger *log, enum log_level level, const char *text, size_t len) {
    if (!wanted(log, level)) return;
    int saved_errno = errno;
    if (log->syslog) syslog(level_priority[level], "%.*s", (int)len, text);
    if (log->style.format == LOG_FORMAT_LEGACY)
        write_line(log, level, text, len);
    else
        log_lines(log, level, (struct slice){text, len});
    errno = saved_errno;
}

void log_open_syslog(struct logger *log, const char *ident, enum log_facility facility) {
    static const int values[] = {LOG_USER,   LOG_LOCAL0, LOG_LOCAL1, LOG_LOCAL2, LOG_LOCAL3,
                                 LOG_LOCAL4, LOG_LOCAL5, LOG_LOCAL6, LOG_LOCAL7};
    openlog(ident, LOG_PID | LOG_NDELAY | LOG_NOWAIT, values[facility]);
    log->syslog = true;
}
