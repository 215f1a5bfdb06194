/* Commands come at random distances. One of a command's keys, drawn at random, is counted for all that the
 * sample stands for. */
#include "server/observe/trace/key_sampler.h"
#include "common/base/rng.h"
#include "common/commands/keys.h"
#include "server/keyspace/database.h"

static void sample(void *owner, const struct call *call) {
    struct key_sampler *s = owner;
    struct keyspace *ks = call->keyspace;
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(call->spec, call->argv, call->argc, &keys) == KEYS_OK && keys.count) {
        uint64_t which = rng_below(&ks->rng, (uint64_t)keys.count);
        struct slice name = call->argv[keys.refs[which].pos];
        hot_keys_use(&s->keys, call->db->index, name, hash_slice(&ks->secret, name),
                     (uint64_t)HOT_KEYS_EVERY * (uint64_t)keys.count, call->now_ms);
    }
    key_refs_deinit(&keys);
}

void key_sampler_start(struct key_sampler *s, struct exec *x) {
    *s = (struct key_sampler){0};
    exec_add_hook(x, &(struct exec_hook){HOOK_KEY_SAMPLER, s, .on[EXEC_SAMPLED] = sample});
}

void key_sampler_reset(void *owner) {
    hot_keys_deinit(&((struct key_sampler *)owner)->keys);
}

void key_sampler_deinit(struct key_sampler *s) {
    hot_keys_deinit(&s->keys);
}
