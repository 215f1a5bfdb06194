/* SLOWLOG and COMMANDLOG: the latest commands that took long, or had a large request or reply. */
#ifndef TORC_OBSERVE_SLOWLOG_H
#define TORC_OBSERVE_SLOWLOG_H

#include "common/base/list.h"
#include "common/conf/conf.h"
#include "common/io/io.h"
#include "server/exec/exec.h"

enum command_log_type { LOG_SLOW, LOG_LARGE_REQUEST, LOG_LARGE_REPLY, COMMAND_LOG_TYPES };

struct command_log {
    int64_t threshold; /* in microseconds or bytes; negative: off */
    int64_t max_len;
    struct link entries; /* newest first; owned */
    int64_t count;
    int64_t next_id;
};

struct slowlog {
    struct command_log logs[COMMAND_LOG_TYPES];
    int words_max;        /* slowlog-entry-max-argc; the last word says how many more there are */
    int64_t word_len_max; /* slowlog-entry-max-string-len */
    struct conf *conf;    /* borrowed, as are io and exec */
    struct io *io;
    struct exec *exec;
};

/* Before loading: declares the options. */
void slowlog_init(struct slowlog *log, struct conf *conf);
/* After loading: begins to observe commands. io is borrowed. */
void slowlog_start(struct slowlog *log, struct io *io, struct exec *x);
void slowlog_deinit(struct slowlog *log);
/* Answers VERB_CALLER (server/net/callers.h), or returns false. */
bool slowlog_take_caller(struct slowlog *log, struct call *call);

/* SLOWLOG and COMMANDLOG. Module: the slow log. */
extern const struct command_binding slowlog_bindings[];

#endif
