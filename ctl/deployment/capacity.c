/* The sizes are compared with the totals, not with what is free, of which the servers may have used some. */
#include "ctl/deployment/capacity.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include "common/service/limits.h"
#include <stdio.h>
#include <sys/statvfs.h>

#define REACH_MS 1000

struct limit {
    const char *key, *option; /* for a machine, and for each server */
    const char *resource, *consequence;
};

static const struct limit memory = {"memory", "maxmemory", "memory", "A server can be killed"};
static const struct limit disk = {"maxdisk", "maxdisk", "disk", "Writes can fail"};

static bool is_server_of(const struct layout_process *p, int machine) {
    return p->kind == PROCESS_SERVER && p->machine == machine && p->state != LAYOUT_LEAVES;
}

static uint64_t wanted_bytes(const struct deployment *d, const struct layout *l, int machine,
                             const struct limit *limit) {
    const char *option = deployment_option(d, PROCESS_SERVER, limit->option);
    uint64_t servers = 0, total;
    int64_t each;
    LAYOUT_FOR(p, l) {
        servers += is_server_of(p, machine);
    }
    if (servers == 0) return 0;
    if (option && num_parse_memory(option, strlen(option), &each))
        return __builtin_mul_overflow(servers, each, &total) ? UINT64_MAX : total;
    return limit == &memory ? d->memory_bytes : d->maxdisk_bytes;
}

/* `present_bytes` 0: it is not known. */
static void compare(const struct machine *m, const struct layout *l, int machine, const struct limit *limit,
                    uint64_t present_bytes) {
    const struct deployment *d = m->deployment;
    uint64_t bytes = wanted_bytes(d, l, machine, limit);
    if (present_bytes == 0 || bytes <= present_bytes) return;
    char wanted[32], present[32];
    struct buf text = {0};
    num_format_memory_human(wanted, bytes);
    num_format_memory_human(present, present_bytes);
    buf_printf(&text,
               "'%s' gives the servers on %s %s in all, but the %s there has only %s. %s before that limit "
               "is reached, so lower it.",
               deployment_divides(d, limit->option) ? limit->key : limit->option, d->machines[machine].host,
               wanted, limit->resource, present, limit->consequence);
    ctl_say(m->ctl, "Warning: %s\n", buf_cstr(&text));
    if (m->ctl->json) ctl_print_event("notice", buf_cstr(&text));
    buf_deinit(&text);
}

/* The folder may not exist yet. */
static uint64_t file_system_bytes(const char *folder) {
    char path[PATH_MAX];
    struct statvfs fs;
    snprintf(path, sizeof(path), "/.%s", folder);
    while (statvfs(path, &fs) != 0) {
        char *slash = strrchr(path, '/');
        if (slash == NULL) return 0;
        *slash = '\0';
    }
    return (uint64_t)fs.f_blocks * fs.f_frsize;
}

void capacity_warn_here(const struct machine *m, const struct layout *l) {
    if (m->index < 0) return;
    compare(m, l, m->index, &memory, limits_memory_bytes(m->ctl->link.io));
    compare(m, l, m->index, &disk, file_system_bytes(m->disk_dir ? m->disk_dir : m->folder));
}

static uint64_t ask_memory_bytes(struct ctl_link *link, const struct layout *l, int machine) {
    LAYOUT_FOR(p, l) {
        if (!is_server_of(p, machine)) continue;
        if (!ctl_link_reach(link, ADDRESS_OF(p).text, REACH_MS)) break;
        return (uint64_t)info_text_int(ctl_reply_bytes(ctl_command(link, "INFO", "memory", NULL)),
                                       "total_system_memory");
    }
    return 0;
}

void capacity_warn_everywhere(const struct machine *m, const struct layout *l) {
    struct ctl_link link;
    capacity_warn_here(m, l);
    ctl_server_link_init(m->ctl, &link);
    for (int i = 0; i < (int)m->deployment->machine_count; i++)
        if (i != m->index && wanted_bytes(m->deployment, l, i, &memory))
            compare(m, l, i, &memory, ask_memory_bytes(&link, l, i));
    ctl_link_deinit(&link);
}
