/* Builds and recognises replication ids that encode an epoch (stream_epoch.h shows the layout). The prefix
 * and the checksum keep an ordinary random id from being mistaken for one. */
#include "common/failover/stream_epoch.h"
#include "common/base/hex.h"
#include "common/base/panic.h"
#include <stdio.h>

#define CHECKED 32 /* number of digits that the checksum covers */
#define EPOCH   3  /* offset of the epoch */
#define RANDOM  16 /* offset of the random digits */

/* The CRC-32 of zip and Ethernet. Computing it bit by bit is fast enough for once per connection. */
static uint32_t crc32_of(const char *text, size_t len) {
    uint32_t crc = UINT32_MAX;
    for (size_t i = 0; i < len; i++) {
        crc ^= (unsigned char)text[i];
        for (int bit = 0; bit < 8; bit++)
            crc = crc >> 1 ^ (crc & 1 ? 0xedb88320 : 0);
    }
    return ~crc;
}

void stream_epoch_id(char out[STREAM_EPOCH_ID_LEN + 1], uint64_t epoch, struct rng *rng) {
    must(epoch > 0 && epoch <= STREAM_EPOCH_MAX);
    snprintf(out, STREAM_EPOCH_ID_LEN + 1, "70c%013llx", (unsigned long long)epoch);
    rng_hex(rng, out + RANDOM, CHECKED - RANDOM);
    snprintf(out + CHECKED, STREAM_EPOCH_ID_LEN + 1 - CHECKED, "%08x", crc32_of(out, CHECKED));
}

uint64_t stream_epoch_of(struct slice id) {
    char checksum[9];
    if (id.len != STREAM_EPOCH_ID_LEN || memcmp(id.ptr, "70c", EPOCH) != 0) return 0;
    snprintf(checksum, sizeof(checksum), "%08x", crc32_of(id.ptr, CHECKED));
    if (memcmp(id.ptr + CHECKED, checksum, 8) != 0) return 0;
    uint64_t epoch;
    return hex_parse_lower((struct slice){id.ptr + EPOCH, RANDOM - EPOCH}, &epoch) ? epoch : 0;
}
