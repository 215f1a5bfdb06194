/* A blocking RESP connection for torc-ctl. It talks to one process at a time and waits for each reply. */
#ifndef TORC_CTL_LINK_H
#define TORC_CTL_LINK_H

#include "common/acl/texts.h"
#include "common/net/resp_client.h"
#include "ctl/core/roll_call.h"

struct ctl_link {
    struct io *io;
    struct roll_call *roll_call; /* shared like `io` */
    bool borrows_io;
    const char *reaching; /* the address, during ctl_link_reach */
    struct resp_pool pool;
    struct resp_client conn;
    struct resp_credentials login;
    struct tls_options tls;
    bool use_tls;
    const struct texts *renames; /* borrowed; pairs of a command and its name at this server. May be NULL */
    struct buf reply;
    char why[200]; /* the reason for the last failure */
    bool up, answered, failed;
    bool timed_out, login_rejected;                           /* why ctl_link_reach has failed */
    int64_t timeout_ms;                                       /* for connecting and for each reply */
    int64_t limit_ms;                                         /* of the current wait; less near a deadline */
    void (*on_bytes)(struct ctl_link *l, struct slice bytes); /* after resp_client_expect_bytes */
};

bool ctl_link_init(struct ctl_link *l); /* set `login`, `tls` and `use_tls` first; zero the rest */
/* Initialises `l` with the login and TLS options of `model`, and on its event loop, so that waiting for one
 * of them lets both work. */
void ctl_link_init_like(struct ctl_link *l, const struct ctl_link *model);
void ctl_link_deinit(struct ctl_link *l);
/* Closes any previous connection and connects to "host:port". On failure, returns false and sets l->why. */
bool ctl_link_open(struct ctl_link *l, const char *address);
/* Like ctl_link_open, but also requires an answer within `timeout_ms` and an accepted login. */
bool ctl_link_reach(struct ctl_link *l, const char *address, int64_t timeout_ms);
/* Sends a command and returns its raw reply, which may be an error and is valid until the next command. If
 * no reply arrives, returns NULL and sets l->why. */
const struct buf *ctl_command_argv(struct ctl_link *l, const struct slice *words, unsigned count);
/* The same, with the words from index `from` on. */
const struct buf *ctl_command_texts(struct ctl_link *link, const struct texts *words, size_t from);
/* The name under which the server knows a command. The ctl_command functions apply it themselves. */
struct slice ctl_link_name_of(const struct ctl_link *l, struct slice command);
/* Appends the strings of an array reply. */
void ctl_read_strings(const struct buf *reply, struct texts *out);
const struct buf *ctl_command(struct ctl_link *l, ...)
    __attribute__((sentinel)); /* the same, with C strings ended by NULL */
/* Returns false for a missing reply or an error reply, and leaves the reason in l->why. */
bool ctl_is_ok(struct ctl_link *l, const struct buf *reply);
bool ctl_reply_contains(const struct buf *reply, const char *text); /* `reply` may be NULL */
/* The bytes of a reply; empty if `reply` is NULL. */
static inline struct slice ctl_reply_bytes(const struct buf *reply) {
    return reply ? buf_slice(reply) : SLICE("");
}
static inline bool ctl_is_error(const struct buf *reply, enum error_code code) {
    return resp_is_error(ctl_reply_bytes(reply), code);
}
/* After ctl_is_ok has returned false: whether the cause was this error. */
static inline bool ctl_failed_with(const struct ctl_link *l, enum error_code code) {
    return error_is(slice_of(l->why), code);
}
/* Returns the value of `name` in a reply of name-value pairs, or "" if it is missing. `out` holds the
 * text. */
const char *ctl_field(struct slice reply, const char *name, struct buf *out);
/* Copies the value of `name` in the text of INFO to `out`, or "" if it is missing. Returns `out`. */
const char *ctl_info_field(struct slice info, const char *name, char *out, size_t size);

#endif
