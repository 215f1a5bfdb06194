/* `torc-ctl user` and `torc-ctl config`: users and options of the whole deployment. They take the members'
 * addresses from the record and talk to the servers themselves, so they need the servers' credentials. */
#ifndef TORC_CTL_SHARED_H
#define TORC_CTL_SHARED_H

#include "utils/ctl_link.h"

#define CTL_SHARED_USAGE                                                                                     \
    "  user set name rule…                  create or change a user on all members, as ACL SETUSER does\n" \
    "  user delete name…                    delete users on all members\n"                                 \
    "  user list                            print the users\n"                                               \
    "  user sync host:port                  give all members the users that this member has\n"               \
    "  config set option value …            set options on all members\n"                                  \
    "  config get option                    print each member's value\n"

/* Runs the command in `words`, which begin with "user" or "config". `link` is connected to a sentinel, and
 * `confirm` asks the operator. Returns the exit code, which is 2 if the words are no such command. */
int ctl_shared_run(struct ctl_link *link, struct resp_credentials server_login,
                   bool (*confirm)(const void *arg), const void *arg, int count, char **words);

#endif
