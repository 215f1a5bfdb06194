/* A selector is a set of permissions for commands, keys, channels and databases. A user has a root selector,
 * and may have more in parentheses. A command is allowed if a single selector allows all of it. */
#ifndef TORC_ACL_SELECTOR_H
#define TORC_ACL_SELECTOR_H

#include "common/acl/allowed.h"
#include "common/acl/databases.h"

enum key_right { KEY_READ = 1, KEY_WRITE = 2 };

struct selector {
    struct allowed commands;
    bool all_keys, all_channels;
    struct texts keys; /* patterns; tag: enum key_right */
    struct texts channels;
    struct databases databases;
};

struct selector *selector_create(bool all_channels);
struct selector *selector_copy(const struct selector *from);
void selector_destroy(struct selector *s);
/* Applies one rule: "~key*", "%R~key*", "&channel", "+get", "allkeys", … Returns NULL or an error text. */
const char *selector_rule(struct selector *s, struct slice rule);

bool selector_has_channel(const struct selector *s, struct slice channel, bool is_pattern);
bool selector_reads_all_keys(const struct selector *s); /* in all databases */
bool selector_has_everything(const struct selector *s);

/* Append the rules that recreate the selector: its keys ("~a %R~b"), its channels ("&c"), or all of it.
 * `alldbs` is left out, so that Redis can read the result. */
void selector_describe_keys(const struct selector *s, struct buf *out);
void selector_describe_channels(const struct selector *s, struct buf *out);
void selector_describe(const struct selector *s, struct buf *out);

#endif
