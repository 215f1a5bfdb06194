/* The table of commands, in their order within each topic of --help. */
#include "ctl/commands/commands.h"

const char *const ctl_topics[CTL_TOPICS] = {
    [CTL_TOPIC_RUN] = "Run a deployment",
    [CTL_TOPIC_INSPECT] = "Inspect it",
    [CTL_TOPIC_DATA] = "Move data in and out",
    [CTL_TOPIC_PLACE] = "Place keys and primaries",
    [CTL_TOPIC_REPAIR] = "Handle failures",
    [CTL_TOPIC_SITES] = "Use several sites",
    [CTL_TOPIC_BY_HAND] = "Manage servers without a deployment file",
};

const struct ctl_command ctl_commands[] = {
    {"up", CTL_TOPIC_RUN, ctl_up, 0, -1, CTL_OPENS_FILE | CTL_HAS_DRY_RUN,
     "up\tstart this machine's part of the deployment file; without one, a shard per two cores\n"
     "  [--foreground | --detach]\trun the processes as children, even under systemd; or in the background\n"
     "  [--timeout seconds]\tfail unless clients are served and its servers are ready by then\n"
     "  [--new]\tcreate it although it has existed, after all its data was lost\n"
     "  [--reset-passwords]\tuse the password files, even if the passwords were changed since\n"
     "  [--folder path] [--port number]\twithout a file; also --shards, --replicas and --password-file\n"},
    {"down", CTL_TOPIC_RUN, ctl_down, 0, 2, CTL_NEEDS_FILE,
     "down\tstop this machine's processes; their data stays\n"
     "  [--all]\tstop those of all machines, at one point\n"
     "  [--force]\tdo not wait until replicas can take over from its primaries\n"},
    {"apply", CTL_TOPIC_RUN, ctl_apply, 0, -1, CTL_NEEDS_FILE | CTL_HAS_DRY_RUN | CTL_NEEDS_PROXIES,
     "apply\tshow how the deployment differs from its file, and change it\n"
     "  [--shrink]\twith --yes, also put data at risk or protect it less\n"
     "  [--revert]\tthe same, unless history is lost, even if a later version of the file was applied\n"
     "  [--force]\trestart shards that have no replica to spare, if an option needs it\n"
     "  [--force]\talso: remove a password that local proxies still use\n"
     "  [--no-local]\tstart and stop nothing on this machine\n"},
    {"attach", CTL_TOPIC_RUN, ctl_attach, 0, -1, CTL_OPENS_FILE | CTL_HAS_DRY_RUN,
     "attach host[:port] …\tgive an application's machine its own proxy; the hosts have the sentinels\n"
     "attach\tapply changed passwords, certificates or a new release, without closing a client\n"
     "  [--port number] [--bind address]\twhere the proxy listens; the default is 127.0.0.1:6379\n"
     "  [--socket path]\ta Unix socket instead\n"
     "  [--password-file file]\ta copy of the deployment's; for TLS, add --tls, --cacert, --cert and --key\n"
     "  [--sentinel-password-file file]\tif the deployment file has that key\n"
     "  [--proxy-password-file file]\tlikewise\n"
     "  [--site name] [--config file]\tthis machine's site; further lines as in proxy.conf\n"
     "  [--foreground] [--folder path]\trun the proxy as a child, even under systemd; the folder for that\n"},
    {"detach", CTL_TOPIC_RUN, ctl_detach, 0, 2, CTL_OPENS_FILE | CTL_HAS_DRY_RUN,
     "detach [--folder path]\tstop and remove the proxy that attach has set up\n"},
    {"describe", CTL_TOPIC_BY_HAND, ctl_describe, 0, 2, CTL_NEEDS_SENTINEL,
     "describe [--proxies host:port,…]\tprint a deployment file for a deployment that was set up by hand\n"},
    {"status", CTL_TOPIC_INSPECT, ctl_status, 0, 0, CTL_HAS_SERVER,
     "status\tshow the servers, their roles, and any problems\n"},
    {"check", CTL_TOPIC_INSPECT, ctl_check, 0, 1, CTL_HAS_SERVER,
     "check [--ignore-placement]\tlike status, but exit with 1 if there is a problem\n"},
    {"top", CTL_TOPIC_INSPECT, ctl_top, 0, 2, CTL_HAS_SERVER,
     "top [--count number]\tshow traffic, servers, hot keys and problems as they change\n"},
    {"create", CTL_TOPIC_BY_HAND, ctl_create, 0, -1, CTL_HAS_DRY_RUN,
     "create group=primary[,replica…] …\tcreate a deployment from running servers; the groups split the "
     "slots\n"},
    {"add", CTL_TOPIC_BY_HAND, ctl_add, 2, 2, CTL_NEEDS_SENTINEL | CTL_HAS_DRY_RUN | CTL_TESTS_PROXIES,
     "add group host:port\tmake a server a replica of the group; its data is discarded\n"},
    {"remove", CTL_TOPIC_BY_HAND, ctl_remove, 1, 2, CTL_NEEDS_SENTINEL | CTL_HAS_DRY_RUN | CTL_TESTS_PROXIES,
     "remove group [host:port]\tstop managing a replica or the whole group; servers keep running\n"},
    {"failover", CTL_TOPIC_REPAIR, ctl_failover, 1, 2, CTL_NEEDS_SENTINEL | CTL_TESTS_PROXIES,
     "failover group\tpromote a replica without losing writes\n"
     "failover group --force\tpromote even if acknowledged writes may be lost\n"},
    {"reclaim", CTL_TOPIC_REPAIR, ctl_reclaim, 0, 1, CTL_HAS_SERVER,
     "reclaim\tmake room on this machine's full disk, by writing the servers' files anew\n"
     "  [--force]\tif nothing else fits, delete a server's only copy on disk first\n"},
    {"spread", CTL_TOPIC_PLACE, ctl_spread, 0, 0,
     CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_HAS_DRY_RUN | CTL_TESTS_PROXIES,
     "spread\teven out the primaries over the machines, with the fewest planned failovers\n"},
    {"acks", CTL_TOPIC_BY_HAND, ctl_acks, 2, 3, CTL_NEEDS_SENTINEL | CTL_TESTS_PROXIES,
     "acks group number\tset how many replicas must have a write before it is acknowledged\n"
     "  --other-zone\tcount only replicas outside the primary's zone\n"
     "  --other-site\tcount only replicas outside the primary's site\n"},
    {"home", CTL_TOPIC_SITES, ctl_home, 2, 4, CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_TESTS_PROXIES,
     "home group site\tkeep the group's primary in this site whenever it can be there\n"
     "home --pin 'prefix*' site\tpin these keys to a group with that home; db2 names a database\n"
     "  --only\tno copy may be in another site\n"
     "  --none\tinstead of a site: remove the home\n"},
    {"add-shard", CTL_TOPIC_BY_HAND, ctl_add_shard, 1, -1,
     CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_HAS_DRY_RUN | CTL_TESTS_PROXIES,
     "add-shard group=primary[,replica…]\tmake a shard of empty servers, and move its share of the keys to "
     "it\n"
     "  [--slot-of key]\tmove only this key's slot\n"
     "  [--acks number]\tby default as in the other shards; the options of rebalance apply too\n"
     "  [--any-zone]\tdo not copy their demand for another zone or site\n"},
    {"remove-shard", CTL_TOPIC_BY_HAND, ctl_remove_shard, 1, -1,
     CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_HAS_DRY_RUN | CTL_TESTS_PROXIES,
     "remove-shard group\tmove a shard's keys to the others and remove it; options as for rebalance\n"},
    {"rebalance", CTL_TOPIC_PLACE, ctl_rebalance, 0, -1,
     CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_HAS_DRY_RUN | CTL_TESTS_PROXIES,
     "rebalance [--by slots|memory|load]\teven out the shards, moving as little as possible\n"
     "  [--weights group=number,…]\ttheir shares; the default is 1\n"
     "  [--sample seconds]\thow long the load is measured\n"
     "  [--bandwidth bytes] [--no-wait]\tthe limit per second, such as 50mb; return once it has started\n"},
    {"move", CTL_TOPIC_PLACE, ctl_move, 2, -1,
     CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_HAS_DRY_RUN | CTL_TESTS_PROXIES,
     "move group ranges\tmove slots with their keys to the group; takes --bandwidth and --no-wait\n"
     "move group --slot-of key\tthe same for the slot of this key\n"},
    {"colocate", CTL_TOPIC_PLACE, ctl_colocate, 1, 3, CTL_NEEDS_SENTINEL,
     "colocate on|off\tset whether slots that are used together move to one shard by themselves\n"
     "  [--lapse seconds]\thow long an unused slot stays in its set; the default is 3600\n"},
    {"watch", CTL_TOPIC_PLACE, ctl_watch, 0, 0, CTL_NEEDS_SENTINEL,
     "watch\tshow the progress of the running migration until it ends\n"},
    {"cancel", CTL_TOPIC_PLACE, ctl_cancel, 0, 1, CTL_NEEDS_SENTINEL,
     "cancel\tstop the migration; slots that have moved stay where they are\n"
     "cancel --force\tthe same, if a group of the current move is gone for good\n"},
    {"slots", CTL_TOPIC_BY_HAND, ctl_slots, 2, 3, CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_TESTS_PROXIES,
     "slots group ranges\tset the slots that the group owns, such as 0-5460,9000; unlike move, without keys\n"
     "slots group ranges --force\tthe same, even if it hides keys (--yes too)\n"},
    {"pin", CTL_TOPIC_PLACE, ctl_pin, 1, 4, CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_TESTS_PROXIES,
     "pin 'prefix*'\tkeep all keys with this prefix in one slot, and move those that exist\n"
     "pin --db number\tthe same for all keys of a database\n"
     "pin ... --max-wait seconds\thow long clients may wait for the keys; 4 by default. Also for unpin\n"},
    {"unpin", CTL_TOPIC_PLACE, ctl_unpin, 1, 4, CTL_NEEDS_SENTINEL | CTL_PAUSES_MOVES | CTL_TESTS_PROXIES,
     "unpin 'prefix*', unpin --db number\tend a pin, and spread its keys over the shards\n"},
    {"user", CTL_TOPIC_RUN, ctl_user, 1, -1, CTL_NEEDS_SENTINEL | CTL_RAW_WORDS,
     "user set name rule…\tcreate or change a user on all members, as ACL SETUSER does\n"
     "user delete name…\tdelete users on all members\n"
     "user list\tprint the users and roles\n"
     "user sync host:port\tgive all members the users that this member has\n"},
    {"role", CTL_TOPIC_RUN, ctl_role, 2, -1, CTL_NEEDS_SENTINEL | CTL_RAW_WORDS,
     "role set name rule…\tcreate or change a role on all members, as ACL SETROLE does\n"
     "role delete name…\tdelete roles on all members\n"},
    {"config", CTL_TOPIC_RUN, ctl_config, 1, -1, CTL_NEEDS_SENTINEL | CTL_RAW_WORDS,
     "config set option value …\tset options on all members\n"
     "config get option\tprint each member's value\n"},
    {"assess", CTL_TOPIC_DATA, ctl_assess, 1, -1, CTL_OPENS_FILE | CTL_TAKES_URL,
     "assess host:port\tsay what would block a move from Redis or Valkey, and predict the memory; it only "
     "reads\n"
     "assess URL | socket\tthe same for redis://user:password@host:port, rediss://… or a Unix socket\n"
     "  --max-keys number\thow many keys to examine; the default is 5000000\n"
     "  --source-user, --source-password\tthe source's login; also --source-password-file\n"
     "  --source-tls\tTLS to the source, with --source-cacert, --source-cert, --source-key\n"
     "  --source-rename SCAN=name,…\tthe names of commands that the source has renamed\n"
     "assess file.rdb …\tthe same for the data of snapshots\n"},
    {"backup", CTL_TOPIC_DATA, ctl_backup, 1, -1, CTL_HAS_DRY_RUN | CTL_HAS_SERVER,
     "backup folder\tsave data, users and options, at one point in time across all shards\n"
     "  --as-of time\tthe data of a past moment, such as 14:02, 10m or 2027-01-31T14:02:00Z; needs "
     "`history`\n"
     "backup --as-of list\tshow the moments of the history, and its flushes and bursts of deletions\n"
     "  [--match pattern]\tcount only these keys\n"
     "backup folder --every time\tkeep running, and take verified backups of all groups; a time is like 6h "
     "or 1d\n"
     "  [--at hh:mm] [--keep number]\ttheir time of day in UTC; how many stay, by default 7\n"
     "  [--command text] [--timeout time]\ta shell command that copies $TORC_BACKUP elsewhere; its limit, by "
     "default 1h\n"
     "backup --unschedule\tmake the servers expect no more scheduled backups\n"},
    {"restore", CTL_TOPIC_DATA, ctl_restore, 1, -1, CTL_HAS_DRY_RUN | CTL_HAS_SERVER | CTL_TESTS_PROXIES,
     "restore folder [--data-only]\treplace all data by a backup, from any number of shards\n"
     "  --functions-from file\ttake only the function libraries of this RDB file; also for import\n"
     "  --ignore-saved-homes\tlet keys leave the only site that had them; also for import\n"
     "restore folder --match pattern\trestore only these keys, while the deployment serves clients\n"
     "  --db number, --prefix text\tonly keys of this database; put the text before each name\n"
     "  --keys list\tonly the keys in this output of compare or transactions\n"
     "  --replace\toverwrite keys that exist; otherwise they stay\n"
     "  --new-ttl time\tgive keys with a TTL this one, such as 1d, also if they have expired since\n"
     "restore file.rdb … --match pattern\tthe same from RDB files, such as a discarded-*.rdb\n"},
    {"compare", CTL_TOPIC_DATA, ctl_compare, 1, -1, CTL_HAS_SERVER,
     "compare file.rdb …\tlist the keys of RDB files that are missing or different in the live data\n"
     "  --match, --db, --keys\tonly some keys, as for restore\n"},
    {"import", CTL_TOPIC_DATA, ctl_import, 1, -1,
     CTL_TAKES_URL | CTL_HAS_DRY_RUN | CTL_HAS_SERVER | CTL_TESTS_PROXIES,
     "import file.rdb …\treplace all data by that of RDB files, or of append-only files or folders\n"
     "import host:port\tcopy a running Redis or Valkey, or its whole cluster, and follow it\n"
     "import URL | socket\tthe same for redis://user:password@host:port, rediss://… or a Unix socket\n"
     "  --source-user, --source-password\tthe source's login; also --source-password-file\n"
     "  --source-tls\tTLS to the source, with --source-cacert, --source-cert, --source-key\n"
     "  --source-rename SCAN=name,…\tthe names of commands that the source has renamed\n"
     "  --scan\tread it with SCAN and DUMP, for a hosted service that refuses PSYNC\n"
     "  --quiet-for seconds\tthe time without writes that a cutover demands; 0: none\n"
     "  --source-timeout seconds\thow long to wait for a source that is away (60)\n"
     "  --count-as-replica\taccept that the source's min-replicas-to-write counts the import\n"
     "  --no-follow, --no-compare\tend after the copy; skip the comparison at the end\n"},
    {"abandon", CTL_TOPIC_DATA, ctl_abandon, 0, 0, CTL_HAS_DRY_RUN | CTL_HAS_SERVER,
     "abandon\tgive up an interrupted restore or import, and accept the data as it is\n"},
    {"drill", CTL_TOPIC_SITES, ctl_drill, 0, 1, CTL_NEEDS_SENTINEL,
     "drill [--quick]\tprove that the standby site could take over; --quick does not compare the data\n"},
    {"verify", CTL_TOPIC_INSPECT, ctl_verify, 0, -1, CTL_HAS_SERVER,
     "verify [--repair]\tcompare each replica with its primary; name, or repair, the keys that differ\n"
     "  [--every seconds]\trepeat it with this pause, until interrupted\n"
     "  [--timeout seconds]\thow long to wait for a busy or syncing server; the default is 600\n"},
    {"transactions", CTL_TOPIC_REPAIR, ctl_transactions, 0, 3, CTL_NEEDS_SENTINEL | CTL_HAS_DRY_RUN,
     "transactions\tlist stuck transactions across shards, with their keys and the shard that they wait for\n"
     "transactions resolve\tcommit or abort those whose outcome the servers know\n"
     "  [--lost group]\talso those that only this group could decide; they may be half applied\n"
     "transactions forget\tclear the report of resolutions that a coordinator has contradicted\n"},
    {"upgrade", CTL_TOPIC_RUN, ctl_upgrade, 0, -1, CTL_NEEDS_SENTINEL | CTL_HAS_DRY_RUN | CTL_NEEDS_PROXIES,
     "upgrade\trestart all processes on the installed release, one at a time, without downtime\n"
     "  [--proxies host:port,…]\tthe proxies, if no deployment file names them\n"
     "  [--force]\taccept the problems that check shows, and downtime of a group that lacks replicas\n"
     "  [--shrink]\taccept an edit that protects the data less, or a replica with too little memory\n"
     "  [--by-hand]\tsay when to restart a process that cannot restart itself, and wait for that\n"
     "  [--timeout seconds]\thow long a step may stall; the default is 600\n"},
    {"locate", CTL_TOPIC_REPAIR, ctl_locate, 0, -1, 0,
     "locate [host:port …]\trecord the new addresses of the sentinels of -s and of these servers\n"},
    {"recover", CTL_TOPIC_REPAIR, ctl_recover, 0, -1, 0,
     "recover [host:port …]\trebuild the sentinels' lost register from the servers\n"
     "recover --new-id host:port …\tmake a new deployment of these clones of servers\n"},
    {"standby", CTL_TOPIC_SITES, ctl_standby, 1, 1, CTL_NEEDS_SENTINEL | CTL_TESTS_PROXIES,
     "standby site\tmake one of two sites a standby, on which the other does not depend\n"
     "standby --none\tlet its servers and sentinels count like all others again\n"},
    {"switch", CTL_TOPIC_SITES, ctl_switch, 1, 1, CTL_NEEDS_SENTINEL | CTL_HAS_DRY_RUN | CTL_TESTS_PROXIES,
     "switch site\tmake the standby the main site, without losing writes\n"},
    {"takeover", CTL_TOPIC_SITES, ctl_takeover, 1, -1, 0,
     "takeover site [host:port …]\treplace a lost main site by the standby; the latest writes may be lost\n"
     "  --overrule\tat a cut-off main site: keep its data although the standby has taken over\n"},
    {"export", CTL_TOPIC_INSPECT, ctl_export, 0, 0, CTL_NEEDS_SENTINEL,
     "export\tprint the record that the sentinels agreed on\n"},
    {0},
};
