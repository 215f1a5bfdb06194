/* See pipeline.h. */
#include "tests/sim/failover/pipeline.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/slots/slots.h"
#include "tests/sim/failover/client.h"
#include "tests/sim/failover/operator.h"
#include "tests/sim/failover/plans.h"
#include <inttypes.h>
#include <stdio.h>

#define COMMON_KEYS_MAX (PIPELINE_KEYS_MAX - 2) /* besides the destination of LMOVE, and the list of jobs */
#define CHOICES         8
#define LONG_DIGITS     64 /* the receipt of a pop of so long an element has an outline */

/* Half of the keys only grow, so that they keep the trace of every write. */
static const struct key_kind {
    bool is_list;
    enum key_operation operations[CHOICES];
} key_kinds[] = {
    {true, {OP_RPUSH, OP_RPUSH, OP_RPUSH, OP_RPUSH, OP_RPUSH, OP_RPUSH, OP_RPUSHX, OP_LRANGE}},
    {true, {OP_RPUSH, OP_RPUSH, OP_RPUSH, OP_RPUSHX, OP_LPOP, OP_LPOP, OP_LPOP, OP_LRANGE}},
    {false, {OP_INCR, OP_INCR, OP_INCR, OP_INCRBY, OP_INCRBY, OP_INCRBY, OP_GET, OP_GET}},
    {false, {OP_SETNX, OP_SETNX, OP_SETNX, OP_DEL, OP_DEL, OP_GETSET, OP_GETDEL, OP_GET}},
};

struct builder {
    struct world *world;
    struct pipeline *pipeline;
    int64_t *last_token;
    bool may_block;
    const struct key_kind *kinds[COMMON_KEYS_MAX];
    unsigned common_keys;
    struct pipeline_key *destination;
};

static unsigned random_below(const struct builder *b, unsigned limit) {
    return (unsigned)rng_below(&b->world->rng, limit);
}

/* --- keys and steps --- */

static struct pipeline_key *add_key(struct builder *b, bool is_list) {
    const struct world *w = b->world;
    struct pipeline_key *key = &b->pipeline->keys[b->pipeline->key_count++];
    const char *tag = "";
    if (w->config.cluster) tag = operator_hash_tag(w, (int)random_below(b, (unsigned)w->config.shards));
    if (w->plans && random_below(b, 2)) tag = plans_hash_tag(w, (int)random_below(b, 6));
    snprintf(key->name, sizeof(key->name), "%sp%" PRId64, tag, ++*b->last_token);
    key->is_list = is_list;
    return key;
}

static struct history_step *add_step(struct builder *b, struct pipeline_request *r, struct pipeline_key *key,
                                     enum key_operation operation) {
    r->slot = slots_of_key(slice_of(key->name));
    struct history_step *step = r->steps[r->step_count++] = &key->history.steps[key->history.count++];
    *step = (struct history_step){.operation = operation, .token = ++*b->last_token};
    return step;
}

static enum key_operation random_operation(const struct builder *b, unsigned key) {
    return b->kinds[key]->operations[random_below(b, CHOICES)];
}

/* --- requests --- */

static void print_command(const struct pipeline_key *key, const struct history_step *step, struct buf *out) {
    buf_printf(out, "%s %s", key_operation_name(step->operation), key->name);
    if (key_operation_takes_token(step->operation)) buf_printf(out, " %" PRId64, step->token);
    buf_append_str(out, step->operation == OP_LRANGE ? " 0 -1\r\n" : "\r\n");
}

static void write_multi(struct builder *b, struct pipeline_request *r, const unsigned *keys, unsigned count) {
    struct pipeline *p = b->pipeline;
    r->form = FORM_MULTI;
    buf_append_str(&p->text, "MULTI\r\n");
    for (unsigned i = 0; i < count; i++)
        print_command(&p->keys[keys[i]], add_step(b, r, &p->keys[keys[i]], random_operation(b, keys[i])),
                      &p->text);
    buf_append_str(&p->text, "EXEC\r\n");
}

/* The script is the same for all, because servers keep each one. ARGV has the commands and their tokens. */
static void write_script(struct builder *b, struct pipeline_request *r, const unsigned *keys,
                         unsigned count) {
    struct pipeline *p = b->pipeline;
    r->form = FORM_SCRIPT;
    buf_printf(&p->text,
               "EVAL \"local r = {} for i, k in ipairs(KEYS) do local c, t = ARGV[2 * i - 1], ARGV[2 * i] "
               "if c == 'LRANGE' then r[i] = redis.call(c, k, 0, -1) elseif t == '0' then "
               "r[i] = redis.call(c, k) else r[i] = redis.call(c, k, t) end end return r\" %u",
               count);
    for (unsigned i = 0; i < count; i++)
        buf_printf(&p->text, " %s", p->keys[keys[i]].name);
    for (unsigned i = 0; i < count; i++) {
        const struct history_step *step = add_step(b, r, &p->keys[keys[i]], random_operation(b, keys[i]));
        buf_printf(&p->text, " %s %" PRId64, key_operation_name(step->operation),
                   key_operation_takes_token(step->operation) ? step->token : 0);
    }
    buf_append_str(&p->text, "\r\n");
}

static void write_split_del(struct builder *b, struct pipeline_request *r, struct pipeline_key *one,
                            struct pipeline_key *other) {
    r->form = FORM_SPLIT_DEL;
    add_step(b, r, one, OP_DEL);
    add_step(b, r, other, OP_DEL);
    buf_printf(&b->pipeline->text, "DEL %s %s\r\n", one->name, other->name);
}

static void write_lmove(struct builder *b, struct pipeline_request *r, struct pipeline_key *source) {
    if (b->destination == NULL) b->destination = add_key(b, true);
    r->form = FORM_LMOVE;
    add_step(b, r, source, OP_LPOP);
    add_step(b, r, b->destination, OP_RPUSH)->token = TOKEN_ANY;
    buf_printf(&b->pipeline->text, "LMOVE %s %s LEFT RIGHT\r\n", source->name, b->destination->name);
}

static void write_blpop(struct builder *b, struct pipeline_request *r, struct pipeline_key *key,
                        const char *timeout) {
    r->form = FORM_BLPOP;
    add_step(b, r, key, OP_LPOP);
    buf_printf(&b->pipeline->text, "BLPOP %s %s\r\n", key->name, timeout);
}

/* The list gets two jobs at once, so that a pop that runs twice takes both. */
static void write_wait_for_job(struct builder *b, struct pipeline_request *r) {
    struct pipeline *p = b->pipeline;
    struct pipeline_key *key = add_key(b, true);
    int64_t first = add_step(b, &p->job, key, OP_RPUSH)->token;
    int64_t second = add_step(b, &p->job, key, OP_RPUSH)->token;
    buf_printf(&p->job_text, "RPUSH %s %0*" PRId64 " %" PRId64 "\r\n", key->name, LONG_DIGITS, first, second);
    write_blpop(b, r, key, "3");
}

static void write_command(struct builder *b, struct pipeline_request *r, unsigned index) {
    struct pipeline_key *key = &b->pipeline->keys[index];
    enum key_operation operation = random_operation(b, index);
    unsigned variant = operation == OP_LPOP ? random_below(b, 4) : 0;
    if (variant == 1)
        write_lmove(b, r, key);
    else if (variant == 2 && b->may_block)
        write_blpop(b, r, key, "0.01");
    else
        print_command(key, add_step(b, r, key, operation), &b->pipeline->text);
}

static void write_request(struct builder *b, struct pipeline_request *r, bool is_plain) {
    struct pipeline *p = b->pipeline;
    unsigned keys[REQUEST_STEPS_MAX], count = 1 + random_below(b, REQUEST_STEPS_MAX);
    unsigned choice = is_plain ? UINT32_MAX : random_below(b, 20);
    for (unsigned i = 0; i < REQUEST_STEPS_MAX; i++)
        keys[i] = random_below(b, b->common_keys);
    if (choice < 3)
        write_multi(b, r, keys, count);
    else if (choice < 6)
        write_script(b, r, keys, count);
    else if (choice == 6 && keys[0] != keys[1])
        write_split_del(b, r, &p->keys[keys[0]], &p->keys[keys[1]]);
    else if (choice == 7 && b->may_block && p->job.step_count == 0)
        write_wait_for_job(b, r);
    else
        write_command(b, r, keys[0]);
    r->text_end = p->text.len;
}

static bool has_room(const struct pipeline *p) {
    for (unsigned i = 0; i < p->key_count; i++)
        if (p->keys[i].history.count + REQUEST_STEPS_MAX > HISTORY_STEPS_MAX) return false;
    return p->request_count < PIPELINE_REQUESTS_MAX;
}

/* Many requests make the proxy wait for earlier ones. So some pipelines have only single commands, and are in
 * flight as a whole. */
struct pipeline *pipeline_create(struct world *w, int64_t *last_token, bool may_block) {
    struct pipeline *p = mem_zalloc(sizeof(*p));
    struct builder b = {.world = w, .pipeline = p, .last_token = last_token};
    p->world = w;
    bool is_plain = random_below(&b, 3) == 0;
    b.may_block = may_block && !is_plain;
    b.common_keys = 1 + random_below(&b, COMMON_KEYS_MAX);
    for (unsigned i = 0; i < b.common_keys; i++) {
        b.kinds[i] = &key_kinds[random_below(&b, sizeof(key_kinds) / sizeof(*key_kinds))];
        add_key(&b, b.kinds[i]->is_list);
    }
    while (has_room(p))
        write_request(&b, &p->requests[p->request_count++], is_plain);
    return p;
}

void pipeline_destroy(struct pipeline **p) {
    buf_deinit(&(*p)->text);
    buf_deinit(&(*p)->job_text);
    mem_free_sized(*p, sizeof(**p));
    *p = NULL;
}

/* --- replies --- */

static unsigned replies_before_result(const struct pipeline_request *r) {
    return r->form == FORM_MULTI ? 1 + r->step_count : 0;
}

unsigned pipeline_reply_count(const struct pipeline *p) {
    unsigned count = p->request_count;
    for (unsigned i = 0; i < p->request_count; i++)
        count += replies_before_result(&p->requests[i]);
    return count;
}

static void set_outcomes(struct pipeline_request *r, enum step_outcome outcome) {
    for (unsigned i = 0; i < r->step_count; i++)
        r->steps[i]->outcome = outcome;
}

bool pipeline_parse_token(struct slice text, int64_t *token) {
    while (text.len > 1 && text.ptr[0] == '0')
        text = (struct slice){text.ptr + 1, text.len - 1};
    return num_parse_int64(text.ptr, text.len, token);
}

static bool add_item(struct items *items, struct slice value) {
    struct resp_token token = resp_first_token(value);
    int64_t item = token.count;
    if (token.type != ':' && (token.type != '$' || !pipeline_parse_token(token.text, &item))) return false;
    items_add(items, item);
    return true;
}

static bool take_value(struct history_step *step, struct slice value) {
    struct slice element = {0};
    step->outcome = STEP_REPLY;
    if (resp_first_token(value).null) return true;
    if (value.ptr[0] != '*') return add_item(&step->reply, value);
    while (resp_next_element(value, &element))
        if (!add_item(&step->reply, element)) return false;
    return true;
}

static bool take_values(struct pipeline_request *r, struct slice reply) {
    struct slice element = {0};
    if (reply.ptr[0] != '*' || resp_first_token(reply).count != r->step_count) return false;
    for (unsigned i = 0; resp_next_element(reply, &element); i++)
        if (!take_value(r->steps[i], element)) return false;
    return true;
}

/* Where writes may be lost, the attempt that survives may have moved another element than the reply names. */
static bool take_lmove(struct pipeline_request *r, struct slice reply) {
    r->steps[1]->outcome = resp_first_token(reply).null ? STEP_NULL : STEP_DONE;
    return take_value(r->steps[0], reply);
}

/* Without its receipt, the element of a pop that has timed out is lost. */
static bool take_blpop(struct pipeline_request *r, struct slice reply, bool has_receipts) {
    struct slice element = {0};
    r->steps[0]->outcome = has_receipts ? STEP_TIMEOUT : STEP_UNKNOWN;
    r->steps[0]->may_be_put_back = resp_first_token(reply).null;
    if (r->steps[0]->may_be_put_back) return true;
    return reply.ptr[0] == '*' && resp_next_element(reply, &element) && resp_next_element(reply, &element) &&
           take_value(r->steps[0], element);
}

/* A command that the proxy splits may have run on some of its shards, whatever its error says. */
static bool take_result(const struct pipeline *p, struct pipeline_request *r, struct slice reply) {
    struct resp_token token = resp_first_token(reply);
    if (token.type == '-') {
        if (r->form != FORM_SPLIT_DEL && !client_outcome_is_unknown(token.text))
            set_outcomes(r, STEP_REFUSED);
        return true;
    }
    switch (r->form) {
    case FORM_COMMAND: break;
    case FORM_MULTI:
    case FORM_SCRIPT: return take_values(r, reply);
    case FORM_LMOVE: return take_lmove(r, reply);
    case FORM_SPLIT_DEL: set_outcomes(r, STEP_DONE); return token.type == ':';
    case FORM_BLPOP: return take_blpop(r, reply, p->world->no_errors);
    }
    if (r->step_count == 2) r->steps[0]->outcome = STEP_DONE; /* the push of two jobs */
    return take_value(r->steps[r->step_count - 1], reply);
}

bool pipeline_take_reply(struct pipeline *p, struct slice reply) {
    struct pipeline_request *r = &p->requests[p->answered];
    if (p->queued++ < replies_before_result(r)) return reply.ptr[0] == '+' || reply.ptr[0] == '-';
    p->queued = 0;
    p->answered++;
    return take_result(p, r, reply);
}

bool pipeline_take_job_reply(struct pipeline *p, struct slice reply) {
    return take_result(p, &p->job, reply);
}

/* --- the limit of receipts --- */

static bool is_read(enum key_operation operation) {
    return operation == OP_GET || operation == OP_LRANGE;
}

static bool always_writes(enum key_operation operation) {
    return operation == OP_RPUSH || operation == OP_INCR || operation == OP_INCRBY || operation == OP_GETSET;
}

/* The proxy compares slots, and does not look into requests with several commands or keys. */
static bool may_overlap(const struct pipeline_request *r, const struct pipeline_request *later) {
    if (later->form == FORM_COMMAND && is_read(later->steps[0]->operation)) return false;
    return r->form != FORM_COMMAND || later->form != FORM_COMMAND || r->slot == later->slot;
}

bool pipeline_may_be_passed(const struct pipeline *p, unsigned request) {
    const struct pipeline_request *r = &p->requests[request];
    bool may_be_redirected = p->world->config.migrations;
    for (unsigned i = 0; i < r->step_count && r->form != FORM_LMOVE && !may_be_redirected; i++)
        if (always_writes(r->steps[i]->operation)) return false;
    for (const struct pipeline_request *later = r + 1; later < p->requests + p->request_count; later++)
        if (may_overlap(r, later)) return true;
    return false;
}
