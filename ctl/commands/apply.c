/* `torc-ctl apply` and `describe`: their flags, and the other commands as steps. ctl/apply does the work. */
#include "ctl/apply/apply.h"
#include "common/base/panic.h"
#include "ctl/apply/describe.h"
#include "ctl/commands/commands.h"
#include "ctl/core/colocation_pause.h"

static int run_command(struct ctl *c, int count, char **words) {
    const struct ctl_command *command = ctl_commands;
    while (command->name && strcmp(command->name, words[0]) != 0)
        command++;
    must(command->name != NULL);
    if (command->flags & CTL_PAUSES_MOVES) ctl_pause_colocation(c);
    int code = command->run(c, count - 1, words + 1);
    ctl_resume_colocation(c);
    return code;
}

int ctl_apply(struct ctl *c, int count, char **words) {
    struct apply_options o = {.run_command = run_command};
    const struct ctl_option options[] = {{"--shrink", .flag = &o.shrink},
                                         {"--revert", .flag = &o.revert},
                                         {"--force", .flag = &o.force},
                                         {"--no-local", .flag = &o.no_local},
                                         {0}};
    return ctl_take_options(options, &count, words) && count == 0 ? apply_file(c, &o) : CTL_USAGE;
}

int ctl_describe(struct ctl *c, int count, char **words) {
    char *proxies = NULL;
    const struct ctl_option options[] = {{"--proxies", .value = &proxies}, {0}};
    if (!ctl_take_options(options, &count, words) || count || (proxies && !ctl_is_list(proxies)))
        return CTL_USAGE;
    return describe_run(c, proxies);
}
