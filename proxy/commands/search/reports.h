/* The other reads, such as FT.INFO, which each shard runs as the client has sent them. */
#ifndef TORC_PROXY_SEARCH_REPORTS_H
#define TORC_PROXY_SEARCH_REPORTS_H

#include "proxy/commands/search/job.h"

void search_reports_start(struct search_job *job);

#endif
