/* See all_keys.h. */
#include "server/coordination/transaction/all_keys.h"
#include "common/commands/databases.h"
#include "server/coordination/transaction/work_int.h"
#include "server/keyspace/disk/room.h"

#define OLD_REPLICA_ERROR                                                                                    \
    "UPGRADE A shard has a replica of an older release, which could not finish a flush or swap of all "      \
    "shards. Nothing was executed"

void all_keys_put_terms(struct buf *body, const struct all_keys_terms *terms) {
    fields_put_number(body, terms->map_epoch);
    fields_put_number(body, terms->is_probe);
    work_put_command(body, &terms->command);
}

bool all_keys_read_terms(const struct transaction_parts *parts, struct fields *body, struct buf *room,
                         struct all_keys_terms *terms) {
    terms->map_epoch = fields_number(body, UINT64_MAX);
    terms->is_probe = fields_number(body, 1);
    work_read_command(parts->work, body, room, &terms->command);
    return !body->damaged && body->rest.len == 0 && work_is_for_all_keys(&terms->command);
}

/* A standby counts too, because a takeover may promote it. */
static bool has_older_replica(const struct transaction_parts *parts) {
    LIST_EACH(const struct replica, replica, &parts->repl->replicas.all, link) {
        if (replica_is_server(replica) && replica->keeps_transactions && !replica->locks_all_keys)
            return true;
    }
    return false;
}

/* Words that are no numbers fail alike on all shards. Indexes stay with their databases' numbers, so a swap
 * may bring documents back from disk. */
static const char *swap_refusal(struct keyspace *ks, const struct command_words *c) {
    int first = command_database_number(c->argv[1]), second = command_database_number(c->argv[2]);
    if (first < 0 || second < 0) return NULL;
    struct database *a = keyspace_database(ks, first), *b = keyspace_database(ks, second);
    if (a == NULL || b == NULL) return "ERR DB index is out of range";
    if (!disk_swap_fits(a, b)) return DISK_INDEX_ERROR;
    return command_crossed_pin(&ks->pins, c->db, c->spec, c->argv, c->argc, false);
}

const char *all_keys_refusal(const struct transaction_parts *parts, const struct command_words *command) {
    if (has_older_replica(parts)) return OLD_REPLICA_ERROR;
    return command->spec->id == CMD_SWAPDB ? swap_refusal(parts->keyspace, command) : NULL;
}
