/* Whether the running processes use TLS as the deployment file says. Processes with and without TLS cannot
 * reach each other, so that changes only while all of them are down. */
#ifndef TORC_CTL_DEPLOYMENT_TRANSPORT_H
#define TORC_CTL_DEPLOYMENT_TRANSPORT_H

#include "ctl/deployment/machine.h"

/* UNKNOWN: no answer. PLAIN and TLS: the process speaks that, and the link cannot talk to it. */
enum transport { TRANSPORT_AGREES, TRANSPORT_UNKNOWN, TRANSPORT_PLAIN, TRANSPORT_TLS };

/* The link must have no login, because it also connects without TLS. It changes link->use_tls. */
enum transport transport_probe(struct ctl_link *link, const struct address *at, bool wants_tls);
/* Fails, after ctl_error, if a sentinel or member answers only in another way than the file says, and either
 * runs on this machine or no other process agrees with the file. No password is sent. */
bool transport_check(struct machine *m, const struct layout *l);

#endif
