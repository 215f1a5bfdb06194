/* What a client says about itself: its name and its library. Zero-initialised is valid. */
#ifndef TORC_CONNECTION_CLIENT_NAMES_H
#define TORC_CONNECTION_CLIENT_NAMES_H

#include "common/resp/resp_writer.h"

struct client_names {
    char *name, *lib_name, *lib_ver; /* owned; NULL: not set */
    unsigned misread_fields;         /* by that library: see added_fields.h */
};

void client_names_deinit(struct client_names *names);

/* False, after replying with the error, if CLIENT LIST could not show this name. */
bool client_name_check(struct slice name, struct resp_writer *w);
/* Copies a name that has passed the check. An empty one removes the name. */
void client_name_set(struct client_names *names, struct slice name);

/* These run the whole command and write its reply. */
void client_run_getname(const struct client_names *names, struct resp_writer *w);
void client_run_setname(struct client_names *names, const struct slice *argv, struct resp_writer *w);
void client_run_setinfo(struct client_names *names, const struct slice *argv, struct resp_writer *w);

/* One of the names as CLIENT LIST shows it. */
static inline const char *client_name_text(const char *name) {
    return name ? name : "";
}

#endif
