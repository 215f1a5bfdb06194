/* The fields of INFO memory that tell what compression saves, or why it saves nothing. */
#include "common/metrics/info.h"
#include "server/acl/acl.h"
#include "server/compression/compression.h"

struct figures {
    const char *state;
    uint64_t strings, original_bytes, stored_bytes, saved_bytes;
    uint64_t dictionaries, trainings;
};

static const struct info_field fields[] = {
    INFO_FIELD("compression_state", INFO_STRING, struct figures, state),
    INFO_FIELD("compression_strings", INFO_U64, struct figures, strings),
    INFO_FIELD("compression_original_bytes", INFO_U64, struct figures, original_bytes),
    INFO_FIELD("compression_stored_bytes", INFO_U64, struct figures, stored_bytes),
    INFO_FIELD("compression_saved", INFO_BYTES, struct figures, saved_bytes),
    INFO_FIELD("compression_dictionaries", INFO_U64, struct figures, dictionaries),
    INFO_FIELD("compression_trainings", INFO_U64, struct figures, trainings),
};

static const char *state_of(const struct compression *c) {
    if (c->conf.mode == COMPRESSION_NO) return "off";
    if (c->conf.mode == COMPRESSION_AUTO && acl_restricts_keys(c->parts.acl)) return "restricted-users";
    if (c->encoder) return "on";
    if (c->incompressible) return "incompressible";
    return c->training ? "training" : "too-little-data";
}

static void write_fields(struct buf *out, void *module) {
    const struct compression *c = module;
    struct figures f = {.state = state_of(c), .dictionaries = c->dictionary_count, .trainings = c->trainings};
    for (size_t i = 0; i < c->dictionary_count; i++) {
        const struct dictionary *d = c->dictionaries[i];
        f.strings += dictionary_values(d);
        f.original_bytes += __atomic_load_n(&d->original_bytes, __ATOMIC_RELAXED);
        f.stored_bytes += __atomic_load_n(&d->stored_bytes, __ATOMIC_RELAXED);
    }
    /* A helper thread may be freeing values between the readings. */
    f.saved_bytes = f.original_bytes > f.stored_bytes ? f.original_bytes - f.stored_bytes : 0;
    info_write_fields(out, fields, INFO_COUNT(fields), &f);
}

void compression_register_info(void *c, struct info_registry *registry) {
    static const struct info_section section = {"memory", "Memory", INFO_DEFAULT, INFO_RANK_MEMORY + 60,
                                                write_fields};
    info_register(registry, &section, c);
}
