/* Input and output are files in memory, so neither side can wait for the other. */
#include "ctl/deployment/subprocess.h"
#include <errno.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

bool subprocess_capture(const char *const *argv, struct slice input, struct buf *output) {
    int in = memfd_create("input", MFD_CLOEXEC), out = memfd_create("output", MFD_CLOEXEC), status = 1;
    posix_spawn_file_actions_t actions;
    pid_t pid;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, in, STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, out, STDERR_FILENO);
    int error = out < 0 || pwrite(in, input.ptr, input.len, 0) < 0
                    ? errno
                    : posix_spawnp(&pid, argv[0], &actions, NULL, (char *const *)(uintptr_t)argv, environ);
    if (error) {
        buf_printf(output, "cannot run %s: %s", argv[0], strerror(error));
    } else {
        char piece[4096];
        waitpid(pid, &status, 0);
        for (ssize_t at = 0, len; (len = pread(out, piece, sizeof(piece), at)) > 0; at += len)
            buf_append(output, piece, (size_t)len);
    }
    posix_spawn_file_actions_destroy(&actions);
    close(in);
    close(out);
    return status == 0;
}

bool subprocess_run(const char *const *argv, struct slice input, char output[SUBPROCESS_OUTPUT_MAX]) {
    struct buf all = {0};
    bool ok = subprocess_capture(argv, input, &all);
    snprintf(output, SUBPROCESS_OUTPUT_MAX, "%s", buf_cstr(&all));
    buf_deinit(&all);
    return ok;
}
