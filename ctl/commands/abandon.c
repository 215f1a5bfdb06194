/* `torc-ctl abandon`: gives up a restore or an import that was interrupted. It removes only the mark, so the
 * data counts as complete from then on. */
#include "ctl/commands/commands.h"
#include "ctl/transfer/durable.h"
#include "ctl/transfer/operation.h"

/* Returns false if no shard is marked. Otherwise `mark` is that of one of them. */
static bool show_marks(struct shards *s, struct operation_mark *mark) {
    bool any = false;
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        struct operation_mark its;
        if (!operation_mark_read(buf_slice(&sh->info), &its)) continue;
        ctl_say(s->ctl, "The data of %s is incomplete, because %s has not finished: %.*s\n",
                sh->place->address, operation_kinds[its.what].noun, (int)its.description.len,
                its.description.ptr);
        *mark = its;
        any = true;
    }
    return any;
}

static int abandon(struct shards *s) {
    struct operation_mark mark;
    if (!show_marks(s, &mark)) {
        ctl_say(s->ctl, "No restore or import is unfinished.\n");
        return 0;
    }
    ctl_say(s->ctl, "The keys stay as they are. 'torc-ctl check' will pass, and backups will save them.\n");
    if (!ctl_confirm(s->ctl)) return ctl_declined(s->ctl);
    if (!operation_finish(s, mark.what)) return 1;
    if (!durable_settle(s)) {
        ctl_say(s->ctl, "The mark is removed, but a restart may bring it back. Run BGSAVE on each server.\n");
        return 1;
    }
    if (!shards_are_unchanged(s)) return 1;
    ctl_say(s->ctl, "Done.\n");
    return 0;
}

int ctl_abandon(struct ctl *c, int count, char **words) {
    struct shards shards;
    int code = shards_open(&shards, c, NULL) ? abandon(&shards) : 1;
    shards_close(&shards);
    return c->error[0] ? ctl_fail("abandon", c->error) : code;
}
