/* The layout comes from the sentinels' record, or from CLUSTER NODES, on which all nodes must agree. It is
 * read once to find the primaries, and again afterwards to prove that it held in between. */
#include "ctl/transfer/shards.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/conf/conf_words.h"
#include "common/metrics/info_text.h"
#include "ctl/core/colocation_pause.h"
#include "ctl/core/view.h"
#include <stdio.h>
#include <stdlib.h>

#define PING_INTERVAL_US 500000
#define NODE_EPOCH_WORD  6 /* in a line of CLUSTER NODES */
#define NODE_SLOTS_WORD  8

static void layout_deinit(struct layout *l) {
    mem_free(l->places);
    texts_clear(&l->members);
}

static struct shard_place *add_place(struct layout *l, const char *name, const char *address) {
    l->places = mem_realloc(l->places, (l->count + 1) * sizeof(*l->places));
    struct shard_place *p = &l->places[l->count++];
    memset(p, 0, sizeof(*p));
    snprintf(p->name, sizeof(p->name), "%s", name);
    snprintf(p->address, sizeof(p->address), "%s", address);
    return p;
}

void shards_link_init(const struct shards *s, struct ctl_link *l) {
    if (s->spec.source_access)
        ctl_link_init_like(l, s->spec.source_access);
    else
        ctl_server_link_init(s->ctl, l);
}

static bool link_error(struct shards *s, const struct ctl_link *l, const char *address) {
    if (l->login_rejected)
        return ctl_error(s->ctl, "%s (%s)", l->why,
                         s->spec.source_access ? "--source-password, --source-user"
                                               : "--server-password, --server-user");
    s->transient = s->layout.version && !s->ctl->lacks_majority && !ctl_failed_with(l, ERROR_NOPERM);
    return ctl_error(s->ctl, "%s: %s", address, l->why);
}

bool shard_error(struct shards *s, const struct shard *sh) {
    return link_error(s, &sh->link, sh->place->address);
}

static bool slots_are_moving(struct shards *s) {
    s->transient = true;
    return ctl_error(s->ctl, "slots are moving between shards; wait until that has ended");
}

/* --- from the record --- */

static void add_group(struct layout *l, const struct record *r, unsigned index, bool has_all_slots) {
    const struct record_group *g = &r->groups[index];
    for (unsigned k = 0; k < g->member_count; k++) {
        texts_add(&l->members, slice_of(ADDRESS_OF(&g->members[k]).text), 0);
    }
    if (!has_all_slots && g->slots == 0) return;
    struct shard_place *p = add_place(l, g->name, ADDRESS_OF(record_primary(g)).text);
    p->epoch = g->epoch;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (has_all_slots || r->owner[slot] == index) slot_set_add(&p->slots, slot);
}

static bool take_record(struct shards *s, struct layout *l, const struct record *r) {
    const struct record_group *only = r->group_count == 1 ? r->groups : NULL;
    bool sharded = false;
    l->version = r->version;
    l->move_id = s->holds_moves ? s->layout.move_id : r->move.id;
    if (r->group_count == 0)
        return ctl_error(s->ctl, "the sentinels know no server; run 'torc-ctl create' first");
    bool is_held = s->holds_moves && r->move.state == MOVE_COPY;
    if ((move_is_active(&r->move) && !is_held) || r->releaser) return slots_are_moving(s);
    for (unsigned i = 0; i < r->group_count; i++)
        sharded |= r->groups[i].slots > 0;
    if (s->spec.group) {
        only = record_group(r, slice_of(s->spec.group));
        if (only == NULL) return ctl_error(s->ctl, "there is no group '%s'", s->spec.group);
        if (only->slots)
            return ctl_error(s->ctl, "'%s' is a shard, and shards are taken together; leave out --group",
                             only->name);
    } else if (sharded) {
        for (unsigned i = 0; i < r->group_count; i++)
            add_group(l, r, i, false);
        return true;
    }
    if (only == NULL)
        return ctl_error(s->ctl, "the groups have no slots, so each has its own data; pick one with --group");
    add_group(l, r, (unsigned)(only - r->groups), true);
    return true;
}

static bool read_record(struct shards *s, struct layout *l) {
    struct ctl *c = s->ctl;
    struct view v;
    if (!ctl_connect_sentinel(c))
        return ctl_error(
            c,
            c->link.login_rejected
                ? "%s"
                : "no sentinel answers: %s. For a server without sentinels, give --server host:port",
            c->link.why);
    if (l == &s->layout && !c->lacks_majority) ctl_pause_colocation(c); /* until the locks keep moves away */
    bool ok = view_fetch(&v, &c->link);
    if (v.is_no_sentinel)
        ctl_error(c, "-s names no Torc sentinel. For a server without sentinels, give --server host:port");
    ok = ok ? take_record(s, l, &v.record) : ctl_error(c, "%s", c->link.why);
    if (l == &s->layout) {
        s->record = v.record;
        v.record = (struct record){0};
    }
    view_deinit(&v);
    return ok;
}

/* --- from a server --- */

/* `word` is "host:port@bus-port…", with an IPv6 host in no brackets. A node that is alone does not know its
 * host. */
static void read_node_address(const char *asked, const char *word, char out[ADDRESS_MAX]) {
    char host[ADDRESS_MAX];
    snprintf(host, sizeof(host), "%.*s", (int)strcspn(word, "@,"), word);
    char *colon = strrchr(host, ':');
    if (colon == NULL || colon == host) {
        snprintf(out, ADDRESS_MAX, "%s", asked);
        return;
    }
    *colon = '\0';
    snprintf(out, ADDRESS_MAX, "%s", address_make(host, (unsigned)strtoul(colon + 1, NULL, 10)).text);
}

static void take_node(struct node_view *v, const char *asked, const struct conf_line *node) {
    char address[ADDRESS_MAX];
    struct slot_set slots = {0};
    if (node->count < NODE_SLOTS_WORD || strstr(node->word[2].ptr, "noaddr")) return;
    bool is_primary = strstr(node->word[2].ptr, "master") != NULL;
    read_node_address(asked, node->word[1].ptr, address);
    texts_add(&v->layout.members, slice_of(address), 0);
    for (int i = NODE_SLOTS_WORD; i < node->count; i++) {
        struct slice range = node->word[i];
        unsigned first, last;
        if (!slots_next_range(&range, &first, &last)) { /* "[slot->-node]" or "[slot-<-node]" */
            v->open_slot = (uint16_t)strtoul(node->word[i].ptr + 1, NULL, 10);
            continue;
        }
        while (first <= last)
            slot_set_add(&slots, first++);
    }
    if (strstr(node->word[2].ptr, "myself")) {
        snprintf(v->name, sizeof(v->name), "%s", node->word[0].ptr);
        v->is_primary = is_primary;
        v->slots = slots;
    }
    if (!is_primary || slot_set_count(&slots) == 0) return;
    struct shard_place *p = add_place(&v->layout, node->word[0].ptr, address);
    p->config_epoch = strtoull(node->word[NODE_EPOCH_WORD].ptr, NULL, 10);
    p->slots = slots;
}

bool node_view_fetch(struct node_view *v, struct ctl_link *link, const char *address) {
    *v = (struct node_view){.open_slot = -1};
    if (!ctl_is_ok(link, ctl_command(link, "CLUSTER", "NODES", NULL))) return false;
    for (const char *at = buf_cstr(&link->reply); (at = strchr(at, '\n')) != NULL;) {
        struct conf_line node;
        at++;
        if (!conf_line_split((struct slice){at, strcspn(at, "\r\n")}, &node)) continue;
        take_node(v, address, &node);
        conf_line_deinit(&node);
    }
    return true;
}

void node_view_deinit(struct node_view *v) {
    layout_deinit(&v->layout);
}

/* Whether the node knows a further primary, of slots that have no owner in `known`. */
static bool knows_more(const struct node_view *v, const struct layout *known) {
    for (const struct shard_place *p = v->layout.places; p < v->layout.places + v->layout.count; p++) {
        bool is_known = false;
        for (const struct shard_place *q = known->places; q < known->places + known->count; q++)
            is_known |= strcmp(p->name, q->name) == 0 || slot_set_has(&q->slots, slot_set_next(&p->slots, 0));
        if (!is_known) return true;
    }
    return false;
}

bool shards_check_view(struct shards *s, const struct layout *known, const struct node_view *v,
                       const char *address) {
    bool has_moved = knows_more(v, known);
    for (const struct shard_place *p = known->places; p < known->places + known->count; p++)
        has_moved |= v->is_primary && strcmp(p->name, v->name) == 0 &&
                     memcmp(&p->slots, &v->slots, sizeof(p->slots)) != 0;
    if (v->open_slot < 0 && !has_moved) return true;
    s->transient = true;
    if (v->open_slot >= 0)
        return ctl_error(
            s->ctl,
            "slots are moving between shards: slot %d is open on %s. Wait until that has ended, or "
            "finish an interrupted move with 'redis-cli --cluster fix'",
            v->open_slot, address);
    return ctl_error(
        s->ctl, "%s has moved slots, or its nodes disagree: %s has another layout. Wait until they agree",
        s->spec.source_access ? "the source" : "the cluster", address);
}

static bool owns_slots(const struct layout *l, const char *address) {
    for (unsigned i = 0; i < l->count; i++)
        if (strcmp(l->places[i].address, address) == 0) return true;
    return false;
}

/* A node without slots need not answer: clients get there only if an owner has an open slot. */
static bool ask_member(struct shards *s, const struct layout *l, struct ctl_link *link, const char *address) {
    struct node_view v = {0};
    bool is_needed = owns_slots(l, address);
    bool ok = ctl_link_reach(link, address, is_needed ? CTL_GIVE_UP_MS : SHARD_BYSTANDER_MS) &&
                      node_view_fetch(&v, link, address)
                  ? shards_check_view(s, l, &v, address)
                  : !is_needed || link_error(s, link, address);
    node_view_deinit(&v);
    return ok;
}

static int by_first_slot(const void *a, const void *b) {
    return (int)slot_set_next(&((const struct shard_place *)a)->slots, 0) -
           (int)slot_set_next(&((const struct shard_place *)b)->slots, 0);
}

static bool read_nodes(struct shards *s, struct layout *l, struct ctl_link *link) {
    struct node_view v;
    bool ok = node_view_fetch(&v, link, s->spec.server);
    *l = v.layout;
    l->is_of_cluster = true;
    if (!ok) return link_error(s, link, s->spec.server);
    if (l->count == 0)
        return ctl_error(s->ctl, "%s is in cluster mode, but no slot has an owner", s->spec.server);
    qsort(l->places, l->count, sizeof(*l->places), by_first_slot);
    for (size_t i = 0; ok && i < l->members.count; i++)
        ok = ask_member(s, l, link, l->members.items[i].bytes);
    return ok;
}

bool shard_is_managed(struct ctl_link *link) {
    struct buf text = {0};
    const struct buf *reply = ctl_command(link, "GUARD", "STATUS", NULL);
    bool managed = ctl_is_ok(link, reply) && ctl_field(buf_slice(reply), "group", &text)[0];
    buf_deinit(&text);
    return managed;
}

/* link->reply has its INFO. If that does not tell, a redirection does. These keys are in slots far apart. */
static bool is_in_cluster(struct ctl_link *link) {
    if (info_text_has(buf_slice(&link->reply), "cluster_enabled"))
        return info_text_int(buf_slice(&link->reply), "cluster_enabled");
    if (ctl_reply_contains(ctl_command(link, "CLUSTER", "NODES", NULL), "myself")) return true;
    for (char key[] = "a"; key[0] <= 'p'; key[0]++)
        if (ctl_is_error(ctl_command(link, "PTTL", key, NULL), ERROR_MOVED)) return true;
    return false;
}

/* Adds advice for the usual mistakes in the first contact with a source. */
static bool contact_error(struct shards *s, const struct ctl_link *l, const char *address) {
    if (!s->spec.source_access || l->login_rejected) return link_error(s, l, address);
    if (ctl_failed_with(l, ERROR_NOPERM))
        return ctl_error(s->ctl, "%s: %s. Grant the user +ping and +info", address, l->why);
    if (!l->use_tls && !l->up)
        return ctl_error(s->ctl, "%s: %s. Check the address, and give --source-tls if the source uses TLS",
                         address, l->why);
    return link_error(s, l, address);
}

static bool ask_server(struct shards *s, struct layout *l, struct ctl_link *link) {
    const char *address = s->spec.server;
    if (!ctl_link_reach(link, address, CTL_GIVE_UP_MS)) return contact_error(s, link, address);
    if (!s->spec.source_access && shard_is_managed(link))
        return ctl_error(s->ctl, "sentinels manage %s; name them with -s instead of --server", address);
    if (!ctl_is_ok(link, ctl_command(link, "INFO", NULL))) return contact_error(s, link, address);
    /* A hosted service may be a proxy too, but this one could lead to the target, and hides restarts. */
    if (info_text_is(buf_slice(&link->reply), "torc_role", "proxy"))
        return ctl_error(s->ctl, "%s is a torc-proxy; name one of the servers behind it", address);
    bool is_hosted = s->spec.source_access && !info_text_has(buf_slice(&link->reply), "sentinel_masters");
    bool has_offset = info_text_has(buf_slice(&link->reply), "master_repl_offset");
    if (!has_offset && !is_hosted)
        return ctl_error(s->ctl, "%s is not a server; a proxy or a sentinel will not do", address);
    if (!has_offset && !s->spec.is_scanned)
        return ctl_error(s->ctl, "%s shows no replication offset. Import a hosted service with --scan",
                         address);
    if (is_in_cluster(link)) return read_nodes(s, l, link);
    memset(&add_place(l, "server", address)->slots, 0xff, sizeof(struct slot_set));
    texts_add(&l->members, slice_of(address), 0);
    return true;
}

static bool read_layout(struct shards *s, struct layout *l) {
    struct ctl_link link;
    if (s->spec.server == NULL) return read_record(s, l);
    if (s->spec.group) return ctl_error(s->ctl, "--group is for sentinels, not for --server");
    shards_link_init(s, &link);
    bool ok = ask_server(s, l, &link);
    ctl_link_deinit(&link);
    return ok;
}

/* --- the primaries --- */

bool shard_is_primary(struct shard *sh) {
    return info_text_is(buf_slice(&sh->info), "role", "master") ||
           !info_text_has(buf_slice(&sh->info), "role");
}

void shards_keep_alive(struct shards *s) {
    int64_t now_us = io_now_us(s->ctl->link.io);
    if (now_us - s->pinged_us < PING_INTERVAL_US) return;
    s->pinged_us = now_us;
    ctl_renew_colocation_pause(s->ctl);
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (sh->link.up) resp_client_send(&sh->link.conn, NULL, NULL, "PING", NULL);
}

bool shards_refresh(struct shards *s) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        if (!ctl_is_ok(&sh->link, ctl_command(&sh->link, "INFO", NULL))) return shard_error(s, sh);
        buf_clear(&sh->info);
        buf_append_slice(&sh->info, buf_slice(&sh->link.reply));
        if (s->ctl->lacks_majority && info_text_is(buf_slice(&sh->info), "guard_lease", "expired"))
            return ctl_error(s->ctl, "%s holds all commands, because its lease has expired",
                             sh->place->address);
        if ((s->layout.version || s->count > 1) && !shard_is_primary(sh)) {
            s->transient = true;
            return ctl_error(s->ctl, "%s is no longer a primary", sh->place->address);
        }
    }
    return true;
}

static bool read_pins(struct shards *s, struct shard *sh, struct pins *pins) {
    char text[PINS_MAX * (PIN_PREFIX_MAX + 2)];
    struct buf why = {0};
    ctl_info_field(buf_slice(&sh->info), "cluster_pins", text, sizeof(text));
    bool ok = pins_parse(pins, slice_of(text), &why) ||
              ctl_error(s->ctl, "the pins of %s cannot be read: %s", sh->place->address, buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

bool shards_check_pins(struct shards *s) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        struct pins pins;
        if (!read_pins(s, sh, &pins)) return false;
        if (pins_equal(&pins, &s->pins)) continue;
        s->transient = true;
        return ctl_error(s->ctl,
                         "%s has other pins than expected: a pin is being changed, or that server has lost "
                         "its folder (see 'torc-ctl check')",
                         sh->place->address);
    }
    return true;
}

bool shards_open(struct shards *s, struct ctl *c, const struct shards_spec *spec) {
    *s = (struct shards){.ctl = c,
                         .spec = spec ? *spec : (struct shards_spec){.server = c->server, .group = c->group}};
    memset(s->owner, 0xff, sizeof(s->owner));
    if (!read_layout(s, &s->layout)) return false;
    s->all = mem_zalloc(s->layout.count * sizeof(*s->all));
    while (s->count < s->layout.count) {
        struct shard *sh = &s->all[s->count];
        sh->place = &s->layout.places[s->count];
        SLOT_SET_FOR(slot, &sh->place->slots) {
            s->owner[slot] = (uint16_t)s->count;
        }
        shards_link_init(s, &sh->link);
        s->count++;
        if (!ctl_link_reach(&sh->link, sh->place->address, CTL_GIVE_UP_MS)) return shard_error(s, sh);
    }
    if (!shards_refresh(s)) return false;
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        ctl_info_field(buf_slice(&sh->info), "run_id", sh->run_id, sizeof(sh->run_id));
        sh->cluster_mode = s->layout.is_of_cluster || shard_number(sh, "cluster_enabled");
    }
    return s->count == 0 || (read_pins(s, s->all, &s->pins) && shards_check_pins(s));
}

void shards_close(struct shards *s) {
    for (unsigned i = 0; i < s->count; i++) {
        ctl_link_deinit(&s->all[i].link);
        buf_deinit(&s->all[i].info);
    }
    mem_free(s->all);
    layout_deinit(&s->layout);
    record_deinit(&s->record);
    *s = (struct shards){0};
}

bool shards_check_whole(struct shards *s) {
    if (!shard_is_primary(s->all))
        return ctl_error(s->ctl, "%s is a replica; name its primary", s->all->place->address);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (s->owner[slot] == SLOT_MAP_NONE)
            return ctl_error(s->ctl, "slot %u has no owner; assign it first", slot);
    return true;
}

unsigned shards_owner_of(const struct shards *s, int db, struct slice key) {
    unsigned slot = pins_slot(&s->pins, db, key), owner = s->owner[slot];
    must(db >= 0 && owner < s->count && slot_set_has(&s->all[owner].place->slots, slot));
    return owner;
}

uint64_t shard_key_count(struct shard *sh) {
    return (uint64_t)info_text_key_count(buf_slice(&sh->info));
}

uint64_t shards_key_count(struct shards *s) {
    uint64_t keys = 0;
    for (unsigned i = 0; i < s->count; i++)
        keys += shard_key_count(&s->all[i]);
    return keys;
}

/* --- the proof --- */

static bool layouts_are_equal(const struct layout *a, const struct layout *b) {
    if (a->count != b->count || a->move_id != b->move_id) return false;
    for (unsigned i = 0; i < a->count; i++) {
        const struct shard_place *p = &a->places[i], *q = &b->places[i];
        if (strcmp(p->address, q->address) != 0 || p->epoch != q->epoch ||
            memcmp(&p->slots, &q->slots, sizeof(p->slots)) != 0)
            return false;
    }
    return true;
}

static bool layout_has_changed(struct shards *s) {
    s->transient = true;
    return ctl_error(s->ctl, "a failover or a slot move happened meanwhile");
}

/* A managed server answers DBSIZE only under its lease, so no successor had taken over by then. Raises
 * *version to that of the server's record. */
static bool is_still_leading(struct shards *s, struct shard *sh, uint64_t *version) {
    struct buf text = {0};
    if (!ctl_is_ok(&sh->link, ctl_command(&sh->link, "DBSIZE", NULL))) return shard_error(s, sh);
    const struct buf *reply = ctl_command(&sh->link, "GUARD", "STATUS", NULL);
    if (ctl_is_error(reply, ERROR_UNKNOWN)) return true; /* Redis */
    if (!ctl_is_ok(&sh->link, reply)) return shard_error(s, sh);
    uint64_t its_version = strtoull(ctl_field(buf_slice(reply), "version", &text), NULL, 10);
    uint64_t epoch = strtoull(ctl_field(buf_slice(reply), "epoch", &text), NULL, 10);
    buf_deinit(&text);
    if (its_version > *version) *version = its_version;
    return epoch == sh->place->epoch || layout_has_changed(s);
}

/* The connections have been up since shards_open, so the processes are the same. */
bool shards_are_unchanged(struct shards *s) {
    uint64_t version = 0;
    for (unsigned i = 0; s->layout.version && i < s->count; i++)
        if (!is_still_leading(s, &s->all[i], &version)) return false;
    if (!shards_refresh(s) || !shards_check_pins(s)) return false;
    CTL_WAIT(w, &s->ctl->link, CTL_WAIT_BRIEF_MS) {
        struct layout now = {0};
        bool ok = read_layout(s, &now) && (layouts_are_equal(&s->layout, &now) || layout_has_changed(s));
        bool is_current = now.version >= version;
        layout_deinit(&now);
        if (!ok || is_current) return ok;
    }
    s->transient = true;
    return ctl_error(s->ctl, "the sentinel has an older record than the servers");
}
