/* Reads and writes the record's line of applied files (see applied_files.h). A digest covers what the file
 * means, so comments and spacing do not count. */
#include "ctl/deployment/applied_files.h"
#include "common/base/crc.h"
#include "common/base/panic.h"
#include "common/metrics/info_text.h"
#include "common/record/shared_proxy_options.h"
#include "common/record/words.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/digests.h"
#include "ctl/deployment/render.h"
#include <openssl/rand.h>
#include <stdio.h>

#define DIGESTS_MAX   64
#define USERS_MAX     512
#define UNKNOWN_USERS SLICE("?")
#define NO_USERS      SLICE("-")

static void add_text(struct buf *out, const char *text) {
    buf_append_str(out, text ? text : "");
    buf_append_char(out, '\n');
}

/* Release 0.3.0 has made relative paths absolute, so its digest differs from machine to machine. */
enum paths { PATHS_AS_WRITTEN, PATHS_ABSOLUTE };

static void describe_file(const struct deployment *d, enum paths paths, struct buf *out) {
    for (const struct deployment_machine *m = d->machines; m < d->machines + d->machine_count; m++) {
        buf_printf(out, "%s %d %d %d ", m->host, m->runs[PROCESS_SERVER], m->runs[PROCESS_SENTINEL],
                   m->runs[PROCESS_PROXY]);
        add_text(out, m->zone);
        if (m->site) add_text(out, m->site);
    }
    if (d->standby) add_text(out, "standby"); /* its name may go back and forth with each switch */
    for (unsigned i = 0; i < d->home_count; i++) {
        buf_printf(out, "home %s %d %u ", d->homes[i].home.site, d->homes[i].home.only, d->homes[i].shards);
        pins_print(&d->homes[i].pins, out);
        add_text(out, NULL);
    }
    buf_printf(out, "%u %u %u %u %d %u %u %u %llu %u\n", d->shards, d->replicas, d->sentinels, d->acks,
               (int)d->acks_from, d->down_after_ms, d->view_port, d->metrics_offset,
               (unsigned long long)d->memory_bytes, d->memory_percent);
    if (d->maxdisk_bytes) buf_printf(out, "maxdisk %llu\n", (unsigned long long)d->maxdisk_bytes);
    const char *absolute[] = {d->tls.cert_file, d->tls.key_file, d->tls.ca_file};
    for (size_t i = 0; i < CONF_COUNT(absolute); i++)
        add_text(out, paths == PATHS_ABSOLUTE ? absolute[i] : d->tls.written[i]);
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++) {
        buf_printf(out, "%u\n", d->ports[kind]);
        for (unsigned i = 0; i < d->options[kind].count; i++)
            buf_printf(out, "%s %s\n", d->options[kind].all[i].name, d->options[kind].all[i].value);
    }
}

static struct digest file_digest(const struct deployment *d, enum paths paths, const char *salt) {
    struct buf text = {0};
    describe_file(d, paths, &text);
    struct digest digest = digests_get(buf_slice(&text), salt);
    buf_deinit(&text);
    return digest;
}

static struct digest passwords_digest(const struct deployment *d, const char *salt) {
    struct buf text = {0};
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++) {
        for (size_t i = 0; i < d->passwords[kind].count; i++)
            add_text(&text, d->passwords[kind].items[i].bytes);
        add_text(&text, NULL);
    }
    struct digest digest = digests_get(buf_slice(&text), salt);
    buf_deinit(&text);
    return digest;
}

/* --- reading --- */

static void read_list(struct slice list, struct texts *out) {
    while (list.len) {
        const char *comma = memchr(list.ptr, ',', list.len);
        size_t len = comma ? (size_t)(comma - list.ptr) : list.len, taken = len + (comma != NULL);
        texts_add(out, (struct slice){list.ptr, len}, 0);
        list = (struct slice){list.ptr + taken, list.len - taken};
    }
}

static void read_options(struct slice list, struct texts *out) {
    struct texts items = {0};
    read_list(list, &items);
    for (size_t i = 0; i < items.count; i++) {
        const char *item = items.items[i].bytes, *colon = strchr(item, ':');
        for (enum process_kind kind = 0; colon && kind < PROCESS_KINDS; kind++)
            if (slice_is((struct slice){item, (size_t)(colon - item)}, process_kind_name(kind)))
                texts_add(out, slice_of(colon + 1), kind);
    }
    texts_clear(&items);
}

static bool may_have_users(const struct applied_files *h) {
    for (size_t i = 0; i < h->options.count; i++) {
        struct slice name = text_slice(&h->options.items[i]);
        if (h->options.items[i].tag == PROCESS_SERVER &&
            (slice_is(name, "user") || slice_is(name, "role") || slice_is(name, "aclfile") ||
             slice_is(name, "include")))
            return true;
    }
    return false;
}

static void parse(struct applied_files *h, struct slice rest) {
    applied_files_deinit(h);
    buf_append_slice(&h->text, rest);
    (void)buf_cstr(&h->text);
    while (rest.len) {
        struct slice word = next_word(&rest);
        if (slice_is(word, "salt")) {
            struct slice salt = next_word(&rest);
            snprintf(h->salt, sizeof(h->salt), "%.*s", slice_shown(salt), salt.ptr);
        }
        if (slice_is(word, "files")) read_list(next_word(&rest), &h->files);
        if (slice_is(word, "passwords")) read_list(next_word(&rest), &h->passwords);
        if (slice_is(word, "accepted")) read_list(next_word(&rest), &h->accepted);
        if (slice_is(word, "revoked")) read_list(next_word(&rest), &h->revoked);
        if (slice_is(word, "users")) read_list(next_word(&rest), &h->users);
        if (slice_is(word, "options")) read_options(next_word(&rest), &h->options);
        if (slice_is(word, "replicas")) h->redundancy.replicas = (unsigned)info_text_number(next_word(&rest));
        if (slice_is(word, "sentinels"))
            h->redundancy.sentinels = (unsigned)info_text_number(next_word(&rest));
        if (slice_is(word, SHARED_PROXY_OPTIONS_FIELD)) buf_append_slice(&h->proxy_options, next_word(&rest));
        h->is_unfinished |= slice_is(word, "unfinished");
        h->moves |= slice_is(word, "moves");
        h->has_aof_default |= slice_is(word, "aof-default");
    }
    if (may_have_users(h) && h->users.count == 0) texts_add(&h->users, UNKNOWN_USERS, 0);
}

void applied_files_read(struct applied_files *h, const struct record *r) {
    parse(h, applied_text(r));
}

void applied_files_recall(struct applied_files *h, struct io *io, const char *folder) {
    struct record seen = {0};
    access_recall_newest(io, folder, &seen);
    applied_files_read(h, &seen);
    record_deinit(&seen);
}

void applied_files_deinit(struct applied_files *h) {
    buf_deinit(&h->text);
    buf_deinit(&h->proxy_options);
    texts_clear(&h->files);
    texts_clear(&h->passwords);
    texts_clear(&h->accepted);
    texts_clear(&h->revoked);
    texts_clear(&h->users);
    texts_clear(&h->options);
    *h = (struct applied_files){0};
}

static enum file_age age_in(const struct texts *list, const char *digest, enum file_age older) {
    const struct text *found = texts_find(list, slice_of(digest));
    return found == NULL ? AGE_NEW : found == &list->items[list->count - 1] ? AGE_LATEST : older;
}

/* Of one line of the proxies' password file. */
static struct digest proxy_digest(const struct deployment *d, const char *salt, size_t line) {
    return digests_get(text_slice(&d->passwords[PROCESS_PROXY].items[line]), salt);
}

static bool is_of_proxy(const struct deployment *d, const char *salt, const char *digest) {
    for (size_t i = 0; i < d->passwords[PROCESS_PROXY].count; i++)
        if (strcmp(digest, proxy_digest(d, salt, i).text) == 0) return true;
    return false;
}

static enum file_age age_of_passwords(const struct applied_files *h, const struct deployment *d) {
    if (h->salt[0] == '\0') return AGE_NEW;
    for (size_t i = 0; i < h->revoked.count; i++)
        if (is_of_proxy(d, h->salt, h->revoked.items[i].bytes)) return AGE_OLDER_PASSWORDS;
    return age_in(&h->passwords, passwords_digest(d, h->salt).text, AGE_OLDER_PASSWORDS);
}

enum file_age applied_files_age_of_file(const struct applied_files *h, const struct deployment *d) {
    enum file_age age = AGE_NEW;
    for (enum paths paths = 0; h->salt[0] && paths <= PATHS_ABSOLUTE && age != AGE_LATEST; paths++) {
        enum file_age its = age_in(&h->files, file_digest(d, paths, h->salt).text, AGE_OLDER_FILE);
        if (its != AGE_NEW) age = its;
    }
    return age;
}

enum file_age applied_files_age_of(const struct applied_files *h, const struct deployment *d) {
    enum file_age file = applied_files_age_of_file(h, d), passwords = age_of_passwords(h, d);
    return file == AGE_OLDER_FILE || passwords == AGE_LATEST ? file : passwords;
}

bool applied_files_is_older(const struct applied_files *h, const struct deployment *d) {
    enum file_age age = applied_files_age_of(h, d);
    return age == AGE_OLDER_FILE || age == AGE_OLDER_PASSWORDS;
}

bool applied_files_has_later_passwords(const struct applied_files *h, const struct deployment *d) {
    return age_of_passwords(h, d) == AGE_OLDER_PASSWORDS;
}

bool applied_files_has_passwords(const struct applied_files *h, const struct deployment *d) {
    return age_of_passwords(h, d) == AGE_LATEST && !h->is_unfinished;
}

/* A name may have any length, and commas. */
static struct digest user_checksum(struct slice name) {
    struct digest sum;
    snprintf(sum.text, sizeof(sum.text), "%012llx", (unsigned long long)(crc64(0, name.ptr, name.len) >> 16));
    return sum;
}

bool applied_files_has_user(const struct applied_files *h, struct slice name) {
    return texts_find(&h->users, slice_of(user_checksum(name).text));
}

bool applied_files_lacks_users(const struct applied_files *h) {
    return texts_find(&h->users, UNKNOWN_USERS);
}

/* --- writing --- */

static void forget(struct texts *list, const char *item) {
    const struct text *found = texts_find(list, slice_of(item));
    if (found) texts_remove(list, (size_t)(found - list->items));
}

static void make_latest(struct texts *list, const char *item) {
    forget(list, item);
    if (list->count >= DIGESTS_MAX) texts_remove(list, 0);
    texts_add(list, slice_of(item), 0);
}

static void print_list(const char *name, const struct texts *list, struct buf *out) {
    if (list->count) buf_printf(out, " %s", name);
    for (size_t i = 0; i < list->count; i++)
        buf_printf(out, "%c%s", i ? ',' : ' ', list->items[i].bytes);
}

static void add_option(struct texts *options, enum process_kind kind, const char *name) {
    for (size_t i = 0; i < options->count; i++)
        if (options->items[i].tag == kind && strcmp(options->items[i].bytes, name) == 0) return;
    if (record_is_name(slice_of(name))) texts_add(options, slice_of(name), kind);
}

static void add_options(struct texts *options, const struct deployment *d) {
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++)
        for (unsigned i = 0; i < d->options[kind].count; i++)
            add_option(options, kind, d->options[kind].all[i].name);
    if (deployment_divides(d, "maxmemory")) add_option(options, PROCESS_SERVER, "maxmemory");
    if (deployment_divides(d, "maxdisk")) add_option(options, PROCESS_SERVER, "maxdisk");
    for (unsigned i = 0; i < d->machine_count; i++)
        if (d->machines[i].disk_dir) add_option(options, PROCESS_SERVER, "disk-dir");
    for (enum process_kind kind = 0; d->machines[0].site && kind < PROCESS_KINDS; kind++)
        add_option(options, kind, "site");
}

static void add_users(struct applied_files *h, const struct texts *names, bool drops_others) {
    if (drops_others) texts_clear(&h->users);
    for (size_t i = 0; i < names->count && h->users.count <= USERS_MAX; i++) {
        struct digest sum = user_checksum(text_slice(&names->items[i]));
        if (!texts_find(&h->users, slice_of(sum.text)))
            texts_add(&h->users, h->users.count < USERS_MAX ? slice_of(sum.text) : UNKNOWN_USERS, 0);
    }
    if (h->users.count == 0 && may_have_users(h)) texts_add(&h->users, NO_USERS, 0);
}

/* Release 0.3.0 has noted no accepted password, so the machine's former ones stand in. */
static void add_passwords(struct applied_files *h, const struct deployment *d, bool revokes_others) {
    const struct texts *former = &d->former_passwords[PROCESS_PROXY];
    make_latest(&h->passwords, passwords_digest(d, h->salt).text);
    for (size_t i = h->accepted.count ? 0 : former->count; i-- > 0;)
        make_latest(&h->accepted, digests_get(text_slice(&former->items[i]), h->salt).text);
    for (; revokes_others && h->accepted.count; texts_remove(&h->accepted, 0))
        make_latest(&h->revoked, h->accepted.items[0].bytes);
    for (size_t i = h->revoked.count; i-- > 0;)
        if (is_of_proxy(d, h->salt, h->revoked.items[i].bytes)) texts_remove(&h->revoked, i);
    for (size_t i = 0; i < d->passwords[PROCESS_PROXY].count; i++)
        make_latest(&h->accepted, proxy_digest(d, h->salt, i).text);
}

static void set_proxy_options(struct applied_files *h, const struct deployment *d) {
    struct buf lines = {0};
    render_shared_proxy_options(d, &lines);
    buf_clear(&h->proxy_options);
    shared_proxy_options_encode(buf_slice(&lines), &h->proxy_options);
    buf_deinit(&lines);
}

/* Takes `h`, whose text is the one to replace. */
static enum store_result store(struct ctl *c, struct applied_files *h) {
    struct buf text = {0};
    buf_printf(&text, "salt %s", h->salt);
    print_list("files", &h->files, &text);
    print_list("passwords", &h->passwords, &text);
    print_list("accepted", &h->accepted, &text);
    print_list("revoked", &h->revoked, &text);
    print_list("users", &h->users, &text);
    if (h->redundancy.sentinels)
        buf_printf(&text, " replicas %u sentinels %u", h->redundancy.replicas, h->redundancy.sentinels);
    for (size_t i = 0; i < h->options.count; i++)
        buf_printf(&text, "%s%s:%s", i ? "," : " options ", process_kind_name(h->options.items[i].tag),
                   h->options.items[i].bytes);
    if (h->is_unfinished) buf_append_str(&text, " unfinished");
    if (h->moves) buf_append_str(&text, " moves");
    if (h->has_aof_default) buf_append_str(&text, " aof-default");
    if (text.len + sizeof(" " SHARED_PROXY_OPTIONS_FIELD) + h->proxy_options.len > APPLIED_TEXT_MAX)
        ctl_say(
            c,
            "Warning: local proxies keep their former options, because 'proxy-options' is too long for the "
            "record. Shorten it, or give them the lines with 'torc-ctl attach --config FILE'.\n");
    else if (h->proxy_options.len)
        buf_printf(&text, " " SHARED_PROXY_OPTIONS_FIELD " %s", buf_cstr(&h->proxy_options));
    const struct buf *reply =
        ctl_command(&c->link, "SENTINEL", "APPLIED", buf_cstr(&h->text), buf_cstr(&text), NULL);
    buf_deinit(&text);
    applied_files_deinit(h);
    return ctl_is_ok(&c->link, reply)                      ? STORE_DONE
           : ctl_is_error(reply, ERROR_UNKNOWN_SUBCOMMAND) ? STORE_UNSUPPORTED
           : ctl_is_error(reply, ERROR_HISTORY_CHANGED)    ? STORE_CHANGED
                                                           : STORE_FAILED;
}

enum store_result applied_files_store(struct ctl *c, const struct applied_files *h,
                                      const struct deployment *d, const struct texts *users,
                                      bool is_applied) {
    struct applied_files next = {0};
    unsigned long long bits;
    parse(&next, buf_slice(&h->text));
    must(RAND_bytes((unsigned char *)&bits, sizeof(bits)) == 1);
    if (next.salt[0] == '\0') snprintf(next.salt, sizeof(next.salt), "%016llx", bits);
    next.has_aof_default |= h->has_aof_default;
    forget(&next.files, file_digest(d, PATHS_ABSOLUTE, next.salt).text); /* or 0.3.0 finds it outdated */
    make_latest(&next.files, file_digest(d, PATHS_AS_WRITTEN, next.salt).text);
    add_passwords(&next, d, is_applied);
    if (is_applied) texts_clear(&next.options);
    add_options(&next.options, d);
    if (is_applied) set_proxy_options(&next, d);
    if (users) add_users(&next, users, is_applied);
    next.redundancy = (struct redundancy){d->replicas, d->sentinels};
    next.is_unfinished = !is_applied;
    next.moves = h->moves && !is_applied;
    return store(c, &next);
}

enum store_result applied_files_store_passwords(struct ctl *c, const struct applied_files *h,
                                                const struct deployment *d) {
    struct applied_files next = {0};
    must(h->salt[0]);
    parse(&next, buf_slice(&h->text));
    add_passwords(&next, d, true);
    return store(c, &next);
}

enum store_result applied_files_store_users(struct ctl *c, const struct applied_files *h,
                                            const struct texts *users, bool is_applied) {
    struct applied_files next = {0};
    must(h->salt[0]);
    parse(&next, buf_slice(&h->text));
    if (users) add_users(&next, users, is_applied);
    bool differs = next.users.count != h->users.count;
    for (size_t i = 0; i < next.users.count; i++)
        differs |= !texts_find(&h->users, text_slice(&next.users.items[i]));
    if (differs) return store(c, &next);
    applied_files_deinit(&next);
    return STORE_DONE;
}
