/* Carries a listing from a former primary to the new one, so that its cursor keeps its order. If that fails,
 * the new primary lists the documents anew, and the cursor's sums decide whether it can go on. */
#ifndef TORC_SEARCH_PARTIAL_LISTING_TRANSFER_H
#define TORC_SEARCH_PARTIAL_LISTING_TRANSFER_H

#include "server/search/run/runner.h"

struct cluster;

/* Moves the listing's next documents into a parcel. False: the listing is outdated, and nothing is written.
 */
bool search_listing_ship(struct search_runner *runner, const struct cluster *cluster,
                         struct search_listing *l, struct buf *parcel);
/* False: the sender should give the listing up. */
bool search_listing_receive(struct search_runner *runner, const struct cluster *cluster, struct slice parcel,
                            bool is_last);

#endif
