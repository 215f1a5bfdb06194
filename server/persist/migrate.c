/* See migrate.h.
 *
 * A job sends, in one go, who it is (AUTH), the database (SELECT), and a RESTORE for each key. Replies are
 * counted as they come; what follows from them happens in migrate_turn, between the commands of clients, by a
 * session of the job's own: it watches the keys and runs a DEL for each that was taken.
 *
 *      keys watched, dumped ─► sent ─► all replied ─┬─ nothing changed: DEL, reply
 *                                                   └─ a key changed: those that did are dumped and sent
 * again, in the place of what was sent before; gone: DEL there */
#include "server/persist/migrate.h"
#include "commands/command_ids.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "common/net/resp_client.h"
#include "server/exec/inner.h"
#include "server/keyspace/disk/fetch.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/watch.h"
#include "server/keyspace/state/txn_records.h"
#include "server/value/rdb_dump.h"
#include <stdio.h>

#define LINKS_IDLE_MAX  64
#define LINK_IDLE_US    10000000
#define ROUNDS_MAX      16
#define TIMEOUT_MS      1000 /* where none is given */
#define REPLY_CHARS_MAX 1024 /* of an error reply that is passed on */
#define ERROR_CHARS_MAX (REPLY_CHARS_MAX + 64)

struct migrate {
    struct migrate_parts parts;
    struct link jobs, links;
    struct link closing; /* clients that have not drained yet */
};

/* A connection to a target. It serves one job at a time, and is then kept for the next. */
struct target_link {
    struct link at; /* in migrate.links */
    struct migrate *owner;
    struct resp_client *client; /* owned */
    struct job *job;            /* borrowed; NULL: idle */
    uint16_t port;
    bool connected;
    int64_t db; /* the selected database; -1: unknown */
    int64_t used_us;
};

struct moving_key {
    struct slice name;    /* owned */
    int64_t deadline_ms;  /* as sent */
    uint64_t crc;         /* of the payload that was sent */
    bool sent_now, taken; /* in this round; by the other side, in any round */
    bool deleting;        /* what was sent is a DEL */
    bool came_back;       /* the other side is this server: deleting it here would delete it there */
};

struct job {
    struct link at;
    struct migrate *owner;
    struct wait *client;      /* NULL once it is gone */
    struct session inner;     /* watches, deletes */
    struct target_link *link; /* NULL: lost */
    struct io_timer patience;
    struct slice host; /* owned */
    uint16_t port;
    int64_t timeout_ms, db;
    bool copy, replace;
    struct slice user_name, password; /* owned; ptr NULL: none */
    struct moving_key *keys;          /* owned */
    size_t key_count;
    struct fetch_claim values; /* keeps them in memory */
    struct map names;          /* of them, each to its struct moving_key */
    unsigned heads;            /* replies to AUTH and SELECT that are still to come */
    size_t next, due;          /* the key whose reply is next; replies to come in all */
    unsigned rounds;
    bool queued;    /* not started, because an earlier job has one of its keys */
    bool was_held;  /* by a pause or a hold; the target's clients may have written the keys since */
    bool kept_link; /* another one used the link before */
    bool replied;   /* to anything: then it is not tried once more */
    bool refused;   /* AUTH or SELECT was */
    bool ready;     /* migrate_turn has something to do */
    bool selects;   /* SELECT is among the heads */
    char error[ERROR_CHARS_MAX];
};

/* --- links --- */

static struct target_link *find_idle_link(struct migrate *m, struct slice host, uint16_t port) {
    LIST_FOR(at, next, &m->links) {
        struct target_link *l = LIST_OWNER(at, struct target_link, at);
        if (l->job == NULL && l->connected && l->port == port && slice_eq(slice_of(l->client->host), host))
            return l;
    }
    return NULL;
}

static void release_link(struct target_link *l) {
    must(!resp_client_is_sending(l->client));
    l->job = NULL;
    l->used_us = io_now_us(l->owner->parts.io);
}

static void close_link(struct target_link *l) {
    if (l->job) l->job->link = NULL;
    resp_client_destroy(&l->client, &l->owner->closing);
    list_remove(&l->at);
    mem_free(l);
}

/* What a link was doing when it failed, in the words of the error reply. */
static const char *activity_of(const struct target_link *l) {
    if (!l->connected) return "connecting";
    bool got_nonsense = l->client->scan.error[0] != '\0';
    return resp_client_is_sending(l->client) && !got_nonsense ? "writing" : "reading";
}

/* --- one that waits --- */

static void free_job(struct job *j) {
    struct migrate *m = j->owner;
    io_timer_cancel(m->parts.io, &j->patience);
    exec_session_gone(m->parts.exec, &j->inner);
    session_deinit(&j->inner);
    for (size_t i = 0; i < j->key_count; i++)
        mem_free((char *)j->keys[i].name.ptr);
    mem_free(j->keys);
    fetch_release(&j->values);
    map_deinit(&j->names);
    mem_free((char *)j->host.ptr);
    mem_free((char *)j->user_name.ptr);
    mem_free((char *)j->password.ptr);
    list_remove(&j->at);
    mem_free(j);
}

/* The reply leaves as late as those of the DELs would. */
static void finish(struct job *j) {
    if (j->link) release_link(j->link);
    if (j->client) {
        exec_transfer_waits(&j->inner, j->client->session);
        wait_answer(j->client, j->error[0] ? j->error : NULL);
    }
    free_job(j);
}

static void forget_client(struct wait *w) {
    ((struct job *)w->owner)->client = NULL;
}

static void wait_anew(struct job *j) {
    struct io *io = j->owner->parts.io;
    io_timer_set(io, &j->patience, io_now_us(io) + j->timeout_ms * 1000);
}

/* --- sending --- */

static void on_reply(void *owner, struct slice reply);

static void send_command(struct job *j, const struct slice *words, unsigned count) {
    resp_client_send_argv(j->link->client, words, count, on_reply, j);
}

static void put_heads(struct job *j) {
    char digits[NUM_INT64_CHARS_MAX];
    j->heads = 0;
    if (j->password.ptr && j->rounds == 0) {
        struct slice words[3];
        send_command(j, words, resp_auth_words(words, j->user_name, j->password));
        j->heads++;
    }
    j->selects = j->link->db != j->db;
    if (j->selects) {
        struct slice words[2] = {SLICE("SELECT"), {digits, num_format_int64(digits, j->db)}};
        send_command(j, words, 2);
        j->heads++;
    }
}

static void dump_key(const struct job *j, const struct entry *e, struct moving_key *k, struct buf *payload) {
    buf_clear(payload);
    dump_export(e, *j->owner->parts.rdb_version, *j->owner->parts.compress,
                rdb_reader_or(*j->owner->parts.rdb_reader, RDB_FOR_OLDER), payload);
    memcpy(&k->crc, payload->ptr + payload->len - sizeof(k->crc), sizeof(k->crc));
    k->deadline_ms = entry_deadline(e);
}

static const struct entry *look_up(struct job *j, const struct moving_key *k) {
    struct keyspace *ks = j->owner->parts.keyspace;
    struct key_ref ref;
    /* A value can be cold only if SWAPDB has brought it, or if the disk is newer than the job. */
    const char *error = fetch_blocking(j->inner.db, k->name);
    if (error) {
        snprintf(j->error, sizeof(j->error), "%s", error);
        return NULL;
    }
    key_open_at(ks, j->inner.db, k->name, hash_slice(&ks->secret, k->name), &ref);
    return key_entry(&ref);
}

/* The key as it is now, in the place of what was sent before if it was. */
static void put_key(struct job *j, struct moving_key *k, struct buf *payload) {
    const struct entry *e = look_up(j, k);
    k->sent_now = e != NULL || k->taken;
    k->deleting = e == NULL;
    if (!k->sent_now) return;
    if (k->deleting) {
        struct slice del[2] = {SLICE("DEL"), k->name};
        send_command(j, del, 2);
        return;
    }
    char digits[NUM_INT64_CHARS_MAX];
    int64_t ttl = 0;
    dump_key(j, e, k, payload);
    if (k->deadline_ms != ENTRY_NO_DEADLINE) ttl = k->deadline_ms - j->owner->parts.keyspace->now_ms;
    if (k->deadline_ms != ENTRY_NO_DEADLINE && ttl < 1) ttl = 1;
    struct slice words[5] = {SLICE("RESTORE"),
                             k->name,
                             {digits, num_format_int64(digits, ttl)},
                             buf_slice(payload),
                             SLICE("REPLACE")};
    send_command(j, words, j->replace || k->taken ? 5 : 4);
    if (!j->copy) watch_add(j->owner->parts.keyspace, &j->inner, j->inner.db, k->name);
}

/* Sends those keys that are to be sent in this round. */
static void send_round(struct job *j) {
    struct buf payload = {0};
    put_heads(j);
    j->due = j->heads;
    j->next = 0;
    for (size_t i = 0; i < j->key_count; i++) {
        if (!j->keys[i].sent_now) continue;
        put_key(j, &j->keys[i], &payload);
        j->due += j->keys[i].sent_now;
    }
    buf_deinit(&payload);
    wait_anew(j);
    if (j->due == 0) j->ready = true; /* all were gone already */
}

/* --- what comes back --- */

static void lost(struct job *j, const char *doing) {
    must(j->link == NULL);
    if (strcmp(doing, "connecting") == 0)
        snprintf(j->error, sizeof(j->error), "IOERR error or timeout connecting to the client");
    else
        snprintf(j->error, sizeof(j->error), "IOERR error or timeout %s to target instance", doing);
    j->ready = true;
}

/* What was said of the keys of this round counts for nothing. */
static void disbelieve(struct job *j) {
    for (size_t i = 0; i < j->key_count; i++)
        if (j->keys[i].sent_now) j->keys[i].taken = false;
}

/* All replies came. If they came before all was sent, that is no server; but the end of the last piece may
 * be told later than what was answered to it. */
static void replied_all(struct job *j) {
    if (!resp_client_is_sending(j->link->client)) {
        j->ready = true;
    } else if (j->link->client->out.given < outlet_position(&j->link->client->out)) {
        disbelieve(j);
        close_link(j->link);
        lost(j, "reading");
    }
}

static void on_progress(void *owner) {
    struct job *j = ((struct target_link *)owner)->job;
    if (j == NULL) return;
    wait_anew(j);
    if (j->due == 0) replied_all(j);
}

static void on_up(void *owner) {
    ((struct target_link *)owner)->connected = true;
    on_progress(owner);
}

static void on_reply(void *owner, struct slice reply) {
    struct job *j = owner;
    if (reply.ptr == NULL) return; /* on_down follows */
    struct slice text = slice_take_until(&reply, '\r');
    bool is_error = text.ptr[0] == '-';
    if (text.len > REPLY_CHARS_MAX) text.len = REPLY_CHARS_MAX;
    must(j->due > 0);
    j->replied = true;
    j->due--;
    if (is_error && !j->error[0])
        snprintf(j->error, sizeof(j->error), "ERR Target instance replied with error: %.*s",
                 (int)text.len - 1, text.ptr + 1);
    if (j->heads) {
        j->heads--;
        j->refused |= is_error;
        if (j->heads == 0 && j->selects && !is_error) j->link->db = j->db;
    } else {
        while (!j->keys[j->next].sent_now)
            j->next++;
        struct moving_key *k = &j->keys[j->next++];
        if (!is_error && !j->refused) k->taken = true;
        if (is_error) k->sent_now = false;
    }
    if (j->due == 0) replied_all(j);
}

static void start(struct job *j, bool anew);

static void on_down(void *owner, const char *why, int error) {
    struct target_link *l = owner;
    struct job *j = l->job;
    const char *doing = activity_of(l);
    close_link(l);
    if (j == NULL || j->ready) return; /* no reply is missing */
    if (j->due == 0) disbelieve(j);
    if (j->kept_link && !j->replied)
        start(j, true); /* the other side may have closed it meanwhile */
    else
        lost(j, doing);
}

static void on_impatient(struct io_timer *timer) {
    struct job *j = LIST_OWNER(timer, struct job, patience);
    if (j->link == NULL || j->ready) return;
    if (j->due == 0) disbelieve(j);
    const char *doing = activity_of(j->link);
    close_link(j->link);
    lost(j, doing);
}

/* Leaves j->link NULL if connecting fails at once. */
static void open_link(struct job *j) {
    static const struct resp_client_ops ops = {.up = on_up, .down = on_down, .progress = on_progress};
    struct migrate *m = j->owner;
    struct target_link *l = mem_alloc(sizeof(*l));
    *l = (struct target_link){.owner = m, .job = j, .port = j->port, .db = -1};
    l->client = resp_client_create(m->parts.io, j->inner.reply.pool, &ops, l);
    list_append(&m->links, &l->at);
    j->link = l;
    resp_client_open(l->client, j->host.ptr, j->port, true, NULL, tls_to_cluster(m->parts.tls));
}

/* Begins the first round, on a link that is kept unless `anew`. */
static void start(struct job *j, bool anew) {
    j->link = anew ? NULL : find_idle_link(j->owner, j->host, j->port);
    j->kept_link = j->link != NULL;
    if (j->link)
        j->link->job = j;
    else
        open_link(j);
    if (j->link == NULL) {
        struct io *io = j->owner->parts.io;
        io_timer_set(io, &j->patience, io_now_us(io)); /* wakes the loop, so that migrate_turn replies */
        return;
    }
    for (size_t i = 0; i < j->key_count; i++)
        j->keys[i].sent_now = true;
    send_round(j);
}

/* --- settling --- */

void migrate_note_restored(struct migrate *m, const struct database *db, struct slice key, uint64_t crc) {
    LIST_FOR(at, next, &m->jobs) {
        const struct job *j = LIST_OWNER(at, struct job, at);
        struct moving_key *k = j->inner.db == db ? map_get(&j->names, key) : NULL;
        if (k && k->crc == crc) k->came_back = true;
    }
}

static bool has_changed(struct job *j, struct moving_key *k) {
    const struct entry *e = look_up(j, k);
    if (e == NULL) return true;
    struct moving_key now = *k;
    struct buf payload = {0};
    dump_key(j, e, &now, &payload);
    buf_deinit(&payload);
    return now.crc != k->crc || now.deadline_ms != k->deadline_ms;
}

/* As a client would. */
static void delete_key(struct job *j, const struct moving_key *k) {
    struct slice del[2] = {SLICE("DEL"), k->name};
    uint32_t errors = j->inner.reply.error_count;
    exec_one(j->owner->parts.exec, &j->inner, del, 2, 0);
    if (session_is_held(&j->inner)) wait_answer(j->inner.wait, "ERR writes are held");
    if (j->inner.reply.error_count != errors && !j->error[0])
        snprintf(j->error, sizeof(j->error), "%s The key was copied, but is not to be deleted here",
                 j->inner.reply.error_code);
}

/* Deletes what was taken as it is; true if there is something to be sent again. */
static bool delete_taken(struct job *j) {
    bool changed = j->inner.flags & SESSION_DIRTY_CAS, again = false;
    watch_remove_all(j->owner->parts.keyspace, &j->inner);
    j->inner.flags &= ~(uint64_t)SESSION_DIRTY_CAS;
    for (size_t i = 0; i < j->key_count; i++) {
        struct moving_key *k = &j->keys[i];
        if (!k->sent_now || !k->taken) continue;
        if (k->came_back) {
            snprintf(j->error, sizeof(j->error), "ERR The target is this server: the key stays");
            continue;
        }
        if (!k->deleting && changed && has_changed(j, k)) {
            again = true;
            continue;
        }
        if (!k->deleting) delete_key(j, k);
        k->sent_now = false;
    }
    return again;
}

static void settle(struct job *j) {
    j->ready = false;
    bool again = !j->copy && delete_taken(j);
    if (again && j->was_held && !j->error[0])
        snprintf(j->error, sizeof(j->error),
                 "IOERR a key changed after it was copied: the target keeps the earlier copy");
    if (again && j->link == NULL && !j->error[0]) lost(j, "reading");
    if (again && !j->error[0] && ++j->rounds < ROUNDS_MAX) {
        send_round(j);
        return;
    }
    if (again && !j->error[0])
        snprintf(j->error, sizeof(j->error),
                 "IOERR a key changed each time while it was on its way: it is on both sides now");
    finish(j);
}

/* A pause, a hold or a lock puts off the deletion. If the lock is stuck, DEL is refused. */
static bool deletion_must_wait(struct job *j) {
    struct exec *x = j->owner->parts.exec;
    const struct keyspace *ks = j->owner->parts.keyspace;
    for (size_t i = 0; !j->copy && i < j->key_count; i++) {
        if (!j->keys[i].taken) continue;
        if (exec_is_paused(x) || exec_holds_key(x, j->inner.db, j->keys[i].name)) {
            j->was_held = true;
            return true;
        }
        const struct txn_record *lock = txn_lock_of(ks, j->inner.db->number, j->keys[i].name);
        if (lock && !txn_record_is_stuck(ks, lock)) return true;
    }
    return false;
}

/* One job at a time moves a key. A second would take the first one's deletion for a client's, and repeat it
 * at the target. Databases are not compared, because MOVE and SWAPDB take a key to another one. */
static bool has_earlier_conflict(const struct job *j) {
    for (struct link *at = j->at.prev; at != &j->owner->jobs; at = at->prev) {
        const struct job *earlier = LIST_OWNER(at, struct job, at);
        if (earlier->copy && j->copy) continue;
        for (size_t i = 0; i < j->key_count; i++)
            if (map_get(&earlier->names, j->keys[i].name)) return true;
    }
    return false;
}

static void start_queued(struct job *j) {
    j->queued = false;
    for (size_t i = 0; i < j->key_count; i++) {
        if (look_up(j, &j->keys[i]) == NULL) continue;
        start(j, false);
        return;
    }
    if (j->client) {
        struct resp_mark before = resp_mark(&j->client->session->reply);
        resp_simple(&j->client->session->reply, "NOKEY");
        wait_answered(j->client, before);
    }
    free_job(j);
}

void migrate_turn(struct migrate *m) {
    LIST_FOR(at, next, &m->jobs) {
        struct job *j = LIST_OWNER(at, struct job, at);
        if (j->queued && !has_earlier_conflict(j))
            start_queued(j);
        else if (j->ready && !deletion_must_wait(j))
            settle(j);
    }
}

/* --- the command --- */

struct request {
    struct slice user_name, password;
    bool copy, replace;
    int first_key, key_count;
    int64_t port, db, timeout_ms;
};

static bool parse_options(struct call *call, struct request *r) {
    *r = (struct request){.first_key = 3, .key_count = 1};
    for (int i = 6; i < call->argc; i++) {
        int more = call->argc - 1 - i;
        if (slice_is(call->argv[i], "copy")) {
            r->copy = true;
        } else if (slice_is(call->argv[i], "replace")) {
            r->replace = true;
        } else if (slice_is(call->argv[i], "auth") && more >= 1) {
            r->password = call->argv[++i];
            r->user_name = (struct slice){NULL, 0};
        } else if (slice_is(call->argv[i], "auth2") && more >= 2) {
            r->user_name = call->argv[++i];
            r->password = call->argv[++i];
        } else if (slice_is(call->argv[i], "keys")) {
            if (call->argv[3].len) {
                resp_error(call->reply, "ERR When using MIGRATE KEYS option, the key argument must be set to "
                                        "the empty string");
                return false;
            }
            r->first_key = i + 1;
            r->key_count = more;
            return true;
        } else {
            resp_error(call->reply, ERR_SYNTAX);
            return false;
        }
    }
    return true;
}

static bool parse(struct call *call, struct request *r) {
    if (!parse_options(call, r) || !call_int64(call, 5, &r->timeout_ms) || !call_int64(call, 4, &r->db))
        return false;
    if (r->timeout_ms <= 0) r->timeout_ms = TIMEOUT_MS;
    if (r->timeout_ms > INT64_MAX / 2000) r->timeout_ms = INT64_MAX / 2000;
    if (!num_parse_int64(call->argv[2].ptr, call->argv[2].len, &r->port) || r->port < 0 ||
        r->port > UINT16_MAX) {
        resp_error(call->reply, "IOERR error or timeout connecting to the client"); /* nobody is there */
        return false;
    }
    return true;
}

static struct slice copy_of(struct slice s) {
    return s.ptr ? (struct slice){mem_strndup(s.ptr, s.len), s.len} : s;
}

static struct job *create_job(struct migrate *m, struct call *call, const struct request *r) {
    struct job *j = mem_zalloc(sizeof(*j));
    j->owner = m;
    j->host = copy_of(call->argv[1]);
    j->port = (uint16_t)r->port;
    j->db = r->db;
    j->timeout_ms = r->timeout_ms;
    j->copy = r->copy;
    j->replace = r->replace;
    j->user_name = copy_of(r->user_name);
    j->password = copy_of(r->password);
    session_init(&j->inner, 0, call->db, call->session->reply.pool, NULL, SESSION_INTERNAL);
    io_timer_init(&j->patience, on_impatient);
    j->keys = mem_zalloc((size_t)r->key_count * sizeof(*j->keys));
    map_init(&j->names, rng_next(&call->keyspace->rng));
    list_append(&m->jobs, &j->at);
    return j;
}

/* Keys that are not there are left out, and of one that is named twice, the second. */
static void add_keys(struct job *j, struct call *call, const struct request *r) {
    for (int i = 0; i < r->key_count; i++) {
        struct slice name = call->argv[r->first_key + i];
        if (map_get(&j->names, name) || key_read(call, r->first_key + i, KEY_TOUCH) == NULL) continue;
        struct moving_key *k = &j->keys[j->key_count++];
        k->name = copy_of(name);
        map_put(&j->names, name, k);
        if (call->keyspace->disk)
            fetch_key(&(struct fetch_pass){call->keyspace, .mode = FETCH_CLAIM, .claim = &j->values},
                      call->db, name);
    }
}

void migrate_begin(struct migrate *m, struct call *call) {
    struct request r;
    if (!parse(call, &r)) return;
    if (call->flags & (CALL_IN_EXEC | CALL_REPLAYED)) {
        resp_error(call->reply, "ERR MIGRATE waits for another server, which a transaction cannot");
        return;
    }
    struct job *j = create_job(m, call, &r);
    add_keys(j, call, &r);
    if (j->key_count == 0) {
        free_job(j);
        resp_simple(call->reply, "NOKEY");
        return;
    }
    j->client = wait_begin(call->keyspace, call->session,
                           (struct wait){WAIT_FOR_SERVERS, .owner = j, .ended = forget_client});
    call->flags |= CALL_NO_JOURNAL;
    j->queued = has_earlier_conflict(j);
    if (!j->queued) start(j, false);
}

/* --- the whole --- */

struct migrate *migrate_create(const struct migrate_parts *parts) {
    struct migrate *m = mem_zalloc(sizeof(*m));
    m->parts = *parts;
    list_init(&m->jobs);
    list_init(&m->links);
    list_init(&m->closing);
    return m;
}

void migrate_cron(struct migrate *m) {
    int64_t now_us = io_now_us(m->parts.io);
    size_t idle = 0;
    LIST_FOR(at, next, &m->links) {
        struct target_link *l = LIST_OWNER(at, struct target_link, at);
        if (l->job) continue;
        if (now_us - l->used_us > LINK_IDLE_US || ++idle > LINKS_IDLE_MAX) close_link(l);
    }
}

bool migrate_close(struct migrate *m) {
    LIST_FOR(at, next, &m->jobs) {
        struct job *j = LIST_OWNER(at, struct job, at);
        wait_cancel(j->client);
        if (j->link) close_link(j->link);
        free_job(j);
    }
    LIST_FOR(at, next, &m->links) close_link(LIST_OWNER(at, struct target_link, at));
    return list_empty(&m->closing);
}

void migrate_destroy(struct migrate **m) {
    must(list_empty(&(*m)->jobs) && list_empty(&(*m)->links) && list_empty(&(*m)->closing));
    mem_free(*m);
    *m = NULL;
}

/* --- INFO --- */

static void write_stats(struct buf *out, void *module) {
    struct migrate *const *m = module;
    unsigned count = 0;
    if (*m) LIST_FOR(at, next, &(*m)->links) count++;
    buf_printf(out, "migrate_cached_sockets:%u\r\n", count);
}

void migrate_register_info(struct migrate *const *m, struct info_registry *registry) {
    static const struct info_section section = {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 61,
                                                write_stats};
    info_register(registry, &section, (void *)(uintptr_t)m);
}
