/* Formats events as Redis Sentinel does and delivers them. The log level of an event also decides whether
 * it starts the notification script: only warnings do. */
#include "sentinel/events/events.h"
#include <stdio.h>

static void notify(struct events *e, const char *name, const char *group, const char *text) {
    const struct group_settings *g = group ? settings_find(e->settings, slice_of(group)) : NULL;
    if (g == NULL || g->notification_script == NULL) return;
    const char *const words[] = {g->notification_script, name, text};
    scripts_add(&e->scripts, words, 3);
}

static void emit(struct events *e, enum log_level level, const char *name, const char *group,
                 struct buf *text) {
    const struct group_settings *g = group ? settings_find(e->settings, slice_of(group)) : NULL;
    log_at(e->log, level, "%s %s", name, buf_cstr(text));
    if (g && g->watching == GROUP_WITHDRAWN) return;
    clients_publish(e->clients, slice_of(name), buf_slice(text));
    if (level == LOG_LEVEL_WARNING) notify(e, name, group, buf_cstr(text));
}

void event_emit(struct events *e, enum log_level level, const char *name, const char *group, const char *fmt,
                ...) {
    struct buf text = {0};
    va_list args;
    va_start(args, fmt);
    buf_vprintf(&text, fmt, args);
    va_end(args);
    emit(e, level, name, group, &text);
    buf_deinit(&text);
}

/* Routine events are logged below warning level, so they start no script. */
static enum log_level level_of(const char *name) {
    static const char *const notices[] = {"+slave",
                                          "+reboot",
                                          "+convert-to-slave",
                                          "+fix-slave-config",
                                          "+failover-state-send",
                                          "+failover-state-wait"};
    for (size_t i = 0; i < sizeof(notices) / sizeof(notices[0]); i++)
        if (strncmp(name, notices[i], strlen(notices[i])) == 0) return LOG_LEVEL_NOTICE;
    return strcmp(name + 1, "role-change") == 0 ? LOG_LEVEL_VERBOSE : LOG_LEVEL_WARNING;
}

void event_emit_member(struct events *e, const char *name, const struct record_group *g,
                       const struct record_member *m, const char *more) {
    const struct record_member *primary = record_primary(g);
    struct buf text = {0};
    if (m == NULL) m = primary;
    if (m == NULL || primary == NULL) return;
    if (m == primary)
        buf_printf(&text, "master %s %s %u", g->name, m->host, m->port);
    else
        buf_printf(&text, "slave %s:%u %s %u @ %s %s %u", m->host, m->port, m->host, m->port, g->name,
                   primary->host, primary->port);
    if (more && more[0]) buf_printf(&text, " %s", more);
    emit(e, level_of(name), name, g->name, &text);
    buf_deinit(&text);
}

void event_emit_switch(struct events *e, const struct record_group *g, const struct group_settings *from,
                       const struct record_member *to, bool leader) {
    char from_port[8], to_port[8];
    event_emit(e, LOG_LEVEL_WARNING, "+switch-master", g->name, "%s %s %u %s %u", g->name, from->host,
               from->port, to->host, to->port);
    for (unsigned i = 0; i < g->member_count; i++)
        if (&g->members[i] != to) event_emit_member(e, "+slave", g, &g->members[i], "");
    const struct group_settings *settings = settings_find(e->settings, slice_of(g->name));
    if (settings == NULL || settings->reconfig_script == NULL) return;
    snprintf(from_port, sizeof(from_port), "%u", from->port);
    snprintf(to_port, sizeof(to_port), "%u", to->port);
    const char *const words[] = {settings->reconfig_script,
                                 g->name,
                                 leader ? "leader" : "observer",
                                 "start",
                                 from->host,
                                 from_port,
                                 to->host,
                                 to_port};
    scripts_add(&e->scripts, words, 8);
}
