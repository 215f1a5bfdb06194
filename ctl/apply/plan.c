/* The list of steps, and running other commands of torc-ctl as steps. */
#include "ctl/apply/plan.h"
#include "common/base/mem.h"

void plan_clear(struct apply *a) {
    for (unsigned i = 0; i < a->step_count; i++) {
        buf_deinit(&a->steps[i].text);
        texts_clear(&a->steps[i].words);
    }
    mem_free(a->steps);
    a->steps = NULL;
    a->step_count = 0;
    texts_clear(&a->obstacles);
    texts_clear(&a->needs_up);
    texts_clear(&a->notices);
    texts_clear(&a->users);
    texts_clear(&a->fixed_names);
    texts_clear(&a->downtime);
    a->has_keys = a->has_lost_keys = a->has_silent_member = false;
    texts_clear(&a->machines_without_up);
}

struct step *plan_add(struct apply *a, enum stage stage, bool (*run)(struct apply *, const struct step *),
                      const char *format, ...) {
    unsigned at = a->step_count;
    a->steps = mem_realloc(a->steps, ++a->step_count * sizeof(*a->steps));
    for (; at > 0 && a->steps[at - 1].stage > stage; at--)
        a->steps[at] = a->steps[at - 1];
    struct step *step = &a->steps[at];
    *step = (struct step){.stage = stage, .run = run};
    va_list args;
    va_start(args, format);
    buf_vprintf(&step->text, format, args);
    va_end(args);
    (void)buf_cstr(&step->text);
    return step;
}

void words_add(struct texts *words, ...) {
    va_list args;
    va_start(args, words);
    for (const char *word; (word = va_arg(args, const char *));)
        texts_add(words, slice_of(word), 0);
    va_end(args);
}

void plan_note(struct texts *list, const char *format, ...) {
    struct buf text = {0};
    va_list args;
    va_start(args, format);
    buf_vprintf(&text, format, args);
    va_end(args);
    if (texts_find(list, buf_slice(&text)) == NULL) texts_add(list, buf_slice(&text), 0);
    buf_deinit(&text);
}

void plan_await_up(struct apply *a, const char *format, ...) {
    struct buf text = {0};
    va_list args;
    va_start(args, format);
    buf_vprintf(&text, format, args);
    va_end(args);
    plan_note(&a->obstacles, "%s", buf_cstr(&text));
    plan_note(&a->needs_up, "%s", buf_cstr(&text));
    buf_deinit(&text);
}

void plan_print_list(const struct texts *items, struct buf *out) {
    for (size_t i = 0; i < items->count; i++)
        buf_printf(out, "%s%s", i == 0 ? "" : i + 1 == items->count ? " and " : ", ", items->items[i].bytes);
}

/* A command may reorder and cut its words, so it gets copies. */
bool apply_command(struct apply *a, const struct texts *words) {
    struct texts copies = {0};
    char **argv = mem_alloc(words->count * sizeof(*argv));
    texts_copy(&copies, words);
    for (size_t i = 0; i < copies.count; i++)
        argv[i] = copies.items[i].bytes;
    int code = a->options.run_command(a->c, (int)copies.count, argv);
    a->c->error[0] = '\0'; /* the command has printed it */
    mem_free(argv);
    texts_clear(&copies);
    return code == 0;
}

bool step_run_command(struct apply *a, const struct step *step) {
    return apply_command(a, &step->words);
}
