/* Passwords of commands are known to all programs (common/commands/secrets.h), those of options to the
 * configuration. */
#include "server/observe/trace/redact.h"
#include "commands/command_ids.h"
#include "common/commands/secrets.h"

struct redaction redaction_of(struct conf *conf, const struct call *call) {
    struct secrets s = command_secrets(call->spec, call->argv, call->argc);
    return (struct redaction){s.first, s.end, call->spec->id == CMD_CONFIG_SET ? conf : NULL};
}

bool redaction_hides(const struct redaction *r, const struct call *call, int arg) {
    if (arg >= r->first && arg < r->end) return true;
    return r->conf && arg >= 3 && arg % 2 == 1 && conf_is_sensitive(r->conf, call->argv[arg - 1]);
}
