/* What a server that `torc-ctl up` runs does with its folder at a start and at a stop. The folder is its own,
 * and its configuration file may have been replaced since the start. */
#ifndef TORC_SERVER_OWN_FOLDER_H
#define TORC_SERVER_OWN_FOLDER_H

#include <stdbool.h>

struct server;

/* Call it before the data's files are looked for. Returns false, after logging, if the server must not start.
 */
bool own_folder_start(struct server *s);

#endif
