/* The options for logins that SENTINEL CONFIG SET can change, and that are not `sentinel …` lines. */
#ifndef TORC_SENTINEL_LOGIN_OPTIONS_H
#define TORC_SENTINEL_LOGIN_OPTIONS_H

#include "sentinel/clients/client.h"
#include "sentinel/members/monitored.h"
#include "sentinel/peers/peers.h"

/* All are borrowed. */
struct login_parts {
    struct conf *conf;
    const struct conf_files *files;
    struct settings *settings;
    struct clients *clients;
    struct peers *peers;
    struct monitored *monitored;
};

bool login_options_has(struct slice name);
/* Sets the option and puts it into force. On failure, writes the error to `reply` and returns false. */
bool login_options_set(const struct login_parts *parts, struct slice name, struct slice value,
                       struct resp_writer *reply);

#endif
