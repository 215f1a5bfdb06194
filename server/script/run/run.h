/* The runner executes a script: it checks the commands that the script calls, tracks whether it has written,
 * and stops it when it is slow or killed.
 *
 *      EVAL, FCALL ─► run_script ─► Lua ─► redis.call ─► run_command ─► server/exec/inner.h
 *                        ▲           │
 *                        └─ alarm ───┴─► a slow script yields; a killed one gets an error */
#ifndef TORC_SCRIPT_RUN_H
#define TORC_SCRIPT_RUN_H

#include "common/base/log.h"
#include "common/io/io.h"
#include "common/io/io_alarm.h"
#include "server/exec/inner.h"
#include "server/script/lua/vm.h"
#include "server/script/run/shard_rules.h"
#include "server/script/run/write_digests.h"

/* The flags that a script or function declares. */
enum script_flag {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_ALLOW_CROSS_SLOT = 1 << 4,
    SCRIPT_UNDECLARED = 1 << 5, /* an EVAL script without a shebang line */
};
/* Returns the flag for a name such as "no-writes", or 0. */
uint32_t script_flag_named(struct slice word);
const char *script_flag_name(uint32_t flag);
/* The effective command flags of an EVAL or FCALL that runs a script with these flags. */
uint64_t script_command_flags(uint64_t spec_flags, uint32_t script_flags);

/* Bits of redis.set_repl. */
enum { REPL_TO_FILE = 1, REPL_TO_REPLICAS = 2 };

struct run_parts {
    struct logger *log;
    struct exec *exec;
    struct keyspace *keyspace;
    struct resp_pool *pool;
    const int64_t *threshold_ms; /* busy-reply-threshold */
    const bool *is_only_shard;   /* see server/cluster/only_shard.h */
    bool measured;               /* false in simulations, where no real timer is used */
};

/* The debugger's callbacks. */
struct run_watch {
    void *owner;
    void (*end)(void *owner); /* the script has finished; its reply is written next */
    void (*breakpoint)(void *owner);
    void (*on_debug)(void *owner, lua_State *L); /* logs the arguments of redis.debug */
};

#define UNDOING_SCRIPTS 32

/* Runs one script at a time. */
struct runner {
    struct run_parts parts; /* all borrowed */
    struct session session; /* of the commands that scripts call */
    struct io_alarm alarm;
    volatile int alarm_set;
    volatile uint64_t rings_at; /* when the armed alarm fires, in cycles */
    volatile int active;
    bool allows_all;       /* set by DEBUG: lifts the ban on some noscript commands */
    uint64_t began;        /* in cycles */
    volatile uint64_t due; /* when to interrupt the script, in cycles */
    uint64_t period_began; /* of looking ahead, in cycles */

    struct exec_inner inner;
    struct call *call;                    /* the command that runs the script */
    const struct script_request *request; /* borrowed */
    struct resp_mark mark;                /* where its reply begins */
    const struct run_watch *watch;        /* borrowed; NULL: not being debugged */
    struct vm *vm;
    const char *name;
    uint32_t flags; /* enum script_flag */
    bool eval;      /* an EVAL script, not a function */
    bool read_only;
    bool loading; /* a library is being loaded */
    bool wrote;
    bool has_effects;   /* it has written or published */
    bool has_own_time;  /* the script has called TIME, so further calls give the same time */
    uint64_t variables; /* see follow_variables; 0: they need no watching */
    bool met_readonly;  /* a command was refused because this server is not the primary */
    bool slow;          /* past busy-reply-threshold: other clients get BUSY */
    bool is_stateless;  /* it is known to change no variable or cursor that outlives it */
    bool killed, abandoned;
    size_t unfit_bytes; /* of a command's reply that had no room in memory, for which the script is stopped */
    bool looks_ahead;   /* its trial has failed, and it runs on only to find more keys */
    bool no_memory;     /* maxmemory was reached when it began */
    size_t half_ram_bytes; /* the memory limit of a VM without maxmemory */
    size_t bytes_max;      /* that limit in the latest run; 0: unknown */
    int slot;              /* of the keys that it declared or used; -1: none yet */
    struct slice *argv;    /* owned: buffer for the arguments of a called command */
    int argv_cap;
    struct buf digits, reply;
    struct shard_rules rules; /* set only for the script of a proxy */
    struct write_digests digests;

    /* Hashes of the names of the latest scripts that have undone a saving in a full server. */
    uint64_t undoing_scripts[UNDOING_SCRIPTS];
    unsigned undoing_count;
};

void runner_init(struct runner *r, const struct run_parts *parts);
void runner_deinit(struct runner *r);
/* Creates a VM for this runner with vm_create. `open` must end with `return runner_push_slots(L)`. */
struct vm *runner_create_vm(struct runner *r, lua_CFunction open);
void runner_destroy_vm(struct runner *r, struct vm **vm);
/* Lua also collects while it loads code. What it has freed is no longer exempt from maxmemory. */
void runner_note_load(struct runner *r, struct vm *vm);
/* Call at each tick, unless a script has yielded. Shrinks the exemption of an idle VM, which may be NULL. */
void runner_collect_idle(struct runner *r, struct vm *vm, bool is_eval);
int runner_push_slots(lua_State *L);
/* Runs SCRIPT KILL (`eval` true) or FUNCTION KILL, and replies. */
void runner_kill(struct runner *r, struct call *call, bool eval);

struct script_request {
    struct vm *vm;
    int function;     /* its reference in the registry */
    const char *name; /* for messages: the digest or the function name */
    uint32_t flags;
    bool eval, read_only;
    bool declares_keys;       /* it provably uses no others, and so needs no trial */
    int first_key, key_count; /* the keys among the call's arguments; ARGV follows them */
};
/* Runs the script and replies with its result. */
void run_script(struct runner *r, struct call *call, const struct script_request *request);

/* Runs a library's code, which is on top of the stack, for at most half a second. On failure returns false
 * with the error on top of the stack. */
bool run_library(struct runner *r, struct vm *vm, struct call *call);

/* redis.call and redis.pcall. */
int run_command(lua_State *L, bool raise);
/* redis.acl_check_cmd */
int run_check(lua_State *L);

int64_t runner_ms(const struct runner *r); /* since the script began */
/* The BUSY error that other clients get while a slow script has yielded. */
const char *runner_busy_error(const struct runner *r);

/* Kills the yielded script even if it has written. Its writes reach neither the append-only file nor
 * replicas. */
void runner_abandon(struct runner *r);

static inline struct runner *runner_of(lua_State *L) {
    return vm_of(L)->owner;
}
#endif
