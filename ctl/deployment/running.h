/* Connections to a deployment's processes as they run, which an edited file may no longer describe. This
 * machine's configuration files give their passwords and TLS, and the record gives their addresses. */
#ifndef TORC_CTL_DEPLOYMENT_RUNNING_H
#define TORC_CTL_DEPLOYMENT_RUNNING_H

#include "ctl/deployment/machine.h"

enum running_state {
    RUNNING_UNKNOWN,
    RUNNING_ANSWERS, /* it is connected, and can halt */
    RUNNING_ABSENT,  /* its port is closed */
    RUNNING_SILENT,  /* it cannot be reached */
    RUNNING_REFUSES, /* it runs, but cannot be halted from here */
    RUNNING_HALTED,
};

struct running_process {
    struct running_process *next;
    enum process_kind kind;
    struct address at;
    bool is_local; /* this machine's runner can stop it */
    bool is_by_hand;
    bool is_stray; /* it has an address of this machine, but the runner does not know it */
    enum running_state state;
    char why[300]; /* for SILENT and REFUSES, and after an error reply */
    struct resp_client conn;
    struct resp_credentials login;
    struct tls_options *tls; /* borrowed; NULL: none */
    bool is_pending;         /* a connection or a reply is awaited */
    int error;               /* the errno with which the connection has ended */
    struct buf reply;        /* empty: none has come */
    /* Of a server, from running_ask_roles. */
    char group[RECORD_NAME_MAX + 1];
    bool is_primary, is_linked;
    bool is_cache; /* from running_ask_persistence: it saves nothing */
    int64_t offset;
    unsigned operations; /* operations_running */
};

struct running {
    struct machine *machine; /* borrowed */
    struct running_process *first;
    struct texts passwords[PROCESS_KINDS]; /* to try */
    struct tls_options tls[2]; /* as the configuration files say, and as the deployment file does */
    bool uses_tls[2], has_conf;
    struct texts strings; /* what tls[0] points to */
    uint16_t proxy_port;
    char own_host[RECORD_HOST_MAX + 1]; /* as this machine's processes announce it */
    uint64_t deployment_id;
    bool lists_others;
};

#define RUNNING_FOR(p, r) for (struct running_process *p = (r)->first; p; p = p->next)

/* Connects to the servers and sentinels that run on this machine. */
void running_init(struct running *r, struct machine *m);
/* Adds the processes of all other machines. Fails, with ctl_error, if they cannot be listed. */
bool running_add_others(struct running *r);
/* Adds what the file and the remembered record have on this machine. Fails as running_add_others does. */
bool running_add_own(struct running *r);
/* Initialises `link`, and connects it to a sentinel that answers. Call ctl_link_deinit either way. */
bool running_open_sentinel(struct running *r, struct ctl_link *link);
void running_deinit(struct running *r);
/* Sends a command of up to three words, without waiting. */
void running_send(struct running_process *p, const char *first, const char *second, const char *third);
/* Returns whether nothing is pending any more. */
bool running_await(struct running *r, int64_t limit_ms);
void running_ask_roles(struct running *r);
/* Sets `is_cache`. With `turns_on`, the known caches are first given a save point. */
void running_ask_persistence(struct running *r, bool turns_on);
/* Returns a halted process whose port is not closed, or NULL. */
const struct running_process *running_find_survivor(struct running *r);

#endif
