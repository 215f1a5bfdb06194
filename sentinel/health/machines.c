/* What the servers of several groups share is judged as their sum: a file system, and a machine's memory. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/health/file_systems.h"
#include "common/memory/facts.h"
#include "common/metrics/info_text.h"
#include "sentinel/health/health.h"
#include <stdio.h>

struct machine {
    const char *host;
    uint64_t memory_bytes, limits_bytes;
};

struct machines {
    struct machine *all;
    unsigned count;
};

static void add_limit(struct machines *list, const char *host, struct slice info) {
    uint64_t limit = memory_facts_read(info).maxmemory;
    unsigned at = 0;
    if (limit == 0) return;
    while (at < list->count && strcmp(list->all[at].host, host) != 0)
        at++;
    if (at == list->count) {
        list->all = mem_realloc(list->all, ++list->count * sizeof(*list->all));
        list->all[at] = (struct machine){host, (uint64_t)info_text_int(info, "total_system_memory"), 0};
    }
    list->all[at].limits_bytes = bytes_sum(list->all[at].limits_bytes, limit);
}

/* Limits that add up to more than the machine's memory work while the data is small, so this is a notice. */
static void check_memory(const struct machine *m, struct findings *out) {
    char limits[32], memory[32];
    if (m->memory_bytes == 0 || m->limits_bytes <= m->memory_bytes) return;
    num_format_memory_human(limits, m->limits_bytes);
    num_format_memory_human(memory, m->memory_bytes);
    findings_add(
        out, FINDING_NOTICE, NULL,
        "The servers on %s have a maxmemory of %s in all, but that machine has only %s. A server can "
        "be killed before it reaches its limit.",
        m->host, limits, memory);
    findings_fix(out, "Lower their maxmemory.");
    findings_fix_with_file(out, "Lower 'memory' or 'maxmemory'" FIX_THEN_APPLY);
}

void check_machines(const struct health *h, struct findings *out) {
    const struct record *r = h->record;
    struct file_systems file_systems = {0};
    struct machines machines = {0};
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
            const struct server *s = monitored_find(h->monitored, m->id);
            char address[FILE_SYSTEM_SERVER_MAX];
            if (s == NULL || !server_is_up(s)) continue;
            snprintf(address, sizeof(address), "%s:%u", m->host, m->port);
            file_systems_add(&file_systems, buf_slice(&s->info.text), address);
            add_limit(&machines, m->host, buf_slice(&s->info.text));
        }
    }
    file_systems_find_problems(&file_systems, out);
    for (unsigned i = 0; i < machines.count; i++)
        check_memory(&machines.all[i], out);
    file_systems_deinit(&file_systems);
    mem_free(machines.all);
}
