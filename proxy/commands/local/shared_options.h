/* Follows the proxy options of the deployment file (common/record/shared_proxy_options.h), if the option
 * `sentinels-options` names a file for them:
 *
 *      a record with other lines ─► that file ─► the configuration, which includes it, is loaded again
 *
 * So the file holds them at the next start, and later lines of the configuration override them. */
#ifndef TORC_PROXY_SHARED_OPTIONS_H
#define TORC_PROXY_SHARED_OPTIONS_H

#include "common/record/record.h"
#include "proxy/servers/servers.h"

/* First thread only, before the record's map is proposed. It blocks briefly if the options have changed. */
void shared_options_follow(struct servers *s, const struct record *r);

#endif
