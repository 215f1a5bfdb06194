/* The proxies that are connected to one sentinel: the reply of SENTINEL PROXIES, for `status`, the live view
 * and metrics. The reply lists processes. A proxy has several while a former one still serves its clients. */
#ifndef TORC_COMMON_HEALTH_PROXY_LIST_H
#define TORC_COMMON_HEALTH_PROXY_LIST_H

#include "common/base/json.h"

#define PROXY_LIST_SHOWN_MAX 10 /* more are summed up by release */
#define PROXY_OLDER_RELEASE  "0.6.0 or older"

/* All texts are printable (printable.h), and belong to the list. */
struct proxy_process {
    struct slice items; /* as they came; read them with info_text_item */
    const char *ip, *name, *place, *release;
    int64_t port, started_ms;
    bool is_introduced; /* false: no details are known, and the release is PROXY_OLDER_RELEASE */
};

struct listed_proxy {
    const char *title;                     /* "10.0.0.7 (app-1:6379)", or only the address */
    const struct proxy_process *processes; /* the newest first, which stands for the proxy */
    unsigned process_count;
};

struct proxy_release {
    const char *release;
    unsigned count;
};

struct proxy_list { /* a zero-initialised list is not known */
    bool is_known;
    struct slice sentinel; /* the items about the sentinel itself */
    struct listed_proxy *all;
    unsigned count;
    struct proxy_release *releases; /* the most frequent first */
    unsigned release_count;
    struct proxy_process *processes;
    char **texts;
    size_t text_count;
};

/* `text` is copied. Any other text than the reply's gives a list that is not known. */
void proxy_list_read(struct proxy_list *list, struct slice text);
void proxy_list_deinit(struct proxy_list *list);
/* Appends a heading and its lines, unless there is no proxy. */
void proxy_list_print(const struct proxy_list *list, struct buf *out);
/* Adds the members "proxies" and "proxy_releases" to an open object. They are null if the list is not known.
 */
void proxy_list_json(const struct proxy_list *list, struct json *j);
/* Appends Prometheus gauges. */
void proxy_list_metrics(const struct proxy_list *list, struct buf *page);

#endif
