/* Who listens to what.
 *
 *      pubsub.kinds[k].names ─► channel ◄──────────── subscription ──────────► session
 *                               └ subscriptions: ─ s ─ s ─ s ─┘ └─ s ─ s ─ : order ┘
 *                                                          session.pubsub (member): names, order
 *
 * A subscription hangs on two lists, its channel's and its member's, so that either side lets go of it at
 * once. Channels exist while they have subscriptions, members while they have any.
 *
 * A message is encoded once. The two protocols differ in its first byte only ('*' or '>'), which is set per
 * receiver; the rest is a copy into the receiver's writer. */
#include "common/acl/rights.h"
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/kernels/glob.h"
#include "common/protocol/own_requests.h"
#include "common/protocol/verbs.h"
#include "server/keyspace/request/call.h"
#include "server/pubsub/pubsub_int.h"

/* --- life --- */

struct pubsub *pubsub_create(void) {
    struct pubsub *ps = mem_zalloc(sizeof(*ps));
    for (int k = 0; k < PUBSUB_KINDS; k++)
        list_init(&ps->kinds[k].all);
    return ps;
}

void pubsub_start(struct pubsub *ps, struct keyspace *ks, struct exec *exec) {
    ps->keyspace = ks;
    ps->exec = exec;
    for (int k = 0; k < PUBSUB_KINDS; k++)
        map_init(&ps->kinds[k].names, rng_next(&ks->rng));
    hash_secret_draw(&ps->counts_secret, &ks->rng);
    map_init(&ps->downlinks, 0);
    map_init(&ps->ordered_downlinks, 0);
    map_init(&ps->ordered_publishers, 0);
    notify_start(ps);
}

void pubsub_destroy(struct pubsub **ps) {
    for (int k = 0; k < PUBSUB_KINDS; k++) {
        must((*ps)->kinds[k].names.count == 0 && (*ps)->kinds[k].proxy_counts.count == 0);
        map_deinit(&(*ps)->kinds[k].names);
    }
    bundles_deinit(*ps);
    map_deinit(&(*ps)->ordered_downlinks);
    map_deinit(&(*ps)->ordered_publishers);
    buf_deinit(&(*ps)->message);
    mem_free_sized(*ps, sizeof(**ps));
    *ps = NULL;
}

/* --- subscriptions --- */

static struct pubsub_member *member_of(struct pubsub *ps, struct session *s) {
    if (s->pubsub) return s->pubsub;
    struct pubsub_member *m = s->pubsub = mem_zalloc(sizeof(*m));
    for (int k = 0; k < PUBSUB_KINDS; k++) {
        map_init(&m->names[k], rng_next(&ps->keyspace->rng));
        list_init(&m->order[k]);
    }
    resp_writer_init(&m->waiting, s->reply.pool);
    return m;
}

static bool member_is_empty(const struct pubsub_member *m) {
    return m->names[PUBSUB_CHANNEL].count + m->names[PUBSUB_PATTERN].count + m->names[PUBSUB_SHARD].count ==
           0;
}

/* Frees the member when it has no subscriptions; messages that it was sent before are still delivered. */
static void member_release(struct session *s) {
    struct pubsub_member *m = s->pubsub;
    if (m == NULL || !member_is_empty(m)) return;
    s->flags &= ~(uint64_t)SESSION_SUBSCRIBED;
    if (m->proxy_counts) return;
    if (resp_writer_bytes(&m->waiting)) return; /* pubsub_session_deliver comes back here */
    for (int k = 0; k < PUBSUB_KINDS; k++)
        map_deinit(&m->names[k]);
    resp_writer_deinit(&m->waiting);
    mem_free_sized(m, sizeof(*m));
    s->pubsub = NULL;
}

static struct channel *channel_of(struct pubsub *ps, enum pubsub_kind kind, struct slice name) {
    struct channel *ch = map_get(&ps->kinds[kind].names, name);
    if (ch) return ch;
    ch = mem_alloc(sizeof(*ch) + name.len);
    ch->count = ch->uncounted = ch->silent = 0;
    ch->name_len = name.len;
    memcpy(ch->name, name.ptr, name.len);
    list_init(&ch->subscriptions);
    list_append(&ps->kinds[kind].all, &ch->link);
    map_put(&ps->kinds[kind].names, name, ch);
    return ch;
}

/* The subscription, its place in the map of names, and the channel's name. */
static size_t subscription_bytes(const struct subscription *sub) {
    return sizeof(*sub) + sub->channel->name_len + 2 * sizeof(void *);
}

static struct ordered_downlink *downlink_of(const struct pubsub *ps, const struct session *s) {
    return ps->ordered_downlinks.count ? map_get(&ps->ordered_downlinks, pubsub_session_key(s)) : NULL;
}

/* `sign` is 1 or -1. */
static void tally(const struct subscription *sub, int sign) {
    bool is_silent = sub->session->flags & SESSION_SILENT;
    if (is_silent || pubsub_reports_counts(sub->session)) sub->channel->uncounted += (size_t)sign;
    if (is_silent) sub->channel->silent += (size_t)sign;
}

bool pubsub_subscribe(struct pubsub *ps, struct session *s, enum pubsub_kind kind, struct slice name) {
    struct pubsub_member *m = member_of(ps, s);
    if (map_get(&m->names[kind], name)) return false;
    struct subscription *sub = mem_alloc(sizeof(*sub));
    sub->channel = channel_of(ps, kind, name);
    sub->session = s;
    sub->downlink = downlink_of(ps, s);
    sub->channel->count++;
    tally(sub, 1);
    list_append(&sub->channel->subscriptions, &sub->in_channel);
    list_append(&m->order[kind], &sub->in_member);
    map_put(&m->names[kind], name, sub);
    m->bytes += subscription_bytes(sub);
    s->flags |= SESSION_SUBSCRIBED;
    return true;
}

static void drop(struct pubsub *ps, enum pubsub_kind kind, struct subscription *sub) {
    struct channel *ch = sub->channel;
    tally(sub, -1);
    sub->session->pubsub->bytes -= subscription_bytes(sub);
    map_remove(&sub->session->pubsub->names[kind], channel_name(ch));
    list_remove(&sub->in_channel);
    list_remove(&sub->in_member);
    mem_free_sized(sub, sizeof(*sub));
    if (--ch->count) return;
    map_remove(&ps->kinds[kind].names, channel_name(ch));
    list_remove(&ch->link);
    mem_free_sized(ch, sizeof(*ch) + ch->name_len);
}

bool pubsub_unsubscribe(struct pubsub *ps, struct session *s, enum pubsub_kind kind, struct slice name) {
    struct subscription *sub = s->pubsub ? map_get(&s->pubsub->names[kind], name) : NULL;
    if (sub == NULL) return false;
    drop(ps, kind, sub);
    member_release(s);
    return true;
}

/* --- the subscribers at proxies ---
 *
 * A downlink tells every server how many clients it has for each name, whether or not it subscribes to that
 * name there. These numbers count in place of its own subscriptions. Names with the same hash would share a
 * number. The hash is secret, so the chance of that is one in 2^64 for each pair. */

size_t pubsub_proxy_count(const struct pubsub *ps, enum pubsub_kind kind, struct slice name) {
    const struct count_table *sums = &ps->kinds[kind].proxy_counts;
    return sums->count ? count_table_get(sums, hash_slice(&ps->counts_secret, name)) : 0;
}

static void set_count(struct pubsub *ps, const struct session *s, enum pubsub_kind kind, struct slice name,
                      size_t count) {
    struct count_table *sums = &ps->kinds[kind].proxy_counts, *own = &s->pubsub->proxy_counts[kind];
    uint64_t hash = hash_slice(&ps->counts_secret, name);
    if (!(s->flags & SESSION_SILENT))
        count_table_set(sums, hash, count_table_get(sums, hash) - count_table_get(own, hash) + count);
    count_table_set(own, hash, count);
}

/* Its own tables, and as much again for its share of the sums. */
static size_t counts_bytes(const struct pubsub_member *m) {
    size_t cells = 0;
    for (int kind = 0; m->proxy_counts && kind < PUBSUB_KINDS; kind++)
        cells += m->proxy_counts[kind].cap;
    return 2 * cells * sizeof(struct count_cell);
}

bool pubsub_reports_counts(const struct session *s) {
    return s->pubsub && s->pubsub->proxy_counts;
}

/* Without cluster mode, the shards could not agree which of them shows a count in PUBSUB NUMSUB. */
bool pubsub_take_counts(struct pubsub *ps, struct call *call) {
    struct session *s = call->session;
    struct fields in = {.rest = call->argv[3]};
    bool has_other_shards = fields_number(&in, 1);
    if (in.damaged || (has_other_shards && !ps->keyspace->conf.slotted)) return false;
    if (!pubsub_reports_counts(s)) {
        if (s->flags & SESSION_SUBSCRIBED) return false;
        member_of(ps, s)->proxy_counts = mem_zalloc(PUBSUB_KINDS * sizeof(struct count_table));
    }
    while (in.rest.len) {
        enum pubsub_kind kind = (enum pubsub_kind)fields_number(&in, PUBSUB_KINDS - 1);
        struct slice name = fields_bytes(&in);
        size_t count = fields_number(&in, UINT32_MAX);
        if (in.damaged) return false;
        bool may_subscribe =
            !(s->flags & SESSION_RESTRICTED) || rights_keep_channel(s->user, name, kind == PUBSUB_PATTERN);
        set_count(ps, s, kind, name, may_subscribe ? count : 0);
    }
    resp_simple(call->reply, VERB_UNDERSTOOD);
    return true;
}

/* Adds all that the session has to the counts, or takes it out. */
static void tally_session(struct pubsub *ps, const struct session *s, int sign) {
    const struct pubsub_member *m = s->pubsub;
    for (int kind = 0; m && kind < PUBSUB_KINDS; kind++) {
        LIST_EACH(const struct subscription, sub, &m->order[kind], in_member) tally(sub, sign);
        if (m->proxy_counts && !(s->flags & SESSION_SILENT))
            count_table_add(&ps->kinds[kind].proxy_counts, &m->proxy_counts[kind], sign);
    }
}

void pubsub_set_silent(struct pubsub *ps, struct session *s, bool is_silent) {
    if (is_silent == !!(s->flags & SESSION_SILENT)) return;
    tally_session(ps, s, -1);
    s->flags ^= SESSION_SILENT;
    tally_session(ps, s, 1);
    ps->silent_sessions += is_silent ? 1 : (size_t)-1;
}

/* Its subscriptions have ended. */
static void forget_counts(struct pubsub *ps, const struct session *s) {
    struct pubsub_member *m = s->pubsub;
    tally_session(ps, s, -1);
    for (int kind = 0; m->proxy_counts && kind < PUBSUB_KINDS; kind++)
        count_table_clear(&m->proxy_counts[kind]);
    mem_free(m->proxy_counts);
    m->proxy_counts = NULL;
}

/* --- sessions --- */

void pubsub_session_gone(struct pubsub *ps, struct session *s) {
    struct pubsub_member *m = s->pubsub;
    bundles_session_gone(ps, s);
    if (downlink_of(ps, s)) {
        mem_free(map_remove(&ps->ordered_downlinks, pubsub_session_key(s)));
        tail_note_lost_downlink(ps);
    }
    if (ps->ordered_publishers.count) map_remove(&ps->ordered_publishers, pubsub_session_key(s));
    if (m == NULL) return;
    for (int k = 0; k < PUBSUB_KINDS; k++)
        while (!list_empty(&m->order[k]))
            drop(ps, k, LIST_OWNER(m->order[k].next, struct subscription, in_member));
    forget_counts(ps, s);
    resp_writer_deinit(&m->waiting);
    s->flags &= ~(uint64_t)SESSION_PUSHES_WAIT;
    member_release(s);
}

bool pubsub_is_ordered_downlink(const struct pubsub *ps, const struct session *s) {
    return downlink_of(ps, s) != NULL;
}

/* --- counts --- */

size_t pubsub_session_count(const struct session *s, enum pubsub_kind kind) {
    return s->pubsub ? s->pubsub->names[kind].count : 0;
}

bool pubsub_session_all(const struct session *s,
                        bool (*keeps)(void *owner, enum pubsub_kind kind, struct slice name), void *owner) {
    for (int kind = 0; s->pubsub && kind < PUBSUB_KINDS; kind++)
        LIST_FOR(it, tmp, &s->pubsub->order[kind]) {
            const struct subscription *sub = LIST_OWNER(it, struct subscription, in_member);
            if (!keeps(owner, (enum pubsub_kind)kind, channel_name(sub->channel))) return false;
        }
    return true;
}

size_t pubsub_session_bytes(const struct session *s) {
    const struct pubsub_member *m = s->pubsub;
    return m ? sizeof(*m) + m->bytes + counts_bytes(m) + m->waiting.chunk_bytes : 0;
}

size_t pubsub_count(const struct pubsub *ps, enum pubsub_kind kind) {
    return ps->kinds[kind].names.count;
}

/* `ch` is the name's channel, or NULL. */
static size_t count_clients(const struct pubsub *ps, enum pubsub_kind kind, struct slice name,
                            const struct channel *ch) {
    size_t direct = ch ? ch->count - ch->uncounted : 0;
    return ps->kinds[kind].proxy_counts.count ? direct + pubsub_proxy_count(ps, kind, name) : direct;
}

size_t pubsub_subscribers(const struct pubsub *ps, enum pubsub_kind kind, struct slice name) {
    const struct map *names = &ps->kinds[kind].names;
    return count_clients(ps, kind, name, names->count ? map_get(names, name) : NULL);
}

/* --- messages --- */

static void add_bulk(struct buf *b, struct slice s) {
    char header[NUM_INT64_CHARS_MAX + 3];
    size_t n = num_format_uint64(header + 1, s.len) + 1;
    header[0] = '$';
    header[n++] = '\r';
    header[n++] = '\n';
    buf_reserve(b, n + s.len + 2);
    buf_append(b, header, n);
    buf_append_slice(b, s);
    buf_append(b, "\r\n", 2);
}

/* Into ps->message; `pattern` of null pointer: none. */
static void encode(struct pubsub *ps, const char *header, struct slice pattern, struct slice channel,
                   struct slice message) {
    buf_clear(&ps->message);
    buf_append_str(&ps->message, header);
    if (pattern.ptr) add_bulk(&ps->message, pattern);
    add_bulk(&ps->message, channel);
    add_bulk(&ps->message, message);
}

/* A message to the very session whose command is running must not land inside that command's reply: it waits
 * for the command's end. A session that ends with its last reply gets none behind that, or it might never
 * end. */
void pubsub_push(struct session *s, const struct session *running, const struct buf *message) {
    struct resp_writer *w = &s->reply;
    if (unlikely(s->flags & SESSION_CLOSE_AFTER_REPLY)) return;
    if (unlikely(s == running)) {
        w = &s->pubsub->waiting;
        s->flags |= SESSION_PUSHES_WAIT;
    }
    message->ptr[0] = s->reply.proto == 2 ? '*' : '>';
    resp_raw(w, message->ptr, message->len);
    if (likely(s != running)) session_output_pending(s);
}

static void encode_message(struct pubsub *ps, const struct publication *p, struct slice pattern) {
    const char *header = pattern.ptr  ? "*4\r\n$8\r\npmessage\r\n"
                         : p->sharded ? "*3\r\n$8\r\nsmessage\r\n"
                                      : "*3\r\n$7\r\nmessage\r\n";
    encode(ps, header, pattern, p->channel, p->text);
}

/* The sentinels publish all the time, and a proxy's clients need none of that again. */
static bool is_numbered(const struct pubsub *ps, const struct publication *p) {
    return ps->tail.term_start && !slice_eq(p->channel, SLICE(HELLO_CHANNEL));
}

static void push_all(struct pubsub *ps, struct channel *ch, struct publication *p, struct slice pattern,
                     enum receivers to) {
    const struct session *running = ps->exec ? exec_running_session(ps->exec) : NULL;
    const struct buf *number = NULL;
    encode_message(ps, p, pattern);
    LIST_FOR(it, tmp, &ch->subscriptions) {
        const struct subscription *sub = LIST_OWNER(it, struct subscription, in_channel);
        const struct ordered_downlink *d = sub->downlink;
        struct session *s = sub->session;
        if (d ? !(to & TO_ORDERED_DOWNLINKS) || ps->keyspace->follows : !(to & TO_OTHERS)) continue;
        if (d && d->takes_numbers && is_numbered(ps, p)) {
            if (number == NULL) number = tail_mark(ps, p, pattern);
            if (!d->has_resumed) continue;
            pubsub_push(s, running, number);
        } else if (p->is_resent) {
            continue;
        }
        const struct buf *mark = unlikely(ps->bundle != NULL) ? bundle_mark_for(ps, s) : NULL;
        if (mark) pubsub_push(s, running, mark);
        pubsub_push(s, running, &ps->message);
    }
}

static size_t publish(struct pubsub *ps, struct publication *p, enum receivers to) {
    enum pubsub_kind kind = p->sharded ? PUBSUB_SHARD : PUBSUB_CHANNEL;
    struct channel *ch = ps->kinds[kind].names.count ? map_get(&ps->kinds[kind].names, p->channel) : NULL;
    size_t receivers = count_clients(ps, kind, p->channel, ch);
    if (ch) push_all(ps, ch, p, (struct slice){0}, to);
    if (p->sharded) return receivers;
    LIST_FOR(it, tmp, &ps->kinds[PUBSUB_PATTERN].all) {
        struct channel *pattern = LIST_OWNER(it, struct channel, link);
        if (!glob_match(pattern->name, pattern->name_len, p->channel.ptr, p->channel.len, false)) continue;
        push_all(ps, pattern, p, channel_name(pattern), to);
        receivers += count_clients(ps, PUBSUB_PATTERN, channel_name(pattern), pattern);
    }
    return receivers;
}

static void push_numbered(struct pubsub *ps, struct session *s, struct publication *p, struct slice pattern) {
    encode_message(ps, p, pattern);
    pubsub_push(s, NULL, tail_mark(ps, p, pattern));
    pubsub_push(s, NULL, &ps->message);
    buf_recycle(&ps->message);
}

void pubsub_push_again(struct pubsub *ps, struct session *s, struct publication *p) {
    if (s->pubsub == NULL) return;
    if (map_get(&s->pubsub->names[p->sharded ? PUBSUB_SHARD : PUBSUB_CHANNEL], p->channel))
        push_numbered(ps, s, p, (struct slice){0});
    if (p->sharded) return;
    LIST_EACH(const struct subscription, sub, &s->pubsub->order[PUBSUB_PATTERN], in_member) {
        struct slice pattern = channel_name(sub->channel);
        if (glob_match(pattern.ptr, pattern.len, p->channel.ptr, p->channel.len, false))
            push_numbered(ps, s, p, pattern);
    }
}

size_t pubsub_count_receivers(const struct pubsub *ps, struct slice channel, bool sharded) {
    size_t receivers = pubsub_subscribers(ps, sharded ? PUBSUB_SHARD : PUBSUB_CHANNEL, channel);
    if (sharded) return receivers;
    LIST_FOR(it, tmp, &ps->kinds[PUBSUB_PATTERN].all) {
        const struct channel *pattern = LIST_OWNER(it, struct channel, link);
        if (glob_match(pattern->name, pattern->name_len, channel.ptr, channel.len, false))
            receivers += count_clients(ps, PUBSUB_PATTERN, channel_name(pattern), pattern);
    }
    return receivers;
}

size_t pubsub_publish(struct pubsub *ps, struct slice channel, struct slice message, bool sharded) {
    return pubsub_publish_to(
        ps, (struct publication){.channel = channel, .text = message, .sharded = sharded}, TO_ALL);
}

size_t pubsub_publish_to(struct pubsub *ps, struct publication p, enum receivers to) {
    size_t receivers = publish(ps, &p, to);
    buf_recycle(&ps->message);
    if (p.number || (ps->tail.may_lack_downlinks && to & TO_ORDERED_DOWNLINKS && is_numbered(ps, &p)))
        tail_add(ps, &p);
    return receivers;
}

struct durability_wait *pubsub_wait_of(struct pubsub *ps, struct session *s) {
    exec_durability(ps->exec)->awaits_relays = true;
    if (s->durability_wait == NULL) s->durability_wait = mem_zalloc(sizeof(*s->durability_wait));
    return s->durability_wait;
}

/* `left` is what the receiver has left of sharded channels, so each is encoded for itself. */
static void push_unsubscribed(struct pubsub *ps, struct session *s, struct slice channel, size_t left) {
    buf_clear(&ps->message);
    buf_append_str(&ps->message, "*3\r\n$12\r\nsunsubscribe\r\n");
    add_bulk(&ps->message, channel);
    buf_printf(&ps->message, ":%zu\r\n", left);
    pubsub_push(s, ps->exec ? exec_running_session(ps->exec) : NULL, &ps->message);
}

size_t pubsub_drop_sharded(struct pubsub *ps, bool (*lost)(void *owner, struct slice channel), void *owner) {
    size_t dropped = 0;
    LIST_FOR(at, next, &ps->kinds[PUBSUB_SHARD].all) {
        struct channel *ch = LIST_OWNER(at, struct channel, link);
        if (!lost(owner, channel_name(ch))) continue;
        dropped++;
        struct link *it = ch->subscriptions.next;
        for (size_t left = ch->count; left; left--) { /* the channel goes with its last subscription */
            struct subscription *sub = LIST_OWNER(it, struct subscription, in_channel);
            struct session *s = sub->session;
            it = it->next;
            if (sub->downlink) continue;
            push_unsubscribed(ps, s, channel_name(ch), s->pubsub->names[PUBSUB_SHARD].count - 1);
            drop(ps, PUBSUB_SHARD, sub);
            member_release(s);
        }
    }
    return dropped;
}

struct resp_writer *pubsub_confirmations(struct pubsub *ps, struct session *s) {
    if (likely(!(s->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)))) return &s->reply;
    struct resp_writer *w = &member_of(ps, s)->waiting;
    w->proto = s->reply.proto;
    s->flags |= SESSION_PUSHES_WAIT;
    return w;
}

void pubsub_session_deliver(struct session *s) {
    s->flags &= ~(uint64_t)SESSION_PUSHES_WAIT;
    if (s->pubsub == NULL) return;
    resp_writer_splice(&s->reply, &s->pubsub->waiting);
    member_release(s);
}

/* --- INFO --- */

static void write_stats(struct buf *out, void *module) {
    const struct pubsub *ps = module;
    buf_printf(out, "pubsub_channels:%zu\r\n", pubsub_count(ps, PUBSUB_CHANNEL));
    buf_printf(out, "pubsub_patterns:%zu\r\n", pubsub_count(ps, PUBSUB_PATTERN));
    buf_printf(out, "pubsubshard_channels:%zu\r\n", pubsub_count(ps, PUBSUB_SHARD));
}

static const struct info_section stats_section = {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 51,
                                                  write_stats};

static void pubsub_register_info(void *ps, struct info_registry *registry) {
    info_register(registry, &stats_section, ps);
}

/* --- the module --- */

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, pubsub_bindings, self);
}

const struct module pubsub_module = {
    .options = notify_register_options,
    .bind = bind_commands,
    .info = pubsub_register_info,
};
