/* A pool with copies begins the argument of VERB_SHARD_BY_TAG and VERB_SHARD_BY_NAME with this word. It is no
 * valid pin, so release 0.3.0 ignores the argument. */
#ifndef TORC_PROTOCOL_POOL_COPIES_H
#define TORC_PROTOCOL_POOL_COPIES_H

#define POOL_COPIES_MARK "copies "

#endif
