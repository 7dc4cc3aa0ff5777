/* Balance trade: the slots that one holder gives to another one, in a plan that is being made
 * (balance_board.h). It chooses between three kinds:
 *
 *   pick   the slots that move most of the measure for least data, as many as fit into the amount
 *   run    neighbours in place of the pick, if they are not much more to move
 *   step   one slot that is larger than the amount, or such a slot in exchange for a smaller one
 */
#ifndef TARN_MAP_BALANCE_TRADE_H
#define TARN_MAP_BALANCE_TRADE_H

#include "core/cluster/map/balance/balance_board.h"

struct trade {
    uint16_t giver;
    uint16_t taker;
    int64_t amount; /* of the board's measure, that is to move */
};

/* The amount that would leave both holders equally full, by their weights. */
int64_t trade_even_amount(const struct board *board, const struct trade *trade);

/* Moves slots on the board, so that the two holders together are nearer to their inner bands.
 * Returns the net amount that has moved; 0 if nothing helps. */
int64_t trade_make(struct board *board, const struct trade *trade);

#endif
