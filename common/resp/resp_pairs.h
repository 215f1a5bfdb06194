/* Writes one pair of a map: the name as a bulk string, and then the value. */
#ifndef TORC_RESP_PAIRS_H
#define TORC_RESP_PAIRS_H

#include "common/resp/resp_writer.h"

static inline void resp_pair_cstr(struct resp_writer *w, const char *name, const char *value) {
    resp_bulk_cstr(w, name);
    resp_bulk_cstr(w, value);
}

static inline void resp_pair_slice(struct resp_writer *w, const char *name, struct slice value) {
    resp_bulk_cstr(w, name);
    resp_bulk_slice(w, value);
}

static inline void resp_pair_int(struct resp_writer *w, const char *name, int64_t value) {
    resp_bulk_cstr(w, name);
    resp_int(w, value);
}

#endif
