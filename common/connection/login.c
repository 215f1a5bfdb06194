/* A command is parsed whole before it has any effect, so a HELLO with a bad option logs no one in. */
#include "common/connection/login.h"
#include "common/base/num.h"
#include "common/base/version.h"
#include "common/commands/builtin_modules.h"
#include "common/connection/client_args.h"
#include "common/connection/client_names.h"
#include "common/resp/resp_pairs.h"

bool auth_parse(struct login_args *out, const struct slice *argv, int argc, bool no_password,
                struct resp_writer *w) {
    if (argc > 3) return client_args_fail(w, CLIENT_ERR_SYNTAX);
    if (argc == 2 && no_password)
        return client_args_fail(w, "ERR AUTH <password> called without any password configured for the "
                                   "default user. Are you sure your configuration is correct?");
    *out = (struct login_args){
        .has_login = true, .user = argc == 3 ? argv[1] : SLICE("default"), .password = argv[argc - 1]};
    return true;
}

bool hello_parse(struct login_args *out, const struct slice *argv, int argc, struct resp_writer *w) {
    int64_t proto = w->proto;
    if (argc > 1 && !num_parse_int64(argv[1].ptr, argv[1].len, &proto))
        return client_args_fail(w, "ERR Protocol version is not an integer or out of range");
    if (proto < 2 || proto > 3) return client_args_fail(w, "NOPROTO unsupported protocol version");
    *out = (struct login_args){.proto = (uint8_t)proto};
    for (int i = 2; i < argc; i++) {
        if (slice_is(argv[i], "auth") && i + 2 < argc) {
            out->has_login = true;
            out->user = argv[++i];
            out->password = argv[++i];
        } else if (slice_is(argv[i], "setname") && i + 1 < argc) {
            out->has_name = true;
            out->name = argv[++i];
            if (!client_name_check(out->name, w)) return false;
        } else {
            resp_errorf(w, "ERR Syntax error in HELLO option '%.*s'", slice_shown(argv[i]), argv[i].ptr);
            return false;
        }
    }
    return true;
}

void hello_reply(struct resp_writer *w, uint64_t client_id, const char *mode, const char *role,
                 const char *zone) {
    resp_map(w, zone ? 8 : 7);
    resp_pair_cstr(w, "server", "redis");
    resp_pair_cstr(w, "version", version_announced());
    resp_pair_int(w, "proto", w->proto);
    resp_pair_int(w, "id", (int64_t)client_id);
    resp_pair_cstr(w, "mode", mode);
    resp_pair_cstr(w, "role", role);
    resp_bulk_cstr(w, "modules");
    if (strcmp(mode, "sentinel") == 0)
        resp_array(w, 0);
    else
        builtin_modules_reply(w);
    if (zone == NULL) return;
    resp_pair_cstr(w, "availability_zone", zone);
}
