/* The last line is checked before any other is believed. File names have no slash, so a manifest cannot point
 * out of its folder. */
#include "common/backup/manifest.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define MARK               "torc-backup "
#define FIRST_LINE         MARK "1\n"
#define END_LINE_LEN       (sizeof("end \n") - 1 + BACKUP_SUM_CHARS)
#define MANIFEST_BYTES_MAX ((uint64_t)16 << 20)
#define READ_BYTES         ((size_t)1 << 20)

static const char *const kind_names[] = {"data", "users", "options"};

/* --- checksums --- */

void backup_sum_begin(struct backup_sum *sum) {
    sum->state = EVP_MD_CTX_new();
    must(sum->state && EVP_DigestInit_ex(sum->state, EVP_sha256(), NULL));
}

void backup_sum_add(struct backup_sum *sum, struct slice bytes) {
    must(EVP_DigestUpdate(sum->state, bytes.ptr, bytes.len));
}

void backup_sum_end(struct backup_sum *sum, char out[BACKUP_SUM_CHARS + 1]) {
    unsigned char digest[BACKUP_SUM_CHARS / 2];
    must(EVP_DigestFinal_ex(sum->state, digest, NULL));
    EVP_MD_CTX_free(sum->state);
    sum->state = NULL;
    num_format_hex(out, digest, sizeof(digest));
}

static void print_end_line(struct slice lines, char out[END_LINE_LEN + 1]) {
    struct backup_sum sum;
    char text[BACKUP_SUM_CHARS + 1];
    backup_sum_begin(&sum);
    backup_sum_add(&sum, lines);
    backup_sum_end(&sum, text);
    snprintf(out, END_LINE_LEN + 1, "end %s\n", text);
}

/* --- writing --- */

void backup_manifest_deinit(struct backup_manifest *m) {
    mem_free(m->files);
    *m = (struct backup_manifest){0};
}

void backup_manifest_add(struct backup_manifest *m, const struct backup_file *file) {
    m->files = mem_realloc(m->files, (m->count + 1) * sizeof(*m->files));
    m->files[m->count++] = *file;
}

void backup_manifest_print(const struct backup_manifest *m, struct buf *out) {
    size_t start = out->len;
    char end[END_LINE_LEN + 1];
    buf_printf(out, FIRST_LINE "created %llu\n", (unsigned long long)m->created_s);
    for (unsigned i = 0; i < m->count; i++) {
        const struct backup_file *f = &m->files[i];
        buf_printf(out, "%s %s %llu %s", kind_names[f->kind], f->name, (unsigned long long)f->bytes, f->sum);
        if (f->kind == BACKUP_DATA) {
            buf_printf(out, " %llu %s ", (unsigned long long)f->keys, f->group);
            slot_set_print(&f->slots, ',', out);
        }
        buf_append_char(out, '\n');
    }
    print_end_line((struct slice){out->ptr + start, out->len - start}, end);
    buf_append_str(out, end);
}

/* --- reading --- */

static bool take_number(struct slice *line, uint64_t *out) {
    struct slice word = slice_take_until(line, ' ');
    return num_parse_uint64(word.ptr, word.len, out);
}

static bool take_text(struct slice *line, char *out, size_t size) {
    struct slice word = slice_take_until(line, ' ');
    snprintf(out, size, "%.*s", slice_shown(word), word.ptr);
    return word.len > 0 && strlen(out) == word.len;
}

static bool parse_line(struct backup_manifest *m, struct slice line) {
    struct slice kind = slice_take_until(&line, ' ');
    struct backup_file f = {0};
    if (slice_is(kind, "created")) return take_number(&line, &m->created_s);
    while (!slice_is(kind, kind_names[f.kind]))
        if (f.kind++ == BACKUP_OPTIONS) return false;
    if (!take_text(&line, f.name, sizeof(f.name)) || strchr(f.name, '/') || !take_number(&line, &f.bytes) ||
        !take_text(&line, f.sum, sizeof(f.sum)))
        return false;
    if (f.kind == BACKUP_DATA &&
        !(take_number(&line, &f.keys) && take_text(&line, f.group, sizeof(f.group)) &&
          slot_set_parse(&f.slots, line)))
        return false;
    backup_manifest_add(m, &f);
    return true;
}

const char *backup_manifest_parse(struct backup_manifest *m, struct slice text) {
    char end[END_LINE_LEN + 1];
    if (text.len < strlen(FIRST_LINE) + END_LINE_LEN || memcmp(text.ptr, MARK, strlen(MARK)) != 0)
        return "is damaged, or not that of a Torc backup";
    struct slice rest = {text.ptr + strlen(MARK), text.len - strlen(MARK)},
                 first = slice_take_until(&rest, '\n');
    uint64_t version;
    if (first.len && first.ptr[first.len - 1] == '\r')
        return "was changed: its lines end with CRLF. Copy the backup again in binary mode, or convert them "
               "to LF";
    if (!num_parse_uint64(first.ptr, first.len, &version) || version == 0)
        return "is damaged: it has no version";
    if (memcmp(text.ptr, FIRST_LINE, strlen(FIRST_LINE)) != 0) return "was written by a newer release";
    struct slice lines = {text.ptr, text.len - END_LINE_LEN};
    print_end_line(lines, end);
    if (memcmp(end, text.ptr + lines.len, END_LINE_LEN) != 0) return "is damaged: its checksum is wrong";
    for (slice_take_until(&lines, '\n'); lines.len;)
        if (!parse_line(m, slice_take_until(&lines, '\n'))) return "has an invalid line";
    return m->count && m->files[0].kind == BACKUP_DATA ? NULL : "lists no data";
}

/* Passes a regular file of at most `bytes_max` to `on_bytes`. Returns 0 or an errno. */
static int read_file(const char *folder, const char *name, uint64_t bytes_max,
                     void (*on_bytes)(void *arg, struct slice bytes), void *arg) {
    struct buf path = {0};
    struct stat file;
    buf_printf(&path, "%s/%s", folder, name);
    int fd = open(buf_cstr(&path), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int code = fd < 0 || fstat(fd, &file) < 0       ? errno
               : !S_ISREG(file.st_mode)             ? EINVAL
               : (uint64_t)file.st_size > bytes_max ? EFBIG
                                                    : 0;
    char *piece = mem_alloc(READ_BYTES);
    for (ssize_t len; code == 0 && (len = read(fd, piece, READ_BYTES)) != 0;)
        if (len > 0)
            on_bytes(arg, (struct slice){piece, (size_t)len});
        else if (errno != EINTR)
            code = errno;
    if (fd >= 0) close(fd);
    mem_free(piece);
    buf_deinit(&path);
    return code;
}

static void append_to(void *buf, struct slice bytes) {
    buf_append_slice(buf, bytes);
}

bool backup_manifest_read(struct backup_manifest *m, const char *folder, struct buf *error) {
    struct buf text = {0};
    int code = read_file(folder, BACKUP_MANIFEST_NAME, MANIFEST_BYTES_MAX, append_to, &text);
    const char *problem = code ? NULL : backup_manifest_parse(m, buf_slice(&text));
    if (code == ENOENT && access(folder, F_OK) == 0)
        buf_printf(error, "%s has no manifest: it is not a backup, or the backup was not finished", folder);
    else if (code)
        buf_printf(error, "%s/" BACKUP_MANIFEST_NAME " cannot be read: %s", folder, strerror(code));
    else if (problem)
        buf_printf(error, "%s/" BACKUP_MANIFEST_NAME " %s", folder, problem);
    buf_deinit(&text);
    return code == 0 && problem == NULL;
}

struct verification {
    struct backup_sum sum;
    uint64_t bytes;
    void (*on_bytes)(void *arg, struct slice bytes);
    void *arg;
};

static void add_to_sum(void *arg, struct slice bytes) {
    struct verification *v = arg;
    backup_sum_add(&v->sum, bytes);
    v->bytes += bytes.len;
    if (v->on_bytes) v->on_bytes(v->arg, bytes);
}

bool backup_file_verify(const struct backup_file *file, const char *folder,
                        void (*on_bytes)(void *arg, struct slice bytes), void *arg, struct buf *error) {
    struct verification v = {.on_bytes = on_bytes, .arg = arg};
    char sum[BACKUP_SUM_CHARS + 1];
    backup_sum_begin(&v.sum);
    int code = read_file(folder, file->name, UINT64_MAX, add_to_sum, &v);
    backup_sum_end(&v.sum, sum);
    if (code)
        buf_printf(error, "%s/%s cannot be read: %s", folder, file->name, strerror(code));
    else if (v.bytes != file->bytes)
        buf_printf(error, "%s/%s is damaged: it has %llu bytes instead of %llu", folder, file->name,
                   (unsigned long long)v.bytes, (unsigned long long)file->bytes);
    else if (strcmp(sum, file->sum) != 0)
        buf_printf(error, "%s/%s is damaged: its checksum is not the manifest's", folder, file->name);
    else
        return true;
    return false;
}
