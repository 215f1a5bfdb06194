/* The ids of the messages that a thread has received last, at least SEEN_IDS_MIN of them. They are in two
 * hash tables with open addressing. When the newer one is full, the older one is dropped. */
#ifndef TORC_PROXY_SEEN_IDS_H
#define TORC_PROXY_SEEN_IDS_H

#include <stddef.h>
#include <stdint.h>

#define SEEN_IDS_MIN ((size_t)1 << 18)

/* Embed it, zero-initialised. */
struct seen_ids {
    struct id_table {
        uint64_t *cells; /* owned; 0 is a free one */
        size_t cell_count, count;
    } older, newer;
};

/* Returns false if the id has been seen. Ids are hashes. */
bool seen_ids_add(struct seen_ids *s, uint64_t id);
void seen_ids_remove(struct seen_ids *s, uint64_t id);
void seen_ids_deinit(struct seen_ids *s);

#endif
