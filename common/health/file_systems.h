/* The file systems of a set of servers, from their INFO. Servers that share one are judged together, by the
 * rule of common/memory/space.h. */
#ifndef TORC_COMMON_HEALTH_FILE_SYSTEMS_H
#define TORC_COMMON_HEALTH_FILE_SYSTEMS_H

#include "common/health/findings.h"
#include "common/memory/space.h"

#define FILE_SYSTEM_SERVER_MAX 272

struct file_system {
    struct space space;
    unsigned server_count;
    char first_server[FILE_SYSTEM_SERVER_MAX];
};

struct file_systems { /* a zero-initialised list is empty */
    struct file_system *all;
    unsigned count;
};

/* `server` is its name in findings, and is copied. */
void file_systems_add(struct file_systems *list, struct slice info, const char *server);
void file_systems_find_problems(const struct file_systems *list, struct findings *out);
void file_systems_deinit(struct file_systems *list);

#endif
