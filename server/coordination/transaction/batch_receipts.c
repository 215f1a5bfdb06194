/* A draft is the batch's id and the position of the request's work in it, followed by the pieces of the
 * reply. A piece begins with a number:
 *
 *      0                           bytes follow
 *      1 to shard_count            a participant; the position among its replies for that work follows
 *      shard_count + split_kind    the RESP version and a count follow, and then so many pieces to be merged
 *
 * A successor of release 0.5.0 takes the third form for damage, and keeps no reply. */
#include "server/coordination/transaction/batch_receipts.h"
#include "server/receipts/kept_replies.h"

bool batch_receipts_are_wanted(const struct batch *b) {
    bool has_names = false;
    BATCH_FOR_REQUESTS(r, b) has_names |= r->name.number != 0;
    return has_names && !b->read_only;
}

void batch_receipts_refuse_fenced(const struct batch *b) {
    BATCH_FOR_REQUESTS(r, b) {
        if (receipts_is_fenced(b->parts->receipts, &r->name)) request_fail(r, SLICE(RECEIPT_FENCED_ERROR));
    }
}

/* --- completing --- */

void batch_receipts_take_replies(struct batch *b, size_t shard, struct slice body) {
    if (body.len && kept_replies_are_wanted(buf_slice(&b->id)))
        buf_append_slice(&b->shards[shard].replies, body);
}

/* Skips so many fields, and takes the next. It is empty if there is none. */
static struct slice take_field(struct fields *in, uint64_t skipped) {
    for (; skipped && !in->damaged; skipped--)
        fields_bytes(in);
    return fields_bytes(in);
}

/* A draft names the replies of each participant in their order. */
struct reply_cursor {
    struct fields replies;
    uint64_t position;
};

/* Returns an empty slice if the piece is missing. */
static struct slice take_piece(struct fields *draft, uint64_t source, struct reply_cursor *cursors) {
    if (source == 0) return fields_bytes(draft);
    struct reply_cursor *cursor = &cursors[source - 1];
    uint64_t skipped = fields_number(draft, UINT64_MAX) - cursor->position;
    cursor->position += skipped + 1;
    return take_field(&cursor->replies, skipped);
}

static void merge_pieces(const struct batch *b, struct fields *draft, enum split_kind split,
                         struct reply_cursor *cursors, struct buf *reply) {
    struct work_merge merge = {0};
    struct resp_writer out;
    resp_writer_init(&out, b->parts->pool);
    out.proto = fields_number(draft, 3) == 3 ? 3 : 2;
    for (uint64_t count = fields_number(draft, UINT64_MAX); count && !draft->damaged; count--) {
        struct slice piece = take_piece(draft, fields_number(draft, b->shard_count), cursors);
        if (piece.len == 0) fields_fail(draft);
        work_merge_add(&merge, piece);
    }
    work_merge_end(&merge, split, &out);
    resp_writer_move(&out, reply);
    resp_writer_deinit(&out);
}

static enum receipt_kind complete(void *batch, struct slice draft, struct buf *reply) {
    const struct batch *b = batch;
    struct fields in = {.rest = draft};
    if (!slice_eq(fields_bytes(&in), buf_slice(&b->id))) return RECEIPT_DRAFT;
    uint64_t work = fields_number(&in, UINT64_MAX);
    struct reply_cursor *cursors = mem_zalloc((b->shard_count + 1) * sizeof(*cursors));
    for (size_t i = 0; i < b->shard_count; i++)
        cursors[i].replies.rest =
            take_field(&(struct fields){.rest = buf_slice(&b->shards[i].replies)}, work);
    while (in.rest.len) {
        uint64_t source = fields_number(&in, b->shard_count + SPLIT_KEYED);
        if (source > b->shard_count) {
            merge_pieces(b, &in, (enum split_kind)(source - b->shard_count), cursors, reply);
            continue;
        }
        struct slice piece = take_piece(&in, source, cursors);
        if (piece.len == 0) fields_fail(&in);
        buf_append_slice(reply, piece);
    }
    mem_free(cursors);
    return reply->len && !in.damaged ? RECEIPT_REPLY : RECEIPT_NO_REPLY;
}

void batch_receipts_complete(struct batch *b) {
    if (kept_replies_are_wanted(buf_slice(&b->id))) receipts_complete_drafts(b->parts->receipts, complete, b);
}

/* --- writing --- */

struct drafting {
    const struct txn_request *request; /* whose work it is */
    struct buf draft;
    bool needs_participants;
};

static void add_piece(void *drafting, const struct work_piece *piece) {
    struct drafting *d = drafting;
    if (piece->split != SPLIT_NONE) {
        fields_put_number(&d->draft, d->request->shard_count + piece->split);
        fields_put_number(&d->draft, piece->proto);
        fields_put_number(&d->draft, piece->count);
    } else if (piece->part == 0) {
        fields_put_number(&d->draft, 0);
        fields_put_bytes(&d->draft, piece->bytes);
    } else {
        size_t shard = 0;
        while (d->request->shards[shard].part != piece->part)
            shard++;
        fields_put_number(&d->draft, shard + 1);
        fields_put_number(&d->draft, piece->position);
        d->needs_participants = true;
    }
}

/* In a batch of pops, the first request's work stands for all. */
static void write_receipt(struct batch *b, const struct txn_request *r, size_t position) {
    struct drafting d = {.request = b->pops ? batch_request_after(b, NULL) : r};
    struct buf reply = {0};
    fields_put_bytes(&d.draft, buf_slice(&b->id));
    fields_put_number(&d.draft, b->pops ? 0 : position);
    work_list_reply(d.request->work, b->pops ? position : 0, add_piece, &d);
    enum receipt_kind kind = d.needs_participants ? RECEIPT_DRAFT : complete(b, buf_slice(&d.draft), &reply);
    struct slice contents = buf_slice(kind == RECEIPT_DRAFT ? &d.draft : &reply);
    if (contents.len > RECEIPT_BYTES_MAX && !work_may_take_data(d.request->work)) kind = RECEIPT_NO_REPLY;
    receipts_write(b->parts->receipts, &r->name, kind, contents);
    buf_deinit(&d.draft);
    buf_deinit(&reply);
}

void batch_receipts_write(struct batch *b) {
    size_t position = 0;
    BATCH_FOR_REQUESTS(r, b) {
        bool has_run = b->pops ? r->session != NULL : !r->skipped;
        if (r->name.number && has_run) write_receipt(b, r, position);
        position++;
    }
}
