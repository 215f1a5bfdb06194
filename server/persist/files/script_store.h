/* EVAL scripts are saved in snapshots, so that EVALSHA works after a restart and on a new primary.
 *
 * They are stored in aux fields that other servers ignore. Redis before 7.0 had such a field too, `lua`.
 * Since 7.0 scripts are not part of its data, and we do not read that field. */
#ifndef TORC_PERSIST_SCRIPT_STORE_H
#define TORC_PERSIST_SCRIPT_STORE_H

#define SCRIPT_LOADED_AUX "torc-script"
#define SCRIPT_EVAL_AUX   "torc-eval"

/* In the replication stream a loaded script is sent as the argument of a PING, after this prefix. Other
 * servers ignore it, and it is sent only if a replica understands it. */
#define SCRIPT_MESSAGE SCRIPT_LOADED_AUX " "

#endif
