/* Feature levels: what a server can apply, as one number. Each command and each type of value has a level,
 * and a server can apply everything up to the level that it states. A peer that states none, such as Redis or
 * an older Torc, has the base level. A server sends a peer nothing above the peer's level.
 *
 * A release that adds a type, or a command that peers must apply, appends one level here. A level that was
 * released never changes. The word after the prefix, in lower case, names it in a command's `level` line. */
#ifndef TORC_COMMANDS_FEATURE_LEVEL_H
#define TORC_COMMANDS_FEATURE_LEVEL_H

enum feature_level {
    FEATURE_LEVEL_BASE, /* strings, hashes, lists, sets, sorted sets and streams, with their commands */
    FEATURE_LEVEL_TEST, /* the type that only tests use; it stays last, one above the last real level */
};

#define FEATURE_LEVEL_COUNT (FEATURE_LEVEL_TEST + 1)

/* The level of this program. */
#ifdef TORC_DEBUG
#define FEATURE_LEVEL_CURRENT FEATURE_LEVEL_TEST
#else
#define FEATURE_LEVEL_CURRENT (FEATURE_LEVEL_TEST - 1)
#endif

#endif
