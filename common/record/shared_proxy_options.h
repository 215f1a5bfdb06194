/* The options of the deployment file that decide what a proxy's clients see. `torc-ctl` notes them in the
 * record's line `applied`, and local proxies follow them:
 *
 *      proxy-options <lines of proxy.conf, in hexadecimal; "-" for none>
 *
 * The record is no secret, and must not make a proxy open a file or a port. So only listed options travel. */
#ifndef TORC_RECORD_SHARED_PROXY_OPTIONS_H
#define TORC_RECORD_SHARED_PROXY_OPTIONS_H

#include "common/record/record.h"

#define SHARED_PROXY_OPTIONS_FIELD "proxy-options"

bool shared_proxy_options_have(struct slice name);
/* Appends the field's value for these lines. */
void shared_proxy_options_encode(struct slice lines, struct buf *out);
/* Appends the lines. Returns false if the record does not tell them, as after an `apply` of release 0.6.0. */
bool shared_proxy_options_read(const struct record *r, struct buf *lines);

#endif
