/* See file_systems.h. Redis and releases up to 0.5.0 report no file system, and give no finding. */
#include "common/health/file_systems.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include <stdio.h>

static struct file_system *find_or_add(struct file_systems *list, uint64_t id, const char *server) {
    for (unsigned i = 0; i < list->count; i++)
        if (list->all[i].space.id == id) return &list->all[i];
    list->all = mem_realloc(list->all, (list->count + 1) * sizeof(*list->all));
    struct file_system *f = &list->all[list->count++];
    *f = (struct file_system){.space.id = id};
    snprintf(f->first_server, sizeof(f->first_server), "%s", server);
    return f;
}

void file_systems_add(struct file_systems *list, struct slice info, const char *server) {
    for (struct space s; space_read_next(&info, &s);) {
        struct file_system *f = find_or_add(list, s.id, server);
        space_add(&f->space, &s);
        f->server_count++;
    }
}

void file_systems_deinit(struct file_systems *list) {
    mem_free(list->all);
    *list = (struct file_systems){0};
}

struct size {
    char text[32];
};

static struct size size_of(uint64_t bytes) {
    struct size size;
    num_format_memory_human(size.text, bytes);
    return size;
}

static void advise_on_files(const struct space *s, struct findings *out) {
    struct buf fix = {0};
    if (s->set_aside)
        buf_printf(&fix, "Files such as discarded-*.rdb, which only you may delete, take %s. ",
                   size_of(s->set_aside).text);
    findings_fix(out,
                 "%sFree %s there, delete keys, or keep fewer files. See '%s' in docs/operations/space.md.",
                 buf_cstr(&fix), size_of(space_missing_for_files(s)).text,
                 space_is_exhausted(s) ? "Recover from a full disk" : "Make the files fit");
    buf_deinit(&fix);
}

static void find_problems(const struct space *s, const char *servers, struct findings *out) {
    if (space_is_exhausted(s)) {
        findings_add(out, FINDING_CAPACITY, NULL,
                     "The disk of %s has %s free, which is too little for the next snapshot or rewrite of "
                     "about %s, so writes will fail.",
                     servers, size_of(s->free).text, size_of(s->next_file).text);
        advise_on_files(s, out);
    } else if (space_missing_for_files(s)) {
        findings_add(out, FINDING_CAPACITY, NULL,
                     "The disk of %s is short of space: the files will grow from %s to about %s, and %s is "
                     "free. Writes fail when it is full.",
                     servers, size_of(s->files).text, size_of(s->peak).text, size_of(s->free).text);
        advise_on_files(s, out);
    }
    if (space_missing_for_values(s) == 0) return;
    findings_add(out, FINDING_NOTICE, NULL,
                 "The maxdisk of %s exceeds the room in its file system by %s, so writes will fail before it "
                 "is reached.",
                 servers, size_of(space_missing_for_values(s)).text);
    findings_fix(out,
                 "Lower maxdisk, or free space in disk-dir, or else dir. Data files there need room too.");
}

void file_systems_find_problems(const struct file_systems *list, struct findings *out) {
    for (const struct file_system *f = list->all; f < list->all + list->count; f++) {
        char servers[FILE_SYSTEM_SERVER_MAX + 32];
        unsigned others = f->server_count - 1;
        snprintf(servers, sizeof(servers), others ? "%s and %u more server%s" : "%s", f->first_server, others,
                 others == 1 ? "" : "s");
        find_problems(&f->space, servers, out);
    }
}
