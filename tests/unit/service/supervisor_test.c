/* What a service manager hears, on a socket that the test holds. */
#include "common/service/supervisor.h"
#include "tests/unit/support/test.h"
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static struct logger silent = {.level = LOG_LEVEL_NOTHING};

/* A datagram socket at an abstract name, which NOTIFY_SOCKET then holds. */
static int listen_as_systemd(void) {
    char name[64];
    int len = snprintf(name, sizeof(name), "@torc-supervisor-test-%d", (int)getpid());
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    memcpy(at.sun_path + 1, name + 1, (size_t)len - 1);
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    assert_int_equal(
        bind(fd, (struct sockaddr *)&at, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + (size_t)len)),
        0);
    assert_int_equal(setenv("NOTIFY_SOCKET", name, 1), 0);
    return fd;
}

static void expect_heard(int fd, const char *text) {
    char heard[256];
    ssize_t len = recv(fd, heard, sizeof(heard) - 1, MSG_DONTWAIT);
    assert_true(len > 0);
    heard[len] = '\0';
    assert_string_equal(heard, text);
}

static void test_systemd_hears_of_both_ends(void **state) {
    int fd = listen_as_systemd();
    static const enum supervisor_kind asked[] = {SUPERVISOR_SYSTEMD, SUPERVISOR_ANY};
    for (int i = 0; i < 2; i++) {
        struct supervisor s = {.asked = (int)asked[i]};
        supervisor_start(&s, &silent, NULL, false);
        assert_string_equal(supervisor_name(&s), "systemd");
        supervisor_ready(&s);
        expect_heard(fd, "STATUS=Ready to accept connections\nREADY=1\n");
        supervisor_stopping(&s);
        expect_heard(fd, "STATUS=Shutting down\nSTOPPING=1\n");
    }
    close(fd);
    struct supervisor deserted = {.asked = SUPERVISOR_SYSTEMD};
    supervisor_start(&deserted, &silent, NULL, false);
    supervisor_ready(&deserted); /* is logged, and nothing else */
    unsetenv("NOTIFY_SOCKET");
}

static void test_who_is_not_there_or_not_asked_for(void **state) {
    static const enum supervisor_kind asked[] = {SUPERVISOR_NONE, SUPERVISOR_ANY, SUPERVISOR_SYSTEMD,
                                                 SUPERVISOR_UPSTART};
    for (int i = 0; i < 4; i++) {
        struct supervisor s = {.asked = (int)asked[i]};
        supervisor_start(&s, &silent, NULL, false);
        assert_string_equal(supervisor_name(&s), "no");
        supervisor_ready(&s);
        supervisor_stopping(&s);
    }
    int fd = listen_as_systemd();
    struct supervisor s = {.asked = SUPERVISOR_NONE};
    supervisor_start(&s, &silent, NULL, false);
    assert_string_equal(supervisor_name(&s), "no");
    unsetenv("NOTIFY_SOCKET");
    close(fd);
}

int main(void) {
    unsetenv("NOTIFY_SOCKET");
    unsetenv("UPSTART_JOB");
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_systemd_hears_of_both_ends),
                                       cmocka_unit_test(test_who_is_not_there_or_not_asked_for)};
    return cmocka_run_group_tests_name("service/supervisor", tests, NULL, NULL);
}
