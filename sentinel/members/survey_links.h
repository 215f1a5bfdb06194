/* Connections to the servers that a rebuild asks. They are separate from those of the monitored servers,
 * because a sentinel without a record does not monitor most of them.
 *
 * Servers are asked in rounds. In a round, each address gets one chain of requests, and the round is over
 * when none is pending. Connections stay open from one round to the next. */
#ifndef TORC_SENTINEL_SURVEY_LINKS_H
#define TORC_SENTINEL_SURVEY_LINKS_H

#include "sentinel/watch/server.h"

struct survey_link {
    struct link link;
    struct survey_links *links;
    char host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
    struct resp_client conn;
    struct resp_credentials login;    /* owns its strings */
    uint64_t round;                   /* the last round in which it was asked */
    int64_t deadline_us;              /* of the pending connection or request; 0: none is pending */
    char member[SENTINEL_ID_LEN + 1]; /* the member id that it last reported; "": none */
};

struct survey_links {
    const struct watch *watch;          /* borrowed */
    void (*ask)(struct survey_link *l); /* it is connected: send its first request of the round */
    void *owner;
    struct link all, closing;
    struct map addresses; /* "host:port" to a link in `all` */
    uint64_t round;
};

void survey_links_init(struct survey_links *links, const struct watch *watch,
                       void (*ask)(struct survey_link *), void *owner);
void survey_links_deinit(struct survey_links *links); /* they must be drained */
void survey_links_begin_round(struct survey_links *links);
/* Includes this address in the round. Returns false if it is included already. `login` is copied. */
bool survey_links_add(struct survey_links *links, const char *host, uint16_t port,
                      const struct resp_credentials *login);
/* Sends a request. `on_reply` gets the link as its owner, and must begin by calling survey_link_replied. */
void survey_link_send(struct survey_link *l, const struct slice *words, unsigned count, int64_t timeout_us,
                      resp_client_reply_fn on_reply);
void survey_link_replied(struct survey_link *l);
/* Gives up on overdue requests and frees closed links. Returns whether any request is still pending. */
bool survey_links_tick(struct survey_links *links);
void survey_links_close(struct survey_links *links);
bool survey_links_drained(const struct survey_links *links);

#endif
