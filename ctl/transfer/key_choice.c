/* A list is the output of `torc-ctl transactions` or `torc-ctl compare`. Its keys are the lines of this form:
 *
 *      "name" [in database <number>] [any words] */
#include "ctl/transfer/key_choice.h"
#include "common/base/num.h"
#include "common/base/printable.h"
#include "common/base/split.h"
#include "common/conf/conf_words.h"
#include "common/kernels/glob.h"
#include <errno.h>
#include <stdio.h>

static bool parse_database(struct slice text, int *db) {
    int64_t number;
    if (!num_parse_int64(text.ptr, text.len, &number) || number < 0 || number > INT32_MAX) return false;
    *db = (int)number;
    return true;
}

static struct slice make_id(struct buf *out, int db, struct slice name) {
    buf_append(out, &db, sizeof(db));
    buf_append_slice(out, name);
    return buf_slice(out);
}

static bool matches(const struct key_choice *choice, int db, struct slice name) {
    return (choice->db < 0 || choice->db == db) &&
           (choice->pattern == NULL ||
            glob_match(choice->pattern, strlen(choice->pattern), name.ptr, name.len, false));
}

static bool add_line(struct key_choice *choice, struct slice text) {
    struct conf_line line;
    struct buf id = {0};
    int db = 0;
    if (!conf_line_split(text, &line)) return false;
    bool ok = line.count == 1 || !slice_is(line.word[1], "in") ||
              (line.count > 3 && parse_database(line.word[3], &db));
    if (ok && matches(choice, db, line.word[0]))
        map_put(&choice->listed, make_id(&id, db, line.word[0]), choice);
    buf_deinit(&id);
    conf_line_deinit(&line);
    return ok;
}

static bool read_list(struct key_choice *choice, struct ctl *c) {
    FILE *file = fopen(choice->list_path, "re");
    struct buf text = {0};
    char piece[4096];
    for (size_t len; file && (len = fread(piece, 1, sizeof(piece), file)) > 0;)
        buf_append(&text, piece, len);
    bool ok =
        (file && !ferror(file)) || ctl_error(c, "%s cannot be read: %s", choice->list_path, strerror(errno));
    if (file) fclose(file);
    struct slice rest = {buf_cstr(&text), text.len};
    for (unsigned number = 1; ok && rest.len; number++) {
        struct slice line = conf_take_line(&rest);
        if (line.ptr[strspn(line.ptr, " \t")] == '"' && !add_line(choice, line))
            ok = ctl_error(c, "%s:%u: write a key as \"name\", or as \"name\" in database 2",
                           choice->list_path, number);
    }
    buf_deinit(&text);
    return ok && (choice->listed.count ||
                  ctl_error(c, "%s lists no chosen key; a key's line begins with its name in double quotes",
                            choice->list_path));
}

bool key_choice_open(struct key_choice *choice, struct ctl *c) {
    choice->db = -1;
    map_init(&choice->listed, (uint64_t)io_wall_us(c->link.io));
    if (choice->db_text && !parse_database(slice_of(choice->db_text), &choice->db))
        return ctl_error(c, "--db needs the number of a database");
    if (choice->prefix && choice->prefix[0] == '\0') return ctl_error(c, "--prefix is empty");
    return choice->list_path == NULL || read_list(choice, c);
}

void key_choice_close(struct key_choice *choice) {
    map_deinit(&choice->listed);
}

bool key_choice_has(const struct key_choice *choice, int db, struct slice name) {
    if (choice->list_path == NULL) return matches(choice, db, name);
    struct buf id = {0};
    bool is_listed = map_get(&choice->listed, make_id(&id, db, name)) != NULL;
    buf_deinit(&id);
    return is_listed;
}

void key_choice_print_key(int db, struct slice name, struct buf *out) {
    buf_append_char(out, '"');
    while (name.len) {
        size_t before = name.len;
        struct slice run = slice_take_until(&name, '"');
        printable_append(out, run, SIZE_MAX);
        if (run.len < before) buf_append_str(out, "\\\"");
    }
    buf_append_char(out, '"');
    if (db) buf_printf(out, " in database %d", db);
}

void key_choice_say_absent(const struct key_choice *choice, const struct ctl *c, uint64_t found) {
    if (choice->listed.count > found)
        ctl_say(
            c,
            "Listed keys that are not in these files, because they were deleted or on another shard: %llu.\n",
            (unsigned long long)(choice->listed.count - found));
}
