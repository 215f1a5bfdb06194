/* `torc-ctl colocate`: turns automatic moves on or off. Neither loses data, so it does not ask. */
#include "common/base/num.h"
#include "common/record/colocation.h"
#include "ctl/commands/commands.h"

int ctl_colocate(struct ctl *c, int count, char **words) {
    char *lapse = NULL;
    uint64_t seconds;
    const struct ctl_option options[] = {{"--lapse", .value = &lapse}, {0}};
    if (!ctl_take_options(options, &count, words) || count != 1) return CTL_USAGE;
    bool on = strcmp(words[0], "on") == 0;
    if (!on && (strcmp(words[0], "off") != 0 || lapse)) return CTL_USAGE;
    if (lapse && (!num_parse_uint64(lapse, strlen(lapse), &seconds) || seconds < 5 ||
                  seconds > COLOCATION_LAPSE_MAX_S)) {
        ctl_fail("--lapse", "it takes 5 to 2592000 seconds");
        return CTL_USAGE;
    }
    const struct buf *reply = ctl_command(&c->link, "SENTINEL", "COLOCATE", words[0], lapse, NULL);
    if (ctl_is_error(reply, ERROR_UNKNOWN_SUBCOMMAND))
        return ctl_fail("colocate", "the sentinel runs a release without automatic moves; upgrade it first");
    if (!ctl_is_ok(&c->link, reply)) return ctl_fail("colocate", c->link.why);
    return ctl_done(c, on ? "Slots that are used together now move to one shard by themselves."
                          : "No slot moves by itself. Those that have moved stay where they are.");
}
