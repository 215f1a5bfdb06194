/* The pause after a batch is a multiple of the time that the server spent on the batch. That time is the
 * batch's round trip minus the fastest round trip so far, which approximates the network's latency. So a busy
 * server gets longer pauses. */
#include "ctl/assess/paced.h"
#include "common/base/panic.h"
#include <sys/param.h>

#define REST_FACTOR 3 /* so the batches take at most a quarter of the server's time */
#define REST_US_MAX 1000000

static void on_reply(void *paced, struct slice reply) {
    if (reply.len) texts_add(&((struct paced *)paced)->replies, reply, 0);
}

void paced_ask(struct paced *p, const struct slice *words, unsigned count) {
    struct ctl_link *l = p->link;
    struct slice renamed[8];
    must(count <= sizeof(renamed) / sizeof(*renamed));
    if (p->asked++ == 0) {
        texts_clear(&p->replies);
        while ((p->began_us = io_now_refresh(l->io)) < p->resume_us)
            io_turn(l->io, p->resume_us - p->began_us);
    }
    memcpy(renamed, words, count * sizeof(*words));
    renamed[0] = ctl_link_name_of(l, words[0]);
    if (l->up) resp_client_send_argv(&l->conn, renamed, count, on_reply, p);
}

bool paced_await(struct paced *p) {
    if (p->asked == 0) return true;
    bool ok = ctl_command(p->link, "PING", NULL) && p->replies.count == p->asked;
    int64_t now_us = io_now_refresh(p->link->io), took_us = now_us - p->began_us;
    if (p->fastest_us == 0 || took_us < p->fastest_us) p->fastest_us = took_us;
    p->resume_us = now_us + MIN(REST_FACTOR * (took_us - p->fastest_us), REST_US_MAX);
    p->asked = 0;
    if (ok) return true;
    resp_client_close(&p->link->conn);
    p->link->up = false;
    return false;
}

void paced_strings(const struct paced *p, struct texts *out) {
    ctl_read_strings(&(struct buf){.ptr = p->replies.items->bytes, .len = p->replies.items->len}, out);
}
