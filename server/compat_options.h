/* Options of Redis 7.2 that no module of Torc reads (yet): known, checked and kept, without effect; or
 * refused, where somebody relies on them for protection. */
#ifndef TORC_COMPAT_OPTIONS_H
#define TORC_COMPAT_OPTIONS_H

#include "common/conf/conf.h"
#include "server/module/module.h"

struct compat_options {
    struct conf *conf;                                        /* borrowed */
    const struct conf_files *files;                           /* borrowed; checks `dir` */
    char *dir;                                                /* absolute; the conf's */
    bool (*dir_changed)(void *owner, struct conf_error *err); /* CONFIG SET dir; NULL: nobody cares */
    void *dir_owner;
};

/* The caller has set `files`. It and the struct outlive the conf. */
void compat_options_register(void *self, struct conf *conf);

extern const struct module compat_module; /* self: the struct compat_options */

#endif
