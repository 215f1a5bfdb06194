/* Collects the function libraries of several shards or files. A restore or import gives all of them to every
 * shard, so they must not contradict each other. */
#ifndef TORC_CTL_LIBRARY_SURVEY_H
#define TORC_CTL_LIBRARY_SURVEY_H

#include "ctl/transfer/shards.h"
#include "server/persist/files/libraries.h"

/* A zero-initialised survey is empty. */
struct library_survey {
    struct libraries all; /* the first text of each name */
    size_t seen;          /* libraries in all sources together */
    unsigned sources;     /* the caller counts them */
    char conflict[400];   /* describes the first name that has two texts; "": none */
};

void library_survey_deinit(struct library_survey *s);
void library_survey_add(struct library_survey *s, const char *source, struct slice text);
/* Adds the libraries of one running shard. On failure, sets sh->link.why. */
bool library_survey_ask_one(struct library_survey *s, struct shard *sh);
/* Adds the libraries of running shards, if there are several. Tells the operator if one refuses to list them.
 */
void library_survey_ask(struct library_survey *s, struct shards *shards);
/* Whether all sources have the same libraries. */
bool library_survey_is_uniform(const struct library_survey *s);

#endif
