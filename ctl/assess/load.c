/* The load is the rate of commands times the mean cost of a command. That cost is the time that the source
 * has measured for its commands, plus Torc's cost of the network. The constants suit a slow machine. They are
 * rounded up from the table "How many shards" in docs/reference/performance.md. */
#include "ctl/assess/load.h"
#include "common/base/split.h"
#include <math.h>
#include <stdlib.h>

#define READ_US              10.0 /* one read from a client's connection, with its reply */
#define READ_BEHIND_PROXY_US 2.0  /* such a read behind the proxy, which combines many clients' requests */
#define BYTE_US              0.0007
#define COMMAND_US_GUESS     1.0  /* where the source hides commandstats */
#define UPTIME_S_MIN         60.0 /* a minimum, so that the burst that fills a new server counts less */

static double mean_command_us(struct slice commandstats) {
    double calls = 0, us = 0;
    for (struct slice name, value; info_text_next(&commandstats, &name, &value);) {
        if (!slice_take_prefix(&name, "cmdstat_")) continue;
        calls += (double)info_text_number(info_text_item(value, "calls"));
        us += (double)info_text_number(info_text_item(value, "usec"));
    }
    return calls > 0 ? us / calls : COMMAND_US_GUESS;
}

/* The times in commandstats include waits, and count the commands in a script or MULTI twice. So the source's
 * CPU time, which this returns, serves as an upper bound. */
static double cpu_us(const struct shard *sh) {
    char user[32], system[32];
    ctl_info_field(buf_slice(&sh->info), "used_cpu_user", user, sizeof(user));
    ctl_info_field(buf_slice(&sh->info), "used_cpu_sys", system, sizeof(system));
    return user[0] ? 1e6 * (strtod(user, NULL) + strtod(system, NULL)) : INFINITY;
}

void load_add(struct shard *sh, struct slice commandstats, struct assessment *a) {
    if (!info_text_has(buf_slice(&sh->info), "instantaneous_ops_per_sec")) return;
    double commands = fmax(1, (double)shard_number(sh, "total_commands_processed"));
    double uptime_s = fmax(UPTIME_S_MIN, (double)shard_number(sh, "uptime_in_seconds"));
    double rate = fmax((double)shard_number(sh, "instantaneous_ops_per_sec"), commands / uptime_s);
    double bytes =
        (double)(shard_number(sh, "total_net_input_bytes") + shard_number(sh, "total_net_output_bytes"));
    double reads = (double)shard_number(sh, "total_reads_processed");
    double reads_per_command = reads > 0 ? fmin(1, reads / commands) : 1; /* pipelines lower it */
    double command_us =
        fmin(mean_command_us(commandstats) + BYTE_US * bytes / commands, cpu_us(sh) / commands);
    double cores = fmin(1, rate * command_us / 1e6); /* the source runs its commands on one core */
    a->load.is_known = true;
    a->load.commands_per_second += rate;
    a->load.cores_alone += cores + rate * reads_per_command * READ_US / 1e6;
    a->load.cores_behind_proxy += cores + rate * reads_per_command * READ_BEHIND_PROXY_US / 1e6;
}
