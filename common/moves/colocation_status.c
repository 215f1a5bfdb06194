/* A set's obstacle is shown only while its slots are apart. */
#include "common/moves/colocation_status.h"

/* NULL if the slots are apart. */
static const char *group_of(const struct record *r, const struct colocation_set *set) {
    uint16_t owner = colocation_owner(&set->slots, r->owner);
    return owner == SLOT_MAP_NONE ? NULL : r->groups[owner].name;
}

static const char *why_apart(const struct colocation_set *set) {
    return set->obstacle ? colocation_obstacle_text(set->obstacle) : "the move has yet to end";
}

void colocation_status_print(const struct record *r, struct buf *out) {
    if (r->colocation.set_count) buf_append_str(out, "slots that are used together:\n");
    COLOCATION_FOR(set, &r->colocation) {
        const char *group = group_of(r, set);
        buf_append_str(out, "  ");
        slot_list_print(&set->slots, out);
        buf_printf(out, "  %s  %s\n", group ? group : "apart", colocation_reason_text(set->reason));
        if (group == NULL) buf_printf(out, "    %s\n", why_apart(set));
    }
}

void colocation_status_json(const struct record *r, struct json *j) {
    COLOCATION_FOR(set, &r->colocation) {
        const char *group = group_of(r, set);
        json_open(j, NULL, '{');
        json_open(j, "slots", '[');
        SLOT_LIST_FOR(slot, &set->slots) {
            json_int(j, NULL, *slot);
        }
        json_close(j, ']');
        json_string(j, "reason", colocation_reason_name(set->reason));
        json_string(j, "text", colocation_reason_text(set->reason));
        json_null(j, group ? "obstacle" : "group");
        json_string(j, group ? "group" : "obstacle", group ? group : why_apart(set));
        json_close(j, '}');
    }
}
