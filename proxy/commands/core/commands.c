/* Sets up the per-thread state of the command modules, and samples rates and peak memory for INFO. */
#include "proxy/commands/core/commands.h"
#include "common/base/mem.h"

#define SAMPLE_US 100000
#define MEMORY_US 1000000 /* reading the allocator's statistics is too slow for every sample */

void commands_init(struct commands *c, struct clients *clients, struct config_context *config_ctx) {
    *c = (struct commands){.thread = clients->thread,
                           .servers = clients->servers,
                           .clients = clients,
                           .until_sample = HOT_KEYS_EVERY,
                           .config_ctx = config_ctx};
    list_init(&c->info.queued);
    key_refs_init(&c->keys);
    clients->above = c;
    clients->thread->members[CREW_COMMANDS] = c;
}

void commands_deinit(struct commands *c) {
    key_refs_deinit(&c->keys);
    buf_deinit(&c->rewritten);
    hot_keys_deinit(&c->hot_keys);
}

/* All threads share one heap, so only the first thread samples it. */
static void look_at_memory(struct commands *c, int64_t now_us) {
    struct mem_allocator_stats heap;
    if (now_us - c->memory_us < MEMORY_US && c->memory_startup) return;
    c->memory_us = now_us;
    mem_allocator_stats(&heap);
    if (c->memory_startup == 0) c->memory_startup = heap.allocated;
    if (heap.allocated > c->memory_peak) c->memory_peak = heap.allocated;
}

void commands_tend(struct commands *c, int64_t now_us) {
    const struct thread_stats *stats = &c->thread->stats;
    if (now_us - c->rates_us < SAMPLE_US) return;
    c->rates_us = now_us;
    rate_sample(&c->rates.commands, now_us, stats->commands);
    rate_sample(&c->rates.bytes_in, now_us, stats->bytes_in);
    rate_sample(&c->rates.bytes_out, now_us, stats->bytes_out);
    if (c->thread->index == 0) look_at_memory(c, now_us);
}
