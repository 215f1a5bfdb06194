/* First all shards are surveyed, so that a rebuild that cannot fit is refused before it writes anything. Then
 * one shard after the other is rebuilt, from the first member that has the moment:
 *
 *      source ─► a batch of portions ─► a temporary server for each in turn ─► the backup
 *
 * A portion is as large as the memory allows, and a batch as large as the disk allows. If a member's files
 * turn out to be damaged, it loses the moments that depend on them, and the next member is tried. In the end,
 * each slot must have exactly one owner. */
#include "ctl/backup/rebuild.h"
#include "common/memory/fits.h"
#include "common/resp/resp_reply.h"
#include "ctl/backup/moment_text.h"
#include "ctl/backup/portion_files.h"
#include "ctl/backup/rebuild_room.h"
#include "ctl/transfer/target.h"
#include <sys/param.h>

struct rebuild {
    struct ctl *ctl;
    struct past past;
    int64_t moment;
    struct backup_folder *folder;
    struct rebuild_room room;
    struct portions *surveys; /* owned; for each shard. One that is skipped has no member */
    struct texts command;     /* for each temporary server */
    struct slot_set owned;
    bool has_conflict; /* a slot has two owners, or shards have different pins */
    struct buf pins;
    uint64_t keys;
};

/* --- refusing --- */

static bool refuse(struct rebuild *r, const char *why) {
    struct moments all;
    struct buf text = {0};
    past_moments(&r->past, &all);
    int64_t before = moments_before(&all, r->moment - 1), after = moments_after(&all, r->moment + 1);
    if (before >= 0 && after >= 0)
        buf_printf(&text, "The nearest moments that it has are %s and %s", moment_text(before).text,
                   moment_text(after).text);
    else if (before >= 0 || after >= 0)
        buf_printf(&text, "The nearest moment that it has is %s", moment_text(MAX(before, after)).text);
    ctl_error(r->ctl, "the history %s. %s", why, text.len ? buf_cstr(&text) : "It has no other moment");
    buf_deinit(&text);
    moments_deinit(&all);
    return false;
}

static bool check_moment(struct rebuild *r, const char *why) {
    struct moments all;
    past_moments(&r->past, &all);
    bool has = moments_have(&all, r->moment);
    moments_deinit(&all);
    return has || refuse(r, why);
}

/* --- the survey --- */

/* Gives up a source that is damaged or unreachable. Returns false if the failure had another cause. */
static bool pass_over(struct rebuild *r, struct portions *p) {
    if (r->ctl->error[0]) return false;
    ctl_say(r->ctl, "The history of %s cannot be read: %s.\n", p->source.member->address, r->past.link.why);
    past_give_up_source(&r->past, &p->source);
    portions_deinit(p);
    return true;
}

/* A shard without the moment is skipped only if it was added later. */
static bool survey_shard(struct rebuild *r, const struct past_shard *s, struct portions *p) {
    for (struct past_source source; (source = past_find_source(&r->past, s)).member != NULL;) {
        bool lacks_memory = false;
        ctl_say(r->ctl, "Measuring %s in the files of %s.\n", s->name, source.member->address);
        if (portions_survey(p, &r->past, source, r->room.memory_max, &lacks_memory) &&
            portions_recount(p, &r->past, r->room.portion_memory))
            return true;
        if (lacks_memory) return rebuild_room_refuse_memory(&r->room);
        if (!pass_over(r, p)) return false;
    }
    return check_moment(r, "of a shard is damaged or out of reach at that moment");
}

/* Call end_rebuild also after a failure. */
static bool survey(struct rebuild *r, struct shards *shards, const char *folder) {
    if (!past_open(&r->past, shards, r->moment) || !check_moment(r, "does not have that moment"))
        return false;
    rebuild_room_measure(&r->room, &r->past, folder);
    r->surveys = mem_zalloc(r->past.count * sizeof(*r->surveys));
    for (unsigned i = 0; i < r->past.count; i++) {
        if (!survey_shard(r, &r->past.all[i], &r->surveys[i])) return false;
        r->room.backup_bytes += r->surveys[i].base_bytes;
    }
    for (unsigned i = 0; i < r->past.count; i++)
        if (!rebuild_room_check(&r->room, &r->surveys[i])) return false;
    return true;
}

static void end_rebuild(struct rebuild *r) {
    for (unsigned i = 0; r->surveys && i < r->past.count; i++)
        portions_deinit(&r->surveys[i]);
    mem_free(r->surveys);
    past_close(&r->past);
    texts_clear(&r->command);
    buf_deinit(&r->pins);
}

/* --- one shard --- */

struct shard_rebuild {
    struct portions *portions;
    unsigned next; /* the first bucket that is not in the backup yet */
    /* Some commands take far more memory than their size suggests. So a portion that was too large is divided
     * again: up to its end, portions have a lower limit. */
    struct portion oversized;
    struct buf pins;
    struct slot_set slots;
    struct joined_snapshot file;
};

static bool open_batch(struct rebuild *r, const struct shard_rebuild *s, struct portion_batch *batch) {
    const struct portions *p = s->portions;
    uint64_t room = rebuild_room_for_batch(&r->room, p), bytes = 0;
    for (unsigned first = s->next; first < PORTION_BUCKETS && batch->count < BATCH_PORTIONS_MAX;) {
        uint64_t memory = first < s->oversized.end ? s->oversized.size.memory / 2 : r->room.portion_memory;
        struct portion next = portions_cut(p, first, memory, room - p->common_bytes);
        bytes += next.size.file_bytes + p->common_bytes;
        if (batch->count && bytes > room) break;
        if (!scratch_open(&batch->folders[batch->count], r->past.shards)) return false;
        batch->portions[batch->count++] = next;
        first = next.end;
    }
    return true;
}

/* A base that is not a snapshot has not been verified, so a failure to load it counts as damage. */
static bool save_portion(struct rebuild *r, const struct portions *p, struct scratch *scratch) {
    scratch->command = &r->command;
    scratch->databases = p->databases;
    scratch->memory_max = r->room.memory_max;
    if (scratch_save(scratch, "the history")) return true;
    if (p->source.format == PAST_SNAPSHOT && !scratch->lacks_memory) return false;
    r->ctl->error[0] = '\0';
    snprintf(r->past.link.why, sizeof(r->past.link.why), "%.150s cannot be loaded",
             p->source.member->files[p->source.base].name);
    return false;
}

/* A shard that had no slots at the moment needs no further portion. */
static bool add_portion(struct rebuild *r, struct shard_rebuild *s, const struct portion *portion,
                        struct scratch *scratch) {
    struct history_layout layout;
    if (!history_layout_parse(&layout, resp_first_token(buf_slice(&scratch->reply)).text) &&
        r->past.count == 1)
        memset(&layout.slots, 0xff, sizeof(layout.slots));
    s->slots = layout.slots;
    if (portion->first == 0) buf_append_slice(&s->pins, layout.pins);
    s->next = slot_set_count(&s->slots) ? portion->end : PORTION_BUCKETS;
    struct data_file snapshot = data_file_at(scratch_path(scratch, "", "dump.rdb"));
    r->room.backup_bytes = bytes_above(r->room.backup_bytes, snapshot.bytes);
    return slot_set_count(&s->slots) == 0 ||
           (rebuild_room_check_backup(&r->room, snapshot.bytes) &&
            joined_snapshot_add(&s->file, portion, snapshot.path, &s->slots));
}

/* Fails as past_read_source does. */
static bool rebuild_batch(struct rebuild *r, struct shard_rebuild *s) {
    struct portion_batch batch = {0};
    bool ok = open_batch(r, s, &batch) && portion_batch_fill(&batch, s->portions, &r->past);
    for (unsigned i = 0; i < batch.count; i++) {
        const struct portion *portion = &batch.portions[i];
        struct scratch *scratch = &batch.folders[i];
        if (ok && portion->first == s->next) {
            ok = save_portion(r, s->portions, scratch) && add_portion(r, s, portion, scratch);
            if (ok && s->next < PORTION_BUCKETS)
                ctl_say(r->ctl, "%u %% of the keys are rebuilt.\n", 100 * s->next / PORTION_BUCKETS);
        }
        if (scratch->lacks_memory) {
            s->oversized = *portion;
            ok = portion->used > 1 || rebuild_room_refuse_memory(&r->room);
        }
        scratch_close(scratch);
    }
    return ok;
}

static void note_layout(struct rebuild *r, const struct history_layout *layout) {
    if (slot_set_count(&r->owned) == 0) buf_append_slice(&r->pins, layout->pins);
    r->has_conflict |= !slice_eq(layout->pins, slice_of(buf_cstr(&r->pins)));
    SLOT_SET_FOR(slot, &layout->slots) {
        r->has_conflict |= slot_set_has(&r->owned, slot);
        slot_set_add(&r->owned, slot);
    }
}

/* Fails as past_read_source does. */
static bool rebuild_from(struct rebuild *r, const struct past_shard *shard, struct portions *p) {
    struct shard_rebuild s = {.portions = p};
    struct backup_file *file = &s.file.output.file;
    ctl_say(r->ctl, "Rebuilding %s from the files of %s.\n", shard->name, p->source.member->address);
    bool ok = backup_output_begin(&s.file.output, r->folder, BACKUP_DATA, r->folder->manifest.count + 1);
    while (ok && s.next < PORTION_BUCKETS)
        ok = rebuild_batch(r, &s);
    file->slots = s.slots;
    memcpy(file->group, shard->name, sizeof(file->group));
    bool is_kept = joined_snapshot_end(&s.file, ok && slot_set_count(&s.slots));
    if (is_kept) {
        note_layout(r, &(struct history_layout){.slots = s.slots, .pins = slice_of(buf_cstr(&s.pins))});
        r->keys += file->keys;
    }
    buf_deinit(&s.pins);
    return is_kept || (ok && slot_set_count(&s.slots) == 0);
}

static bool rebuild_shard(struct rebuild *r, const struct past_shard *s, struct portions *p) {
    while (p->source.member && !rebuild_from(r, s, p))
        if (!pass_over(r, p) || !survey_shard(r, s, p)) return false;
    return true;
}

/* --- all shards --- */

static void make_command(struct rebuild *r) {
    const struct record *record = &r->past.shards->record;
    struct buf home = {0};
    texts_add(&r->command, SLICE("TRANSFER"), 0);
    texts_add(&r->command, SLICE("REBUILT"), 0);
    for (unsigned i = 0; i < record->pin_home_count; i++, buf_clear(&home)) {
        buf_printf(&home, "%s %s", record->pin_homes[i].home.site, record->pin_homes[i].pin.name);
        if (record->pin_homes[i].home.only) texts_add(&r->command, buf_slice(&home), 0);
    }
    buf_deinit(&home);
}

static bool check_owners(struct rebuild *r) {
    if (!r->has_conflict && slot_set_count(&r->owned) == SLOTS_COUNT) return true;
    return ctl_error(r->ctl,
                     "the shards disagree on the owners of the keys at that moment, as while slots are "
                     "assigned by hand or an older release runs. Try a few seconds earlier or later");
}

bool rebuild_shards(struct shards *shards, int64_t moment, struct backup_folder *folder, uint64_t *keys) {
    struct rebuild r = {.ctl = shards->ctl, .moment = moment, .folder = folder};
    bool ok = survey(&r, shards, folder->path);
    make_command(&r);
    for (unsigned i = 0; ok && i < r.past.count; i++)
        ok = rebuild_shard(&r, &r.past.all[i], &r.surveys[i]);
    ok = ok && check_owners(&r);
    *keys = r.keys;
    end_rebuild(&r);
    return ok;
}

bool rebuild_show_plan(struct shards *shards, int64_t moment, const char *folder) {
    struct rebuild r = {.ctl = shards->ctl, .moment = moment};
    bool ok = survey(&r, shards, folder);
    if (ok) ctl_say(r.ctl, "The moment would be rebuilt from:\n");
    for (unsigned i = 0; ok && i < r.past.count; i++) {
        const struct past_source *source = &r.surveys[i].source;
        char size[PROGRESS_TEXT_MAX];
        if (source->member)
            ctl_say(r.ctl, "  %s  %s  up to %s\n", r.past.all[i].name, source->member->address,
                    progress_amount(PROGRESS_BYTES, past_source_bytes(source), size));
    }
    end_rebuild(&r);
    return ok;
}
