/* What `torc-ctl attach` was told on this machine, and where it keeps that:
 *
 *                          the settings               the folder
 *      under systemd       /etc/torc/local-proxy      /var/lib/torc/local-proxy
 *      in the image        <folder>/local-proxy       <volume>/torc-local-proxy
 *      otherwise           <folder>/local-proxy       ./torc-local-proxy, or --folder
 *
 * The settings name files, and hold no secret. The folder is that of a machine (ctl/deployment/machine.h)
 * whose deployment has one process, the proxy. Functions that return false have called ctl_error. */
#ifndef TORC_CTL_ATTACH_ATTACHMENT_H
#define TORC_CTL_ATTACH_ATTACHMENT_H

#include "ctl/deployment/machine.h"

enum attachment_setting {
    ATTACHMENT_SENTINELS, /* "host:port,host:port" */
    ATTACHMENT_TLS,       /* "yes" */
    ATTACHMENT_PORT,
    ATTACHMENT_BIND,
    ATTACHMENT_SITE,
    /* The rest are absolute paths. The password files are in the order of enum process_kind. */
    ATTACHMENT_PASSWORD_FILE,
    ATTACHMENT_SENTINEL_PASSWORD_FILE,
    ATTACHMENT_PROXY_PASSWORD_FILE,
    ATTACHMENT_CACERT,
    ATTACHMENT_CERT,
    ATTACHMENT_KEY,
    ATTACHMENT_SOCKET,
    ATTACHMENT_CONFIG,
    ATTACHMENT_SETTINGS
};

struct attachment {
    char *settings[ATTACHMENT_SETTINGS]; /* owned; NULL: not given */
    bool is_stored;                      /* an earlier `attach` has left settings */
    bool has_new_sentinels;              /* the command line names others than those settings */
    bool uses_units;
    struct deployment deployment; /* its `path` is that of the settings */
    struct machine machine;
    struct local_process proxy;
    struct buf sentinels; /* the given ones, and those that the proxy has learned of (contact.h) */
};

/* Whether an attachment is found without --folder. */
bool attachment_exists(void);
/* Sets c->attachment, with the stored settings if there are any. `folder` may be NULL. With `may_use_units`,
 * a new attachment runs under systemd. Nothing is written. */
bool attachment_open(struct ctl *c, const char *folder, bool may_use_units);
void attachment_destroy(struct attachment **a);
/* Copies the value, which may be NULL. A path becomes absolute. */
bool attachment_set(struct attachment *a, enum attachment_setting setting, const char *value);
/* Reads the password files, and completes a->deployment from the settings. Call it once. */
bool attachment_derive(struct attachment *a);
bool attachment_store(struct attachment *a);
/* Deletes the settings and the folder. */
bool attachment_delete(struct attachment *a);
/* Where this machine reaches the proxy. A socket has its path as `text` and `host`, and the port 0. */
struct address attachment_address(const struct attachment *a);

#endif
