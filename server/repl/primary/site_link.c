/*      backlog, snapshot ── lent ──► queue ── a slice per turn ──► zstd ──► the connection's output
 *
 * The queue does not wait for the network. So what a slow link cannot take yet is held compressed, in the
 * connection's output, where the replicas' output limit bounds it. During a sync it may wait on disk
 * instead (file_queue.c). */
#include "server/repl/primary/site_link.h"
#include "common/base/mem.h"

#define SLICE_BYTES ((size_t)256 << 10) /* about a millisecond */

struct site_link *site_link_create(struct slice site, struct resp_pool *pool) {
    struct site_link *link = mem_zalloc(sizeof(*link));
    must(site.len < sizeof(link->site));
    memcpy(link->site, site.ptr, site.len);
    resp_writer_init(&link->queue, pool);
    link->encoder = site_encoder_create();
    link->relay_after_us = INT64_MAX;
    return link;
}

void site_link_destroy(struct site_link **link) {
    resp_chunks_return((*link)->queue.pool, (*link)->taken);
    resp_writer_deinit(&(*link)->queue);
    site_encoder_destroy(&(*link)->encoder);
    if ((*link)->spool) file_queue_destroy(&(*link)->spool);
    mem_free(*link);
    *link = NULL;
}

/* A lent chunk keeps its owner's memory, so none is held longer than needed. */
static void return_finished_chunks(struct site_link *link) {
    while (link->taken && link->taken_at == link->taken->len) {
        struct resp_chunk *chunk = link->taken;
        link->taken = chunk->next;
        link->taken_at = 0;
        chunk->next = NULL;
        resp_chunks_return(link->queue.pool, chunk);
    }
}

size_t site_link_compress(struct site_link *link, struct resp_writer *out) {
    size_t done = 0;
    while (done < SLICE_BYTES && site_link_queued(link)) {
        if (link->taken == NULL) {
            link->taken_bytes = resp_writer_bytes(&link->queue);
            link->taken = resp_writer_take(&link->queue);
        }
        size_t len = link->taken->len - link->taken_at;
        if (len > SLICE_BYTES - done) len = SLICE_BYTES - done;
        site_encoder_add(link->encoder, (struct slice){resp_chunk_bytes(link->taken) + link->taken_at, len},
                         out);
        link->taken_at += len;
        link->taken_bytes -= len;
        done += len;
        return_finished_chunks(link);
    }
    site_encoder_flush(link->encoder, out);
    return done;
}
