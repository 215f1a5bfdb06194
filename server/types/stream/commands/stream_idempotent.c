/* Idempotent XADD, XCFGSET and XIDMPRECORD.
 *
 * The primary alone decides what is a duplicate. It journals an added entry with the option and the id that
 * it chose, and a replayed XADD with an id is always added. A duplicate is not journaled. Redis does
 * propagate one, with `*` for its id; so a replayed XADD with `*` is never added.
 *
 * Ids expire by the server's own clock and without a record (server/keyspace/background/expire.c). A replica
 * runs no active expiry, so each new id also removes a few expired ones. */
#include "server/types/stream/commands/stream_idempotent.h"
#include "commands/command_ids.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/call.h"

#define EXPIRED_PER_RECORD 4
#define KEEP_MIN_MS 1000 /* even if the entry is older than the duration; Redis expires once a second */

struct stream_idmp_settings idempotent_settings(const struct call *call, const struct stream *s) {
    const struct keyspace_conf *conf = &call->keyspace->conf;
    if (s->idmp) return s->idmp->summary.settings;
    return (struct stream_idmp_settings){(uint32_t)conf->stream_idmp_duration_s,
                                         (uint32_t)conf->stream_idmp_maxsize};
}

/* --- XADD --- */

bool idempotent_parse(struct call *call, int arg, struct idempotent_add *add) {
    bool automatic = slice_is(call->argv[arg], "idmpauto");
    const char *error = NULL;
    if (add->arg_count)
        error = "ERR syntax error, IDMP/IDMPAUTO specified multiple times";
    else if (call->argv[arg + 1].len == 0)
        error = automatic ? "ERR syntax error, IDMPAUTO requires a non-empty producer ID"
                          : "ERR syntax error, IDMP requires a non-empty producer ID";
    else if (!automatic && call->argv[arg + 2].len == 0)
        error = "ERR syntax error, IDMP requires a non-empty idempotent ID";
    if (error) return call_fail(call, error);
    *add =
        (struct idempotent_add){.arg = arg, .arg_count = automatic ? 2 : 3, .producer = call->argv[arg + 1]};
    if (!automatic) add->name = call->argv[arg + 2];
    return true;
}

/* The sum of one hash for each pair, so that the order of the pairs does not matter. Snapshots store the
 * result: it must not depend on the process, or change between releases. */
void idempotent_name_content(const struct call *call, int arg, struct idempotent_add *add) {
    if (add->name.len) return;
    uint64_t sum[2] = {0, 0};
    for (int i = arg; i < call->argc; i += 2) {
        XXH128_hash_t parts[2] = {XXH3_128bits(call->argv[i].ptr, call->argv[i].len),
                                  XXH3_128bits(call->argv[i + 1].ptr, call->argv[i + 1].len)};
        XXH128_hash_t pair = XXH3_128bits(parts, sizeof(parts));
        sum[0] += pair.low64;
        sum[1] += pair.high64;
    }
    memcpy(add->digest, sum, sizeof(add->digest));
    add->name = (struct slice){add->digest, sizeof(add->digest)};
}

static const struct stream_iid *find(const struct call *call, const struct stream *s,
                                     const struct idempotent_add *add) {
    return s->idmp ? stream_idmp_find(s->idmp, add->producer, add->name, call->now_ms) : NULL;
}

bool idempotent_answer_duplicate(struct call *call, const struct key_ref *ref,
                                 const struct idempotent_add *add) {
    struct stream *s = stream_of(key_entry(ref));
    const struct stream_iid *iid = find(call, s, add);
    if (iid == NULL && !(call->flags & CALL_REPLAYED)) return false;
    if (s->idmp) s->idmp->summary.duplicates++;
    unit_outdated(call->keyspace, ref->db, ref->name);
    stream_answer_id(call->reply, iid ? iid->entry : s->last_id);
    return true;
}

void idempotent_record(struct call *call, const struct key_ref *ref, const struct idempotent_add *add,
                       struct stream_id entry) {
    struct stream *s = stream_of(key_entry(ref));
    if (s->idmp == NULL) stream_reset_idmp(s, idempotent_settings(call, s));
    stream_idmp_expire(stream_open_idmp(s), call->now_ms, EXPIRED_PER_RECORD);
    stream_idmp_record(s->idmp, add->producer, add->name, entry, call->now_ms + KEEP_MIN_MS);
    s->idmp->summary.added++;
    key_stream_changed(ref);
}

/* --- XCFGSET and XIDMPRECORD --- */

static struct stream *open_existing(struct call *call, struct key_ref *ref) {
    if (!key_open_typed(call, 1, VALUE_STREAM, ref)) return NULL;
    if (key_entry(ref)) return stream_of(key_entry(ref));
    resp_error(call->reply, ERR_NO_KEY);
    return NULL;
}

/* The value argv[arg] of a setting; `*value` is 0 until it was given. */
static bool parse_setting(struct call *call, int arg, const char *name, int max, const char *unit,
                          uint32_t *value) {
    int64_t number;
    if (*value) {
        resp_errorf(call->reply, "ERR %s specified multiple times", name);
        return false;
    }
    if (!call_int64(call, arg, &number)) return false;
    if (number < 1 || number > max) {
        resp_errorf(call->reply, "ERR %s must be between 1 and %d %s", name, max, unit);
        return false;
    }
    *value = (uint32_t)number;
    return true;
}

static bool parse_settings(struct call *call, struct stream_idmp_settings *given) {
    bool ok = call->argc > 2;
    if (!ok) resp_error(call->reply, "ERR At least one parameter must be specified");
    for (int i = 2; ok && i < call->argc; i += 2) {
        bool more = i + 1 < call->argc;
        if (more && slice_is(call->argv[i], "idmp-duration")) {
            ok = parse_setting(call, i + 1, "IDMP-DURATION", STREAM_IDMP_DURATION_MAX, "seconds",
                               &given->duration_s);
        } else if (more && slice_is(call->argv[i], "idmp-maxsize")) {
            ok =
                parse_setting(call, i + 1, "IDMP-MAXSIZE", STREAM_IDMP_SIZE_MAX, "entries", &given->size_max);
        } else {
            resp_error(call->reply, ERR_SYNTAX);
            ok = false;
        }
    }
    return ok;
}

/* A change of either setting forgets all ids. */
static void cmd_xcfgset(struct call *call) {
    struct key_ref ref;
    struct stream_idmp_settings wanted = {0};
    struct stream *s = open_existing(call, &ref);
    if (s == NULL || !parse_settings(call, &wanted)) return;

    struct stream_idmp_settings present = idempotent_settings(call, s);
    if (wanted.duration_s == 0) wanted.duration_s = present.duration_s;
    if (wanted.size_max == 0) wanted.size_max = present.size_max;
    if (wanted.duration_s != present.duration_s || wanted.size_max != present.size_max) {
        struct stream *former = stream_reset_idmp(s, wanted);
        if (former)
            reaper_dispose(call->keyspace->reaper, stream_entry_create(ref.name, ENTRY_NO_DEADLINE, former));
        key_stream_changed(&ref);
        key_changed(call, &ref, 0, NULL);
    }

    resp_ok(call->reply);
}

static void cmd_xidmprecord(struct call *call) {
    struct idempotent_add add = {.producer = call->argv[2], .name = call->argv[3]};
    struct stream_id id;
    if (!stream_id_arg(call, 4, &id)) return;
    if (add.producer.len == 0 || add.name.len == 0) {
        resp_errorf(call->reply, "ERR %s ID must be non-empty", add.producer.len ? "idempotent" : "producer");
        return;
    }
    struct key_ref ref;
    const struct stream *s = open_existing(call, &ref);
    if (s == NULL) return;

    const struct stream_iid *iid = find(call, s, &add);
    bool known = iid && stream_id_eq(iid->entry, id);
    if (!(call->flags & CALL_REPLAYED) && (!stream_has(s, id) || (iid && !known))) {
        resp_error(call->reply, stream_has(s, id)
                                    ? "ERR IID already exists for this producer with a different stream ID"
                                    : "ERR No such message in stream");
        return;
    }
    if (!known) {
        idempotent_record(call, &ref, &add, id);
        key_changed(call, &ref, 0, NULL);
    }

    resp_ok(call->reply);
}

const struct command_binding stream_idempotent_bindings[] = {
    {CMD_XCFGSET, cmd_xcfgset},
    {CMD_XIDMPRECORD, cmd_xidmprecord},
    COMMAND_BINDINGS_END,
};
