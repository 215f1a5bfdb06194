/* Overlapping pauses last until the later end, so the short one can be renewed and then extended. */
#include "ctl/upgrade/write_pause.h"
#include "common/metrics/info_text.h"
#include "ctl/core/wait.h"

#define SHORT_MS "2000"

bool write_pause_is_needed(const char *release) {
    return strncmp(release, "0.", 2) == 0 && release[2] >= '0' && release[2] <= '3' && release[3] == '.';
}

static bool pause_for(struct ctl_link *link, const char *ms) {
    return ctl_is_ok(link, ctl_command(link, "CLIENT", "PAUSE", ms, "WRITE", NULL));
}

bool write_pause_is_allowed(struct ctl_link *link) {
    return pause_for(link, "0");
}

/* A commit that ends during the snapshot loses nothing. But it advances the offset, so the next start would
 * report lost writes. */
bool write_pause_begin(struct ctl_link *link) {
    CTL_WAIT(w, link, CTL_WAIT_BRIEF_MS) {
        if (!pause_for(link, SHORT_MS)) return false;
        struct slice info = ctl_reply_bytes(ctl_command(link, "INFO", "cluster", NULL));
        if (info_text_int(info, "transaction_commit_records") == 0) break;
    }
    if (!link->up) return false;
    resp_client_send(&link->conn, NULL, NULL, "CLIENT", "PAUSE", WRITE_PAUSE_LONG_MS, "WRITE", NULL);
    return true;
}

void write_pause_end(struct ctl_link *link) {
    ctl_command(link, "CLIENT", "UNPAUSE", NULL);
}
