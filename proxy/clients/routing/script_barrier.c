/* Each thread caches the proofs by digest. It fetches the text of an unknown digest when that script first
 * delays a command. */
#include "proxy/clients/routing/script_barrier.h"
#include "commands/command_ids.h"
#include "common/commands/declared_keys.h"
#include "proxy/clients/routing/scripts.h"
#include <ctype.h>

#define PROOFS_MAX 4096

static const bool proven = true, unproven = false;

static bool text_is_proven(struct map *proofs, struct slice text) {
    char digest[SHA1_HEX_CHARS + 1];
    sha1_hex(text, digest);
    const bool *proof = map_get(proofs, slice_of(digest));
    if (proof) return *proof;
    if (proofs->count == PROOFS_MAX) {
        uint64_t seed = proofs->seed;
        map_deinit(proofs);
        map_init(proofs, seed);
    }
    proof = script_uses_only_declared_keys(text) ? &proven : &unproven;
    map_put(proofs, slice_of(digest), (void *)(uintptr_t)proof);
    return *proof;
}

static bool is_proven(struct client *c, const struct command_spec *spec, struct slice script) {
    struct map *proofs = &c->clients->script_proofs;
    if (spec->id == CMD_EVAL || spec->id == CMD_EVAL_RO) return text_is_proven(proofs, script);
    if (!scripts_applies(spec) || script.len != SHA1_HEX_CHARS) return false;
    char digest[SHA1_HEX_CHARS];
    for (size_t i = 0; i < sizeof(digest); i++)
        digest[i] = (char)tolower((unsigned char)script.ptr[i]);
    const bool *proof = map_get(proofs, (struct slice){digest, sizeof(digest)});
    if (proof == NULL) memcpy(c->barrier.unknown_digest, digest, sizeof(digest));
    return proof && *proof;
}

void script_barrier_note(struct client *c, const struct command_spec *spec, const struct slice *argv,
                         int64_t place, bool is_queued) {
    const struct topology *map = c->servers->map;
    bool is_needed = spec->id == CMD_EXEC && c->barrier.is_queued;
    if (scripts_runs(spec) && topology_is_deployment(map) && topology_shards(map) > 1)
        is_needed = !is_proven(c, spec, argv[1]);
    c->barrier.is_queued = is_queued && (is_needed || c->barrier.is_queued);
    if (is_queued || !is_needed) return;
    c->barrier.is_set = true;
    c->barrier.place = place;
}

static void on_text(struct request *r) {
    const char *at = r->reply.ptr;
    struct resp_token text;
    if (resp_token_next(&at, at + r->reply.len, &text) && text.type == '$')
        text_is_proven(r->owner, text.text);
}

static void fetch_text(struct client *c) {
    struct upstream *u = servers_owner(c->servers, c->barrier.place < 0 ? 0 : (uint32_t)c->barrier.place);
    struct backend *b = u ? backend_shared(u, 0, 2) : NULL;
    struct slice words[] = {SLICE("SCRIPT"), SLICE("SHOW"), {c->barrier.unknown_digest, SHA1_HEX_CHARS}};
    if (b) backend_send_words(b, request_new(c->thread, NULL, on_text, &c->clients->script_proofs), words, 3);
    c->barrier.unknown_digest[0] = '\0';
}

bool script_barrier_holds(struct client *c, int64_t place) {
    c->barrier.is_set = c->first != NULL;
    if (!c->barrier.is_set || (place >= 0 && place == c->barrier.place)) return false;
    if (c->barrier.unknown_digest[0]) fetch_text(c);
    return true;
}
