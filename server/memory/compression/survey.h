/* Estimates from keys drawn at random, which tell whether a training or a sweep is worth its time. */
#ifndef TORC_COMPRESSION_SURVEY_H
#define TORC_COMPRESSION_SURVEY_H

#include "server/keyspace/database.h"
#include "server/memory/compression/sweep.h"
#include "server/memory/compression/training.h"

/* A zeroed one is empty. A candidate is a value that value_may_compress accepts. */
struct survey {
    bool only_compressed; /* other strings are no candidates */
    struct acl *users;    /* keys that sweep_excludes for these users are no candidates */
    size_t draws;
    size_t key_count;                 /* among which the latest key was drawn */
    size_t candidate_bytes;           /* before compression */
    size_t untried;                   /* candidates that no sweep has tried to compress yet */
    size_t tried_bytes, stored_bytes; /* of the other candidates: before compression, and now */
    uint64_t databases;               /* survey_database_bit of each database that had a candidate */
};

static inline uint64_t survey_database_bit(const struct database *db) {
    return (uint64_t)1 << db->number % 64;
}

/* Draws one key. A candidate also becomes a sample of `training`, unless that is NULL. */
void survey_draw(struct survey *survey, struct keyspace *ks, struct training *training);
/* The bytes of all candidates among the keys, before compression. */
size_t survey_total_bytes(const struct survey *survey);

#endif
