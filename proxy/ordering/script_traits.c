/* See script_traits.h. Libraries have no digest, so their name in the cache is the current second. */
#include "proxy/ordering/script_traits.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/commands/declared_keys.h"
#include "common/commands/lua_lexer.h"
#include "proxy/servers/backend.h"
#include <ctype.h>
#include <strings.h>

#define CACHED_MAX 4096

struct fetch {
    struct clients *clients;
    struct buf name;
};

static bool names_publish(struct slice text) {
    for (size_t i = 0; i + 7 <= text.len; i++)
        if ((text.ptr[i] | 0x20) == 'p' && (text.ptr[i + 1] | 0x20) == 'u' &&
            strncasecmp(text.ptr + i, "publish", 7) == 0)
            return true;
    return false;
}

static unsigned list_traits(struct slice text) {
    unsigned traits = 0;
    struct lexer lexer = {text.ptr, text.ptr + text.len};
    for (struct token t; (t = lexer_next(&lexer)).type != TOKEN_EOF;) {
        if (t.type != TOKEN_QUOTED || t.text.len < 3) continue;
        const struct command_spec *spec = command_lookup(t.text.ptr + 1, t.text.len - 2);
        if (spec && spec->acl & ACL_LIST && spec->flags & COMMAND_WRITE)
            traits |= write_takes_elements(spec) ? SCRIPT_TAKES_FROM_LIST : SCRIPT_ADDS_TO_LIST;
    }
    return traits;
}

static unsigned analyse(struct slice text, bool is_script) {
    unsigned traits = SCRIPT_IS_ANALYSED | (is_script ? list_traits(text) : 0);
    if (is_script && script_uses_only_declared_keys(text)) traits |= SCRIPT_KEEPS_TO_KEYS;
    if (!names_publish(text)) traits |= SCRIPT_NAMES_NO_PUBLISH;
    return traits;
}

static unsigned find(const struct clients *clients, struct slice name) {
    return (unsigned)(uintptr_t)map_get(&clients->script_proofs, name);
}

static unsigned store(struct clients *clients, struct slice name, unsigned traits) {
    struct map *cache = &clients->script_proofs;
    if (cache->count >= CACHED_MAX) {
        map_deinit(cache);
        map_init(cache, thread_random(clients->thread));
    }
    map_put(cache, name, (void *)(uintptr_t)traits);
    return traits;
}

/* Only a refusal that will not change stays in the cache. */
static void on_text(struct request *r) {
    struct fetch *f = r->owner;
    struct slice reply = buf_slice(&r->reply), name = buf_slice(&f->name);
    struct resp_token token = resp_first_token(reply);
    if (token.type == '$')
        store(f->clients, name, analyse(token.text, true));
    else if (token.type == '*')
        store(f->clients, name, analyse(reply, false));
    else if (r->flags & REQUEST_FAILED ||
             !(resp_is_error(reply, ERROR_NOPERM) || resp_is_error(reply, ERROR_ERR)))
        map_remove(&f->clients->script_proofs, name);
    buf_deinit(&f->name);
    mem_free_sized(f, sizeof(*f));
}

static unsigned find_or_fetch(struct clients *clients, struct slice name, const struct slice command[3],
                              int64_t place) {
    unsigned traits = find(clients, name);
    if (traits) return traits;
    struct upstream *u = servers_owner(clients->servers, place < 0 ? 0 : (uint32_t)place);
    struct backend *b = u ? backend_shared(u, 0, 2) : NULL;
    if (b == NULL) return 0;
    struct fetch *f = mem_zalloc(sizeof(*f));
    f->clients = clients;
    buf_append_slice(&f->name, name);
    backend_ask(b, on_text, f, 0, command, 3);
    return store(clients, name, SCRIPT_IS_REQUESTED);
}

static struct slice lower_case(const char *digest, char out[SHA1_HEX_CHARS]) {
    for (size_t i = 0; i < SHA1_HEX_CHARS; i++)
        out[i] = (char)tolower((unsigned char)digest[i]);
    return (struct slice){out, SHA1_HEX_CHARS};
}

/* A text is also cached under a hash that costs far less than its digest. */
unsigned script_traits_of_text(struct clients *clients, struct slice text) {
    XXH128_hash_t hash = XXH3_128bits(text.ptr, text.len);
    struct slice name = {(const char *)&hash, sizeof(hash)};
    unsigned traits = find(clients, name);
    if (traits) return traits;
    char digest[SHA1_HEX_CHARS + 1];
    sha1_hex(text, digest);
    return store(clients, name, store(clients, slice_of(digest), analyse(text, true)));
}

unsigned script_traits_cached(const struct clients *clients, const char *digest) {
    char lower[SHA1_HEX_CHARS];
    return find(clients, lower_case(digest, lower));
}

unsigned script_traits_of_digest(struct clients *clients, const char *digest, int64_t place) {
    char lower[SHA1_HEX_CHARS];
    struct slice name = lower_case(digest, lower);
    return find_or_fetch(clients, name, (struct slice[]){SLICE("SCRIPT"), SLICE("SHOW"), name}, place);
}

unsigned script_traits_of_functions(struct clients *clients, int64_t place) {
    int64_t second = io_now_us(clients->thread->io) / 1000000;
    return find_or_fetch(clients, (struct slice){(const char *)&second, sizeof(second)},
                         (struct slice[]){SLICE("FUNCTION"), SLICE("LIST"), SLICE("WITHCODE")}, place);
}
