/* A search starts when EVALSHA gets NOSCRIPT, at most once per request. It collects the replies to SCRIPT
 * SHOW, loads the first body found, and resumes the parked request whether or not that succeeded. */
#include "proxy/ordering/scripts.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "proxy/ordering/redirect.h"

struct search {
    struct thread *thread;
    struct retry *parked; /* the EVALSHA to resend afterwards; NULL: its client got NOSCRIPT */
    void (*resume)(struct thread *t, struct retry *parked);
    uint32_t place;
    unsigned left;   /* replies to SCRIPT SHOW that are outstanding */
    struct buf text; /* the first reply that has the script's body */
};

static void end_search(struct search *s) {
    if (s->parked) s->resume(s->thread, s->parked);
    buf_deinit(&s->text);
    mem_free_sized(s, sizeof(*s));
}

static void on_script_loaded(struct request *r) {
    end_search(r->owner);
}

/* Loads the script on the place's current owner, which may have changed during the search. */
static void load(struct search *s) {
    struct upstream *u = servers_owner(s->thread->members[CREW_SERVERS], s->place);
    struct backend *b = u && !s->thread->closing ? backend_shared(u, 0, 2) : NULL;
    struct resp_token text = resp_first_token(buf_slice(&s->text));
    if (b == NULL || text.null) {
        end_search(s);
        return;
    }
    backend_send_words(b, request_new(s->thread, NULL, on_script_loaded, s),
                       (struct slice[]){SLICE("SCRIPT"), SLICE("LOAD"), text.text}, 3);
}

static void on_script_shown(struct request *r) {
    struct search *s = r->owner;
    must(s->left > 0);
    if (s->text.len == 0 && r->reply.len && r->reply.ptr[0] == '$') {
        s->text = r->reply;
        r->reply = (struct buf){0};
    }
    if (--s->left == 0) load(s);
}

static void ask(struct search *s, struct upstream *u, struct slice digest) {
    struct backend *b = backend_shared(u, 0, 2);
    if (b == NULL) return;
    s->left++;
    backend_send_words(b, request_new(s->thread, NULL, on_script_shown, s),
                       (struct slice[]){SLICE("SCRIPT"), SLICE("SHOW"), digest}, 3);
}

/* The caller has one count in `left`, which keeps the search alive until it is set up. */
static struct search *ask_others(struct thread *t, struct slice text, uint32_t place,
                                 const struct upstream *lacking) {
    struct servers *servers = t->members[CREW_SERVERS];
    struct slice digest = {0}; /* the second word of the request */
    struct search *s = mem_alloc(sizeof(*s));
    *s = (struct search){.thread = t, .place = place, .left = 1};
    for (int word = 0; word < 2; word++)
        if (!resp_next_element(text, &digest)) return s;
    TOPOLOGY_FOR(shard, servers->map) {
        struct upstream *u = servers_upstream(servers, shard);
        bool was_asked = lacking && lacking->identity.finds_scripts && u->identity.finds_scripts;
        if (u != lacking && !was_asked) ask(s, u, resp_first_token(digest).text);
    }
    return s;
}

void scripts_fetch(struct thread *t, struct slice text, uint32_t place, struct retry *retry,
                   void (*run)(struct thread *t, struct retry *retry)) {
    struct search *s = ask_others(t, text, place, servers_owner(t->members[CREW_SERVERS], place));
    s->parked = retry;
    s->resume = run;
    if (--s->left == 0) load(s);
}

/* Starts a search if the reply is NOSCRIPT. Returns true if `r` was parked and will be resent. */
static bool begin_search(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    struct servers *servers = t->members[CREW_SERVERS];
    if (!request_has_error(r, ERROR_NOSCRIPT)) return false;
    if (r->flags & REQUEST_SCRIPT_SEARCHED || r->place == REQUEST_NO_PLACE || servers->map->is_pool ||
        t->closing)
        return false;
    struct buf text = {0};
    r->flags |= REQUEST_SCRIPT_SEARCHED;
    backend_read_back(b, r, &text);
    struct search *s = ask_others(t, buf_slice(&text), r->place, b->upstream);
    buf_deinit(&text);
    s->resume = redirect_resume;
    bool keeps_order = r->next == NULL || r->flags & REQUEST_RUNS_ALONE;
    if (s->left > 1 && keeps_order && r->client) s->parked = redirect_detain(b, r);
    bool waits = s->parked != NULL;
    if (--s->left == 0) load(s);
    return waits;
}

static bool refused(struct backend *b, struct request *r) {
    return begin_search(b, r) || redirect_refused(b, r);
}

const struct request_ops scripts_ops = {refused, redirect_lost, redirect_writes, redirect_probe_done};

bool scripts_applies(const struct command_spec *spec) {
    return spec->id == CMD_EVALSHA || spec->id == CMD_EVALSHA_RO;
}

bool scripts_runs(const struct command_spec *spec) {
    return spec->id == CMD_EVAL || spec->id == CMD_EVAL_RO || scripts_applies(spec) ||
           spec->id == CMD_FCALL || spec->id == CMD_FCALL_RO;
}

bool scripts_are_shared(struct servers *s) {
    TOPOLOGY_FOR(shard, s->map) {
        const struct upstream *u = servers_upstream(s, shard);
        if (u->identity.answered && !u->identity.finds_scripts) return false;
    }
    return topology_is_deployment(s->map);
}

/* --- the debugger --- */

void scripts_note_debug_mode(struct client *c, struct slice mode) {
    if (slice_is(mode, "yes") || slice_is(mode, "sync")) c->flags |= CLIENT_WANTS_DEBUGGER;
    if (slice_is(mode, "no")) c->flags &= ~(uint32_t)CLIENT_WANTS_DEBUGGER;
}

const char *scripts_debug_error(const struct command_spec *spec) {
    if (spec->id != CMD_EVAL && spec->id != CMD_EVAL_RO && !scripts_applies(spec)) return NULL;
    return "ERR The script was not run, because the proxy has no debugger. Use redis-cli --ldb-sync-mode on "
           "a "
           "test server, or send SCRIPT DEBUG NO";
}
