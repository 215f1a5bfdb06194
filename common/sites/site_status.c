/* One table of figures gives the reply, its parser, the JSON and the metrics. */
#include "common/sites/site_status.h"
#include "common/metrics/prometheus.h"
#include "common/resp/resp_reply.h"
#include "common/sites/zones.h"

#define FIGURE(field) #field, offsetof(struct site_status, field)

static const struct figure {
    const char *name;
    size_t offset;
    const char *metric, *help;
    double per_unit; /* of the metric */
} figures[] = {
    {FIGURE(standby), "torc_site_standby", "Whether the site is the standby.", 1},
    {FIGURE(servers), "torc_site_servers", "Servers in the site.", 1},
    {FIGURE(servers_up), "torc_site_servers_up", "Servers in the site that this sentinel hears.", 1},
    {FIGURE(primaries), "torc_site_primaries", "Primaries in the site.", 1},
    {FIGURE(round_trip_ms), "torc_site_round_trip_seconds", "The round trip from this sentinel's site.",
     1000},
    {FIGURE(lag_ms), "torc_site_lag_seconds", "The age of the oldest write that the site lacks.", 1000},
    {FIGURE(lag_bytes), "torc_site_lag_bytes", "Bytes of the replication streams that the site lacks.", 1},
};
#define FIGURE_COUNT (sizeof(figures) / sizeof(*figures))

static int64_t value_of(const struct site_status *site, const struct figure *f) {
    return *(const int64_t *)((const char *)site + f->offset);
}

void site_statuses_write(const struct site_statuses *sites, struct resp_writer *reply) {
    resp_array(reply, sites->count);
    for (const struct site_status *site = sites->all; site < sites->all + sites->count; site++) {
        resp_map(reply, 1 + FIGURE_COUNT);
        resp_bulk_cstr(reply, "name");
        resp_bulk_cstr(reply, site->name);
        for (const struct figure *f = figures; f < figures + FIGURE_COUNT; f++) {
            resp_bulk_cstr(reply, f->name);
            resp_int(reply, value_of(site, f));
        }
    }
}

void site_statuses_read(struct site_statuses *sites, struct slice reply) {
    *sites = (struct site_statuses){0};
    for (struct slice row = {0}; sites->count < RECORD_SITES_MAX && resp_next_element(reply, &row);) {
        struct slice name = resp_field(row, "name").text;
        if (!zones_is_name(name)) continue;
        struct site_status *site = &sites->all[sites->count++];
        for (size_t i = 0; i < name.len; i++)
            site->name[i] = (char)((unsigned char)name.ptr[i] <= '~' ? name.ptr[i] : '?');
        for (const struct figure *f = figures; f < figures + FIGURE_COUNT; f++)
            *(int64_t *)((char *)site + f->offset) = resp_field(row, f->name).count;
    }
}

void site_statuses_json(const struct site_statuses *sites, struct json *j) {
    json_open(j, "sites", '[');
    for (const struct site_status *site = sites->all; site < sites->all + sites->count; site++) {
        json_open(j, NULL, '{');
        json_string(j, "name", site->name);
        json_bool(j, figures[0].name, site->standby);
        for (const struct figure *f = figures + 1; f < figures + FIGURE_COUNT; f++) {
            if (value_of(site, f) < 0)
                json_null(j, f->name);
            else
                json_int(j, f->name, value_of(site, f));
        }
        json_close(j, '}');
    }
    json_close(j, ']');
}

void site_statuses_metrics(const struct site_statuses *sites, struct buf *page) {
    for (const struct figure *f = figures; sites->count && f < figures + FIGURE_COUNT; f++) {
        prometheus_head(page, f->metric, "gauge", f->help);
        for (const struct site_status *site = sites->all; site < sites->all + sites->count; site++) {
            if (value_of(site, f) < 0) continue;
            buf_printf(page, "%s{site=\"", f->metric);
            prometheus_label(page, slice_of(site->name));
            buf_printf(page, "\"} %.15g\n", (double)value_of(site, f) / f->per_unit);
        }
    }
}

static void print_site(const struct site_status *site, struct buf *out) {
    buf_printf(out, "  %s%s  %lld of %lld servers up, %lld primar%s", site->name,
               site->standby ? " (standby)" : "", (long long)site->servers_up, (long long)site->servers,
               (long long)site->primaries, site->primaries == 1 ? "y" : "ies");
    if (site->round_trip_ms > 0)
        buf_printf(out, "  round trip %lld ms", (long long)site->round_trip_ms);
    else
        buf_append_str(out, site->round_trip_ms ? "  round trip not measured" : "  this sentinel's site");
    if (site->lag_ms < 0)
        buf_append_str(out, "  lag not known");
    else if (site->servers)
        buf_printf(out, "  lag %.1f s, %lld bytes", (double)site->lag_ms / 1000, (long long)site->lag_bytes);
}

void site_statuses_print(const struct site_statuses *sites, struct buf *out) {
    if (sites->count) buf_append_str(out, "sites:\n");
    for (unsigned i = 0; i < sites->count; i++) {
        print_site(&sites->all[i], out);
        buf_append_char(out, '\n');
    }
}
