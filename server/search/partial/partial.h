/* A shard's side of search through the proxy (docs/internals/search.md): the internal commands, and the gate
 * that keeps one shard's answer from passing for the whole.
 *
 *      _FT.PARTIAL STATE [index]                       common/search/shard_state.h
 *      _FT.PARTIAL BRIEF                               the same, with only the digest of LEAD and FOLLOW
 *      _FT.PARTIAL CATALOG                             the argument of _FT.SYNC
 *      _FT.PARTIAL SHORT|LONG statistics command...    a query's part, as of release 0.3; SHORT never blocks
 *      _FT.PARTIAL QUERY batch SHORT|LONG ...          its exact part, or that batch (common/search/stream.h)
 *      _FT.PARTIAL PUT parcel command...               stores a cursor
 *      _FT.PARTIAL TAKE id index                       removes the user's cursor, and replies with its parcel
 *      _FT.PARTIAL ADOPT parcel MORE|LAST user index idle-ms      stores a cursor of another server
 *      _FT.PARTIAL LISTING parcel MORE|LAST            stores a listing of the former primary
 *      _FT.PARTIAL LEAVING                             1 while cursors are being handed over, else 0
 *      _FT.PARTIAL FORGET id                           frees the listing of the user's cursor
 *      _FT.PARTIAL CURSOR rows command...              opens a cursor over a merged result
 *      _FT.PARTIAL SWAPDB first second                 OOM if the indexed values would not fit after that
 *      _FT.CHANGE CHECK command...                     OK if the change is allowed here
 *      _FT.CHANGE RUN version command...               runs it, if this shard leads and has that version
 *      _FT.CHANGE LEAD digest command...               runs it, if this shard leads and has that catalog
 *      _FT.CHANGE FOLLOW digest command...             the same on any shard; both reply null otherwise
 *
 * Each needs the right to the command that it carries, and no other. */
#ifndef TORC_SEARCH_PARTIAL_PARTIAL_H
#define TORC_SEARCH_PARTIAL_PARTIAL_H

#include "server/module/module.h"

/* All are borrowed. */
struct search_partial {
    struct exec *exec;
    const struct cluster *cluster;
    struct search_catalog *catalog;
    struct search_runner *runner;
    const struct search_handover *handover;
};

extern const struct module search_partial_module; /* self: the struct above */

#endif
