/* Keeping these histograms current would slow down every write. So the keys are counted when INFO names the
 * section, in slices, and with the guarantees of SCAN. */
#include "server/observe/info/key_sizes.h"
#include "common/base/mem.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/task.h"
#include "server/value/value.h"

#define SLICE_STEPS 16 /* of the cursor */
#define BINS        65 /* a length is in the bin of its number of bits */

static const struct {
    enum value_type type;
    const char *name;
} kinds[] = {{VALUE_STRING, "strings_sizes"},
             {VALUE_LIST, "lists_items"},
             {VALUE_SET, "sets_items"},
             {VALUE_ZSET, "zsets_items"},
             {VALUE_HASH, "hashes_items"}};
#define KINDS (sizeof(kinds) / sizeof(*kinds))

struct sizes_task {
    struct task task;
    struct buf text;
    int db_index;
    uint64_t cursor;
    int64_t now_ms;
    size_t counts[KINDS][BINS]; /* of that database */
};

static void count_key(void *task, void *entry) {
    struct sizes_task *t = task;
    const struct entry *e = entry;
    for (size_t kind = 0; kind < KINDS; kind++) {
        if (kinds[kind].type != entry_type(e) || value_has_expired(e, t->now_ms)) continue;
        size_t length = type_of(e)->length(e);
        t->counts[kind][length ? 64 - __builtin_clzl(length) : 0]++;
    }
}

/* A bin is named by its least length: 0, 1, 2, 4 … 512, 1K, 2K … */
static void write_bin(struct buf *out, unsigned bin, size_t count) {
    static const char *const units[] = {"", "K", "M", "G", "T", "P", "E"};
    unsigned power = bin ? bin - 1 : 0;
    buf_printf(out, "%u%s=%zu", bin ? 1u << power % 10 : 0, units[power / 10], count);
}

static void end_database(struct sizes_task *t) {
    for (size_t kind = 0; kind < KINDS; kind++) {
        bool has_line = false;
        for (unsigned bin = 0; bin < BINS; bin++) {
            if (t->counts[kind][bin] == 0) continue;
            if (has_line)
                buf_append_char(&t->text, ',');
            else
                buf_printf(&t->text, "db%d_distrib_%s:", t->db_index, kinds[kind].name);
            write_bin(&t->text, bin, t->counts[kind][bin]);
            has_line = true;
        }
        if (has_line) buf_append_str(&t->text, "\r\n");
    }
    memset(t->counts, 0, sizeof(t->counts));
    t->db_index++;
}

static void free_task(struct task *task, struct keyspace *ks) {
    struct sizes_task *t = LIST_OWNER(task, struct sizes_task, task);
    buf_deinit(&t->text);
    mem_free_sized(t, sizeof(*t));
}

static bool step(struct task *task, struct keyspace *ks) {
    struct sizes_task *t = LIST_OWNER(task, struct sizes_task, task);
    t->now_ms = ks->now_ms;
    for (int steps = 0; steps < SLICE_STEPS && t->db_index < ks->databases_end; steps++) {
        const struct database *db = ks->databases[t->db_index];
        t->cursor = db && database_count(db) ? database_scan(db, t->cursor, count_key, t) : 0;
        if (t->cursor == 0) end_database(t);
    }
    if (t->db_index < ks->databases_end) return false;
    resp_verbatim(&task->session->reply, t->text.ptr, t->text.len, "txt");
    free_task(task, ks);
    return true;
}

bool key_sizes_are_wanted(const struct call *call) {
    for (int i = 1; i < call->argc; i++)
        if (slice_is(call->argv[i], "keysizes")) return true;
    return false;
}

void key_sizes_reply(struct call *call, struct buf others) {
    struct sizes_task *t = mem_zalloc(sizeof(*t));
    t->task = (struct task){.session = call->session, .step = step, .cancel = free_task};
    t->text = others;
    buf_printf(&t->text, "%s# Keysizes\r\n", others.len ? "\r\n" : "");
    bool may_wait = !(call->flags & CALL_IN_EXEC) && !(call->session->flags & SESSION_INTERNAL);
    while (!step(&t->task, call->keyspace)) {
        if (!may_wait) continue;
        task_take_over(call, &t->task);
        return;
    }
}
