/* HOTKEYS: between START and STOP, the keys that take the most CPU time and network bytes. MEMORY HOTKEYS
 * (key_sampler.h) is always on, but counts only uses. */
#ifndef TORC_OBSERVE_HOTKEYS_SESSION_H
#define TORC_OBSERVE_HOTKEYS_SESSION_H

#include "common/io/io.h"
#include "server/exec/exec.h"

struct hotkeys_session;

struct hotkeys {
    struct io *io; /* borrowed, as is exec */
    struct exec *exec;
    struct hotkeys_session *session; /* owned: the running or the last one; NULL: none */
};

void hotkeys_start(struct hotkeys *h, struct io *io, struct exec *x);
void hotkeys_deinit(struct hotkeys *h);

/* HOTKEYS. Module: the struct hotkeys. */
extern const struct command_binding hotkeys_bindings[];

#endif
