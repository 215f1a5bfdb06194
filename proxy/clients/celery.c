/* See celery.h. */
#include "proxy/clients/celery.h"
#include "commands/command_ids.h"

#define SEARCHED_BYTES 512 /* at the start of a request, where Celery's keys are */

static bool contains(struct slice text, const char *part) {
    return text.len &&
           memmem(text.ptr, text.len < SEARCHED_BYTES ? text.len : SEARCHED_BYTES, part, strlen(part));
}

void celery_recognize_keys(struct client *c, struct slice text) {
    c->awaits_jobs |= contains(text, "unacked_mutex\r\n") || contains(text, "unacked_index\r\n");
    /* Producers also use the keys of bindings and of priorities, and must not wait without a limit. */
    c->declares_queues |= contains(text, "_kombu.binding.") || contains(text, "\006\0263\r\n");
}

bool celery_records_job(const struct command_spec *first, const struct command_spec *second) {
    return first->id == CMD_ZADD && second->id == CMD_HSET;
}
