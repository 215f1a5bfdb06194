/* KEYS, DBSIZE, SCAN, RANDOMKEY and queries (work_query.c) over all shards. The first one makes every shard a
 * participant of the next attempt. There a search is a question (work_rounds.c), so it sees the transaction's
 * writes so far.
 *
 * Keys that are not locked may change between two runs. So the coordinator keeps its own shard's answers too,
 * and each run sees the same. A search is never guessed, nor sent after a guess. Without scripts, no command
 * depends on its reply, so the run goes on and many searches share a round. */
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/commands/key_search.h"
#include "common/record/queue_pins.h"
#include "common/resp/resp_reply.h"
#include "server/acl/acl.h"
#include "server/commands/support/scan_options.h"
#include "server/coordination/transaction/work_int.h"
#include "server/script/run/shard_rules.h"

#define RANGES_MAX    8 /* of slots, in one SCAN */
#define REPEATS_MAX   8 /* of one search in a run that has missed keys */
#define DEFAULT_COUNT 10
#define RAISED_MAX                                                                                           \
    1000 /* each SCAN takes a round, so their COUNT grows to this; `unpack` takes that many                  \
          */

/* After a miss, a command does not have its real effect. */
void work_search_note_command(struct work *w, const struct command_words *words) {
    struct work_rounds *rounds = w->rounds;
    if (!w->searches || !(words->spec->flags & COMMAND_WRITE)) return;
    work_scan_note_write(w, words);
    buf_clear(&rounds->identity);
    fields_put_number(&rounds->identity, rounds->run.writes_hash);
    fields_put_number(&rounds->identity, work_missed_keys(w));
    work_put_command(&rounds->identity, words);
    rounds->run.writes_hash = hash_slice(&w->context->keyspace->secret, buf_slice(&rounds->identity));
}

const char *work_search_take_user(struct work_context *context, struct fields rest) {
    if (rest.rest.len == 0) return NULL;
    context->session.user = acl_find(context->acl, fields_bytes(&rest));
    if (context->session.user == NULL)
        return "NOPERM A shard does not have the user of this request. Nothing was executed. Create the user "
               "through the proxy";
    context->session.flags |= SESSION_RESTRICTED;
    return NULL;
}

/* Each draw has its own seed, which is the same in all runs. */
static uint64_t seed_of(const struct work *w) {
    return w->by_name.seed + w->rounds->run.draws;
}

struct slice work_search_at(struct work *w, size_t part, struct exec_inner *inner, struct call *call) {
    work_put_call(w, call, seed_of(w));
    if (call->session->flags & SESSION_RESTRICTED)
        fields_put_bytes(&w->rounds->question, slice_of(acl_name_of(call->session)));
    fields_put_number(&w->rounds->identity, seed_of(w));
    fields_put_number(&w->rounds->identity, part);
    bool is_page = call->spec->id == CMD_CLUSTERSCAN;
    fields_put_number(&w->rounds->identity,
                      is_page ? w->rounds->scan.writes_hash : w->rounds->run.writes_hash);
    struct work_answer *answer =
        work_answer_of(w, is_page || call->spec->id == CMD_KEYS ? &w->listed : &w->found);
    if (part != OWN_PART) {
        w->rounds->run.open_searches += !work_ask(w, part, QUESTION_CALL, answer, NULL);
    } else if (answer->bytes.len == 0) {
        rng_seed(&call->keyspace->rng, seed_of(w));
        exec_inner_run(inner, call);
        if (resp_writer_overflowed(call->reply)) {
            resp_writer_deinit(call->reply);
            resp_error(call->reply, "ERR The command's reply exceeds the script's memory limit");
        }
        fields_put_number(&answer->bytes, resp_writer_bytes(call->reply));
        resp_writer_move(call->reply, &answer->bytes);
        w->rounds->bytes += answer->bytes.len;
    }
    return work_answer_reply(answer);
}

static void search_all(struct work *w, struct exec_inner *inner, struct call *call) {
    struct work_merge merge = {0};
    for (size_t part = 0; part < w->shard_count; part++)
        work_merge_add(&merge, work_search_at(w, part, inner, call));
    work_merge_end(&merge, call->spec->id == CMD_KEYS ? SPLIT_GATHER : SPLIT_SUM, call->reply);
}

/* Asks the shards in turn, from a random one on, until one has a key. */
static void random_key(struct work *w, struct exec_inner *inner, struct call *call) {
    struct rng rng;
    w->rounds->run.draws++;
    rng_seed(&rng, ~seed_of(w));
    size_t first = rng_next(&rng) % w->shard_count;
    for (size_t i = 0; i < w->shard_count; i++) {
        struct slice reply = work_search_at(w, (first + i) % w->shard_count, inner, call);
        if (reply.len == 0) break;
        if (resp_first_token(reply).null) continue;
        resp_raw(call->reply, reply.ptr, reply.len);
        return;
    }
    resp_null(call->reply);
}

/* --- SCAN --- */

static size_t part_of_slot(const struct work *w, unsigned slot) {
    int shard = w->map.shard_of(w->map.owner, slot);
    size_t part = w->shard_count - 1;
    while (part != OWN_PART && w->shards[part].part.shard != shard)
        part--;
    return part;
}

/* Returns 0 if the words are wrong. */
static uint64_t count_of(const struct call *call) {
    int64_t count = call->spec->id == CMD_BLESS_SCAN ? SCAN_BLESSED_COUNT : DEFAULT_COUNT;
    if (call->argc % 2 || !command_scans_by_slot(call->spec, call->argv, call->argc)) return 0;
    for (int i = 2; i < call->argc; i += 2) {
        struct slice value = call->argv[i + 1];
        if (slice_is(call->argv[i], "count") && (!num_parse_int64(value.ptr, value.len, &count) || count < 1))
            return 0;
    }
    return (uint64_t)count;
}

/* Takes a reply of CLUSTERSCAN. Returns false if it is an error, or not known. */
static bool take_page(struct work *w, struct slice reply, uint64_t *cursor, struct work_merge *keys) {
    const char *at = reply.ptr, *end = at + reply.len;
    struct resp_token head, text;
    bool is_page = resp_token_next(&at, end, &head) && head.type == '*' && resp_token_next(&at, end, &text) &&
                   slot_cursor_parse(text.text, cursor);
    if (is_page) {
        reply = (struct slice){at, (size_t)(end - at)};
        work_scan_end_page(w, reply, *cursor);
    }
    work_merge_add(keys, reply);
    return is_page;
}

/* It goes on at the next shard while it has few keys, so that one call finds all of a small database. */
static void scan_ranges(struct work *w, struct exec_inner *inner, struct call *call, uint64_t cursor,
                        uint64_t count) {
    char position[SLOT_CURSOR_CHARS_MAX], digits[NUM_INT64_CHARS_MAX];
    struct slice *argv = mem_alloc(((size_t)call->argc + 2) * sizeof(*argv));
    struct work_merge keys = {0};
    struct call step = *call;
    uint8_t queue_pins = queue_pins_in_force(&call->keyspace->pins);
    cursor = queue_pins_resume_cursor(cursor, queue_pins);
    memcpy(argv, call->argv, (size_t)call->argc * sizeof(*argv));
    argv[0] = SLICE("CLUSTERSCAN");
    if (call->spec->id == CMD_BLESS_SCAN) argv[2] = SLICE("BLESS");
    argv[step.argc++] = SLICE("COUNT");
    argv[step.argc++] = (struct slice){digits, num_format_uint64(digits, count)};
    step.argv = argv;
    step.spec = command_by_id(CMD_CLUSTERSCAN);
    for (int i = 0; i < RANGES_MAX; i++) {
        size_t part = part_of_slot(w, cursor % SLOTS_COUNT);
        argv[1] = slot_cursor_print(cursor, position);
        work_scan_begin_page(w, &step, cursor);
        if (!take_page(w, work_search_at(w, part, inner, &step), &cursor, &keys)) break;
        if (cursor == 0 || (uint64_t)keys.sum >= count || part_of_slot(w, cursor % SLOTS_COUNT) == part)
            break;
    }
    if (!keys.has_failed) {
        resp_array(call->reply, 2);
        resp_bulk_int(call->reply, (int64_t)queue_pins_mark_cursor(cursor, queue_pins));
    }
    work_merge_end(&keys, SPLIT_GATHER, call->reply);
    mem_free(argv);
}

/* A cursor of another form begins the scan anew. */
static void scan(struct work *w, struct exec_inner *inner, struct call *call) {
    uint64_t cursor, count = count_of(call), scans = w->rounds->run.scans++;
    uint64_t raised = call->flags & CALL_IN_SCRIPT ? DEFAULT_COUNT * scans * scans : 0;
    if (raised > RAISED_MAX) raised = RAISED_MAX;
    struct slice word = call->argv[command_cursor_arg(call->spec)];
    if (!num_parse_uint64(word.ptr, word.len, &cursor))
        resp_error(call->reply, "ERR invalid cursor");
    else if (count == 0)
        exec_inner_run(inner, call); /* for its error */
    else
        scan_ranges(w, inner, call, cursor, count > raised ? count : raised);
}

/* A search does not see the writes to missed keys. So a script that deletes what it finds, until it finds
 * nothing, can only get further in the next attempt. An answer without bytes counts the repetitions. */
static bool repeats_in_vain(struct work *w, const struct call *call) {
    if (!work_missed_keys(w) || w->rounds->run.writes_hash == 0) return false;
    work_put_call(w, call, 0);
    struct work_answer *counter = work_answer_of(w, &w->rounds->answers);
    if (counter->asked_in != w->runs) counter->version = 0;
    counter->asked_in = w->runs;
    return ++counter->version > REPEATS_MAX;
}

bool work_search(struct work *w, struct exec_inner *inner, struct call *call) {
    if (likely(!command_searches_keys(call->spec))) return false;
    if ((call->flags & CALL_IN_SCRIPT) && shard_rules_search_is_local(call)) return false;
    must(w->needs_trial);
    /* After a miss, the next attempt may not search at all. */
    if (!w->searches && !work_missed_keys(w)) w->wants_more = w->wants_all_shards = true;
    if (!w->searches || w->rounds->run.guessed > w->rounds->run.open_searches || repeats_in_vain(w, call)) {
        work_stop_run(w, call);
        return true;
    }
    switch (call->spec->id) {
    case CMD_KEYS:
    case CMD_DBSIZE: search_all(w, inner, call); break;
    case CMD_BLESS_SCAN:
    case CMD_SCAN: scan(w, inner, call); break;
    case CMD_RANDOMKEY: random_key(w, inner, call); break;
    default: work_query(w, inner, call);
    }
    if (w->scripts && work_has_questions(w)) exec_trial_stop(w->context->exec, "");
    return true;
}

bool work_searches(const struct work *w) {
    return w->searches;
}
