/* A deferred reply is an ordinary request that is never sent to a server. REQUEST_PARTS keeps it alive for
 * its owner even if the client disconnects. */
#include "proxy/clients/deferred.h"

struct request *deferred_create(struct client *c, const struct command_spec *spec) {
    struct request *r = client_request(c, spec);
    r->flags |= REQUEST_PARTS;
    client_queue(c, r, 0);
    return r;
}

struct resp_writer *deferred_begin(struct thread *t, const struct request *r) {
    t->own_reply.proto = r->client ? r->client->out.writer.proto : 2;
    return &t->own_reply;
}

void deferred_end(struct thread *t, struct request *r) {
    resp_writer_move(&t->own_reply, &r->reply);
}

void deferred_finish(struct thread *t, struct request *r) {
    r->flags &= (uint16_t)~REQUEST_PARTS;
    if (r->client)
        request_answer(t, r);
    else
        request_release(t, r);
}
