/* Lets a blocking command go on at another server as if it had never stopped waiting. */
#ifndef TORC_PROXY_BLOCKED_H
#define TORC_PROXY_BLOCKED_H

#include "proxy/servers/backend.h"

#define BLOCKED_TIMEOUT_CHARS 32

/* Appends the command with which `r`, which `b` has redirected, continues. Its timeout is the remaining time.
 * In an XREAD, `$` is replaced by the id that it meant when the command began to wait. */
void blocked_resume_text(struct backend *b, const struct request *r, struct buf *out);

/* The time at which the command in `text` times out if it starts to block now; INT64_MAX: never. */
int64_t blocked_timeout_at_us(const struct thread *t, const struct command_spec *spec, struct slice text);
/* Replaces the timeout of the command in `text` with the time left until `timeout_at_us`. */
void blocked_limit_text(const struct thread *t, const struct command_spec *spec, struct buf *text,
                        int64_t timeout_at_us);
/* Answers a blocking command with the null reply that a server sends at a timeout. */
void blocked_time_out(struct thread *t, struct request *r);
/* Whether the command only pops, so that its element can be put back. Its reply must be buffered whole. */
bool blocked_pops(const struct command_spec *spec);

/* Whether `r` reads a stream or series from `$` or `+`, and only the lost server of `b` knew which position
 * that meant. */
bool blocked_has_lost_position(struct backend *b, const struct request *r);

/* Returns the words of a command or push, which point into `text`, or NULL if it is malformed. The caller
 * frees the array. */
struct slice *blocked_split_words(struct slice text, int *count);
/* Replaces the command's timeout with the shortest one, and returns the old one in milliseconds; 0: no limit.
 * An invalid timeout stays, for the server to refuse, and gives -1. */
int64_t blocked_take_timeout(const struct command_spec *spec, struct slice *words, int count);
/* Replaces a valid timeout with `ms`, written into `room`. */
void blocked_set_timeout(const struct command_spec *spec, struct slice *words, int count, int64_t ms,
                         char room[BLOCKED_TIMEOUT_CHARS]);

#endif
