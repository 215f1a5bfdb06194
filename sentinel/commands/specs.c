/* Builds command specs for SENTINEL and PEER from the subcommand tables, so that ACL rules
 * ("+sentinel|masters") and COMMAND INFO treat them like other commands. */
#include "common/base/panic.h"
#include "sentinel/commands/commands.h"
#include <stdio.h>
#include <string.h>

#define NAME_MAX_LEN 48

struct table {
    struct command_spec specs[COMMAND_OWN_MAX];
    struct command_docs docs[COMMAND_OWN_MAX];
    char names[COMMAND_OWN_MAX][NAME_MAX_LEN];
    unsigned count;
};

static struct command_spec *add(struct table *t, const char *name, int arity, const char *arguments,
                                const char *summary) {
    unsigned at = t->count++;
    must(at < COMMAND_OWN_MAX);
    int len = snprintf(t->names[at], NAME_MAX_LEN, "%s", name);
    t->docs[at] = (struct command_docs){.summary = summary ? summary : "",
                                        .since = "2.8.4",
                                        .group = "sentinel",
                                        .syntax = arguments ? arguments : ""};
    t->specs[at] = (struct command_spec){.flags = COMMAND_ADMIN,
                                         .acl = ACL_ADMIN | ACL_SLOW | ACL_DANGEROUS,
                                         .id = (uint16_t)(CMD_COUNT + at),
                                         .arity = (int8_t)arity,
                                         .name_len = (uint8_t)len,
                                         .route = ROUTE_LOCAL,
                                         .name = t->names[at],
                                         .parent = COMMAND_NO_PARENT,
                                         .docs = &t->docs[at]};
    return &t->specs[at];
}

static void add_subcommands(struct table *t, struct command_spec *container,
                            const struct sentinel_command *from) {
    for (; from->name; from++, container->sub_count++) {
        char name[NAME_MAX_LEN];
        snprintf(name, sizeof(name), "%s|%s", container->name, from->name);
        struct command_spec *spec = add(t, name, from->arity, from->arguments, from->summary);
        spec->parent = container->id;
        if (strcmp(from->name, "announce") == 0) spec->flags |= COMMAND_INTERNAL; /* sent by servers */
    }
}

void commands_declare(void) {
    static struct table t;
    if (t.count) return;
    add(&t, "peer", 5, "id host port message", "Carries a message from another sentinel.")->flags |=
        COMMAND_INTERNAL;
    struct command_spec *sentinel = add(&t, "sentinel", -2, NULL, "A container for Sentinel commands.");
    sentinel->sub_first = (uint16_t)(CMD_COUNT + t.count);
    add_subcommands(&t, sentinel, sentinel_commands);
    add_subcommands(&t, sentinel, deployment_commands);
    command_declare_own(t.specs, t.count);
}
