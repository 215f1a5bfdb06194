/* Proof that the voters work. A probe round asks every sentinel in the record whether it is a member of the
 * current configuration and can write its state, which is all that a Paxos round or a fence needs of it.
 * Unlike a read of the register, it cannot pre-empt a failover's ballot, and it shows which voter fails.
 *
 *      probe <round> <fresh> pins zones           if fresh is 1, write the state now and answer again then
 *      probed <round> <configuration> <disk>      configuration 0: not a member; disk: ok, writing or failed
 *
 * If the sentinel's logins are rejected somewhere, `probed` ends with a number that says which (logins.c in
 * sentinel/health).
 *
 * Sentinels of release 0.1.0 ignore probes, and those of 0.2.0 send no `pins zones`. A round's number is its
 * start time on the asking sentinel's clock. */
#include "common/base/panic.h"
#include "common/record/words.h"
#include "sentinel/control/controller.h"
#include "sentinel/control/controller_int.h"
#include <stdio.h>

#define ABILITIES    "pins zones"
#define ROUND_US     1000000
#define DISK_TEST_US 10000000
#define JUST_TESTED_US                                                                                       \
    200000 /* a write this recent answers a fresh probe, which bounds the cost of probes                     \
            */
#define DISK_HANGS_US 10000000
#define HEARD_US      3000000

static const struct probe_peer *find_peer(const struct controller *c, const char *id) {
    for (unsigned i = 0; i < RECORD_SENTINELS_MAX; i++)
        if (strcmp(c->probes.peers[i].id, id) == 0) return &c->probes.peers[i];
    return NULL;
}

/* Returns NULL for a sentinel that is not in the record. Entries of former members are reused. */
static struct probe_peer *peer_entry(struct controller *c, const char *id) {
    struct probe_peer *unused = NULL;
    if (record_sentinel(&c->record, slice_of(id)) == NULL) return NULL;
    for (struct probe_peer *p = c->probes.peers; p < c->probes.peers + RECORD_SENTINELS_MAX; p++) {
        if (strcmp(p->id, id) == 0) return p;
        if (record_sentinel(&c->record, slice_of(p->id)) == NULL) unused = p;
    }
    must(unused != NULL);
    *unused = (struct probe_peer){0};
    memcpy(unused->id, id, RECORD_ID_LEN);
    return unused;
}

/* --- answering --- */

/* Makes the controller write its state when the current call ends, unless a write is due already. */
static void test_disk(struct controller *c) {
    if (!c->is_storing && c->stored_seq == c->state_seq) c->state_seq++;
}

static void answer(struct controller *c, const char *to, int64_t round, bool writing) {
    const struct probes *p = &c->probes;
    bool fails = p->write_failed || (p->writing_us && c->now_us - p->writing_us > DISK_HANGS_US);
    uint64_t configuration = register_is_member(c->reg) ? register_configuration(c->reg) : 0;
    const char *disk = writing ? "writing" : "ok";
    char logins[16] = "";
    if (p->rejected_logins) snprintf(logins, sizeof(logins), " %u", p->rejected_logins);
    controller_send_line(c, to, 0, "probed %lld %llu %s%s", (long long)round,
                         (unsigned long long)configuration, fails ? "failed" : disk, logins);
}

void probe_on_request(struct controller *c, const char *from, int64_t round, bool fresh,
                      struct slice abilities) {
    struct probe_peer *asker = peer_entry(c, from);
    if (asker == NULL) return;
    asker->asked_us = c->now_us;
    asker->moves_pins = slice_is(next_word(&abilities), "pins");
    asker->knows_zones = slice_is(next_word(&abilities), "zones");
    if (fresh && c->now_us - c->probes.written_us > JUST_TESTED_US) {
        asker->owed_round = round;
        test_disk(c);
    }
    if (asker->owed_round) asker->owed_round = round;
    answer(c, from, round, asker->owed_round != 0);
}

void probe_on_stored(struct controller *c, bool ok) {
    c->probes.written_us = c->now_us;
    c->probes.writing_us = 0;
    c->probes.write_failed = !ok;
    for (struct probe_peer *p = c->probes.peers; p < c->probes.peers + RECORD_SENTINELS_MAX; p++) {
        int64_t round = p->owed_round;
        p->owed_round = 0;
        if (round) answer(c, p->id, round, false);
    }
}

/* --- asking --- */

void probe_on_answer(struct controller *c, const char *from, int64_t round, uint64_t configuration,
                     struct slice disk, unsigned rejected_logins) {
    struct probe_peer *p = peer_entry(c, from);
    if (p == NULL || round < p->round_us || round > c->probes.round_us) return;
    if (round > p->round_us)
        round_trips_sample(c, record_sentinel(&c->record, slice_of(from))->site, c->now_us - round);
    p->round_us = round;
    p->configuration = configuration;
    p->rejected_logins = rejected_logins;
    p->disk_fails = slice_is(disk, "failed");
    p->writing = slice_is(disk, "writing");
}

void controller_probe(struct controller *c, bool fresh, int64_t now_us) {
    char line[48];
    controller_enter(c, now_us);
    c->probes.round_us = now_us;
    snprintf(line, sizeof(line), "probe %lld %d " ABILITIES, (long long)now_us, fresh);
    controller_broadcast_line(c, line);
    probe_on_request(c, controller_id(c), now_us, fresh, SLICE(ABILITIES));
    controller_leave(c);
}

void controller_probe_tick(struct controller *c, unsigned rejected_logins, int64_t now_us) {
    struct probes *p = &c->probes;
    p->rejected_logins = rejected_logins;
    if (c->is_storing && p->writing_us == 0) p->writing_us = now_us;
    if (c->record.version == 0 || now_us - p->round_us < ROUND_US) return;
    controller_enter(c, now_us);
    if (now_us - p->written_us > DISK_TEST_US) test_disk(c);
    controller_probe(c, false, now_us);
    controller_leave(c);
}

/* --- queries --- */

/* A sentinel of this release sends a probe each second. One that is heard but sends none is older. */
static bool is_older_release(const struct controller *c, const char *id, const struct probe_peer *p) {
    const struct record_sentinel *s = record_sentinel(&c->record, slice_of(id));
    int64_t heard_us = s ? c->sentinels_heard_us[s - c->record.sentinels] : 0;
    return heard_us && c->now_us - heard_us < HEARD_US && (p == NULL || heard_us - p->asked_us > HEARD_US);
}

bool probe_lacks_pin_moves(const struct controller *c, const char *id) {
    const struct probe_peer *p = find_peer(c, id);
    return p && p->asked_us && !p->moves_pins;
}

enum zone_support probe_zone_support(const struct controller *c, const char *id) {
    const struct probe_peer *p = find_peer(c, id);
    return p == NULL || p->asked_us == 0 ? ZONES_UNKNOWN
           : p->knows_zones              ? ZONES_SUPPORTED
                                         : ZONES_UNSUPPORTED;
}

enum voter_state controller_voter_state(const struct controller *c, const char *id, int64_t since_us) {
    const struct probe_peer *p = find_peer(c, id);
    if (p == NULL || p->round_us == 0 || p->round_us < since_us)
        return is_older_release(c, id, p) ? VOTER_UNPROVED : VOTER_SILENT;
    if (p->configuration == 0 || p->configuration != register_configuration(c->reg)) return VOTER_OUTSIDE;
    return p->disk_fails ? VOTER_DISK_FAILS : VOTER_READY;
}

unsigned controller_rejected_logins(const struct controller *c, const char *id) {
    const struct probe_peer *p = find_peer(c, id);
    return p ? p->rejected_logins : 0;
}

bool controller_awaits_voter(const struct controller *c, const char *id, int64_t since_us) {
    const struct probe_peer *p = find_peer(c, id);
    enum voter_state state = controller_voter_state(c, id, since_us);
    return state == VOTER_SILENT || (state == VOTER_READY && p->writing);
}
