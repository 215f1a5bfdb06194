/* See aof_manifest.h. A line is read into words by the quoting rules of the configuration file; the first
 * error ends the reading. */
#include "server/persist/aof/aof_manifest.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/conf/conf_words.h"

#define LINE_BYTES 1024
#define SEQ_MAX    (INT64_MAX / 2) /* nobody gets there by counting */

static void file_free(struct aof_file *f) {
    mem_free(f->name);
    *f = (struct aof_file){0};
}

static void list_free(struct aof_file *list, int count) {
    for (int i = 0; i < count; i++)
        file_free(&list[i]);
    mem_free(list);
}

void aof_manifest_deinit(struct aof_manifest *m) {
    file_free(&m->base);
    list_free(m->incrs, m->incr_count);
    list_free(m->obsolete, m->obsolete_count);
    list_free(m->kept, m->kept_count);
    *m = (struct aof_manifest){0};
}

/* The file that became obsolete last comes first. */
static void list_add_first(struct aof_file **list, int *count, struct aof_file f) {
    *list = mem_realloc(*list, (size_t)(*count + 1) * sizeof(**list));
    memmove(*list + 1, *list, (size_t)*count * sizeof(**list));
    **list = f;
    (*count)++;
}

static void list_add(struct aof_file **list, int *count, const char *name, int64_t seq) {
    *list = mem_realloc(*list, (size_t)(*count + 1) * sizeof(**list));
    (*list)[(*count)++] = (struct aof_file){.name = mem_strdup(name), .seq = seq};
}

static void list_add_copy(struct aof_file **list, int *count, struct aof_file f) {
    list_add(list, count, f.name, f.seq);
    f.name = (*list)[*count - 1].name;
    (*list)[*count - 1] = f;
}

void aof_manifest_copy(struct aof_manifest *to, const struct aof_manifest *from) {
    *to = (struct aof_manifest){.base_seq = from->base_seq,
                                .incr_seq = from->incr_seq,
                                .aside_incr_seq = from->aside_incr_seq,
                                .since_s = from->since_s};
    if (from->base.name)
        to->base = (struct aof_file){.name = mem_strdup(from->base.name), .seq = from->base.seq};
    for (int i = 0; i < from->incr_count; i++)
        list_add_copy(&to->incrs, &to->incr_count, from->incrs[i]);
    for (int i = 0; i < from->kept_count; i++)
        list_add_copy(&to->kept, &to->kept_count, from->kept[i]);
    for (int i = 0; i < from->obsolete_count; i++)
        list_add(&to->obsolete, &to->obsolete_count, from->obsolete[i].name, from->obsolete[i].seq);
}

/* --- reading --- */

#define INVALID "Invalid AOF manifest file format"

static const char *take_file(struct aof_manifest *m, const char *name, int64_t seq, char type) {
    switch (type) {
    case 'b':
        if (m->base.name) return "Found duplicate base file information";
        m->base = (struct aof_file){.name = mem_strdup(name), .seq = seq};
        m->base_seq = seq;
        return NULL;
    case 'h': list_add(&m->obsolete, &m->obsolete_count, name, seq); return NULL;
    case 'i':
        if (seq <= m->incr_seq) return "Found a non-monotonic sequence number";
        list_add(&m->incrs, &m->incr_count, name, seq);
        m->incr_seq = seq;
        return NULL;
    default: return "Unknown AOF file type";
    }
}

/* The number behind this key, or -1. */
static int64_t number_of(const struct conf_line *words, const char *key) {
    int64_t number = -1;
    for (int i = 0; i < words->count; i += 2)
        if (slice_is(words->word[i], key))
            num_parse_int64(words->word[i + 1].ptr, words->word[i + 1].len, &number);
    return number < 0 || number > SEQ_MAX / 2 ? -1 : number;
}

/* Returns false if the line describes neither a kept file nor the history's marker. */
static bool take_kept(struct aof_manifest *m, const struct conf_line *words, const char *name, int64_t seq) {
    struct aof_file f = {(char *)name, seq, number_of(words, "bytes"), number_of(words, "since"),
                         number_of(words, "until")};
    bool has_base = f.since_s > 0 || (f.since_s == 0 && m->kept_count > 0);
    if (number_of(words, "live") > 0)
        m->since_s = number_of(words, "live");
    else if (f.bytes >= 0 && f.until_s >= 0 && has_base)
        list_add_copy(&m->kept, &m->kept_count, f);
    else
        return false;
    return true;
}

static const char *take_words(struct aof_manifest *m, const struct conf_line *words) {
    const char *name = NULL;
    int64_t seq = 0;
    char type = 0;
    if (words->count < 6 || words->count % 2) return INVALID;
    for (int i = 0; i < words->count; i += 2) {
        struct slice key = words->word[i], value = words->word[i + 1];
        if (slice_is(key, "file")) {
            if (strchr(value.ptr, '/')) return "File can't be a path, just a filename";
            name = value.ptr;
        } else if (slice_is(key, "seq")) {
            if (!num_parse_int64(value.ptr, value.len, &seq)) return INVALID;
        } else if (slice_is(key, "type")) {
            type = value.ptr[0];
        }
    }
    if (name == NULL || *name == 0 || seq <= 0 || seq > SEQ_MAX || type == 0) return INVALID;
    return type == 'h' && take_kept(m, words, name, seq) ? NULL : take_file(m, name, seq, type);
}

static const char *take_line(struct aof_manifest *m, struct slice line) {
    if (line.len >= LINE_BYTES) return "The AOF manifest file contains too long line";
    if (line.len && line.ptr[0] == '#') return NULL;
    struct conf_line words;
    if (!conf_line_split(line, &words)) return INVALID;
    const char *reason = take_words(m, &words);
    conf_line_deinit(&words);
    return reason;
}

bool aof_manifest_parse(struct aof_manifest *m, struct slice text, struct aof_manifest_error *err) {
    *err = (struct aof_manifest_error){0};
    if (text.len == 0) {
        err->reason = "Found an empty AOF manifest";
        return false;
    }
    const char *at = text.ptr, *end = text.ptr + text.len;
    while (at < end) {
        const char *stop = memchr(at, '\n', (size_t)(end - at));
        struct slice line = {at, (size_t)((stop ? stop : end) - at)};
        if (line.len && line.ptr[line.len - 1] == '\r') line.len--;
        err->line++;
        err->reason = take_line(m, line);
        if (err->reason) {
            buf_append(&err->text, line.ptr, line.len < LINE_BYTES ? line.len : LINE_BYTES);
            return false;
        }
        at = stop ? stop + 1 : end;
    }
    return true;
}

/* --- writing --- */

static void print_file(struct buf *out, const struct aof_file *f, char type) {
    buf_append_str(out, "file ");
    conf_word_append(out, slice_of(f->name));
    buf_printf(out, " seq %lld type %c\n", (long long)f->seq, type);
}

static void print_kept(struct buf *out, const struct aof_file *f) {
    print_file(out, f, 'h');
    out->len--;
    buf_printf(out, " bytes %lld since %lld until %lld\n", (long long)f->bytes, (long long)f->since_s,
               (long long)f->until_s);
}

void aof_manifest_print(const struct aof_manifest *m, struct buf *out) {
    if (m->base.name) print_file(out, &m->base, 'b');
    for (int i = 0; i < m->obsolete_count; i++)
        print_file(out, &m->obsolete[i], 'h');
    for (int i = 0; i < m->kept_count; i++)
        print_kept(out, &m->kept[i]);
    if (m->since_s) buf_printf(out, "file history-marker seq 1 type h live %lld\n", (long long)m->since_s);
    for (int i = 0; i < m->incr_count; i++)
        print_file(out, &m->incrs[i], 'i');
}

/* --- changing --- */

static char *file_name(const char *prefix, int64_t seq, const char *kind) {
    struct buf name = {0};
    buf_printf(&name, "%s.%lld.%s", prefix, (long long)seq, kind);
    return (char *)buf_cstr(&name); /* the buffer's memory: mem_free serves */
}

static bool is_obsolete(const struct aof_manifest *m, const char *name) {
    for (int i = 0; i < m->obsolete_count; i++)
        if (strcmp(m->obsolete[i].name, name) == 0) return true;
    return false;
}

static bool is_taken(const struct aof_manifest *m, const char *name) {
    for (int i = 0; i < m->incr_count; i++)
        if (strcmp(m->incrs[i].name, name) == 0) return true;
    for (int i = 0; i < m->kept_count; i++)
        if (strcmp(m->kept[i].name, name) == 0) return true;
    return is_obsolete(m, name) || (m->base.name && strcmp(m->base.name, name) == 0);
}

/* History is going to be deleted, and a preloaded file may have any name. */
static char *new_name(const struct aof_manifest *m, const char *prefix, int64_t *seq, const char *kind) {
    char *name = file_name(prefix, ++*seq, kind);
    while (is_taken(m, name)) {
        mem_free(name);
        name = file_name(prefix, ++*seq, kind);
    }
    return name;
}

const char *aof_manifest_new_base(struct aof_manifest *m, const char *prefix, bool rdb) {
    if (m->base.name) list_add_first(&m->obsolete, &m->obsolete_count, m->base);
    m->base.name = new_name(m, prefix, &m->base_seq, rdb ? "base.rdb" : "base.aof");
    m->base.seq = m->base_seq;
    return m->base.name;
}

const char *aof_manifest_new_incr(struct aof_manifest *m, const char *prefix) {
    if (m->incr_seq < m->aside_incr_seq) m->incr_seq = m->aside_incr_seq;
    char *name = new_name(m, prefix, &m->incr_seq, "incr.aof");
    list_add(&m->incrs, &m->incr_count, name, m->incr_seq);
    mem_free(name);
    return m->incrs[m->incr_count - 1].name;
}

void aof_manifest_add_incr(struct aof_manifest *m, const char *name, int64_t seq) {
    list_add(&m->incrs, &m->incr_count, name, seq);
    for (int i = m->incr_count - 1; i > 0 && m->incrs[i - 1].seq > m->incrs[i].seq; i--) {
        struct aof_file f = m->incrs[i];
        m->incrs[i] = m->incrs[i - 1];
        m->incrs[i - 1] = f;
    }
    m->incr_seq = m->incrs[m->incr_count - 1].seq;
}

void aof_manifest_drop_files(struct aof_manifest *m, int keep) {
    int gone = m->incr_count - keep;
    if (m->incr_seq > m->aside_incr_seq) m->aside_incr_seq = m->incr_seq;
    file_free(&m->base);
    aof_manifest_forget_obsolete(m);
    for (int i = 0; i < gone; i++)
        file_free(&m->incrs[i]);
    if (keep) memmove(m->incrs, m->incrs + gone, (size_t)keep * sizeof(*m->incrs));
    m->incr_count = keep;
}

void aof_manifest_set_base(struct aof_manifest *m, const char *name, int64_t seq) {
    char *kept = mem_strdup(name);
    file_free(&m->base);
    m->base = (struct aof_file){.name = kept, .seq = seq};
    m->base_seq = seq;
}

void aof_manifest_retire_incrs(struct aof_manifest *m, int keep) {
    int gone = m->incr_count - keep;
    for (int i = 0; i < gone; i++)
        list_add_first(&m->obsolete, &m->obsolete_count, m->incrs[i]);
    if (keep) memmove(m->incrs, m->incrs + gone, (size_t)keep * sizeof(*m->incrs));
    m->incr_count = keep;
    if (keep == 0) m->incr_seq = 0; /* as after a start with such a manifest */
}

void aof_manifest_give_up_last(struct aof_manifest *m) {
    list_add_first(&m->obsolete, &m->obsolete_count, m->incrs[--m->incr_count]);
}

void aof_manifest_give_up(struct aof_manifest *m, const struct aof_manifest *next) {
    const struct aof_file *incr = next->incr_count ? &next->incrs[next->incr_count - 1] : NULL;
    if (incr && next->incr_seq > m->incr_seq) {
        list_add_first(&m->obsolete, &m->obsolete_count,
                       (struct aof_file){.name = mem_strdup(incr->name), .seq = incr->seq});
        m->incr_seq = next->incr_seq;
    }
    if (next->base.name && next->base_seq > m->base_seq) {
        list_add_first(&m->obsolete, &m->obsolete_count,
                       (struct aof_file){.name = mem_strdup(next->base.name), .seq = next->base.seq});
        m->base_seq = next->base_seq;
    }
}

void aof_manifest_forget_obsolete(struct aof_manifest *m) {
    list_free(m->obsolete, m->obsolete_count);
    m->obsolete = NULL;
    m->obsolete_count = 0;
}

/* --- kept files --- */

void aof_manifest_keep(struct aof_manifest *m, int keep) {
    int gone = m->incr_count - keep;
    m->base.since_s = m->since_s;
    list_add_copy(&m->kept, &m->kept_count, m->base);
    file_free(&m->base);
    for (int i = 0; i < gone; i++) {
        list_add_copy(&m->kept, &m->kept_count, m->incrs[i]);
        file_free(&m->incrs[i]);
    }
    if (keep) memmove(m->incrs, m->incrs + gone, (size_t)keep * sizeof(*m->incrs));
    m->incr_count = keep;
}

int aof_manifest_next_kept(const struct aof_manifest *m, int base) {
    int next = base + 1;
    while (next < m->kept_count && m->kept[next].since_s == 0)
        next++;
    return next;
}

int64_t aof_manifest_kept_end(const struct aof_manifest *m, int base) {
    int next = aof_manifest_next_kept(m, base);
    if (m->kept[base].until_s) return m->kept[base].until_s;
    return next < m->kept_count ? m->kept[next].since_s : m->since_s;
}

void aof_manifest_end_kept(struct aof_manifest *m, int64_t until_s) {
    if (until_s == 0) until_s = 1; /* 0 would mean that the next base continues them */
    for (int base = 0; base < m->kept_count; base = aof_manifest_next_kept(m, base)) {
        bool is_open = aof_manifest_next_kept(m, base) == m->kept_count && m->kept[base].until_s == 0;
        if (is_open || aof_manifest_kept_end(m, base) > until_s) m->kept[base].until_s = until_s;
    }
}

void aof_manifest_release_kept(struct aof_manifest *m, int base) {
    int next = aof_manifest_next_kept(m, base), former = base - 1;
    while (former > 0 && m->kept[former].since_s == 0)
        former--;
    if (former >= 0) m->kept[former].until_s = aof_manifest_kept_end(m, former);
    for (int i = base; i < next; i++)
        list_add_first(&m->obsolete, &m->obsolete_count, m->kept[i]);
    memmove(m->kept + base, m->kept + next, (size_t)(m->kept_count - next) * sizeof(*m->kept));
    m->kept_count -= next - base;
}

void aof_manifest_release_all(struct aof_manifest *m) {
    while (m->kept_count)
        aof_manifest_release_kept(m, 0);
    m->since_s = 0;
}

uint64_t aof_manifest_kept_bytes(const struct aof_manifest *m) {
    uint64_t bytes = 0;
    for (int i = 0; i < m->kept_count; i++)
        bytes += (uint64_t)m->kept[i].bytes;
    return bytes;
}
