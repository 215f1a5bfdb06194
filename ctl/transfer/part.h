/* Writes some keys of a backup into a deployment that is serving clients. Each key appears whole, and with
 * its deadline, or not at all. */
#ifndef TORC_CTL_PART_H
#define TORC_CTL_PART_H

#include "ctl/transfer/rdb_input.h"
#include "ctl/transfer/writer.h"

struct part {
    struct key_choice choice;
    bool replaces;          /* keys that exist; otherwise they stay as they are */
    struct writer *writer;  /* borrowed */
    uint64_t written, kept; /* keys; all are counted once the writer has drained */
    struct link sent;       /* the keys whose replies are due */
};

struct key_sink part_sink(struct part *p); /* needs choice.skipped */
void part_deinit(struct part *p);          /* call it after the writer has ended */
/* Whether the key may have expired by the time that a server gets a command for it. */
bool part_is_due(const struct part *p, const struct entry *e);

#endif
