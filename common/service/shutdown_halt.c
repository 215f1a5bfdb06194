/* The marker is empty, so it needs no free block. The state belongs to the process. */
#include "common/service/shutdown_halt.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

static struct {
    char marker[PATH_MAX]; /* "": there is no configuration file */
    bool is_requested;     /* atomic */
} process;

bool shutdown_halt_is_marked(void) {
    return access(process.marker, F_OK) == 0;
}

bool shutdown_halt_allows_start(const char *config_file) {
    if (config_file == NULL) return true;
    snprintf(process.marker, sizeof(process.marker), "%s" HALT_SUFFIX, config_file);
    if (!shutdown_halt_is_marked()) return true;
    fprintf(stderr,
            "This process was halted, as by 'torc-ctl down --all'. Run 'torc-ctl up', or delete %s.\n",
            process.marker);
    return false;
}

void shutdown_halt_forget(const char *config_file) {
    char marker[PATH_MAX];
    if (config_file && snprintf(marker, sizeof(marker), "%s" HALT_SUFFIX, config_file) < PATH_MAX)
        unlink(marker);
}

enum shutdown_halt_command shutdown_halt_take_command(const struct slice *argv, int argc,
                                                      struct resp_writer *reply) {
    if (argc < 2 || !slice_is(argv[1], "halt")) return HALT_ABSENT;
    bool only_checks = argc == 3 && slice_is(argv[2], "check");
    if (argc > 2 && !only_checks) {
        resp_error(reply, "ERR syntax error");
    } else if (process.marker[0] == '\0') {
        resp_error(reply, "ERR This process cannot halt: it has no configuration file");
    } else if (only_checks) {
        resp_ok(reply);
    } else {
        __atomic_store_n(&process.is_requested, true, __ATOMIC_SEQ_CST);
        return HALT_ACCEPTED;
    }
    return HALT_ANSWERED;
}

bool shutdown_halt_is_requested(void) {
    return __atomic_load_n(&process.is_requested, __ATOMIC_SEQ_CST);
}

void shutdown_halt_cancel(void) {
    __atomic_store_n(&process.is_requested, false, __ATOMIC_SEQ_CST);
}

int shutdown_halt_finish(int code) {
    if (code != 0 || !shutdown_halt_is_requested()) return code;
    int fd = open(process.marker, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        fprintf(stderr, "Cannot write %s: %s\n", process.marker, strerror(errno));
    else
        close(fd);
    return HALT_EXIT_CODE;
}
