/* A file without `tls` names no certificates, so a TLS port is recognised by the one that it presents. */
#include "ctl/deployment/transport.h"
#include "common/io/io_tls_probe.h"
#include "ctl/deployment/image.h"

#define REACH_MS  1000
#define MUST_STOP "Nothing was changed. All processes must stop for this change: "

static bool presents_certificate(const struct address *at) {
    struct io_addr address;
    if (!io_addr_parse(&address, at->host, at->port) && io_addr_resolve(&address, at->host, at->port) != 0)
        return false;
    return io_tls_probe(&address, REACH_MS / 1000);
}

static bool answers(struct ctl_link *link, const struct address *at, bool use_tls) {
    link->use_tls = use_tls;
    return ctl_link_reach(link, at->text, REACH_MS) || link->login_rejected;
}

/* A plaintext port may leave a handshake unanswered. The last look is for a process that has just started. */
enum transport transport_probe(struct ctl_link *link, const struct address *at, bool wants_tls) {
    if (answers(link, at, wants_tls)) return TRANSPORT_AGREES;
    bool is_plain = wants_tls && answers(link, at, false);
    if (!is_plain && (link->timed_out || !presents_certificate(at))) return TRANSPORT_UNKNOWN;
    if (answers(link, at, wants_tls)) return TRANSPORT_AGREES;
    return is_plain ? TRANSPORT_PLAIN : link->timed_out ? TRANSPORT_UNKNOWN : TRANSPORT_TLS;
}

static void describe(const struct machine *m, const struct layout_process *p, enum transport found,
                     const char *why, struct buf *out) {
    buf_clear(out);
    buf_printf(out, "the %s %s ", process_kind_name(p->kind), ADDRESS_OF(p).text);
    if (found == TRANSPORT_PLAIN)
        buf_append_str(out, "answers only without TLS, and the file turns TLS on. " MUST_STOP);
    else if (!m->ctl->link.use_tls)
        buf_append_str(out, "answers only with TLS, and the file turns TLS off. " MUST_STOP);
    else
        buf_printf(
            out,
            "cannot be reached with the file's TLS certificates (%s). Nothing was changed. Correct them. "
            "For a new CA, ",
            why);
    buf_append_str(out,
                   image_is_in_use()
                       ? "stop all containers of the deployment, and then start each with this file"
                       : "run 'torc-ctl down --all', and then 'torc-ctl up' with this file on every machine");
}

bool transport_check(struct machine *m, const struct layout *l) {
    struct ctl_link link;
    struct texts asked = {0}; /* one process speaks for its machine */
    struct buf objection = {0};
    bool has_agreement = false, is_local = false;
    ctl_link_init_like(&link, &m->ctl->link);
    link.login = (struct resp_credentials){0};
    LAYOUT_FOR(p, l) {
        bool is_ours = p->kind == PROCESS_SENTINEL || (p->kind == PROCESS_SERVER && p->state != LAYOUT_JOINS);
        if (is_local || !is_ours || texts_find(&asked, slice_of(p->host)) ||
            (has_agreement && !machine_has(m, p)))
            continue;
        struct address at = ADDRESS_OF(p);
        enum transport found = transport_probe(&link, &at, m->ctl->link.use_tls);
        if (found != TRANSPORT_UNKNOWN || link.timed_out) texts_add(&asked, slice_of(p->host), 0);
        has_agreement |= found == TRANSPORT_AGREES;
        if (found == TRANSPORT_AGREES || found == TRANSPORT_UNKNOWN) continue;
        describe(m, p, found, link.why, &objection);
        is_local = machine_has(m, p);
    }
    bool ok =
        objection.len == 0 || (has_agreement && !is_local) || ctl_error(m->ctl, "%s", buf_cstr(&objection));
    ctl_link_deinit(&link);
    texts_clear(&asked);
    buf_deinit(&objection);
    return ok;
}
