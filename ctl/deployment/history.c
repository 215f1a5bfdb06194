/* Reads and writes the record's line of applied files (see history.h). A digest covers what the file means,
 * so comments and spacing do not count. */
#include "ctl/deployment/history.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/record/applied.h"
#include "common/record/words.h"
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdio.h>

#define DIGESTS_MAX   64
#define DIGEST_LEN    12
#define DIGEST_ROUNDS 100000

struct digests {
    char salt[HISTORY_SALT_LEN + 1], file[DIGEST_LEN + 1], passwords[DIGEST_LEN + 1];
};

static void add_text(struct buf *out, const char *text) {
    buf_append_str(out, text ? text : "");
    buf_append_char(out, '\n');
}

static void describe_file(const struct deployment *d, struct buf *out) {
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
    add_text(out, d->tls.cert_file);
    add_text(out, d->tls.key_file);
    add_text(out, d->tls.ca_file);
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++) {
        buf_printf(out, "%u\n", d->ports[kind]);
        for (unsigned i = 0; i < d->options[kind].count; i++)
            buf_printf(out, "%s %s\n", d->options[kind].all[i].name, d->options[kind].all[i].value);
    }
}

static void digest(const struct buf *text, const char *salt, char out[DIGEST_LEN + 1]) {
    unsigned char bytes[DIGEST_LEN / 2];
    must(PKCS5_PBKDF2_HMAC(text->ptr, (int)text->len, (const unsigned char *)salt, (int)strlen(salt),
                           DIGEST_ROUNDS, EVP_sha256(), sizeof(bytes), bytes));
    num_format_hex(out, bytes, sizeof(bytes));
}

/* A run of torc-ctl has only one file, so the last result holds while the salt is the same. */
static struct digests digests_of(const struct deployment *d, const char *salt) {
    static struct digests digests;
    struct buf text = {0};
    if (digests.file[0] && strcmp(digests.salt, salt) == 0) return digests;
    snprintf(digests.salt, sizeof(digests.salt), "%s", salt);
    describe_file(d, &text);
    digest(&text, salt, digests.file);
    buf_clear(&text);
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++) {
        for (size_t i = 0; i < d->passwords[kind].count; i++)
            add_text(&text, d->passwords[kind].items[i].bytes);
        add_text(&text, NULL);
    }
    digest(&text, salt, digests.passwords);
    buf_deinit(&text);
    return digests;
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

void history_read(struct history *h, const struct record *r) {
    struct slice rest = applied_text(r);
    history_deinit(h);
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
        if (slice_is(word, "options")) read_options(next_word(&rest), &h->options);
        h->is_unfinished |= slice_is(word, "unfinished");
        h->moves |= slice_is(word, "moves");
    }
}

void history_deinit(struct history *h) {
    buf_deinit(&h->text);
    texts_clear(&h->files);
    texts_clear(&h->passwords);
    texts_clear(&h->options);
    *h = (struct history){0};
}

static enum history_age age_in(const struct texts *list, const char *digest, enum history_age older) {
    const struct text *found = texts_find(list, slice_of(digest));
    return found == NULL ? HISTORY_NEW : found == &list->items[list->count - 1] ? HISTORY_LATEST : older;
}

enum history_age history_age_of(const struct history *h, const struct deployment *d) {
    if (h->salt[0] == '\0') return HISTORY_NEW;
    struct digests digests = digests_of(d, h->salt);
    enum history_age file = age_in(&h->files, digests.file, HISTORY_OLDER_FILE),
                     passwords = age_in(&h->passwords, digests.passwords, HISTORY_OLDER_PASSWORDS);
    return file == HISTORY_OLDER_FILE || passwords == HISTORY_LATEST ? file : passwords;
}

bool history_is_older(const struct history *h, const struct deployment *d) {
    enum history_age age = history_age_of(h, d);
    return age == HISTORY_OLDER_FILE || age == HISTORY_OLDER_PASSWORDS;
}

bool history_has_later_passwords(const struct history *h, const struct deployment *d) {
    return h->salt[0] && age_in(&h->passwords, digests_of(d, h->salt).passwords, HISTORY_OLDER_PASSWORDS) ==
                             HISTORY_OLDER_PASSWORDS;
}

/* --- writing --- */

static void print_digests(const struct texts *list, const char *latest, struct buf *out) {
    for (size_t i = list->count < DIGESTS_MAX ? 0 : list->count - DIGESTS_MAX + 1; i < list->count; i++)
        if (strcmp(list->items[i].bytes, latest) != 0) buf_printf(out, "%s,", list->items[i].bytes);
    buf_append_str(out, latest);
}

static void add_option(struct texts *items, enum process_kind kind, const char *name) {
    struct buf item = {0};
    buf_printf(&item, "%s:%s", process_kind_name(kind), name);
    if (record_is_name(buf_slice(&item)) && !texts_find(items, buf_slice(&item)))
        texts_add(items, buf_slice(&item), 0);
    buf_deinit(&item);
}

static void print_options(const struct history *h, const struct deployment *d, bool is_applied,
                          struct buf *out) {
    struct texts items = {0};
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++)
        for (unsigned i = 0; i < d->options[kind].count; i++)
            add_option(&items, kind, d->options[kind].all[i].name);
    if (d->memory_bytes || d->memory_percent) add_option(&items, PROCESS_SERVER, "maxmemory");
    for (enum process_kind kind = 0; d->machines[0].site && kind < PROCESS_KINDS; kind++)
        add_option(&items, kind, "site");
    for (size_t i = 0; !is_applied && i < h->options.count; i++)
        add_option(&items, h->options.items[i].tag, h->options.items[i].bytes);
    for (size_t i = 0; i < items.count; i++)
        buf_printf(out, "%s%s", i ? "," : " options ", items.items[i].bytes);
    texts_clear(&items);
}

enum history_result history_store(struct ctl *c, const struct history *h, const struct deployment *d,
                                  bool is_applied) {
    char new_salt[HISTORY_SALT_LEN + 1];
    unsigned long long bits;
    must(RAND_bytes((unsigned char *)&bits, sizeof(bits)) == 1);
    snprintf(new_salt, sizeof(new_salt), "%016llx", bits);
    struct digests digests = digests_of(d, h->salt[0] ? h->salt : new_salt);
    struct buf text = {0};
    buf_printf(&text, "salt %s files ", digests.salt);
    print_digests(&h->files, digests.file, &text);
    buf_append_str(&text, " passwords ");
    print_digests(&h->passwords, digests.passwords, &text);
    print_options(h, d, is_applied, &text);
    if (!is_applied) buf_append_str(&text, " unfinished");
    if (h->moves && !is_applied) buf_append_str(&text, " moves");
    const struct buf *reply =
        ctl_command(&c->link, "SENTINEL", "APPLIED", h->text.len ? h->text.ptr : "", buf_cstr(&text), NULL);
    buf_deinit(&text);
    return ctl_is_ok(&c->link, reply)                        ? HISTORY_STORED
           : ctl_reply_contains(reply, "unknown subcommand") ? HISTORY_UNSUPPORTED
           : ctl_reply_contains(reply, "has changed")        ? HISTORY_CHANGED
                                                             : HISTORY_FAILED;
}
