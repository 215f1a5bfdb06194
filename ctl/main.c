/* torc-ctl: creates a deployment from running servers, shows its state, and changes it.
 *
 * This file reads the common options, finds the command in the table, and runs it. */
#include "common/base/arguments.h"
#include "common/base/spelling.h"
#include "common/base/terminal.h"
#include "common/base/version.h"
#include "ctl/attach/contact.h"
#include "ctl/commands/commands.h"
#include "ctl/core/colocation_pause.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/proxies.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SYNTAX_COLUMNS 36

static const char usage_head[] =
    "Usage: torc-ctl [-f file | -s sentinel[,sentinel…]] [--user name] [-a password] "
    "[--tls …] [--json] [--yes] command\n\n";
static const char usage_tail[] =
    "\n"
    "Without -s, the deployment file gives the sentinels, passwords and certificates. It is -f or\n"
    "$TORC_DEPLOYMENT, or else " DEPLOYMENT_PATH " or ./" DEPLOYMENT_LOCAL_PATH ".\n"
    "--machine host or $TORC_MACHINE says which of its machines this is, if the addresses do not.\n"
    "A sentinel is host:port (default 127.0.0.1:26379). --yes skips confirmations, and --dry-run shows a\n"
    "change without making it. For TLS, use --tls with --cacert file, --cert file, --key file as in\n"
    "redis-cli. If the servers have a password, give --server-password and --server-user; create passes\n"
    "them to each sentinel. For status, check, top, backup, restore, compare, import, abandon, verify and\n"
    "reclaim, --server host:port names a server without sentinels, and --group name picks one of several\n"
    "groups that have no slots.\n"
    "--password-file and --server-password-file, or the variables REDISCLI_AUTH and TORC_SERVER_PASSWORD,\n"
    "keep the two passwords off the command line.\n";

static void print_forms(const struct ctl_command *command, FILE *out) {
    for (const char *line = command->usage; *line;) {
        int syntax_len = (int)strcspn(line, "\t"), line_len = (int)strcspn(line, "\n"), columns = 0;
        for (int i = 0; i < syntax_len; i++)
            columns += (line[i] & 0xc0) != 0x80; /* a character of UTF-8 counts once */
        fprintf(out, "  %.*s%*s %.*s\n", syntax_len, line,
                columns < SYNTAX_COLUMNS ? SYNTAX_COLUMNS - columns : 1, "", line_len - syntax_len - 1,
                line + syntax_len + 1);
        line += line_len + 1;
    }
}

static void print_overview(FILE *out) {
    for (enum ctl_topic topic = 0; topic < CTL_TOPICS; topic++) {
        fprintf(out, "%s:\n", ctl_topics[topic]);
        for (const struct ctl_command *row = ctl_commands; row->name; row++) {
            const char *purpose = row->usage + strcspn(row->usage, "\t") + 1;
            if (row->topic == topic)
                fprintf(out, "  %-13s %.*s\n", row->name, (int)strcspn(purpose, ";\n"), purpose);
        }
    }
    fputs("\n'torc-ctl COMMAND --help' shows a command's options, and 'torc-ctl --help-all' shows all "
          "options.\n",
          out);
}

/* Prints the usage of one command, or the overview if `command` is NULL. Returns `code`. */
static int print_usage(const struct ctl_command *command, int code) {
    FILE *out = code ? stderr : stdout;
    fputs(usage_head, out);
    if (command)
        print_forms(command, out);
    else
        print_overview(out);
    return code;
}

/* The manual page and the shell completion are generated from this text. */
static int print_full_help(void) {
    fputs(usage_head, stdout);
    for (enum ctl_topic topic = 0; topic < CTL_TOPICS; topic++)
        for (const struct ctl_command *row = ctl_commands; row->name; row++)
            if (row->topic == topic) print_forms(row, stdout);
    fputs(usage_tail, stdout);
    return 0;
}

static const char *suggest(const char *word, const struct ctl_option *options) {
    struct spelling nearest = {.typed = slice_of(word)};
    for (const struct ctl_command *row = ctl_commands; row->name; row++)
        spelling_consider(&nearest, row->name);
    for (; options->name; options++)
        if (options->name[1] == '-') spelling_consider(&nearest, options->name);
    return nearest.suggestion && strcmp(nearest.suggestion, word) != 0 ? nearest.suggestion : NULL;
}

static const struct ctl_command *find_command(const char *name) {
    for (const struct ctl_command *row = ctl_commands; row->name; row++)
        if (strcmp(row->name, name) == 0) return row;
    return NULL;
}

struct command_line {
    const struct ctl_command *command; /* NULL: none was given */
    int count;                         /* of the command's own words, which are moved to the front of argv */
    char *unknown;                     /* a word before the command that is neither an option nor a command */
    const char *suggestion;            /* for that word, or NULL */
    char *server_password_file;
    bool help, short_help, full_help, version;
};

static void read_command_line(struct ctl *c, struct command_line *line, int argc, char **argv) {
    struct tls_conf *tls = &c->link.tls.conf;
    const struct ctl_option options[] = {
        {"-s", .value = &c->sentinels},
        {"-f", .value = &c->file},
        {"--machine", .value = &c->machine},
        {"-a", .value = &c->link.login.password},
        {"--password-file", .value = &c->password_file},
        {"--user", .value = &c->link.login.user},
        {"--server", .value = &c->server},
        {"--group", .value = &c->group},
        {"--server-user", .value = &c->server_login.user},
        {"--server-password", .value = &c->server_login.password},
        {"--server-password-file", .value = &line->server_password_file},
        {"--tls", .flag = &c->link.use_tls},
        {"--cacert", .value = &tls->ca_file},
        {"--cert", .value = &tls->client_cert_file},
        {"--key", .value = &tls->client_key_file},
        {"--json", .flag = &c->json},
        {"--yes", .flag = &c->yes},
        {"--dry-run", .flag = &c->dry_run},
        {"--help", .flag = &line->help},
        {"--help-all", .flag = &line->full_help},
        {"-h", .flag = &line->short_help},
        {"--version", .flag = &line->version},
        {"-v", .flag = &line->version},
        {0},
    };
    for (int at = 1; at < argc;) {
        bool raw = line->command && (line->command->flags & CTL_RAW_WORDS);
        int taken = raw ? 0 : ctl_take_option(options, argc - at, argv + at);
        if (line->command == NULL && strcmp(argv[at], "help") == 0) {
            line->help = true;
            taken = 1;
        }
        at += taken;
        if (taken) continue;
        if (line->command)
            argv[line->count++] = argv[at];
        else
            line->command = find_command(argv[at]);
        if (line->command == NULL) {
            line->unknown = argv[at];
            line->suggestion = suggest(argv[at], options);
            return;
        }
        at++;
    }
}

static bool takes_free_text(const char *option) {
    return strcmp(option, "--command") == 0 || strcmp(option, "--match") == 0 ||
           strcmp(option, "--prefix") == 0 || strcmp(option, "--slot-of") == 0;
}

/* Any later error would print such a word, with its password. */
static bool has_misplaced_login(const struct ctl *c, const struct command_line *line, char **words) {
    const char *const others[] = {c->sentinels, c->server, c->file, line->unknown};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        if (others[i] && argument_may_have_login(others[i])) return true;
    if (line->command == NULL || line->command->flags & (CTL_RAW_WORDS | CTL_TAKES_URL)) return false;
    for (int i = 0; i < line->count; i += 1 + takes_free_text(words[i]))
        if (argument_may_have_login(words[i])) return true;
    return false;
}

/* Returns why these options cannot all be obeyed, or NULL. In redis-cli, -h names the host, and in many tools
 * -v asks for details: a script that uses them so must not succeed by printing a text. */
static const char *why_not_obeyed(const struct ctl *c, const struct command_line *line) {
    const struct tls_conf *tls = &c->link.tls.conf;
    if (line->short_help && (line->unknown || line->count))
        return "-h prints the help; name the sentinels with -s host:port, or a server with --server "
               "host:port";
    if (line->version && (line->unknown || line->command)) return "-v and --version take no command";
    if (!c->link.use_tls && (tls->ca_file || tls->client_cert_file || tls->client_key_file))
        return "--cacert, --cert and --key need --tls";
    if (c->link.login.user && c->link.login.password == NULL) return "--user needs -a";
    if (c->server_login.user && c->server_login.password == NULL)
        return "--server-user needs --server-password";
    return c->sentinels == NULL || ctl_is_list(c->sentinels)
               ? NULL
               : "-s takes host:port,host:port, without an empty item";
}

/* Without -s or --server, a deployment file or the local proxy tells where the sentinels are. */
static bool find_deployment(struct ctl *c, const struct ctl_command *command) {
    static char default_sentinel[] = "127.0.0.1:26379";
    bool needs_file = command->flags & CTL_NEEDS_FILE;
    if (command->flags & CTL_OPENS_FILE) return true;
    if (c->file || needs_file || (c->sentinels == NULL && c->server == NULL)) {
        const char *path = access_find_file(c);
        if (path) return access_trusts(c, path) && access_open(c, path);
        if (!needs_file && attachment_exists()) return contact_open(c);
    }
    c->has_no_address = c->sentinels == NULL && c->server == NULL;
    if (c->sentinels == NULL) c->sentinels = default_sentinel;
    return !needs_file || ctl_error(c, "there is neither " DEPLOYMENT_PATH " nor " DEPLOYMENT_LOCAL_PATH
                                       "; name the deployment file with -f");
}

static int run_connected(struct ctl *c, const struct ctl_command *command, int count, char **words) {
    c->takes_server = command->flags & CTL_HAS_SERVER;
    if (c->deployment && !c->server && !c->dry_run) {
        if (command->flags & CTL_TESTS_PROXIES) c->before_done = proxies_warn;
        if (command->flags & CTL_NEEDS_PROXIES) c->before_done = proxies_prove;
    }
    bool ready = !(command->flags & CTL_NEEDS_SENTINEL) || ctl_connect_sentinel(c);
    if (ready && command->flags & CTL_PAUSES_MOVES) ctl_pause_colocation(c);
    int code = ready ? command->run(c, count, words) : ctl_no_sentinel(c);
    ctl_resume_colocation(c);
    /* Some commands end with a report of their own instead of ctl_done. */
    if (code == 0 && c->before_done && !c->before_done(c)) code = 1;
    if (code == 1 && c->lacks_majority &&
        command->flags & (CTL_NEEDS_SENTINEL | CTL_NEEDS_FILE | CTL_HAS_SERVER))
        ctl_fail("the sentinels have no majority", "start the missing ones. " CTL_NO_MAJORITY_ADVICE);
    return code;
}

static int run(struct ctl *c, const struct ctl_command *command, int count, char **words) {
    if (command->run == ctl_upgrade && !c->sentinels && !access_find_file(c) && attachment_exists()) {
        if (count) {
            ctl_fail("upgrade", "on this machine it upgrades only the local proxy, and takes no options");
            return CTL_USAGE;
        }
        command = find_command("attach");
    }
    if (!ctl_link_init(&c->link)) return ctl_fail("cannot start the I/O engine", c->link.why);
    int code = find_deployment(c, command) ? run_connected(c, command, count, words)
                                           : ctl_fail(command->name, c->error);
    ctl_link_deinit(&c->link);
    access_close(c);
    attachment_destroy(&c->attachment);
    return code == CTL_USAGE ? print_usage(command, code) : code;
}

static int run_command_line(int argc, char **argv) {
    struct ctl c = {.machine = getenv("TORC_MACHINE"),
                    .link.login.password = getenv("REDISCLI_AUTH"),
                    .server_login.password = getenv("TORC_SERVER_PASSWORD")};
    struct command_line line = {0};
    read_command_line(&c, &line, argc, argv);
    static struct buf password, server_password; /* needed until the exit */
    const struct ctl_command *command = line.command;
    /* For `up` and `attach`, --password-file names the deployment's file, which has two lines during a
     * change. */
    const char *login_file =
        command && (command->run == ctl_up || command->run == ctl_attach) ? NULL : c.password_file;
    if (!ctl_read_password(login_file, &password, &c.link.login) ||
        !ctl_read_password(line.server_password_file, &server_password, &c.server_login))
        return CTL_USAGE;
    const char *objection = has_misplaced_login(&c, &line, argv)
                                ? "only the source of assess and import can be a URL or have a login. Give "
                                  "host:port, and the password with -a or --password-file"
                                : why_not_obeyed(&c, &line);
    if (objection) {
        fprintf(stderr, "torc-ctl: %s\n", objection);
        return CTL_USAGE;
    }
    if (line.unknown) {
        /* The rest may be a password, as in -asecret and --password=secret. */
        bool is_short = line.unknown[0] == '-' && line.unknown[1] == 'a';
        line.unknown[is_short ? 2 : strcspn(line.unknown, "=")] = '\0';
        ctl_fail(line.unknown, "this is neither a command nor an option with its value");
        if (line.suggestion) fprintf(stderr, "Did you mean '%s'? ", line.suggestion);
        fputs("'torc-ctl --help' lists the commands.\n", stderr);
        return CTL_USAGE;
    }
    if (line.version) {
        printf("torc-ctl %s sha=%s:%d\n", TORC_VERSION, version_commit(), version_is_dirty());
        return 0;
    }
    if (line.full_help) return print_full_help();
    if (line.help || line.short_help) return print_usage(command, 0);
    if (command == NULL || line.count < command->words_min ||
        (command->words_max >= 0 && line.count > command->words_max))
        return print_usage(command, CTL_USAGE);
    if (c.dry_run && !(command->flags & CTL_HAS_DRY_RUN)) {
        ctl_fail(command->name, "it has no --dry-run; nothing was done");
        return CTL_USAGE;
    }
    if ((c.server || c.group) && !(command->flags & CTL_HAS_SERVER)) {
        ctl_fail(command->name, "it takes neither --server nor --group; name the sentinels with -s");
        return CTL_USAGE;
    }
    signal(SIGPIPE, SIG_IGN);
    setvbuf(stdin, NULL, _IONBF, 0); /* a question reads no more than its answer */
    return run(&c, command, line.count, argv);
}

/* The output may be all that a command is run for, as with `export > file`. The reader of a pipe may stop
 * early on purpose, as `grep -q` does, and has an exit code of its own. */
int main(int argc, char **argv) {
    struct stat output;
    bool is_pipe = fstat(STDOUT_FILENO, &output) == 0 && S_ISFIFO(output.st_mode);
    terminal_protect();
    int code = run_command_line(argc, arguments_hide_secrets(argc, argv));
    bool lost_output = ferror(stdout) != 0;
    if ((fclose(stdout) == 0 && !lost_output) || is_pipe) return code;
    ctl_fail("standard output", "it could not be written in full. A change that the command has made stays");
    return code ? code : 1;
}
