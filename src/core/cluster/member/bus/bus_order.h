/* Bus order: keeps the Pub/Sub messages of each node in order when their route changes between the
 * direct link and relays. A message that a later one has overtaken is dropped.
 *
 * A node numbers its messages consecutively, from a random start. A relayed message carries its
 * number (bus_publication.h). On the direct link, a BUS_PUBLICATION_NUMBER frame gives the number
 * of the next message, as 8 bytes in little-endian order. The sender repeats that frame after it
 * has used relays, and periodically, so that a missed frame has no lasting effect.
 *
 * A pure step. Lifecycle: zeroed; bus_order_free().
 */
#ifndef TARN_MEMBER_BUS_ORDER_H
#define TARN_MEMBER_BUS_ORDER_H

#include "base/buffer.h"
#include "core/cluster/raft/raft_id.h"

/* When more nodes than this have sent messages, the receiver forgets all of them. */
#define BUS_ORDER_SOURCES_MAX 2048

struct bus_order {
    struct buffer sources;
    bool has_relayed; /* some message has arrived through relays */
};

void bus_order_free(struct bus_order *order);

/* Takes the body of a BUS_PUBLICATION_NUMBER frame. Ignores a body that is too short. */
void bus_order_take_number(struct bus_order *order, const struct raft_id *source, struct span body);
/* Takes the last piece of a relayed message. Returns false if the message must be dropped. */
bool bus_order_take_relayed(struct bus_order *order, const struct raft_id *source,
                            struct span body);
/* Whether messages that arrive on the direct link now must be dropped. */
bool bus_order_link_is_overtaken(const struct bus_order *order, const struct raft_id *source);
/* Notes that the direct link has ended. The next link may lead to another process. */
void bus_order_end_link(struct bus_order *order, const struct raft_id *source);

#endif
