/* Friso chooses a word by the three words that could follow each other (MMSEG), and OpenCC simplifies
 * characters. Both see only valid Chinese characters, a few at a time. Friso would read its dictionary in one
 * step, so it is fed from here. Each line of that is word/synonyms, with an optional /frequency. */
#include "server/search/text/chinese.h"
#include "base/optional_libraries.h"
#include "common/base/num.h"
#include "common/base/unicode.h"
#include "server/search/library/library.h"
#include <stdio.h>
#include <stdlib.h>

#define DICTIONARY_PATH "/usr/share/friso/dict/UTF-8/lex-%s.lex"
#define CONVERSION_PATH "/usr/share/opencc/t2s.json"
#define FIRST_CHARACTER 0x4e00
#define LAST_CHARACTER  0x9fa5
#define CHARACTER_BYTES 3
#define WORD_BYTES_MAX  15
#define LINES_PER_STEP  64
#define BUCKETS         262139

static uint32_t character_at(struct slice text, size_t at) {
    return at < text.len ? unicode_next(&(struct slice){text.ptr + at, text.len - at}) : 0;
}

bool search_chinese_is_at(struct slice text, size_t at) {
    uint32_t character = character_at(text, at);
    return character >= FIRST_CHARACTER && character <= LAST_CHARACTER;
}

#if defined LIBRARY_FRISO && defined LIBRARY_OPENCC
#include <friso/friso.h>
#include <opencc/opencc.h>

#define FRISO_FUNCTIONS(X)                                                                                   \
    X(friso_init_config)                                                                                     \
    X(friso_new_task)                                                                                        \
    X(friso_dic_new)                                                                                         \
    X(friso_dic_add_with_fre)                                                                                \
    X(friso_set_text)                                                                                        \
    X(next_mmseg_token)                                                                                      \
    X(new_string_buffer_with_string)                                                                         \
    X(string_buffer_devote)
#define OPENCC_FUNCTIONS(X) X(opencc_open) X(opencc_convert_utf8_to_buffer)

static struct {
    FRISO_FUNCTIONS(SEARCH_LIBRARY_POINTER)
    OPENCC_FUNCTIONS(SEARCH_LIBRARY_POINTER)
} api;
static const struct search_symbol friso_symbols[] = {FRISO_FUNCTIONS(SEARCH_LIBRARY_SYMBOL){0}};
static const struct search_symbol opencc_symbols[] = {OPENCC_FUNCTIONS(SEARCH_LIBRARY_SYMBOL){0}};
static struct search_library friso = {"Chinese", LIBRARY_FRISO, "libfriso0", .symbols = friso_symbols};
static struct search_library opencc = {"Chinese", LIBRARY_OPENCC, "libopencc", .symbols = opencc_symbols};

static const char *const parts[] = {"main",   "admin", "chars", "cn-mz",  "cn-place", "company", "festival",
                                    "flname", "food",  "lang",  "nation", "net",      "org",     "touris"};
#define PART_COUNT (sizeof(parts) / sizeof(*parts))

static struct {
    friso_entry splitter;
    friso_config_entry config;
    friso_task_t task; /* NULL: nothing is opened yet */
    opencc_t converter;
    FILE *file; /* of the next part */
    size_t loaded_parts;
    /* In place of Friso's first buckets: it would rehash all words at once. */
    hash_entry_t buckets[BUCKETS], *first_buckets;
    char simplified[LAST_CHARACTER - FIRST_CHARACTER + 1][CHARACTER_BYTES]; /* zeros: not looked up yet */
} chinese;

/* --- loading --- */

static void open_part(void) {
    char path[sizeof(DICTIONARY_PATH) + 16];
    snprintf(path, sizeof(path), DICTIONARY_PATH, parts[chinese.loaded_parts]);
    chinese.file = fopen(path, "re");
    if (chinese.file == NULL) search_library_fail(&friso, "friso-dict", path);
}

static void begin_loading(void) {
    api.friso_init_config(&chinese.config);
    chinese.config.add_syn = false;
    chinese.task = api.friso_new_task();
    chinese.splitter.dic = api.friso_dic_new();
    friso_hash_t words = chinese.splitter.dic[__LEX_CJK_WORDS__];
    chinese.first_buckets = words->table;
    words->table = chinese.buckets;
    words->length = BUCKETS;
    words->threshold = UINT32_MAX;
    chinese.converter = api.opencc_open(CONVERSION_PATH);
    if ((intptr_t)chinese.converter == -1) search_library_fail(&opencc, "libopencc-data", CONVERSION_PATH);
    open_part();
}

static const char *library_error(void) {
    return search_library_load(&friso) ? friso.error : search_library_load(&opencc);
}

const char *search_chinese_error(void) {
    if (chinese.task == NULL && !library_error()) begin_loading();
    return library_error();
}

bool search_chinese_is_loaded(void) {
    return chinese.loaded_parts == PART_COUNT || friso.error[0] || opencc.error[0];
}

static void add_word(char *line) {
    size_t len = strcspn(line, "/\n");
    if (len > WORD_BYTES_MAX || !search_chinese_is_at((struct slice){line, len}, 0)) return;
    const char *frequency = line[len] ? strchr(line + len + 1, '/') : NULL;
    line[len] = 0;
    char *copy = api.string_buffer_devote(api.new_string_buffer_with_string(line)); /* Friso may free it */
    api.friso_dic_add_with_fre(chinese.splitter.dic, __LEX_CJK_WORDS__, copy, NULL,
                               frequency ? (uint_t)strtoul(frequency + 1, NULL, 10) : 0);
}

void search_chinese_load_step(void) {
    char line[1024];
    for (int i = 0; i < LINES_PER_STEP && !search_chinese_error() && !search_chinese_is_loaded(); i++) {
        if (fgets(line, sizeof(line), chinese.file)) {
            add_word(line);
            continue;
        }
        if (ferror(chinese.file)) search_library_fail(&friso, "friso-dict", "a file cannot be read");
        fclose(chinese.file);
        if (++chinese.loaded_parts < PART_COUNT) open_part();
    }
}

/* --- text --- */

/* Each character is converted alone, so that the result does not depend on its neighbours. */
void search_chinese_simplify(char *text, size_t len) {
    if (search_chinese_error()) return;
    for (size_t at = 0; at < len; at++) {
        if (!search_chinese_is_at((struct slice){text, len}, at)) continue;
        char *simple = chinese.simplified[character_at((struct slice){text, len}, at) - FIRST_CHARACTER];
        if (simple[0] == 0) {
            char in[CHARACTER_BYTES + 1] = {0}, out[64];
            memcpy(in, text + at, CHARACTER_BYTES);
            size_t bytes = api.opencc_convert_utf8_to_buffer(chinese.converter, in, CHARACTER_BYTES, out);
            bool fits = bytes == CHARACTER_BYTES && search_chinese_is_at((struct slice){out, bytes}, 0);
            memcpy(simple, fits ? out : in, CHARACTER_BYTES);
        }
        memcpy(text + at, simple, CHARACTER_BYTES);
        at += CHARACTER_BYTES - 1;
    }
}

size_t search_chinese_word_bytes(struct slice text) {
    while (!search_chinese_is_loaded())
        search_chinese_load_step();
    if (search_chinese_error()) return CHARACTER_BYTES;
    char window[3 * WORD_BYTES_MAX + 1] = {0};
    size_t len = 0;
    while (len + CHARACTER_BYTES < sizeof(window) && search_chinese_is_at(text, len))
        len += CHARACTER_BYTES;
    search_chinese_simplify(memcpy(window, text.ptr, len), len);
    api.friso_set_text(chinese.task, window);
    const friso_token_entry *word = api.next_mmseg_token(&chinese.splitter, &chinese.config, chinese.task);
    return (size_t)num_clamp(word && word->offset == 0 ? word->length : 0, CHARACTER_BYTES, (int64_t)len);
}

#else /* as after a failure to load */

#ifdef LIBRARY_FRISO
static struct search_library missing = {"Chinese", .package = "libopencc-dev"};
#else
static struct search_library missing = {"Chinese", .package = "libfriso-dev"};
#endif

const char *search_chinese_error(void) {
    return search_library_load(&missing);
}

bool search_chinese_is_loaded(void) {
    return true;
}

void search_chinese_load_step(void) {}

void search_chinese_simplify(char *text, size_t len) {}

size_t search_chinese_word_bytes(struct slice text) {
    return CHARACTER_BYTES;
}

#endif
