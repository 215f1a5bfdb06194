/* Values of CLIENT SETINFO LIB-NAME and LIB-VER that change how a connection is treated. */
#ifndef TORC_PROTOCOL_LIBRARIES_H
#define TORC_PROTOCOL_LIBRARIES_H

#define LIBRARY_OF_PROXY "torc-proxy"
/* The connection over which torc-ctl hands over and stops a server. A change of role does not close it. */
#define LIBRARY_OF_STOPS "torc-ctl"

enum library_quirk {
    /* The library misreads a field that was added to a reply (common/connection/added_fields.h). */
    QUIRK_STREAM_IDMP = 1 << 0,   /* XINFO STREAM: from idmp-duration to iids-duplicates */
    QUIRK_STREAM_NACKED = 1 << 1, /* XINFO STREAM FULL: a group's nacked-count */
    QUIRK_SLOWLOG_ARGC = 1 << 2,  /* SLOWLOG GET: an entry's seventh element */
    /* The library turns its cluster mode on by itself (server/cluster/only_shard.h). */
    QUIRK_DETECTS_MODE = 1 << 3,
};

/* X(name, first version without the quirk or NULL, quirk). A name is compared with LIB-NAME up to a
 * parenthesis, in any case. One that ends with "*" is an exact prefix instead, for a library to whose name
 * frameworks append their own. */
/* clang-format off */
#define LIBRARY_QUIRKS(X) \
    X("go-redis", "9.18.0", QUIRK_STREAM_IDMP) \
    X("go-redis", "9.19.0", QUIRK_STREAM_NACKED) \
    X("go-redis", "9.22.0", QUIRK_SLOWLOG_ARGC) \
    X("SE.Redis*", NULL, QUIRK_DETECTS_MODE) /* StackExchange.Redis */
/* clang-format on */

/* A set of enum library_quirk. Either argument may be NULL; an unknown version counts as the oldest. */
unsigned library_quirks(const char *name, const char *version);

#endif
