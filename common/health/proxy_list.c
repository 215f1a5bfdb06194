/* The processes of one proxy have the same address, name, port and place. Processes of older releases do not
 * introduce themselves. If a process reports that its predecessor still runs, one such process at its address
 * is taken for that predecessor. The remaining ones at an address count as one proxy. */
#include "common/health/proxy_list.h"
#include "common/base/mem.h"
#include "common/base/printable.h"
#include "common/metrics/info_text.h"
#include "common/metrics/prometheus.h"
#include <stdlib.h>

#define TEXTS_PER_PROCESS 5

/* --- reading --- */

/* Takes the text, and leaves the buffer empty. */
static const char *keep(struct proxy_list *list, struct buf *text) {
    char *copy = mem_strndup(buf_cstr(text), text->len);
    buf_deinit(text);
    *text = (struct buf){0};
    return list->texts[list->text_count++] = copy;
}

static const char *item_text(struct proxy_list *list, struct slice items, const char *name) {
    struct buf text = {0};
    printable_append(&text, info_text_item(items, name), PRINTABLE_NAME_BYTES);
    return keep(list, &text);
}

static struct proxy_process read_process(struct proxy_list *list, struct slice items) {
    bool is_introduced = info_text_item(items, "id").len > 0;
    return (struct proxy_process){.items = items,
                                  .ip = item_text(list, items, "ip"),
                                  .name = item_text(list, items, "name"),
                                  .place = item_text(list, items, "place"),
                                  .release =
                                      is_introduced ? item_text(list, items, "release") : PROXY_OLDER_RELEASE,
                                  .port = info_text_number(info_text_item(items, "port")),
                                  .started_ms = info_text_number(info_text_item(items, "started")),
                                  .is_introduced = is_introduced};
}

static void adopt_former(const struct proxy_process *successor, struct proxy_process *all, unsigned count) {
    for (struct proxy_process *p = all; p < all + count; p++) {
        if (p->is_introduced || p->place[0] || strcmp(p->ip, successor->ip) != 0) continue;
        p->name = successor->name;
        p->place = successor->place;
        p->port = successor->port;
        return;
    }
}

static int compare_proxies(const struct proxy_process *a, const struct proxy_process *b) {
    int order = strverscmp(a->ip, b->ip);
    if (order == 0) order = strverscmp(a->name, b->name);
    if (order == 0) order = (a->port > b->port) - (a->port < b->port);
    return order ? order : strcmp(a->place, b->place);
}

static int compare_processes(const void *one, const void *other) {
    const struct proxy_process *a = one, *b = other;
    int order = compare_proxies(a, b);
    return order ? order : (a->started_ms < b->started_ms) - (a->started_ms > b->started_ms);
}

static const char *title_of(struct proxy_list *list, const struct proxy_process *p) {
    struct buf text = {0};
    buf_append_str(&text, p->ip);
    if (p->is_introduced) buf_printf(&text, p->port ? " (%s:%lld)" : " (%s)", p->name, (long long)p->port);
    return keep(list, &text);
}

static void count_release(struct proxy_list *list, const char *release) {
    unsigned at = 0;
    while (at < list->release_count && strcmp(list->releases[at].release, release) != 0)
        at++;
    struct proxy_release counted = {release, list->releases[at].count + 1};
    list->release_count += at == list->release_count;
    for (; at > 0 && list->releases[at - 1].count < counted.count; at--)
        list->releases[at] = list->releases[at - 1];
    list->releases[at] = counted;
}

static void find_proxies(struct proxy_list *list, unsigned count) {
    struct proxy_process *all = list->processes;
    for (const struct proxy_process *p = all; p < all + count; p++)
        if (slice_is(info_text_item(p->items, "successor"), "1")) adopt_former(p, all, count);
    qsort(all, count, sizeof(*all), compare_processes);
    for (const struct proxy_process *p = all; p < all + count; p++) {
        if (p == all || compare_proxies(p - 1, p) != 0) {
            list->all[list->count++] = (struct listed_proxy){title_of(list, p), p, 0};
            count_release(list, p->release);
        }
        list->all[list->count - 1].process_count++;
    }
}

void proxy_list_read(struct proxy_list *list, struct slice text) {
    struct buf copy = {0};
    struct slice name, items;
    unsigned lines = 0, count = 0;
    *list = (struct proxy_list){.is_known = info_text_has(text, "sentinel")};
    if (!list->is_known) return;
    for (struct slice rest = text; info_text_next(&rest, &name, &items);)
        lines++;
    list->all = mem_zalloc(lines * sizeof(*list->all));
    list->releases = mem_zalloc(lines * sizeof(*list->releases));
    list->processes = mem_zalloc(lines * sizeof(*list->processes));
    list->texts = (char **)mem_alloc((size_t)lines * TEXTS_PER_PROCESS * sizeof(char *));
    buf_append_slice(&copy, text);
    struct slice rest = slice_of(keep(list, &copy));
    list->sentinel = info_text_field(rest, "sentinel");
    while (info_text_next(&rest, &name, &items))
        if (slice_is(name, "process")) list->processes[count++] = read_process(list, items);
    find_proxies(list, count);
}

void proxy_list_deinit(struct proxy_list *list) {
    for (size_t i = 0; i < list->text_count; i++)
        mem_free(list->texts[i]);
    mem_free((void *)list->texts);
    mem_free(list->all);
    mem_free(list->releases);
    mem_free(list->processes);
    *list = (struct proxy_list){0};
}

/* --- output --- */

static void print_proxy(const struct listed_proxy *p, struct buf *out) {
    buf_printf(out, "  %s  %s", p->title, p->processes->release);
    if (p->process_count > 1 && !p->processes->is_introduced)
        buf_printf(out, "  %u processes", p->process_count);
    else if (p->process_count > 1)
        buf_printf(out, "  %u former process%s clients", p->process_count - 1,
                   p->process_count > 2 ? "es still serve" : " still serves");
    buf_append_char(out, '\n');
}

void proxy_list_print(const struct proxy_list *list, struct buf *out) {
    if (list->count > PROXY_LIST_SHOWN_MAX) {
        buf_printf(out, "proxies: %u (--json lists all)\n", list->count);
        for (const struct proxy_release *r = list->releases; r < list->releases + list->release_count; r++)
            buf_printf(out, "  %u with %s\n", r->count, r->release);
        return;
    }
    if (list->count) buf_append_str(out, "proxies:\n");
    for (unsigned i = 0; i < list->count; i++)
        print_proxy(&list->all[i], out);
}

static void write_proxy(const struct listed_proxy *proxy, struct json *j) {
    const struct proxy_process *p = proxy->processes;
    json_open(j, NULL, '{');
    json_string(j, "host", p->ip);
    if (p->is_introduced) {
        json_string(j, "name", p->name);
        json_int(j, "port", p->port);
    } else {
        json_null(j, "name");
        json_null(j, "port");
    }
    json_string(j, "release", p->release);
    json_open(j, "former_releases", '[');
    for (unsigned i = 1; i < proxy->process_count; i++)
        json_string(j, NULL, p[i].release);
    json_close(j, ']');
    json_close(j, '}');
}

void proxy_list_json(const struct proxy_list *list, struct json *j) {
    if (!list->is_known) {
        json_null(j, "proxies");
        json_null(j, "proxy_releases");
        return;
    }
    json_open(j, "proxies", '[');
    for (unsigned i = 0; i < list->count; i++)
        write_proxy(&list->all[i], j);
    json_close(j, ']');
    json_open(j, "proxy_releases", '[');
    for (unsigned i = 0; i < list->release_count; i++) {
        json_open(j, NULL, '{');
        json_string(j, "release", list->releases[i].release);
        json_int(j, "count", list->releases[i].count);
        json_close(j, '}');
    }
    json_close(j, ']');
}

void proxy_list_metrics(const struct proxy_list *list, struct buf *page) {
    if (list->count)
        prometheus_head(page, "torc_sentinel_proxies", "gauge", "Connected proxies, by release.");
    for (unsigned i = 0; i < list->release_count; i++) {
        buf_append_str(page, "torc_sentinel_proxies{release=\"");
        prometheus_label(page, slice_of(list->releases[i].release));
        buf_printf(page, "\"} %u\n", list->releases[i].count);
    }
}
