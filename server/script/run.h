/* Running a script: what it may do, what it has done, and how it is stopped.
 *
 *      EVAL, FCALL ─► run_script ─► Lua ─► redis.call ─► run_command ─► exec/inner
 *                        ▲            │
 *                        └─ alarm ────┴─► slow: steps aside, or was killed */
#ifndef TORC_SCRIPT_RUN_H
#define TORC_SCRIPT_RUN_H

#include "common/base/log.h"
#include "common/io/io.h"
#include "common/io/io_alarm.h"
#include "server/exec/inner.h"
#include "server/script/vm.h"

/* What a script declares of itself. */
enum script_flag {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_ALLOW_CROSS_SLOT = 1 << 4,
    SCRIPT_UNDECLARED = 1 << 5, /* an EVAL without a line that declares anything */
};
/* The flag of a word ("no-writes"); 0: there is none. */
uint32_t script_flag_named(struct slice word);
const char *script_flag_name(uint32_t flag);
/* The flags of a command that runs such a script. */
uint64_t script_command_flags(uint64_t spec_flags, uint32_t script_flags);

/* Bits of redis.set_repl. */
enum { REPL_TO_FILE = 1, REPL_TO_REPLICAS = 2 };

struct run_parts {
    struct logger *log;
    struct io *io;
    struct exec *exec;
    struct keyspace *keyspace;
    struct resp_pool *pool;
    const int64_t *threshold_ms; /* busy-reply-threshold */
    bool measured;               /* false under simulation: no alarm rings there */
};

/* Who debugs a script. */
struct run_watch {
    void *owner;
    void (*end)(void *owner); /* it is over, and its reply comes next */
    void (*breakpoint)(void *owner);
    void (*tell)(void *owner, lua_State *L); /* the arguments of redis.debug */
};

/* What runs a script. One at a time. */
struct runner {
    struct run_parts parts; /* all borrowed */
    struct session session; /* of the commands that scripts call */
    struct io_alarm alarm;
    volatile int alarm_set;
    volatile uint64_t rings_at; /* the alarm that is set; cycles */
    volatile int active;
    bool allows_all;       /* DEBUG: no command is denied to scripts */
    uint64_t began;        /* in cycles */
    volatile uint64_t due; /* when it is to be interrupted */

    struct exec_inner inner;
    struct call *call;                    /* that runs it */
    const struct script_request *request; /* borrowed: what it runs */
    struct resp_mark mark;                /* where its reply begins */
    const struct run_watch *watch;        /* borrowed; NULL: nobody does */
    struct vm *vm;
    const char *name;
    uint32_t flags; /* enum script_flag */
    bool eval;      /* not a function */
    bool read_only;
    bool loading; /* a library, not a function of it */
    bool wrote;
    bool slow; /* others are told BUSY */
    bool killed, abandoned;
    bool no_memory;     /* maxmemory was reached when it began */
    uint64_t limit_of;  /* maxmemory that the next is computed from */
    size_t bytes_max;   /* of a VM; 0: not known */
    int slot;           /* of the keys that it declared or used; -1: none yet */
    struct slice *argv; /* owned: room for the words of a command */
    int argv_cap;
    struct buf digits, reply;
};

void runner_init(struct runner *r, const struct run_parts *parts);
void runner_deinit(struct runner *r);
/* A VM for scripts that this one runs, as vm_create makes it; `open` ends with returning runner_push_slots.
 */
struct vm *runner_create_vm(struct runner *r, lua_CFunction open);
int runner_push_slots(lua_State *L);
/* SCRIPT KILL and, not `eval`, FUNCTION KILL: replies. */
void runner_kill(struct runner *r, struct call *call, bool eval);

struct script_request {
    struct vm *vm;
    int function;     /* its reference in the registry */
    const char *name; /* for messages: a digest, or the function's */
    uint32_t flags;
    bool eval, read_only;
    int first_key, key_count; /* of the call's arguments; what follows is for the script */
};
/* Runs it and replies what it returns. */
void run_script(struct runner *r, struct call *call, const struct script_request *request);

/* Runs the function on top of the stack, which makes up a library, for half a second at most. False: the
 * error is on top of the stack. */
bool run_library(struct runner *r, struct vm *vm, struct call *call);

/* redis.call and redis.pcall. */
int run_command(lua_State *L, bool raise);
/* redis.acl_check_cmd */
int run_check(lua_State *L);

int64_t runner_ms(const struct runner *r); /* since the script began */
/* What others are told while a slow script is aside. */
const char *runner_busy_error(const struct runner *r);

/* Ends the script that is aside, whatever it has done; nothing that it wrote is told to anybody. */
void runner_abandon(struct runner *r);

static inline struct runner *runner_of(lua_State *L) {
    return vm_of(L)->owner;
}
#endif
