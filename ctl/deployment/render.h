/* The configuration of one process, derived from the deployment file and the layout. */
#ifndef TORC_CTL_DEPLOYMENT_RENDER_H
#define TORC_CTL_DEPLOYMENT_RENDER_H

#include "ctl/deployment/layout.h"

#define RENDER_NAME_MAX 24

/* The name of a process and of its folder: "server-7001", "sentinel-26379" or "proxy". */
void render_name(enum process_kind kind, unsigned port, char out[RENDER_NAME_MAX]);
/* What each server of this machine gets of the machine's bytes. */
uint64_t render_share(const struct layout *l, int machine, uint64_t bytes);
/* Whether the file, with its included ones, leaves `appendonly` open and saving on for this server. */
bool render_takes_aof_default(const struct deployment *d, const struct layout_process *p);
/* Appends the options of `p`, which is on a machine of the file. Those of the file come last, and win.
 * `memory_bytes` is that machine's memory, for a file that gives `memory` as a share; 0 leaves out the
 * maxmemory that would follow from it. */
void render_options(const struct deployment *d, const struct layout *l, const struct layout_process *p,
                    uint64_t memory_bytes, struct deployment_options *out);
/* Appends them as a configuration file: one line of comment, a line for each, and the label (label.h). */
void render_text(const struct deployment_options *options, struct buf *out);
/* The same, for only the line of one option. */
void render_line(const struct deployment_option *option, struct buf *out);
/* Appends the lines that local proxies share with those of the file (common/record/shared_proxy_options.h).
 */
void render_shared_proxy_options(const struct deployment *d, struct buf *out);
/* The word after `name` in the last line that begins with it, or "". `out` holds it. */
const char *render_read_value(const struct buf *text, const char *name, struct buf *out);

#endif
