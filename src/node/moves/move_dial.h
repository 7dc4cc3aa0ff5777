/* Move dial: the source of a move connects to the target's port for clients, and makes a link of
 * that connection.
 *
 *   1. It connects (node/dial/node_dial.h), with TLS if tls-replication or tls-cluster asks
 *      for it.
 *   2. It proves the cluster's secret or logs in, as a replica does.
 *   3. It names the move (MOVE_LINK_WORD). The two nonces give the seed of the link's checksums.
 *
 * The caller gives up a dial that takes too long.
 *
 * Lifecycle: move_dial_init(); move_dial_begin(), then move_dial_step() while it is on;
 * move_dial_give_up() at any time; move_dial_destroy(). Thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_MOVE_DIAL_H
#define TARN_REPLICATOR_MOVE_DIAL_H

#include "node/dial/node_greeting.h"
#include "node/moves/move_side.h"
#include "node/replication/replicator.h"

enum move_dial_stage {
    MOVE_DIAL_OFF,
    MOVE_DIAL_CONNECTING,
    MOVE_DIAL_GREETING,
};

struct move_dial {
    struct move_side *side; /* whose stream becomes the link */
    struct node_dial node;
    enum move_dial_stage stage;
    char nonce[HANDSHAKE_NONCE_BYTES]; /* sent with the name of the move */
    struct node_greeting greeting;
    uint64_t seed;                    /* of the link, once the dial has succeeded */
    char error[MAP_MOVE_ERROR_BYTES]; /* why it has failed, or "" */
    bool is_denied;                   /* the target does not let this node log in */
};

void move_dial_init(struct move_dial *dial, struct move_side *side, struct replicator *replicator);
void move_dial_destroy(struct move_dial *dial);

void move_dial_begin(struct move_dial *dial, const struct map_node *target);
/* True: the dial is over. It has succeeded if `error` is empty. */
bool move_dial_step(struct move_dial *dial);
/* Also closes the side's stream. */
void move_dial_give_up(struct move_dial *dial);

static inline bool move_dial_is_on(const struct move_dial *dial) {
    return dial->stage != MOVE_DIAL_OFF;
}

#endif
