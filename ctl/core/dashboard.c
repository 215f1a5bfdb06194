/* The most urgent comes first: problems, charts, servers, changes, and then the lists of keys and commands.
 * Every line passes `line`, which cuts it to the terminal's width. */
#include "ctl/core/dashboard.h"
#include "common/moves/colocation_status.h"
#include "ctl/core/advice.h"
#include "ctl/core/plan_status.h"
#include "ctl/core/progress.h"
#include <math.h>
#include <stdio.h>
#include <time.h>
#include <wchar.h>

#define PLAIN  ""
#define BOLD   "\033[1m"
#define RED    "\033[31m"
#define GREEN  "\033[32m"
#define YELLOW "\033[33m"

#define CHART_COLUMNS   60 /* without a terminal */
#define CHART_LABEL     26 /* the columns before a chart */
#define SERVER_COLUMNS  65 /* of a server's row, without the shard and the address */
#define CLIENTS_COLUMNS 8  /* of those */
#define DISK_COLUMNS    5  /* in addition, if any server has a disk */
#define LISTS           4

struct screen {
    const struct dashboard_style *style;
    struct buf *out;
    unsigned rows; /* that were asked for, including those that do not fit */
};

struct figure {
    char chars[PROGRESS_TEXT_MAX];
};

/* --- lines --- */

/* A character that the locale lacks is written as \xHH. */
static void put_line(struct screen *s, const char *colour, struct slice text) {
    const struct dashboard_style *style = s->style;
    size_t at = 0;
    if (style->rows && s->rows++ >= style->rows) return;
    if (style->colours) buf_printf(s->out, "\033[K%s", colour);
    for (unsigned columns = 0; at < text.len;) {
        wchar_t wide = 0;
        mbstate_t state = {0};
        size_t len = mbrtowc(&wide, text.ptr + at, text.len - at, &state);
        int width = len <= 4 && (style->unicode || wide < 0x80) ? wcwidth(wide) : -1;
        columns += width < 0 ? 4 : (unsigned)width;
        if (style->columns && columns > style->columns) break;
        if (width < 0)
            buf_printf(s->out, "\\x%02x", (unsigned char)text.ptr[at]);
        else
            buf_append(s->out, text.ptr + at, len);
        at += width < 0 ? 1 : len;
    }
    buf_append_str(s->out, style->colours ? "\033[m\n" : "\n");
}

__attribute__((format(printf, 3, 4))) static void line(struct screen *s, const char *colour,
                                                       const char *format, ...) {
    struct buf text = {0};
    va_list args;
    va_start(args, format);
    buf_vprintf(&text, format, args);
    va_end(args);
    while (text.len && text.ptr[text.len - 1] == ' ')
        text.len--;
    put_line(s, colour, buf_slice(&text));
    buf_deinit(&text);
}

static void gap(struct screen *s) {
    put_line(s, PLAIN, SLICE(""));
}

/* For sentences, which must be read to their end. */
static void paragraph(struct screen *s, const char *colour, const char *indent, const char *text) {
    size_t room = s->style->columns > 20 ? s->style->columns - strlen(indent) : SIZE_MAX;
    while (*text) {
        size_t len = strlen(text);
        const char *space = len > room ? memrchr(text, ' ', room + 1) : NULL;
        if (len > room) len = space ? (size_t)(space - text) : room;
        line(s, colour, "%s%.*s", indent, (int)len, text);
        text += len + (text[len] == ' ');
    }
}

/* --- figures --- */

static struct figure count_text(double count) {
    struct figure t = {"-"};
    if (count >= 1e6)
        snprintf(t.chars, sizeof(t.chars), "%.1fM", count / 1e6);
    else if (count >= 1e4)
        snprintf(t.chars, sizeof(t.chars), "%.1fk", count / 1e3);
    else if (!isnan(count))
        snprintf(t.chars, sizeof(t.chars), "%.0f", count);
    return t;
}

static struct figure bytes_text(double bytes) {
    struct figure t = {"-"};
    if (!isnan(bytes)) progress_amount(PROGRESS_BYTES, (uint64_t)bytes, t.chars);
    return t;
}

static struct figure duration_text(double us) {
    struct figure t = {"-"};
    if (!isnan(us))
        snprintf(t.chars, sizeof(t.chars), us < 1000 ? "%.1f us" : "%.1f ms", us < 1000 ? us : us / 1000);
    return t;
}

static struct figure clock_text(int64_t unix_ms) {
    struct figure t = {""};
    time_t seconds = (time_t)(unix_ms / 1000);
    struct tm parts;
    if (localtime_r(&seconds, &parts)) strftime(t.chars, sizeof(t.chars), "%b %d %T", &parts);
    return t;
}

/* --- sections --- */

/* Problems get about a third of a terminal, and notices only what is left of a sixth. */
static void print_findings(struct screen *s, const struct overview *o) {
    unsigned left_out = 0;
    for (int notices = 0; notices <= 1; notices++)
        for (const struct finding *f = o->findings.all; f < o->findings.all + o->findings.count; f++) {
            if ((f->kind == FINDING_NOTICE) != notices) continue;
            if (s->rows > s->style->rows / (notices ? 6 : 3)) {
                left_out++;
                continue;
            }
            paragraph(s, notices ? YELLOW : RED, "", f->text);
            struct buf fix = {0};
            buf_append_str(&fix, f->fix);
            paragraph(s, PLAIN, "  ", advice_complete(&fix));
            buf_deinit(&fix);
        }
    if (left_out) line(s, YELLOW, "And %u more, which 'torc-ctl check' prints.", left_out);
    if (o->unchecked[0])
        line(s, YELLOW, "Not checked: %s", o->unchecked);
    else if (o->findings.problem_count == 0)
        line(s, GREEN, "%s",
             o->collector->config.is_sentinel ? "Nothing is wrong." : "The server reports no problem.");
}

static double figure_at(const struct collector *c, unsigned index, size_t offset) {
    return *(const double *)((const char *)collector_trend_at(c, index) + offset);
}

/* One column for each point, from zero to the greatest. `offset` picks a figure of struct trend_point. */
static void print_chart(struct screen *s, const struct collector *c, const char *label, size_t offset,
                        struct figure (*format)(double)) {
    static const char *const bars[2][8] = {{"_", ".", ",", "-", "=", "+", "*", "#"},
                                           {"▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"}};
    unsigned length = collector_trend_length(c);
    unsigned width = s->style->columns > CHART_LABEL ? s->style->columns - CHART_LABEL : CHART_COLUMNS;
    unsigned first = length > width ? length - width : 0;
    struct buf chart = {0};
    double greatest = 0;
    for (unsigned i = first; i < length; i++)
        greatest = fmax(greatest, figure_at(c, i, offset));
    for (unsigned i = first; i < length; i++) {
        double value = figure_at(c, i, offset);
        buf_append_str(
            &chart,
            isnan(value) ? " " : bars[s->style->unicode][greatest > 0 ? lround(value / greatest * 7) : 0]);
    }
    line(s, PLAIN, "%-12s %10s  %s", label, format(length ? figure_at(c, length - 1, offset) : NAN).chars,
         buf_cstr(&chart));
    buf_deinit(&chart);
}

static void print_servers(struct screen *s, const struct overview *o) {
    int name_width = 0, disk_width = 0, address_width = (int)strlen("SERVER");
    for (const struct overview_shard *shard = o->shards; shard < o->shards + o->shard_count; shard++)
        for (unsigned k = 0; k < shard->server_count; k++) {
            name_width = (int)fmax(name_width, (double)strlen(shard->name));
            address_width = (int)fmax(address_width, (double)strlen(shard->servers[k].address));
            if (!isnan(shard->servers[k].disk_bytes)) disk_width = DISK_COLUMNS;
        }
    if (name_width) name_width = (int)fmax(name_width, (double)strlen("SHARD")) + 1;
    int spare = (int)s->style->columns - (name_width + address_width + disk_width + SERVER_COLUMNS);
    bool with_clients = s->style->columns == 0 || spare >= 0;
    bool with_lag = with_clients || disk_width == 0 || spare >= -CLIENTS_COLUMNS;
    line(s, BOLD, "%-*s%5s %-*s %-7s %6s %8s %9s%*s %6s %9s %7s", name_width, name_width ? "SHARD" : "",
         "SLOTS", address_width, "SERVER", "ROLE", "REQ/S", "P99", "MEMORY", disk_width,
         disk_width ? "DISK" : "", "KEYS", with_lag ? "LAG" : "", with_clients ? "CLIENTS" : "");
    for (const struct overview_shard *shard = o->shards; shard < o->shards + o->shard_count; shard++)
        for (unsigned k = 0; k < shard->server_count; k++) {
            const struct overview_server *m = &shard->servers[k];
            struct buf row = {0};
            buf_printf(&row, "%-*s%5s %-*s %-7s ", name_width, k ? "" : shard->name,
                       k ? "" : count_text(shard->slots ? (double)shard->slots : NAN).chars, address_width,
                       m->address, m->primary ? "primary" : "replica");
            if (m->condition[0]) {
                buf_append_str(&row, m->condition);
            } else {
                buf_printf(&row, "%6s %8s %9s", count_text(m->requests).chars, duration_text(m->p99_us).chars,
                           bytes_text(m->memory_bytes).chars);
                if (m->disk_capacity_bytes > 0)
                    buf_printf(&row, " %3.0f%%", 100 * m->disk_bytes / m->disk_capacity_bytes);
                else
                    buf_printf(&row, "%*s", disk_width, "");
                buf_printf(&row, " %6s %9s %7s", count_text(m->keys).chars,
                           with_lag ? bytes_text(m->lag_bytes).chars : "",
                           with_clients ? count_text(m->clients).chars : "");
            }
            line(s, m->down ? RED : m->condition[0] ? YELLOW : PLAIN, "%s", buf_cstr(&row));
            buf_deinit(&row);
        }
}

/* The first line is a heading. */
static void print_block(struct screen *s, struct buf *text) {
    if (text->len) gap(s);
    for (const char *at = buf_cstr(text); *at; at += strcspn(at, "\n") + 1)
        line(s, at == text->ptr ? BOLD : PLAIN, "%.*s", (int)strcspn(at, "\n"), at);
}

/* One line, because the lists need the rows. */
static void print_proxies(struct screen *s, const struct overview *o) {
    struct buf text = {0};
    for (unsigned i = 0; i < o->proxies.release_count; i++)
        buf_printf(&text, "%s%u with %s", i ? ", " : "", o->proxies.releases[i].count,
                   o->proxies.releases[i].release);
    if (text.len || o->proxies_note[0]) line(s, PLAIN, "Proxies: %s%s", buf_cstr(&text), o->proxies_note);
    buf_deinit(&text);
}

static void print_sites(struct screen *s, const struct overview *o) {
    struct buf text = {0};
    site_statuses_print(&o->sites, &text);
    print_block(s, &text);
    buf_deinit(&text);
}

static void print_colocation(struct screen *s, const struct overview *o) {
    struct buf text = {0};
    colocation_status_print(&o->collector->record, &text);
    print_block(s, &text);
    buf_deinit(&text);
}

static void print_migration(struct screen *s, const struct overview *o) {
    struct buf text = {0};
    if (o->plan_note[0]) line(s, YELLOW, "Migration: %s", o->plan_note);
    if (!plan_status_is_active(&o->plan)) return;
    plan_status_print(&o->plan, &text);
    print_block(s, &text);
    buf_deinit(&text);
}

/* Prints the heading, and returns how many rows follow. The lists that are left share the rest of the screen.
 * A list without room for one of its rows is left out. */
static unsigned begin_list(struct screen *s, unsigned *lists_left, const char *title, const char *note,
                           unsigned count) {
    unsigned rows = s->style->rows, free_rows = rows > s->rows ? rows - s->rows : 0;
    unsigned share = free_rows / (*lists_left)--;
    if (rows && count && free_rows < 2) return 0;
    if (share < 2) share = 2;
    if (rows == 0 || share > 3) gap(s);
    line(s, BOLD, "%s%s%s", title, note[0] || count == 0 ? ": " : "", note[0] || count ? note : "none");
    unsigned room = rows == 0 ? count : share > 3 ? share - 2 : share - 1;
    return count < room ? count : room;
}

static void print_keys(struct screen *s, const struct overview_keys *list, unsigned count,
                       struct figure (*format)(double)) {
    for (const struct overview_key *key = list->rows; key < list->rows + count; key++)
        line(s, PLAIN, "%10s  %-6s db%-2lld %s%s%s", format((double)key->amount).chars, key->type,
             (long long)key->db, key->shard, key->shard[0] ? "  " : "", key->name);
}

static void print_lists(struct screen *s, const struct overview *o) {
    bool has_failovers = o->collector->config.is_sentinel;
    unsigned left = LISTS - !has_failovers + (o->indexes.count > 0);
    unsigned count =
        has_failovers ? begin_list(s, &left, "Recent failovers", o->failovers.note, o->failovers.count) : 0;
    for (const struct overview_failover *f = o->failovers.rows; f < o->failovers.rows + count; f++)
        line(s, PLAIN, "  %s  %s  from %s to %s", clock_text(f->at_ms).chars, f->shard, f->from, f->to);
    count = begin_list(s, &left, "Slow commands", o->slow.note, o->slow.count);
    for (const struct overview_command *c = o->slow.rows; c < o->slow.rows + count; c++)
        line(s, PLAIN, "%10s  %s  %s%s%s", duration_text((double)c->took_us).chars,
             clock_text(c->at_s * 1000).chars, c->shard, c->shard[0] ? "  " : "", c->text);
    print_keys(s, &o->hot, begin_list(s, &left, "Hot keys, by recent uses", o->hot.note, o->hot.count),
               count_text);
    print_keys(s, &o->big, begin_list(s, &left, "Big keys", o->big.note, o->big.count), bytes_text);
    count = o->indexes.count ? begin_list(s, &left, "Search indexes", o->indexes.note, o->indexes.count) : 0;
    for (const struct overview_index *i = o->indexes.rows; i < o->indexes.rows + count; i++)
        line(s, PLAIN, "%10s  db%-2lld %s: %s documents, %s failures%s", bytes_text((double)i->bytes).chars,
             (long long)i->db, i->name, count_text((double)i->documents).chars,
             count_text((double)i->failures).chars, i->is_building ? ", being built" : "");
}

void dashboard_print(const struct overview *o, const struct dashboard_style *style, struct buf *out) {
    struct screen s = {.style = style, .out = out};
    const struct collector *c = o->collector;
    line(&s, BOLD, "Torc, %s %s, %s%s", c->config.is_sentinel ? "sentinel" : "server", o->source,
         clock_text(io_wall_us(c->config.io) / 1000).chars, style->rows ? "    (q quits)" : "");
    print_findings(&s, o);
    gap(&s);
    print_chart(&s, c, "Requests/s", offsetof(struct trend_point, requests), count_text);
    print_chart(&s, c, "Latency p99", offsetof(struct trend_point, p99_us), duration_text);
    print_chart(&s, c, "Memory", offsetof(struct trend_point, memory_bytes), bytes_text);
    gap(&s);
    print_servers(&s, o);
    print_proxies(&s, o);
    print_sites(&s, o);
    print_migration(&s, o);
    print_colocation(&s, o);
    print_lists(&s, o);
}
