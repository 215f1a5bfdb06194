/* The fields of INFO memory that tell what compression saves, or why it saves nothing. */
#include "common/metrics/info.h"
#include "server/memory/budget/budget.h"
#include "server/memory/compression/compression.h"
#include "server/memory/compression/rounds.h"

struct figures {
    const char *state;
    struct compression_totals totals;
    uint64_t dictionaries, trainings, swept_keys, margin_bytes;
};

static const struct info_field fields[] = {
    INFO_FIELD("compression_state", INFO_STRING, struct figures, state),
    INFO_FIELD("compression_strings", INFO_U64, struct figures, totals.strings),
    INFO_FIELD("compression_original_bytes", INFO_U64, struct figures, totals.original_bytes),
    INFO_FIELD("compression_stored_bytes", INFO_U64, struct figures, totals.stored_bytes),
    INFO_FIELD("compression_saved", INFO_BYTES, struct figures, totals.saved_bytes),
    INFO_FIELD("compression_dictionaries", INFO_U64, struct figures, dictionaries),
    INFO_FIELD("compression_trainings", INFO_U64, struct figures, trainings),
    INFO_FIELD("compression_swept_keys", INFO_U64, struct figures, swept_keys),
    INFO_FIELD("compression_margin_bytes", INFO_U64, struct figures, margin_bytes),
};

static const char *state_of(const struct compression *c) {
    if (c->conf.mode == COMPRESSION_NO) return "off";
    if (rounds_restrictions(c)) return "restricted-users";
    if (c->encoder) return "on";
    if (c->incompressible) return "incompressible";
    return c->training ? "training" : "too-little-data";
}

static void write_fields(struct buf *out, void *module) {
    const struct compression *c = module;
    struct figures f = {.state = state_of(c),
                        .dictionaries = c->dictionary_count,
                        .trainings = c->trainings,
                        .swept_keys = c->sweep.visited,
                        .margin_bytes = c->parts.keyspace->budget->tolerated_bytes};
    f.totals = rounds_totals(c);
    info_write_fields(out, fields, INFO_COUNT(fields), &f);
}

uint64_t compression_saved_bytes(const struct compression *c) {
    return rounds_totals(c).saved_bytes;
}

void compression_register_info(void *c, struct info_registry *registry) {
    static const struct info_section section = {"memory", "Memory", INFO_DEFAULT, INFO_RANK_MEMORY + 60,
                                                write_fields};
    info_register(registry, &section, c);
}
