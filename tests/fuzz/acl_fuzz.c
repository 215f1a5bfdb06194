/* Fuzzes the parsing of users. The first byte selects the channel default of new users and the kind of input:
 *
 *      f  an ACL file: if it loads, saving and reloading it must give the same users with the same
 * permissions l  lines of another server's ACL LIST: each imported user must survive saving and reloading */
#include "common/acl/rights.h"
#include "common/acl/users.h"
#include "common/base/panic.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define WORDS(...) {__VA_ARGS__}
static const char *const commands[][8] = {
    WORDS("get", "a"),
    WORDS("set", "a:1", "x"),
    WORDS("mset", "a", "1", "b", "2"),
    WORDS("config", "set", "dir", "/"),
    WORDS("select", "1"),
    WORDS("eval", "return 1", "1", "b"),
    WORDS("sort", "a", "by", "b*", "store", "c"),
    WORDS("xread", "streams", "a", "b", "0", "0"),
    WORDS("subscribe", "news"),
    WORDS("psubscribe", "n*"),
    WORDS("flushall"),
};

static struct verdict judge(const struct acl_user *u, const char *const *words) {
    struct slice argv[8];
    int argc = 0;
    for (; argc < 8 && words[argc]; argc++)
        argv[argc] = slice_of(words[argc]);
    const struct command_spec *spec = command_lookup(argv[0].ptr, argv[0].len);
    if (spec->sub_count) spec = command_lookup_sub(spec, argv[1].ptr, argv[1].len);
    return rights_check(u, spec, argv, argc, 0);
}

static void may_do_the_same(const struct acl_user *a, const struct acl_user *b) {
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        struct verdict one = judge(a, commands[i]), other = judge(b, commands[i]);
        must(one.denied == other.denied && one.at == other.at);
        must(!a->unrestricted || one.denied == DENIED_NOTHING);
    }
}

static void read_again(struct users *users) {
    struct buf text = {0}, second = {0}, errors = {0};
    struct users again = {0};
    users_describe(users, &text);
    must(users_parse(&again, buf_slice(&text), "written", false, &errors));
    users_inherit_all(users);
    users_inherit_all(&again);
    users_describe(&again, &second);
    must(text.len == second.len && again.count >= users->count);
    if (again.count > users->count) /* missing roles were added, and now take their places in the order */
        read_again(&again);
    else
        must(slice_eq(buf_slice(&text), buf_slice(&second)));
    for (size_t i = 0; i < users->count; i++)
        may_do_the_same(users->list[i], users_find(&again, slice_of(users->list[i]->name)));
    users_clear(&again);
    buf_deinit(&text);
    buf_deinit(&second);
    buf_deinit(&errors);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0) return 0;
    struct slice text = {(const char *)data + 1, size - 1};
    struct users users = {0};
    struct buf errors = {0};
    bool sound = true;
    if ((data[0] | 1) == ('f' | 1)) {
        sound = users_parse(&users, text, "file", data[0] & 1, &errors);
        must(sound || errors.len);
    } else {
        for (const char *at = text.ptr, *end = at + text.len; at < end;) {
            const char *stop = memchr(at, '\n', (size_t)(end - at));
            if (stop == NULL) stop = end;
            users_import(&users, (struct slice){at, (size_t)(stop - at)});
            at = stop + 1;
        }
    }
    if (sound) read_again(&users);
    users_clear(&users);
    buf_deinit(&errors);
    return 0;
}
