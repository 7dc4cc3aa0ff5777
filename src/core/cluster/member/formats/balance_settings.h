/* The options cluster-rebalance and cluster-rebalance-*. The weight is each primary's own. The
 * others count at the leader of the group. */
#ifndef TARN_MEMBER_BALANCE_SETTINGS_H
#define TARN_MEMBER_BALANCE_SETTINGS_H

#include <stdint.h>

/* Permanent. */
enum balance_mode { BALANCE_OFF, BALANCE_SUGGEST, BALANCE_AUTO, BALANCE_MODES };

struct balance_settings {
    enum balance_mode mode;
    uint16_t weight;            /* of this node's shard; 0: it is to give all slots away */
    uint16_t threshold_percent; /* how far a shard's data may be from its share; at most 100 */
    uint16_t moves_max;         /* that run at once; at least 1 */
    uint32_t period_ms;         /* between two looks at the figures */
    uint64_t rate_max;          /* bytes per second of all moves together; 0: no limit */
};

#endif
