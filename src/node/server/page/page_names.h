/* Page names: the names of nodes in cluster-peers and cluster-remote-peers, for the web UI and for
 * INFO labels.
 *
 * The topology stores only a hash of each node's entry (map_listing.h). So a node can name exactly
 * the nodes that its own lists include, even while those nodes are down.
 *
 * Lifecycle: page_names_add() on a zeroed struct; page_names_free(). The names are copies.
 */
#ifndef TARN_SERVER_PAGE_NAMES_H
#define TARN_SERVER_PAGE_NAMES_H

#include "base/option.h"
#include "core/cluster/map/map.h"

struct page_names {
    struct buffer rows;
};

/* Adds the entries of a valid list of peers. */
void page_names_add(struct page_names *names, const struct option_list *peers);
/* Returns the node's entry as HOST:PORT, or an empty string if the lists do not include it. */
const char *page_name_of(const struct page_names *names, const struct map_node *node);
void page_names_free(struct page_names *names);

#endif
