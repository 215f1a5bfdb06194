/* What RESTORE takes: a payload, its footer included. Its checksum is not looked at, since whoever makes one
 * can make that, too. A value that is taken can be walked over in steps, copied, measured and dumped again.
 *
 *      bytes: as DUMP answers them */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/observe/digest.h"
#include "server/rdb/rdb_format.h"
#include "server/value/rdb_dump.h"
#include "server/value/value.h"
#include "server/value/value_walk.h"
#include "tests/fuzz/low_limits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct hash_secret secret;

static struct value_rules rules = {.limits = &low_limits, .secret = &secret, .now_ms = 1700000000000};

static struct value_digest walked;

static void digest_piece(void *walk, const void *piece) {
    (*(struct value_walk **)walk)->head.type->digest.piece(&walked, piece);
}

/* As a snapshot does. Fields that have expired are told as well, but none has here. */
static void walk_over(const struct entry *e) {
    struct value_digest whole = {0};
    size_t budget;
    if (!value_walk_can(e)) return;
    struct value_walk *walk = value_walk_begin(e, digest_piece, &walk);
    walked = whole;
    do {
        budget = 3;
    } while (value_walk_step(walk, &budget));
    must(value_walk_end(&walk) == NULL);
    value_digest_add(&whole, e);
    must(walked.chain == whole.chain && walked.sum == whole.sum);
}

static void must_be_like(const struct entry *a, const struct entry *b) {
    unsigned char left[DIGEST_BYTES], right[DIGEST_BYTES];
    digest_value(a, left);
    digest_value(b, right);
    must(memcmp(left, right, DIGEST_BYTES) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct mem_account account = {0}, *outer = mem_account_enter(&account);
    struct entry *e, *again;
    char reason[DUMP_REASON_CHARS];
    struct slice payload = {(const char *)data, size};
    if (dump_read(payload, SLICE("key"), &rules, true, &e, reason) == DUMP_OK) {
        walk_over(e);
        struct entry *copy = value_copy(e, SLICE("copy"), ENTRY_NO_DEADLINE);
        must_be_like(e, copy);
        must(value_memory(e, 0) > 0);
        value_free(copy);
        struct buf dumped = {0};
        dump_write(e, RDB_VERSION_MAX, true, &dumped);
        must(dump_read(buf_slice(&dumped), SLICE("key"), &rules, false, &again, NULL) == DUMP_OK);
        must(entry_type(e) == entry_type(again));
        buf_deinit(&dumped);
        value_free(again);
        value_free(e);
    }
    must(account.used == 0);
    mem_account_enter(outer);
    return 0;
}
