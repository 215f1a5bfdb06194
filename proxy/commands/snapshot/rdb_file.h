/* Puts the header, the end and the checksum of an RDB file around records that servers have made. */
#ifndef TORC_PROXY_RDB_FILE_H
#define TORC_PROXY_RDB_FILE_H

#include "common/base/buf.h"
#include "common/base/crc.h"
#include <stdio.h>

struct rdb_file {
    struct buf out; /* the owner may take the bytes at any time, and frees it */
    uint64_t crc;
};

static inline void rdb_file_add(struct rdb_file *f, struct slice bytes) {
    f->crc = crc64(f->crc, bytes.ptr, bytes.len);
    buf_append_slice(&f->out, bytes);
}

/* Versions from 80 on are Valkey's. */
static inline void rdb_file_begin(struct rdb_file *f, uint8_t version) {
    char header[16];
    snprintf(header, sizeof(header), version < 80 ? "REDIS%04d" : "VALKEY%03d", version);
    rdb_file_add(f, slice_of(header));
}

static inline void rdb_file_end(struct rdb_file *f) {
    rdb_file_add(f, SLICE("\xff"));
    for (int shift = 0; shift < 64; shift += 8)
        buf_append_char(&f->out, (char)(f->crc >> shift));
}

#endif
