/* What the record remembers of the deployment files that were applied (common/record/applied.h):
 *
 *      salt <hex> files <digest>,… passwords <digest>,… [accepted <digest>,…] [revoked <digest>,…]
 *      [users <checksum>,…] [replicas <number> sentinels <number>]
 *      options server:maxmemory,… [unfinished] [moves] [aof-default] [proxy-options <hex>]
 *
 * The digests are in the order of their use, and tell an older copy of the file or of a password file from a
 * new one. The record is no secret, and options can hold passwords too, so all digests are salted and slow.
 * `accepted` and `revoked` have single passwords of the proxies, which reject the revoked ones.
 * The options are those that files have set, so that one which a file no longer names can be reset.
 * `users` does the same for the names of the servers' users; `?` stands for unknown ones, and `-` for none.
 * `unfinished` stays until a run has come to its end, and so does `moves` after a run that adds shards. */
#ifndef TORC_CTL_DEPLOYMENT_APPLIED_FILES_H
#define TORC_CTL_DEPLOYMENT_APPLIED_FILES_H

#include "common/health/redundancy.h"
#include "common/record/applied.h"
#include "ctl/core/ctl.h"
#include "ctl/deployment/file.h"

struct applied_files {
    struct buf text;                 /* as it was read */
    char salt[APPLIED_SALT_LEN + 1]; /* empty until a file is stored */
    struct texts files, passwords, accepted, revoked, users;
    struct texts options;         /* the tag is the enum process_kind */
    struct redundancy redundancy; /* what the latest file asks for */
    struct buf proxy_options;     /* the value of that field (common/record/shared_proxy_options.h) */
    bool is_unfinished, moves;
    bool has_aof_default; /* see aof_default.h; applied_files_store never clears it */
};

enum file_age {
    AGE_NEW, /* never applied, as far as the record remembers */
    AGE_LATEST,
    AGE_OLDER_FILE,
    AGE_OLDER_PASSWORDS,
};

/* Replaces the contents of `h`, which is zeroed at first. */
void applied_files_read(struct applied_files *h, const struct record *r);
/* The same from the newest record that a machine's folder has. */
void applied_files_recall(struct applied_files *h, struct io *io, const char *folder);
void applied_files_deinit(struct applied_files *h);
enum file_age applied_files_age_of(const struct applied_files *h, const struct deployment *d);
/* The same, whatever the passwords are. */
enum file_age applied_files_age_of_file(const struct applied_files *h, const struct deployment *d);
/* Whether the age is one of the two older ones. */
bool applied_files_is_older(const struct applied_files *h, const struct deployment *d);
/* Whatever the age of the file itself. */
bool applied_files_has_later_passwords(const struct applied_files *h, const struct deployment *d);
/* Whether these passwords are the latest, and their change has come to its end. */
bool applied_files_has_passwords(const struct applied_files *h, const struct deployment *d);
/* Whether a file had a line for this user. */
bool applied_files_has_user(const struct applied_files *h, struct slice name);
/* Whether it may have had further ones: release 0.3.0 notes none, and the list has a limit. */
bool applied_files_lacks_users(const struct applied_files *h);

enum store_result {
    STORE_DONE,
    STORE_CHANGED,     /* the record no longer has the text that `h` was read from */
    STORE_UNSUPPORTED, /* the sentinel runs an older release */
    STORE_FAILED,      /* c->link.why has the reason */
};

/* Stores `h` with this file as the latest, through c->link. Once the file `is_applied`, the options of
 * earlier files and the two marks are dropped. `users` has the names of its users; NULL: unknown. */
enum store_result applied_files_store(struct ctl *c, const struct applied_files *h,
                                      const struct deployment *d, const struct texts *users, bool is_applied);
/* The same for only the passwords, after a restart has put them in force. `h` must have a salt. */
enum store_result applied_files_store_passwords(struct ctl *c, const struct applied_files *h,
                                                const struct deployment *d);
/* The same for only the users. It sends nothing if their list stays the same. */
enum store_result applied_files_store_users(struct ctl *c, const struct applied_files *h,
                                            const struct texts *users, bool is_applied);

#endif
