/* What the files of this folder share. */
#ifndef TORC_DISK_OWNER_INT_H
#define TORC_DISK_OWNER_INT_H

#include "common/memory/facts.h"
#include "server/keyspace/disk/spill.h"
#include "server/memory/disk/owner.h"

/* owner.c */
const char *disk_wanted_folder(const struct disk_owner *o);
bool disk_open_file(struct disk_owner *o, struct conf_error *err);

/* mark.c; call it between commands */
void disk_journal_mark(struct disk_owner *o);

/* options.c */
void disk_register_options(void *self, struct conf *conf);
bool disk_apply_options(void *self, struct conf_error *err);

/* share.c */
uint32_t disk_segments_of(const struct disk_owner *o, uint64_t bytes);
uint32_t disk_reachable_segments(const struct disk_owner *o);
void disk_follow_share(struct disk_owner *o, enum spill_result result);

/* memory.c */
void disk_fill_facts(const void *owner, struct memory_facts *facts);
int64_t disk_memory_limit(const struct disk_owner *o);
int64_t disk_margin_of(int64_t limit);
void disk_follow_limit(struct disk_owner *o);
void disk_note_freed(struct disk_owner *o, int64_t bytes);
void disk_count_memory(struct disk_owner *o);
void disk_reserve_working_memory(struct disk_owner *o);
bool disk_must_spill(struct disk_owner *o);
void disk_exempt_requests(struct disk_owner *o, enum spill_result result);

#endif
