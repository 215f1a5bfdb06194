/* The layout: which process runs where. It is a pure function of the deployment file and the record, so
 * every machine computes the same one. */
#ifndef TORC_CTL_DEPLOYMENT_LAYOUT_H
#define TORC_CTL_DEPLOYMENT_LAYOUT_H

#include "common/record/record.h"
#include "ctl/core/address.h"
#include "ctl/deployment/file.h"

enum layout_state {
    LAYOUT_STAYS,  /* the record has it, and the file wants it. The record has no proxies: they always stay */
    LAYOUT_JOINS,  /* only the file wants it */
    LAYOUT_LEAVES, /* only the record has it; it must keep running until it is removed there */
};

/* How a process's place differs from its address in the record (locate.h). */
enum layout_move {
    LAYOUT_UNMOVED,
    LAYOUT_MOVED,   /* `host` and `port` are its new ones */
    LAYOUT_RENAMED, /* the file has another name for its machine, where `up` has yet to run */
};

struct layout_process {
    char id[RECORD_ID_LEN + 1]; /* "": the record lacks it */
    enum layout_move move;
    enum process_kind kind;
    enum layout_state state;
    int machine;                    /* an index into the file's machines; -1: the file lacks its host */
    char host[RECORD_HOST_MAX + 1]; /* as the record has it, or else as the file has it */
    uint16_t port;
    unsigned group;  /* of a server: an index into `groups` */
    bool is_primary; /* in the record, or the first primary of a group that joins */
    bool is_by_hand; /* torc-ctl neither configures, starts nor stops it */
    bool is_held;    /* it must not start while the layout is provisional */
};

struct layout_group {
    char name[RECORD_NAME_MAX + 1];
    enum layout_state state;
    struct record_home home; /* as the file wants it */
};

struct layout {
    struct layout_group *groups; /* owned; the record's in its order, then those that join */
    unsigned group_count;
    struct layout_process *processes; /* owned; servers by group, then sentinels, then proxies */
    unsigned process_count;
    unsigned first_sentinel_port;
    /* Set by locate_layout: */
    bool has_aof_default;     /* see aof_default.h */
    bool is_provisional;      /* addresses are changing, so it is not known yet what joins or leaves */
    bool has_new_host;        /* this machine has members that the record has on another host */
    const char *awaited_host; /* borrowed; a silent machine that may have missing members, or NULL */
};

/* `r` is NULL or empty for a deployment that does not exist yet. Fails only if a machine's ports collide or
 * run out, or if a site is too small for `acks`, and then appends the reason to *error. Call layout_deinit
 * either way. */
bool layout_compute(struct layout *l, const struct deployment *d, const struct record *r, struct buf *error);
/* The same, but the record's processes have the `machine`, `port` and `move` that they have in `places`,
 * unless that is NULL. */
bool layout_compute_at(struct layout *l, const struct deployment *d, const struct record *r,
                       const struct layout *places, struct buf *error);
void layout_deinit(struct layout *l);

#define LAYOUT_FOR(p, l)                                                                                     \
    for (const struct layout_process *p = (l)->processes; p < (l)->processes + (l)->process_count; p++)

/* Whether anything joins or leaves. */
bool layout_has_changes(const struct layout *l);
bool layout_has_address(const struct layout *l, const char *host, unsigned port);
/* Whether `p` is its machine's lowest sentinel, and lacks the file's first port. An outdated record may hide
 * that it has moved there. */
bool layout_may_have_first_port(const struct layout *l, const struct layout_process *p);
/* The port of a sentinel's live view, or 0. */
unsigned layout_view_port(const struct deployment *d, const struct layout_process *p);
/* Appends "host:port,host:port" of the group's members that do not leave, the primary first. */
void layout_print_members(const struct layout *l, unsigned group, struct buf *out);
/* The same for all sentinels; those that stay come first. */
void layout_print_sentinels(const struct layout *l, struct buf *out);

#endif
