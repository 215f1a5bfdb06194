/* Asks one server or sentinel after the other, and waits for each answer. */
#ifndef TORC_CTL_LINK_H
#define TORC_CTL_LINK_H

#include "common/net/resp_client.h"

struct ctl_link {
    struct io *io;
    struct resp_pool pool;
    struct resp_client conn;
    struct resp_credentials login;
    struct tls_options tls;
    bool use_tls;
    struct buf reply;
    char why[200]; /* there is no answer */
    bool up, answered, failed;
};

bool ctl_link_init(struct ctl_link *l); /* `login`, `tls` and `encrypts` are set, the rest is zero */
void ctl_link_deinit(struct ctl_link *l);
/* Connects to "host:port"; false: l->why. What was open before is closed. */
bool ctl_link_open(struct ctl_link *l, const char *address);
/* NULL: l->why. The answer is borrowed until the next question; an error is one, too. */
const struct buf *ctl_command_argv(struct ctl_link *l, const struct slice *words, unsigned count);
const struct buf *ctl_command(struct ctl_link *l, ...)
    __attribute__((sentinel)); /* words of text, ended by NULL */
/* A field of an answer that is a list of names and values; "": it has none. Owned by `out`. */
const char *ctl_field(struct slice reply, const char *name, struct buf *out);
void ctl_sleep(struct ctl_link *l, int64_t ms);

#endif
