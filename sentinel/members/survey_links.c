/* Opens, times out and frees the connections that survey_links.h describes. */
#include "sentinel/members/survey_links.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include <stdio.h>

#define CONNECT_US 2000000

void survey_links_init(struct survey_links *links, const struct watch *watch,
                       void (*ask)(struct survey_link *), void *owner) {
    *links = (struct survey_links){.watch = watch, .ask = ask, .owner = owner};
    list_init(&links->all);
    list_init(&links->closing);
    map_init(&links->addresses, 1);
}

void survey_links_deinit(struct survey_links *links) {
    must(survey_links_drained(links));
    map_deinit(&links->addresses);
}

static void on_up(void *owner) {
    struct survey_link *l = owner;
    l->links->ask(l);
}

static void on_down(void *owner, const char *why, int error) {
    survey_link_replied(owner);
}

static void on_push(void *owner, struct slice message) {}

static const struct resp_client_ops ops = {.up = on_up, .down = on_down, .push = on_push};

static void set_text(char **to, const char *text) {
    mem_free(*to);
    *to = text ? mem_strdup(text) : NULL;
}

void survey_links_begin_round(struct survey_links *links) {
    links->round++;
}

bool survey_links_add(struct survey_links *links, const char *host, uint16_t port,
                      const struct resp_credentials *login) {
    char address[LOOKUP_HOST_MAX + 8];
    snprintf(address, sizeof(address), "%s:%u", host, port);
    struct survey_link *l = map_get(&links->addresses, slice_of(address));
    if (l == NULL) {
        l = mem_zalloc(sizeof(*l));
        l->links = links;
        snprintf(l->host, sizeof(l->host), "%s", host);
        l->port = port;
        resp_client_init(&l->conn, links->watch->io, links->watch->pool, &ops, l);
        list_init(&l->link);
        list_append(&links->all, &l->link);
        map_put(&links->addresses, slice_of(address), l);
    }
    if (l->round == links->round) return false;
    l->round = links->round;
    if (resp_client_is_up(&l->conn)) {
        links->ask(l);
    } else if (resp_client_is_idle(&l->conn)) {
        set_text(&l->login.user, login->user);
        set_text(&l->login.password, login->password);
        l->deadline_us = watch_now_us(links->watch) + CONNECT_US;
        resp_client_open(&l->conn, host, port, links->watch->settings->resolve_hostnames, &l->login,
                         links->watch->settings->tls);
    }
    return true;
}

void survey_link_send(struct survey_link *l, const struct slice *words, unsigned count, int64_t timeout_us,
                      resp_client_reply_fn on_reply) {
    if (!resp_client_is_up(&l->conn)) return;
    l->deadline_us = watch_now_us(l->links->watch) + timeout_us;
    resp_client_send_argv(&l->conn, words, count, on_reply, l);
}

void survey_link_replied(struct survey_link *l) {
    l->deadline_us = 0;
}

bool survey_links_tick(struct survey_links *links) {
    bool pending = false;
    LIST_EACH(struct survey_link, l, &links->all, link) {
        if (l->deadline_us && watch_now_us(links->watch) > l->deadline_us) {
            resp_client_close(&l->conn);
            l->deadline_us = 0;
        }
        pending |= l->deadline_us != 0;
    }
    LIST_EACH(struct survey_link, l, &links->closing, link) {
        if (!resp_client_is_drained(&l->conn)) continue;
        list_remove(&l->link);
        resp_client_deinit(&l->conn);
        mem_free(l->login.user);
        mem_free(l->login.password);
        mem_free(l);
    }
    return pending;
}

void survey_links_close(struct survey_links *links) {
    if (list_empty(&links->all)) return;
    LIST_EACH(struct survey_link, l, &links->all, link) {
        resp_client_close(&l->conn);
        list_remove(&l->link);
        list_append(&links->closing, &l->link);
    }
    map_deinit(&links->addresses);
    map_init(&links->addresses, 1);
}

bool survey_links_drained(const struct survey_links *links) {
    return list_empty(&links->all) && list_empty(&links->closing);
}
