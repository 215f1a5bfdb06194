/* SCRIPT DEBUG SYNC: an EVAL stops at its lines, and its client inspects and continues it with debugger
 * commands (redis-cli --ldb-sync-mode). Meanwhile all other clients get BUSY. */
#ifndef TORC_SCRIPT_DEBUGGER_H
#define TORC_SCRIPT_DEBUGGER_H

#include "server/script/run/run.h"

#define DEBUGGER_CLIENTS_MAX 16
#define BREAKPOINTS_MAX      64

struct debugger {
    struct runner *runner;                  /* borrowed */
    lua_CFunction open;                     /* creates the globals of a VM */
    struct run_watch watch;                 /* our callbacks for the runner */
    uint64_t clients[DEBUGGER_CLIENTS_MAX]; /* sessions whose next EVAL is debugged, by id; 0: free */
    unsigned client_count;

    /* The script that is being debugged. */
    struct session *session;
    lua_State *L; /* the state in which it is stopped */
    struct slice source;
    const char *chunk; /* borrowed: the script's name in the VM; NULL before its first line */
    int line;
    bool stepping;      /* it stops at the next line */
    const char *reason; /* why it stops */
    int breakpoints[BREAKPOINTS_MAX], breakpoint_count;
    size_t shown_max; /* output line limit; 0: none */
    struct buf lines; /* pending output, as status lines */
    size_t line_count;
    struct vm *console; /* owned: runs code that the client sends; created on first use */
};

void debugger_init(struct debugger *d, struct runner *runner, lua_CFunction open);
void debugger_deinit(struct debugger *d);

/* Runs SCRIPT DEBUG and replies. */
void debugger_switch(struct debugger *d, struct call *call);

/* Replies with an error and returns true if the client has sent SCRIPT DEBUG YES. That command fails, but
 * `redis-cli --ldb` sends its script all the same, and expects the writes to be discarded. */
static inline bool debugger_rejects(struct call *call) {
    if (likely(!(call->session->flags & SESSION_WANTS_DRY_RUN))) return false;
    resp_error(call->reply,
               "ERR The script was not run, because Torc cannot discard its writes as SCRIPT DEBUG "
               "YES asks. Use redis-cli --ldb-sync-mode on a test server, or send SCRIPT DEBUG NO");
    return true;
}

/* Whether this EVAL is to be debugged. If so, the caller must continue with debugger_begin and run_script, or
 * call debugger_end before it replies with an error. */
bool debugger_takes(struct debugger *d, const struct call *call);
void debugger_begin(struct debugger *d, struct vm *vm, struct slice source);
void debugger_end(struct debugger *d);

#endif
