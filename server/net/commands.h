/* The commands on connections, which commands.c registers. */
#ifndef TORC_NET_COMMANDS_H
#define TORC_NET_COMMANDS_H

struct call;

/* --- auth.c --- */
void cmd_auth(struct call *call);
void cmd_hello(struct call *call);
void cmd_reset(struct call *call);

/* --- client_list.c --- */
void cmd_client_info(struct call *call);
void cmd_client_list(struct call *call);
void cmd_client_kill(struct call *call);

/* --- client_command.c --- */
void cmd_client_id(struct call *call);
void cmd_client_unblock(struct call *call);
void cmd_client_pause(struct call *call);
void cmd_client_unpause(struct call *call);
void cmd_client_setname(struct call *call);
void cmd_client_getname(struct call *call);
void cmd_client_setinfo(struct call *call);
void cmd_client_reply(struct call *call);
void cmd_client_no_evict(struct call *call);
void cmd_client_no_touch(struct call *call);
void cmd_client_capa(struct call *call);
void cmd_client_import_source(struct call *call);

#endif
