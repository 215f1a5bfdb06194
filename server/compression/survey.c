/* See survey.h. Every key has the same chance, also those of hidden slots: they take memory too. */
#include "server/compression/survey.h"
#include "server/types/string/string.h"

/* Sets *key_count to the keys of all databases. Returns NULL if there are none. */
static struct database *draw_database(struct keyspace *ks, size_t *key_count) {
    struct database *drawn = NULL;
    *key_count = 0;
    for (int i = 0; i < ks->databases_end; i++) {
        size_t count = ks->databases[i] ? database_count(ks->databases[i]) : 0;
        *key_count += count;
        if (count && rng_below(&ks->rng, *key_count) < count) drawn = ks->databases[i];
    }
    return drawn;
}

void survey_draw(struct survey *survey, struct keyspace *ks, struct database *db, struct training *training) {
    survey->draws++;
    if (db)
        survey->key_count = database_count(db);
    else
        db = draw_database(ks, &survey->key_count);
    if (survey->key_count == 0) return;
    const struct entry *e = table_random(&database_draw_table(db)->table, &ks->rng);
    if (!string_may_compress(e)) return;

    size_t len = string_len(e);
    bool compressed = entry_encoding(e) == ENC_COMPRESSED;
    survey->candidate_bytes += len;
    survey->databases |= survey_database_bit(db);
    if (compressed || e->flags & ENTRY_INCOMPRESSIBLE) {
        survey->tried_bytes += len;
        survey->stored_bytes += compressed ? entry_payload_size(e) : len;
    } else {
        survey->untried++;
    }
    char scratch[STRING_VIEW_CHARS];
    if (training) training_add(training, string_view(e, scratch));
}

size_t survey_total_bytes(const struct survey *survey) {
    return survey->draws ? survey->candidate_bytes * survey->key_count / survey->draws : 0;
}
