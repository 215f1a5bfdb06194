/* Puts the replies of all steps together. A participant sends a field for each of its steps, in their order.
 */
#include "common/base/num.h"
#include "server/coordination/transaction/work_int.h"
#include <stdio.h>

void work_add_replies(struct work *w, size_t part, struct slice replies) {
    buf_clear(&w->shards[part].replies); /* a repeated confirmation replaces the earlier one */
    if (replies.len) buf_append_slice(&w->shards[part].replies, replies);
}

static bool find_replies(struct work *w, size_t part) {
    const struct buf *replies = &w->shards[part].replies;
    struct fields in = {buf_slice(replies), false};
    for (size_t i = 0; i < w->step_count; i++) {
        struct work_step *step = &w->steps[i];
        if (step->part != part || step->skipped) continue;
        struct slice reply = fields_bytes(&in);
        if (reply.len < 3 || reply.ptr[reply.len - 1] != '\n') return false;
        step->reply_at = (size_t)(reply.ptr - replies->ptr);
        step->reply_len = reply.len;
    }
    return in.rest.len == 0;
}

static struct slice reply_of(const struct work *w, const struct work_step *step) {
    return (struct slice){w->shards[step->part].replies.ptr + step->reply_at, step->reply_len};
}

/* What follows the first line. */
static struct slice body_of(struct slice reply) {
    const char *body = (const char *)memchr(reply.ptr, '\n', reply.len) + 1;
    return (struct slice){body, reply.len - (size_t)(body - reply.ptr)};
}

/* An integer, or the length of an array or map; 0 for a null. */
static int64_t number_of(struct slice reply) {
    size_t line_len = reply.len - body_of(reply).len;
    int64_t number;
    return line_len > 3 && num_parse_int64(reply.ptr + 1, line_len - 3, &number) && number > 0 ? number : 0;
}

static void write_header(struct resp_writer *out, enum split_kind split, int64_t sum) {
    switch (split) {
    case SPLIT_SUM: resp_int(out, sum); break;
    case SPLIT_OK: resp_ok(out); break;
    case SPLIT_GATHER: resp_array(out, (size_t)sum); break;
    case SPLIT_KEYED:
        if (sum == 0)
            resp_null_array(out);
        else if (out->proto == 3)
            resp_map(out, (size_t)sum);
        else
            resp_array(out, (size_t)sum);
        break;
    case SPLIT_NONE: break;
    }
}

void work_merge_add(struct work_merge *merge, struct slice reply) {
    if (merge->has_failed || reply.len == 0 || reply.ptr[reply.len - 1] != '\n') return;
    merge->has_failed = reply.ptr[0] == '-';
    if (merge->has_failed) buf_clear(&merge->bodies);
    merge->sum += number_of(reply);
    buf_append_slice(&merge->bodies, merge->has_failed ? reply : body_of(reply));
}

void work_merge_end(struct work_merge *merge, enum split_kind split, struct resp_writer *out) {
    if (!merge->has_failed) write_header(out, split, merge->sum);
    if (merge->bodies.len) resp_raw(out, merge->bodies.ptr, merge->bodies.len);
    buf_deinit(&merge->bodies);
}

static void write_reply(const struct work *w, const struct work_command *c, struct resp_writer *out) {
    const struct work_step *steps = &w->steps[c->first_step];
    int64_t sum = 0;
    if (c->refusal_len) {
        resp_raw(out, w->shards[OWN_PART].replies.ptr + c->refusal_at, c->refusal_len);
        return;
    }
    for (size_t i = 0; i < c->step_count; i++) {
        if (steps[i].skipped) continue;
        struct slice reply = reply_of(w, &steps[i]);
        if (c->split == SPLIT_NONE || reply.ptr[0] == '-') {
            resp_raw(out, reply.ptr, reply.len);
            return;
        }
        sum += number_of(reply);
    }
    write_header(out, c->split, sum);
    for (size_t i = 0; i < c->step_count; i++) {
        struct slice body = steps[i].skipped ? SLICE("") : body_of(reply_of(w, &steps[i]));
        if (body.len) resp_raw(out, body.ptr, body.len);
    }
}

static void list_bytes(struct slice bytes, work_piece_visitor *visit, void *arg) {
    visit(arg, &(struct work_piece){.part = OWN_PART, .bytes = bytes});
}

/* `positions` counts the replies of each part. */
static void list_command(const struct work *w, const struct work_command *c, size_t *positions,
                         work_piece_visitor *visit, void *arg) {
    const struct work_step *steps = &w->steps[c->first_step];
    struct work_piece merge = {.split = c->split, .proto = w->proto};
    if (c->refusal_len) {
        list_bytes((struct slice){w->shards[OWN_PART].replies.ptr + c->refusal_at, c->refusal_len}, visit,
                   arg);
        return;
    }
    for (size_t i = 0; i < c->step_count; i++)
        merge.count += !steps[i].skipped;
    if (c->split != SPLIT_NONE) visit(arg, &merge);
    for (const struct work_step *step = steps; step < steps + c->step_count; step++) {
        if (step->skipped) continue;
        if (step->part == OWN_PART)
            list_bytes(reply_of(w, step), visit, arg);
        else
            visit(arg, &(struct work_piece){.part = step->part, .position = positions[step->part]++});
    }
}

void work_list_reply(const struct work *w, size_t repetition, work_piece_visitor *visit, void *arg) {
    char header[32];
    if (w->unmet.len) {
        list_bytes(buf_slice(&w->unmet), visit, arg);
        return;
    }
    size_t *positions = mem_zalloc(w->shard_count * sizeof(*positions));
    size_t first = w->is_exec ? w->condition_count : repetition;
    size_t end = w->is_exec ? w->command_count : repetition + 1;
    for (size_t i = 0; !w->is_exec && i < w->commands[first].first_step; i++)
        positions[w->steps[i].part] += !w->steps[i].skipped;
    if (w->is_exec) {
        snprintf(header, sizeof(header), "*%zu\r\n", end - first);
        list_bytes(slice_of(header), visit, arg);
    }
    for (size_t i = first; i < end; i++)
        list_command(w, &w->commands[i], positions, visit, arg);
    mem_free(positions);
}

bool work_reply(struct work *w, struct session *client) {
    return work_reply_repetition(w, 0, client);
}

bool work_reply_repetition(struct work *w, size_t repetition, struct session *client) {
    for (size_t part = OWN_PART + 1; part < w->shard_count; part++)
        if (!find_replies(w, part)) return false;
    work_hand_over_waits(&w->waits, client);
    if (w->unmet.len) {
        resp_raw(&client->reply, w->unmet.ptr, w->unmet.len);
        return true;
    }
    if (w->is_exec) resp_array(&client->reply, w->command_count - w->condition_count);
    for (size_t i = w->is_exec ? w->condition_count : repetition;
         i < (w->is_exec ? w->command_count : repetition + 1); i++)
        write_reply(w, &w->commands[i], &client->reply);
    client->db = keyspace_database(w->context->keyspace, w->last_db);
    client->db_index = w->last_db;
    return true;
}
