/* The thread that takes signals starts the new process. A check goes to the first thread, which has the
 * configuration, and is then run from the client's thread. */
#include "proxy/commands/local/restart_command.h"
#include "common/base/mem.h"
#include "common/service/restart.h"
#include "common/service/restart_check.h"
#include "common/service/shutdown_halt.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/local/config.h"
#include "proxy/users/access.h"
#include "proxy/users/internal_login.h"
#include <signal.h>
#include <unistd.h>

struct job {
    struct crew_call call;
    struct request *request;
    struct restart_check *check;
};

static bool add_changes(void *member, struct crew_call *call) {
    const struct config_context *config_ctx = ((const struct commands *)member)->config_ctx;
    struct job *job = LIST_OWNER(call, struct job, call);
    if (config_ctx) restart_check_add_changes(job->check, config_ctx->conf, NULL, NULL, NULL);
    return true;
}

static void answer(struct restart_check *check, void *owner, uint64_t client) {
    struct job *job = owner;
    struct thread *t = job->call.origin;
    restart_check_finish(check, t->closing ? NULL : deferred_begin(t, job->request));
    if (!t->closing) deferred_end(t, job->request);
    deferred_finish(t, job->request);
    mem_free_sized(job, sizeof(*job));
}

static void start_check(struct crew_call *call) {
    struct job *job = LIST_OWNER(call, struct job, call);
    if (call->origin->closing)
        answer(job->check, job, 0);
    else
        restart_check_start(job->check, call->origin->io, answer, job, 0);
}

/* Dispatch has applied the user's rules. As with the passwords in CONFIG GET, a client without a login gets
 * nothing for which the servers demand one. */
void restart_command(struct local_call *call) {
    struct client *c = call->client;
    struct thread *t = c->thread;
    if (t->conf->server_password && access_is_anonymous(c)) {
        client_reply_error(
            call->client,
            "NOPERM A client without a password may not restart the proxy. Log in as a user of the "
            "servers, or give the proxy a 'requirepass'");
        return;
    }
    const char *refusal = internal_login_judge_shutdown(c, call->argv, call->argc);
    if (refusal) {
        client_reply_error(call->client, refusal);
        return;
    }
    if (call->argc > 1 && slice_is(call->argv[1], "halt") && c->clients->access->is_retiring) {
        client_reply_error(
            call->client,
            "ERR This process of the proxy takes no new clients. Connect again to halt its successor");
        return;
    }
    struct request *request = deferred_create(c, call->spec);
    struct resp_writer *reply = deferred_begin(t, request);
    enum restart_command command = restart_take_command(call->argv, call->argc, t->crew->config_file, reply);
    if (command == RESTART_CHECK) {
        struct job *job = mem_zalloc(sizeof(*job));
        job->request = request;
        job->check = restart_check_create();
        crew_visit(t, 0, &job->call, CREW_COMMANDS, add_changes, start_check);
        return;
    }
    if (shutdown_halt_take_command(call->argv, call->argc, reply) == HALT_ACCEPTED) {
        kill(getpid(), SIGTERM);
        resp_ok(reply);
    }
    if (command == RESTART_ACCEPTED) {
        kill(getpid(), SIGUSR2);
        resp_ok(reply);
    }
    deferred_end(t, request);
    deferred_finish(t, request);
}
