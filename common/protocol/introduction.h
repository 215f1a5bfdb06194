/* How a proxy introduces itself to a sentinel: as the name of both its connections, with HELLO SETNAME. That
 * needs no right, and a sentinel of any release accepts it. docs/internals/protocol.md lists the items. */
#ifndef TORC_PROTOCOL_INTRODUCTION_H
#define TORC_PROTOCOL_INTRODUCTION_H

#define INTRODUCTION_PREFIX "torc-proxy,id=" /* the beginning of its run id follows, and then other items */
#define INTRODUCTION_ID_LEN 16
#define INTRODUCTION_MAX    1024 /* a longer name is no introduction */

/* A password's mark identifies it: PASSWORD_MARK_LEN digits of its hash in ACL LIST. These digits tell a few
 * passwords apart, and are too few to confirm a guess. */
#define PASSWORD_MARK_LEN  4
#define PASSWORD_MARK_NONE "none" /* there is no password */

#endif
