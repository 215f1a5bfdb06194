/* Overwriting a file in place: after a crash at any moment, either the old or the new text is read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/base/mem.h"
#include "common/conf/conf_file.h"

/* A single file that cannot be replaced by rename. Writing crashes after `budget` bytes or truncations. */
struct disk {
    struct buf file;
    int64_t budget;
    bool full; /* the budget is the disk's size: writes beyond it fail without a crash */
};

static bool disk_read(void *owner, const char *path, struct buf *out, bool *absent, struct conf_error *err) {
    buf_append_slice(out, buf_slice(&((struct disk *)owner)->file));
    return true;
}

static bool disk_replace(void *owner, const char *path, struct slice content, struct conf_error *err) {
    return conf_fail(err, "Device or resource busy");
}

static bool disk_patch(void *owner, const char *path, struct slice bytes, int64_t offset,
                       struct conf_error *err) {
    struct disk *d = owner;
    if (bytes.len == 0) {
        if (!d->full && d->budget-- <= 0) return conf_fail(err, "crash");
        d->file.len = (size_t)offset;
        return true;
    }
    for (size_t i = 0; i < bytes.len; i++) {
        size_t at = (size_t)offset + i;
        assert_true(at <= d->file.len); /* no holes */
        if (d->full ? at >= (size_t)d->budget : d->budget-- <= 0)
            return conf_fail(err, "No space left on device");
        if (at == d->file.len)
            buf_append_char(&d->file, bytes.ptr[i]);
        else
            d->file.ptr[at] = bytes.ptr[i];
    }
    return true;
}

static struct conf_files files_of(struct disk *d) {
    return (struct conf_files){.owner = d, .read = disk_read, .replace = disk_replace, .patch = disk_patch};
}

static void put(struct disk *d, const char *text) {
    buf_clear(&d->file);
    buf_append_str(&d->file, text);
}

/* The text without comments and empty lines. */
static char *meaning_of(const char *text) {
    struct buf out = {0};
    while (*text) {
        size_t len = strcspn(text, "\n");
        if (len && *text != '#') buf_printf(&out, "%.*s\n", (int)len, text);
        text += len + (text[len] == '\n');
    }
    return (char *)buf_cstr(&out); /* free with mem_free; "" is not allocated */
}

static void check_reads_as_one_of(struct disk *d, const char *a, const char *b, const char *c) {
    const char *const allowed[] = {a, b, c};
    struct conf_files files = files_of(d);
    struct buf text = {0};
    struct conf_error err;
    bool absent, known = false;
    assert_true(conf_file_read(&files, "x", &text, &absent, &err));
    char *seen = meaning_of(buf_cstr(&text));
    for (int i = 0; i < 3; i++) {
        char *wanted = meaning_of(allowed[i]);
        known = known || strcmp(seen, wanted) == 0;
        if (*wanted) mem_free(wanted);
    }
    if (!known) fail_msg("neither of the texts: %s", buf_cstr(&text));
    if (*seen) mem_free(seen);
    buf_deinit(&text);
}

static const char *const texts[] = {
    "port 1\nsave 60 1\n",
    "# a longer one\nport 2\n\nrequirepass \"x y\"\nrename-command KEYS \"\"\nsave 900 1\n",
    "port 3\n",
    "no end of its line",
};

static void a_crash_at_any_moment(void **state) {
    for (int from = 0; from < 4; from++) {
        for (int to = 0; to < 3; to++) {
            bool done = false;
            for (int64_t budget = 0; !done; budget++) {
                struct disk d = {.budget = budget};
                struct conf_files files = files_of(&d);
                struct conf_error err;
                put(&d, texts[from]);
                done = conf_file_replace(&files, "x", slice_of(texts[to]), &err);
                check_reads_as_one_of(&d, texts[from], texts[to], texts[to]);
                if (done) assert_string_equal(buf_cstr(&d.file), texts[to]);
                /* A second replacement starts from what this one left, and crashes too. */
                for (int64_t second = 0; !done && second < 400; second += 7) {
                    struct disk again = {.budget = second};
                    struct conf_files other = files_of(&again);
                    buf_append_slice(&again.file, buf_slice(&d.file));
                    bool whole = conf_file_replace(&other, "x", slice_of(texts[2]), &err);
                    check_reads_as_one_of(&again, texts[from], texts[to], texts[2]);
                    if (whole) assert_string_equal(buf_cstr(&again.file), texts[2]);
                    buf_deinit(&again.file);
                }
                buf_deinit(&d.file);
            }
        }
    }
}

static void a_full_disk_leaves_the_file_unchanged(void **state) {
    struct disk d = {.budget = 100, .full = true};
    struct conf_files files = files_of(&d);
    struct conf_error err;
    put(&d, texts[0]);
    assert_false(conf_file_replace(&files, "x", slice_of(texts[1]), &err));
    assert_string_equal(err.text, "No space left on device");
    assert_string_equal(buf_cstr(&d.file), texts[0]);
    buf_deinit(&d.file);
}

static void the_new_text_may_be_empty(void **state) {
    struct disk d = {.budget = 100};
    struct conf_files files = files_of(&d);
    struct conf_error err;
    put(&d, texts[0]);
    assert_true(conf_file_replace(&files, "x", SLICE(""), &err));
    assert_int_equal(d.file.len, 0);
    check_reads_as_one_of(&d, "", "", "");
    buf_deinit(&d.file);
}

/* An edited or forged copy is treated as ordinary text. */
static void an_incomplete_copy_is_ignored(void **state) {
    static const char *const made_up[] = {
        "port 1\n# The end of 7 bytes with the checksum 0000000000000000.\n",
        "# The end of 99999999999999999999999 bytes with the checksum 0.\n",
        "# The end of 3 bytes",
        "\n",
        "",
    };
    for (int i = 0; i < 5; i++) {
        struct disk d = {.budget = 0};
        put(&d, made_up[i]);
        check_reads_as_one_of(&d, made_up[i], made_up[i], made_up[i]);
        buf_deinit(&d.file);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_crash_at_any_moment),
        cmocka_unit_test(a_full_disk_leaves_the_file_unchanged),
        cmocka_unit_test(the_new_text_may_be_empty),
        cmocka_unit_test(an_incomplete_copy_is_ignored),
    };
    return cmocka_run_group_tests_name("files that are written over", tests, NULL, NULL);
}
