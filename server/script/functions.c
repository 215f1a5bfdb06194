/* Loading, replacing and deleting libraries (see functions.h).
 *
 * A new library is built separately: the functions it registers are attached to it, and it joins the set only
 * if all of it is valid. While it loads, its code sees different globals (only `redis`, without commands)
 * than its functions see later, so its environment is switched between two tables. */
#include "server/script/functions.h"
#include "common/base/mem.h"
#include "server/script/first_line.h"
#include "server/script/function_dump.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/failure.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/source.h"
#include "server/script/run/lib_redis.h"
#include <ctype.h>

/* --- names --- */

/* Function names are case-insensitive; library names are not. */
static void lower(struct slice name, struct buf *out) {
    buf_clear(out);
    for (size_t i = 0; i < name.len; i++)
        buf_append_char(out, (char)tolower((unsigned char)name.ptr[i]));
}

static void *find_named(const struct map *map, struct slice name) {
    struct buf key = {0};
    lower(name, &key);
    void *found = map_get(map, buf_slice(&key));
    buf_deinit(&key);
    return found;
}

static void put_named(struct map *map, struct slice name, void *value) {
    struct buf key = {0};
    lower(name, &key);
    map_put(map, buf_slice(&key), value);
    buf_deinit(&key);
}

static void remove_named(struct map *map, struct slice name) {
    struct buf key = {0};
    lower(name, &key);
    map_remove(map, buf_slice(&key));
    buf_deinit(&key);
}

/* --- libraries --- */

static size_t bytes_of(const struct library *l) {
    return mem_good_size(sizeof(*l)) + mem_good_size(l->text.len + 1) +
           l->function_count * mem_good_size(sizeof(struct function));
}

static void free_library(struct functions *f, struct library *l) {
    LIST_EACH(struct function, fn, &l->functions, link) {
        if (f->vm) luaL_unref(f->vm->L, LUA_REGISTRYINDEX, fn->reference);
        mem_free(fn->name);
        mem_free(fn->description);
        mem_free_sized(fn, sizeof(*fn));
    }
    mem_free(l->name);
    mem_free((char *)l->text.ptr);
    mem_free_sized(l, sizeof(*l));
}

static void take_out(struct function_set *set, struct library *l) {
    map_remove(&set->libraries, slice_of(l->name));
    LIST_FOR(at, next, &l->functions)
    remove_named(&set->functions, slice_of(LIST_OWNER(at, struct function, link)->name));
    set->bytes -= bytes_of(l);
}

static void put_in(struct function_set *set, struct library *l) {
    map_put(&set->libraries, slice_of(l->name), l);
    LIST_EACH(struct function, fn, &l->functions, link) {
        put_named(&set->functions, slice_of(fn->name), fn);
    }
    set->bytes += bytes_of(l);
}

/* Whether none of the library's function names is taken, other than by the library that it replaces. */
static bool names_are_free(const struct function_set *set, const struct library *l,
                           const struct library *replaced, struct buf *error) {
    LIST_FOR(at, next, &l->functions) {
        const struct function *other =
            find_named(&set->functions, slice_of(LIST_OWNER(at, struct function, link)->name));
        if (other == NULL || other->library == replaced) continue;
        buf_printf(error, "Function %s already exists", other->name);
        return false;
    }
    return true;
}

/* --- sets --- */

static void set_init(struct function_set *set, uint64_t seed) {
    *set = (struct function_set){0};
    map_init(&set->libraries, seed);
    map_init(&set->functions, seed);
}

static void set_clear(struct functions *f, struct function_set *set) {
    struct slice name;
    void *library;
    for (size_t cursor = 0; map_next(&set->libraries, &cursor, &name, &library);)
        free_library(f, library);
    map_deinit(&set->libraries);
    map_deinit(&set->functions);
    set_init(set, set->libraries.seed);
}

/* Copies the library texts to the data set, from where they are saved and replicated. */
static void publish(struct functions *f) {
    struct slice name;
    void *library;
    libraries_clear(f->texts);
    for (size_t cursor = 0; map_next(&f->set.libraries, &cursor, &name, &library);)
        libraries_add(f->texts, ((const struct library *)library)->text);
    f->seen = f->texts->generation;
}

/* Like publish, after one library was added, replaced or deleted and `texts` was changed in the same way. The
 * counts differ only if the data holds a library that failed to load, which is then dropped. */
static void publish_change(struct functions *f) {
    if (f->texts->count != f->set.libraries.count) publish(f);
    f->seen = f->texts->generation;
}

/* --- the VM --- */

/* Registry keys: the environment of libraries, its metatable, and the globals during loading. */
static const char environment_key, meta_key, load_key;

static int register_function(lua_State *L);

static void push_from_registry(lua_State *L, const char *key) {
    lua_pushlightuserdata(L, (void *)key);
    lua_rawget(L, LUA_REGISTRYINDEX);
}

static void store_in_registry(lua_State *L, const char *key) {
    lua_pushlightuserdata(L, (void *)key);
    lua_insert(L, -2);
    lua_rawset(L, LUA_REGISTRYINDEX);
}

static int open_functions(lua_State *L) {
    libraries_open(L);
    lib_redis_open(L, LIB_REDIS_FUNCTION);
    libraries_add_global(L, "redis");
    libraries_push_globals(L);
    libraries_alias_server(L);
    lua_pop(L, 1);

    lua_newtable(L); /* globals while a library is loaded */
    lib_redis_open(L, LIB_REDIS_LOAD);
    lua_pushcfunction(L, register_function);
    lua_setfield(L, -2, "register_function");
    libraries_forbid_missing(L);
    frozen_make(L);
    lua_setfield(L, -2, "redis");
    libraries_alias_server(L);
    libraries_forbid_missing(L);
    store_in_registry(L, &load_key);

    lua_newtable(L); /* the environment: a read-only view whose target can be switched */
    frozen_make(L);
    lua_getmetatable(L, -1);
    store_in_registry(L, &meta_key);
    store_in_registry(L, &environment_key);
    return runner_push_slots(L);
}

/* Switches the environment of libraries to the globals for loading, or to those for running. */
static void select_globals(lua_State *L, bool loading) {
    push_from_registry(L, &meta_key);
    if (loading)
        push_from_registry(L, &load_key);
    else
        libraries_push_globals(L);
    lua_setfield(L, -2, "__index");
    lua_pop(L, 1);
}

static struct vm *vm_for(struct functions *f) {
    if (f->vm == NULL) f->vm = runner_create_vm(f->runner, open_functions);
    if (f->vm) f->vm->extra = f;
    return f->vm;
}

/* --- redis.register_function --- */

#define REGISTER "redis.register_function"

/* Each parameter has a fixed place on the stack. Positional arguments are there already, and a table of named
 * ones is spread over these places. */
enum { AT_NAME = 1, AT_CALLBACK, AT_DESCRIPTION, AT_FLAGS, AT_TABLE };

static const struct {
    const char *key;
    int type;
    const char *if_mistyped;
    const char *if_missing[2]; /* in a call with one argument, and with two; NULL: it is optional */
} parameters[AT_TABLE] = {
    [AT_NAME] = {"function_name",
                 LUA_TSTRING,
                 "function_name argument given to " REGISTER " must be a string",
                 {REGISTER " must get a function name argument",
                  "first argument to " REGISTER " must be a string"}},
    [AT_CALLBACK] = {"callback",
                     LUA_TFUNCTION,
                     "callback argument given to " REGISTER " must be a function",
                     {REGISTER " must get a callback argument",
                      "second argument to " REGISTER " must be a function"}},
    [AT_DESCRIPTION] = {"description", LUA_TSTRING,
                        .if_mistyped = "description argument given to " REGISTER " must be a string"},
    [AT_FLAGS] = {"flags", LUA_TTABLE,
                  .if_mistyped =
                      "flags argument to " REGISTER " must be a table representing function flags"},
};

static void require(lua_State *L, bool is_met, const char *error) {
    if (!is_met) vm_error(L, error);
}

/* Empty for a value that is no string. */
static struct slice string_at(lua_State *L, int index) {
    struct slice text = SLICE("");
    if (lua_type(L, index) == LUA_TSTRING) text.ptr = lua_tolstring(L, index, &text.len);
    return text;
}

/* Moves the value on top of the stack to the place of the key below it. A list of flags becomes a number. */
static void move_to_place(lua_State *L) {
    int at = AT_NAME;
    while (strcasecmp(string_at(L, -2).ptr, parameters[at].key) != 0)
        require(L, ++at < AT_TABLE,
                lua_type(L, -2) == LUA_TSTRING ? "unknown argument given to " REGISTER
                                               : "named argument key given to " REGISTER " is not a string");
    require(L, lua_type(L, -1) == parameters[at].type, parameters[at].if_mistyped);
    lua_replace(L, at);
    if (at != AT_FLAGS) return;
    uint32_t flags = 0;
    for (int i = 1; lua_rawgeti(L, at, i), !lua_isnil(L, -1); i++) {
        uint32_t flag = script_flag_named(string_at(L, -1));
        require(L, flag != 0, "unknown flag given");
        flags |= flag;
        lua_pop(L, 1);
        vm_tick(L);
    }
    lua_pop(L, 1);
    lua_pushinteger(L, flags);
    lua_replace(L, at);
}

static int register_function(lua_State *L) {
    struct functions *f = vm_of(L)->extra;
    int given = lua_gettop(L);
    require(L, f->loading != NULL, REGISTER " can only be called on FUNCTION LOAD command");
    if (given == 1) {
        require(L, lua_istable(L, 1),
                "calling " REGISTER
                " with a single argument is only applicable to Lua table (representing named arguments).");
        while (lua_gettop(L) < AT_TABLE) {
            lua_pushnil(L);
            lua_insert(L, 1);
        }
        for (lua_pushnil(L); lua_next(L, AT_TABLE);)
            move_to_place(L);
    } else if (given != 2) {
        return vm_error(L, "wrong number of arguments to " REGISTER);
    }
    for (int at = AT_NAME; at <= AT_CALLBACK; at++)
        require(L, lua_type(L, at) == parameters[at].type, parameters[at].if_missing[given - 1]);
    struct slice name = string_at(L, AT_NAME);
    require(L, script_is_name(name), ERR_NAME);
    require(L, !find_named(&f->registered, name), "Function already exists in the library");

    lua_pushvalue(L, AT_CALLBACK);
    int reference = luaL_ref(L, LUA_REGISTRYINDEX); /* the last step that can raise an error */
    const char *description = lua_tostring(L, AT_DESCRIPTION);
    struct function *fn = mem_alloc(sizeof(*fn));
    *fn = (struct function){.library = f->loading,
                            .name = mem_strndup(name.ptr, name.len),
                            .description = description ? mem_strdup(description) : NULL,
                            .flags = (uint32_t)lua_tointeger(L, AT_FLAGS),
                            .reference = reference};
    list_init(&fn->link);
    list_append(&f->loading->functions, &fn->link);
    f->loading->function_count++;
    put_named(&f->registered, name, fn);
    return 0;
}

/* --- compiling a library --- */

static int load_chunk(lua_State *L) {
    const struct slice *code = lua_touserdata(L, 1);
    select_globals(L, true);
    if (source_load(L, *code, "@user_function", true) != 0) return lua_error(L);
    push_from_registry(L, &environment_key);
    lua_setfenv(L, -2);
    return 1;
}

static int end_loading(lua_State *L) {
    select_globals(L, false);
    return 0;
}

/* Appends the error on top of the stack, which is a string or {err = "ERR text"}. */
static void append_error(lua_State *L, struct buf *error) {
    const char *text = failure_message(L);
    if (text == NULL) text = "?";
    buf_append_str(error, strncmp(text, "ERR ", 4) == 0 ? text + 4 : text);
}

/* Runs the library's code. On failure returns NULL and appends the reason to *error. */
static struct library *compile_library(struct functions *f, struct slice text, struct call *call,
                                       struct buf *error) {
    struct buf name = {0};
    size_t first_line;
    struct library *l = NULL;
    struct vm *vm = NULL;
    if (first_line_of_library(text, &name, &first_line, error) && (vm = vm_for(f)) == NULL)
        buf_append_str(error, "not enough memory");
    if (vm) {
        lua_State *L = vm->L;
        struct slice code = {text.ptr + first_line, text.len - first_line};
        l = mem_zalloc(sizeof(*l));
        list_init(&l->functions);
        l->name = mem_strndup(name.ptr, name.len);
        l->text = (struct slice){mem_strndup(text.ptr, text.len), text.len};
        f->loading = l;
        map_init(&f->registered, f->set.functions.seed);
        lua_pushcfunction(L, load_chunk);
        lua_pushlightuserdata(L, &code);
        if (lua_pcall(L, 1, 1, 0) != 0) {
            buf_append_str(error, "Error compiling function: ");
            append_error(L, error);
        } else if (!run_library(f->runner, vm, call)) {
            buf_append_str(error, "Error registering functions: ERR ");
            append_error(L, error);
        } else if (l->function_count == 0) {
            buf_append_str(error, "No functions registered");
        }
        f->loading = NULL;
        map_deinit(&f->registered);
        lua_settop(L, VM_SLOTS);
        lua_cpcall(L, end_loading, NULL);
        runner_note_load(f->runner, vm);
        lua_settop(L, VM_SLOTS);
        if (error->len) {
            free_library(f, l);
            l = NULL;
        }
    }
    buf_deinit(&name);
    return l;
}

/* --- libraries that were loaded with the data --- */

static void recompile_all(struct functions *f) {
    f->seen = f->texts->generation;
    set_clear(f, &f->set);
    for (size_t i = 0; i < f->texts->count; i++) {
        struct buf error = {0};
        struct library *l = compile_library(f, f->texts->list[i], NULL, &error);
        if (l && names_are_free(&f->set, l, NULL, &error)) {
            put_in(&f->set, l);
        } else {
            if (l) free_library(f, l);
            log_warning(f->runner->parts.log, "A function library from the loaded data failed to load: %s",
                        buf_cstr(&error));
        }
        buf_deinit(&error);
    }
}

struct function_set *functions_current(struct functions *f) {
    if (unlikely(f->seen != f->texts->generation)) recompile_all(f);
    return &f->set;
}

/* --- changes --- */

struct function *functions_find(struct functions *f, struct slice name) {
    return find_named(&functions_current(f)->functions, name);
}

bool functions_load(struct functions *f, struct slice text, bool replace, struct call *call,
                    struct slice *name, struct buf *error) {
    struct function_set *set = functions_current(f);
    struct buf own_name = {0};
    size_t len;
    struct library *before = NULL, *l = NULL;
    if (first_line_of_library(text, &own_name, &len, error)) {
        before = map_get(&set->libraries, buf_slice(&own_name));
        if (before && !replace)
            buf_printf(error, "Library '%s' already exists", buf_cstr(&own_name));
        else
            l = compile_library(f, text, call, error);
    }
    buf_deinit(&own_name);
    if (l == NULL) return false;
    if (!names_are_free(set, l, before, error)) {
        free_library(f, l);
        return false;
    }
    if (before) {
        libraries_remove(f->texts, before->text);
        take_out(set, before);
        free_library(f, before);
    }
    put_in(set, l);
    libraries_add(f->texts, l->text);
    publish_change(f);
    *name = slice_of(l->name);
    return true;
}

bool functions_delete(struct functions *f, struct slice name) {
    struct function_set *set = functions_current(f);
    struct library *l = map_get(&set->libraries, name);
    if (l == NULL) return false;
    libraries_remove(f->texts, l->text);
    take_out(set, l);
    free_library(f, l);
    publish_change(f);
    return true;
}

void functions_flush(struct functions *f) {
    runner_destroy_vm(f->runner, &f->vm);
    set_clear(f, &f->set);
    publish(f);
}

/* Merges `fresh` into the current set. All conflicts are checked first, so a failure changes nothing. */
static bool merge(struct functions *f, struct function_set *fresh, enum functions_policy policy,
                  struct buf *error) {
    struct function_set *set = &f->set;
    struct slice name;
    void *value;
    for (size_t cursor = 0; map_next(&fresh->libraries, &cursor, &name, &value);) {
        const struct library *l = value, *before = map_get(&set->libraries, name);
        if (before && policy == FUNCTIONS_APPEND) {
            buf_printf(error, "Library %s already exists", l->name);
            return false;
        }
        LIST_FOR(at, next, &l->functions) {
            const struct function *fn = LIST_OWNER(at, struct function, link),
                                  *other = find_named(&set->functions, slice_of(fn->name));
            if (other == NULL || map_get(&fresh->libraries, slice_of(other->library->name))) continue;
            buf_printf(error, "Function %s already exists", fn->name);
            return false;
        }
    }
    for (size_t cursor = 0; map_next(&fresh->libraries, &cursor, &name, &value);) {
        struct library *before = map_get(&set->libraries, name);
        if (before == NULL) continue;
        take_out(set, before);
        free_library(f, before);
    }
    for (size_t cursor = 0; map_next(&fresh->libraries, &cursor, &name, &value);)
        put_in(set, value);
    map_deinit(&fresh->libraries);
    map_deinit(&fresh->functions);
    return true;
}

bool functions_restore(struct functions *f, struct slice payload, enum functions_policy policy,
                       struct call *call, struct buf *error) {
    struct libraries texts = {0};
    struct function_set fresh;
    functions_current(f);
    set_init(&fresh, f->set.libraries.seed);
    if (!function_dump_read(payload, &texts, error)) {
        libraries_clear(&texts);
        return false;
    }
    for (size_t i = 0; i < texts.count && error->len == 0; i++) {
        struct library *l = compile_library(f, texts.list[i], call, error);
        if (l && map_get(&fresh.libraries, slice_of(l->name)))
            buf_printf(error, "Library %s already exists", l->name);
        if (l && error->len == 0 && names_are_free(&fresh, l, NULL, error))
            put_in(&fresh, l);
        else if (l)
            free_library(f, l);
    }
    libraries_clear(&texts);
    if (error->len == 0) {
        if (policy == FUNCTIONS_FLUSH) set_clear(f, &f->set);
        if (merge(f, &fresh, policy, error)) {
            publish(f);
            return true;
        }
    }
    set_clear(f, &fresh);
    return false;
}

/* --- init and deinit --- */

void functions_init(struct functions *f, struct runner *runner, struct libraries *texts) {
    *f = (struct functions){.runner = runner, .texts = texts, .seen = texts->generation};
    set_init(&f->set, rng_next(&runner->parts.keyspace->rng));
}

void functions_deinit(struct functions *f) {
    if (f->runner == NULL) return;
    runner_destroy_vm(f->runner, &f->vm);
    set_clear(f, &f->set);
}

uint64_t functions_command_flags(struct functions *f, const struct call *call) {
    const struct function *fn = functions_find(f, call->argv[1]);
    return fn ? script_command_flags(call->spec->flags, fn->flags) : call->spec->flags;
}
