/* See value_read.h. A few lanes assemble a long string. Each reads a part, has a helper copy it, and takes
 * the next. So the data thread neither copies the string nor waits for its new pages. */
#include "server/keyspace/disk/value_read.h"
#include "server/keyspace/disk/long_strings.h"
#include "server/keyspace/reaper.h"
#include "server/memory/budget/budget.h"
#include "server/types/string/string.h"
#include "server/value/cold_record.h"
#include <sys/param.h>

#define LANES 4

struct lane {
    struct assembly *assembly;
    struct record_read read;
    struct io_job job;
    size_t at; /* in the string */
};

struct assembly {
    struct disk *disk;
    struct record_read *whole;
    struct long_string *string;
    struct heap_string *source; /* refcounted: the bytes, if they had not left yet; or NULL */
    struct entry *value;        /* owned, until it is taken */
    char *bytes;                /* of that value */
    size_t length, booked_bytes;
    uint32_t next, busy; /* a part; lanes */
    struct lane lanes[LANES];
};

/* --- one part --- */

static void copy_part(struct io_job *job) {
    const struct lane *l = LIST_OWNER(job, struct lane, job);
    const struct assembly *a = l->assembly;
    if (l->read.error) return;
    memcpy(a->bytes + l->at, a->source ? a->source->bytes + l->at : l->read.record.ptr + COLD_PART_HEAD_BYTES,
           MIN(a->string->part_bytes, a->length - l->at));
}

static void end_part(struct lane *l) {
    struct assembly *a = l->assembly;
    if (a->source) return;
    if (l->read.error) {
        a->whole->error = l->read.error;
        segment_suspect(segment_of(l->read.place));
    } else {
        copies_note(&a->disk->copies, l->read.record, l->read.place);
    }
    record_read_end(&l->read);
}

/* NULL: the lane has finished. */
static const struct long_part *take_part(struct assembly *a, struct lane *l) {
    if (a->whole->error || a->next == a->string->count) return NULL;
    l->assembly = a;
    l->at = a->next * a->string->part_bytes;
    return &a->string->parts[a->next++];
}

static void advance(struct assembly *a, struct lane *l);

static void on_copied(struct io_job *job) {
    struct lane *l = LIST_OWNER(job, struct lane, job);
    end_part(l);
    advance(l->assembly, l);
}

static void on_read(struct record_read *read) {
    struct lane *l = LIST_OWNER(read, struct lane, read);
    io_job_submit(l->assembly->disk->file.io, &l->job, IO_LANE_VALUES, copy_part, on_copied);
}

static void advance(struct assembly *a, struct lane *l) {
    const struct long_part *part = take_part(a, l);
    if (part && a->source)
        on_read(&l->read);
    else if (part)
        record_read_begin(&l->read, part->place, on_read);
    else if (--a->busy == 0)
        a->whole->done(a->whole);
}

static void assemble_blocking(struct assembly *a) {
    struct lane *l = a->lanes;
    for (const struct long_part *part; (part = take_part(a, l)) != NULL; end_part(l)) {
        if (a->source == NULL) record_read_blocking(&l->read, part->place);
        copy_part(&l->job);
    }
}

/* --- the value --- */

void value_read_begin(struct disk *d, struct value_read *read, const struct entry *cold,
                      void (*done)(struct record_read *whole)) {
    struct cold_place place = cold_place_of(cold);
    struct long_string *s = long_string_at(place);
    read->assembly = NULL;
    if (likely(s == NULL)) {
        if (done)
            record_read_begin(&read->whole, place, done);
        else
            record_read_blocking(&read->whole, place);
        return;
    }
    read->whole = (struct record_read){.place = place, .done = done};
    list_init(&read->whole.link);
    cold_count_use(place, 1);
    d->file.assemblies++;
    struct assembly *a = read->assembly = mem_alloc(sizeof(*a));
    *a = (struct assembly){d, &read->whole, s, .length = type_of(cold)->length(cold), .busy = LANES};
    a->value = string_create_unfilled(s->name, a->length, ENTRY_NO_DEADLINE, &a->bytes);
    budget_book(d->keyspace->budget, ACCOUNT_BUFFERS, &a->booked_bytes, value_memory(a->value, 0));
    if (s->form != FORM_GROWN) a->value->flags &= (uint8_t)~ENTRY_GREW;
    if (s->written < s->count) {
        a->source = string_heap(s->source);
        string_heap_hold(a->source);
    }
    if (done == NULL) assemble_blocking(a);
    for (int i = 0; done && i < LANES; i++)
        advance(a, &a->lanes[i]);
}

struct entry *value_read_result(const struct disk *d, struct value_read *read, const struct entry *cold) {
    if (read->whole.error) return NULL;
    if (read->assembly) {
        struct entry *value = read->assembly->value;
        must(value != NULL); /* no two keys share a long string */
        read->assembly->value = NULL;
        return cold_pass_on(cold, value);
    }
    struct value_rules rules = keyspace_file_rules(d->keyspace);
    struct entry *value = cold_record_decode(read->whole.record, cold, &rules);
    if (value == NULL) read->whole.error = RECORD_INVALID;
    return value;
}

void value_read_end(struct value_read *read) {
    struct assembly *a = read->assembly;
    if (likely(a == NULL)) {
        record_read_end(&read->whole);
        return;
    }
    struct reaper *reaper = a->disk->keyspace->reaper;
    if (a->value) reaper_dispose(reaper, a->value);
    if (a->source) {
        struct entry *holder = string_create_heap(SLICE(""), a->source, ENTRY_NO_DEADLINE);
        string_heap_release(a->source);
        reaper_dispose(reaper, holder);
    }
    list_remove(&read->whole.link);
    budget_book(a->disk->keyspace->budget, ACCOUNT_BUFFERS, &a->booked_bytes, 0);
    a->disk->file.assemblies--;
    cold_count_use(read->whole.place, -1);
    mem_free(a);
}
