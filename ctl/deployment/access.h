/* How every command reaches a deployment that has a file: its sentinels, passwords and certificates.
 * Functions that return false have put the reason into c->error. */
#ifndef TORC_CTL_DEPLOYMENT_ACCESS_H
#define TORC_CTL_DEPLOYMENT_ACCESS_H

#include "ctl/core/ctl.h"
#include "ctl/deployment/layout.h"

#define ACCESS_RECORD_NAME "record"

/* The path that -f or TORC_DEPLOYMENT gives, or else a default one at which a file exists, or NULL. */
const char *access_find_file(const struct ctl *c);
/* Fails for another user's file that was only found in the working directory. It could name any file as the
 * password, and any host to send that to. */
bool access_trusts(struct ctl *c, const char *path);
/* Loads the file into c->deployment, and gives `c` the sentinels, passwords and TLS options that it lacks.
 * c->link must be initialised. Of several passwords, it takes one that a running process accepts, and a
 * former one only if none accepts the file's. */
bool access_open(struct ctl *c, const char *path);
void access_close(struct ctl *c);
/* For a command that outlasts a change of passwords. No link but c->link may exist. An unreadable file
 * changes nothing. */
void access_reload_passwords(struct ctl *c);
/* Reads the record that a machine's folder remembers. Returns false, without an error, if there is none. */
bool access_recall(struct io *io, const char *folder, struct record *out);
/* Like access_recall, but reads the copy that the folder's proxy keeps. */
bool access_recall_of_proxy(struct io *io, const char *folder, struct record *out);
/* The same, but the proxy's copy of the record if that is newer. */
void access_recall_newest(struct io *io, const char *folder, struct record *out);
/* Fills in the machines' `addresses`, so that the layout recognises them in the record. */
void access_resolve_hosts(struct deployment *d);

#endif
