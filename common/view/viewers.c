/* Passwords stay in memory while their viewer lives, because its collector logs in with them again and again.
 * They are compared in constant time, as tokens are, and wiped at the end. */
#include "common/view/viewers.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include <openssl/crypto.h>
#include <openssl/rand.h>

static bool same_secret(const char *secret, struct slice given) {
    return strlen(secret) == given.len && CRYPTO_memcmp(secret, given.ptr, given.len) == 0;
}

static bool same_text(const char *a, const char *b) {
    return a && b ? same_secret(a, slice_of(b)) : a == b;
}

static bool same_login(const struct resp_credentials *a, const struct resp_credentials *b) {
    return same_text(a->user, b->user) && same_text(a->password, b->password);
}

static struct resp_credentials copy_login(const struct resp_credentials *from) {
    return (struct resp_credentials){from->user ? mem_strdup(from->user) : NULL,
                                     from->password ? mem_strdup(from->password) : NULL};
}

static void free_login(struct resp_credentials *login) {
    if (login->password) OPENSSL_cleanse(login->password, strlen(login->password));
    mem_free(login->user);
    mem_free(login->password);
}

void viewers_init(struct viewers *all, const struct collector_config *model) {
    all->model = *model;
    list_init(&all->all);
}

struct viewer *viewers_get(struct viewers *all, const struct resp_credentials *login,
                           const struct resp_credentials *sentinel_login) {
    unsigned count = 0;
    LIST_EACH(struct viewer, v, &all->all, link) {
        if (!v->ended && same_login(&v->login, login) && same_login(&v->sentinel_login, sentinel_login))
            return v;
        count += !v->ended;
    }
    if (count >= VIEWERS_MAX) return NULL;
    struct viewer *v = mem_zalloc(sizeof(*v));
    struct collector_config config = all->model;
    v->login = copy_login(login);
    v->sentinel_login = copy_login(sentinel_login);
    v->used_us = io_now_us(config.io);
    config.server_login = &v->login;
    config.sentinel_login = v->sentinel_login.password ? &v->sentinel_login : NULL;
    v->collector = collector_create(&config);
    list_init(&v->link);
    list_append(&all->all, &v->link);
    return v;
}

static char *find_token(struct viewer *v, struct slice token) {
    for (unsigned i = 0; token.len == VIEWER_TOKEN_LEN && i < VIEWER_TOKENS; i++)
        if (same_secret(v->tokens[i], token)) return v->tokens[i];
    return NULL;
}

struct viewer *viewers_find(struct viewers *all, struct slice token) {
    LIST_EACH(struct viewer, v, &all->all, link) {
        if (!v->ended && find_token(v, token)) return v;
    }
    return NULL;
}

const char *viewer_issue_token(struct viewer *v) {
    unsigned char random[VIEWER_TOKEN_LEN / 2];
    if (RAND_bytes(random, sizeof(random)) != 1) return NULL;
    char *token = v->tokens[v->tokens_issued++ % VIEWER_TOKENS];
    num_format_hex(token, random, sizeof(random));
    return token;
}

void viewer_revoke_token(struct viewer *v, struct slice token) {
    char *found = find_token(v, token);
    if (found) found[0] = '\0';
}

void viewer_end(struct viewer *v) {
    if (!v->ended) collector_close(v->collector);
    v->ended = true;
}

/* The anonymous viewer stays while it is accepted, so that its trend is there when a page is opened. */
static bool is_needed(const struct viewer *v, int64_t now_us) {
    if (collector_login(v->collector) > LOGIN_ACCEPTED) return false;
    if (v->login.password == NULL) return true;
    for (unsigned i = 0; i < VIEWER_TOKENS; i++)
        if (v->tokens[i][0]) return now_us - v->used_us < VIEWER_IDLE_US;
    return false;
}

void viewers_sweep(struct viewers *all) {
    LIST_EACH(struct viewer, v, &all->all, link) {
        if (v->waiting) continue;
        if (!v->ended && !is_needed(v, io_now_us(all->model.io))) viewer_end(v);
        if (!v->ended || !collector_is_drained(v->collector)) continue;
        list_remove(&v->link);
        collector_destroy(&v->collector);
        free_login(&v->login);
        free_login(&v->sentinel_login);
        mem_free(v);
    }
}
