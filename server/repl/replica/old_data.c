/* See old_data.h. */
#include "server/repl/replica/old_data.h"

/* The primary would end a sync that is not read, and the drop would be in vain. A sync is not postponed twice
 * in a row, because saves that fail follow each other closely. */
static enum old_data wait_for_save(enum old_data state, const struct old_data_facts *f) {
    return f->save_is_slow && !f->has_arrived && !f->is_repeat ? OLD_DATA_POSTPONED : state;
}

static enum old_data after_save(const struct old_data_facts *f) {
    if (f->files_are_current) return OLD_DATA_IN_FILES;
    return f->shortage == SHORTAGE_MAXDISK && f->may_overflow ? OLD_DATA_OVERFLOWING : OLD_DATA_GONE;
}

enum old_data old_data_step(enum old_data state, const struct old_data_facts *f) {
    switch (state) {
    case OLD_DATA_SERVED:
        if (!f->is_syncing || f->shortage == SHORTAGE_NONE) return state;
        return f->shortage == SHORTAGE_BY_OPTION ? OLD_DATA_AWAITS_SAVE : OLD_DATA_AWAITS_NEW;
    case OLD_DATA_AWAITS_NEW: return f->has_arrived || f->spool_is_full ? OLD_DATA_AWAITS_SAVE : state;
    case OLD_DATA_AWAITS_SAVE: return f->is_saving ? wait_for_save(state, f) : OLD_DATA_SAVING;
    case OLD_DATA_SAVING: return f->is_saving ? wait_for_save(state, f) : after_save(f);
    case OLD_DATA_POSTPONED: return f->is_saving ? state : OLD_DATA_AWAITS_RETRY;
    case OLD_DATA_AWAITS_RETRY: return f->is_syncing ? OLD_DATA_SERVED : state;
    case OLD_DATA_OVERFLOWING: return f->shortage == SHORTAGE_MEMORY ? OLD_DATA_AWAITS_NEW : state;
    case OLD_DATA_IN_FILES: return f->is_syncing || f->is_freeing ? state : OLD_DATA_RELOADING;
    case OLD_DATA_RELOADING: return f->is_loading ? state : OLD_DATA_SERVED;
    case OLD_DATA_GONE: break;
    }
    return state;
}

enum old_data old_data_interrupt(enum old_data state) {
    return old_data_is_dropped(state) || state == OLD_DATA_POSTPONED ? state : OLD_DATA_SERVED;
}
