/* What the text of a script shows about its effects. Each thread caches that by digest, and fetches unknown
 * texts from a server. Until a text has come, or if the server refuses it, nothing is shown. */
#ifndef TORC_PROXY_SCRIPT_TRAITS_H
#define TORC_PROXY_SCRIPT_TRAITS_H

#include "proxy/clients/client.h"

enum script_trait {
    SCRIPT_IS_REQUESTED = 1, /* a server has been asked for its text */
    SCRIPT_IS_ANALYSED = 2,
    SCRIPT_KEEPS_TO_KEYS = 4,
    SCRIPT_NAMES_NO_PUBLISH = 8,
    SCRIPT_ADDS_TO_LIST = 16, /* its text names a command that adds to a list */
    SCRIPT_TAKES_FROM_LIST = 32,
};

/* Whether a write removes or acknowledges elements, instead of only adding some. */
static inline bool write_takes_elements(const struct command_spec *spec) {
    return !(spec->flags & COMMAND_DENYOOM) || spec->key_specs[0].flags & KEY_DELETE;
}

/* These return a set of traits. A digest has SHA1_HEX_CHARS characters of either case. */
unsigned script_traits_of_text(struct clients *clients, struct slice text);
unsigned script_traits_cached(const struct clients *clients, const char *digest);
/* These two also ask the owner of `place` for a text that is not cached. */
unsigned script_traits_of_digest(struct clients *clients, const char *digest, int64_t place);
/* Of all libraries together, as of this second. It never has SCRIPT_KEEPS_TO_KEYS. */
unsigned script_traits_of_functions(struct clients *clients, int64_t place);

#endif
