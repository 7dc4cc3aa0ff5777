/* Turn keeper: a node's instance of core/forwarding/search_turns.h, with a mutex and the clock. The
 * functions are those of that header.
 *
 * Lifecycle: turn_keeper_new() with the cluster, turn_keeper_free() after the workers. Any thread.
 */
#ifndef TARN_WORKER_TURN_KEEPER_H
#define TARN_WORKER_TURN_KEEPER_H

#include "core/forwarding/search_turns.h"

struct turn_keeper;

struct turn_keeper *turn_keeper_new(void);
void turn_keeper_free(struct turn_keeper *keeper);

bool turn_keeper_may_claim(struct turn_keeper *keeper, int64_t waited_ms);
void turn_keeper_claim(struct turn_keeper *keeper, struct search_claim *claim, int64_t limit_ms);
[[nodiscard]] bool turn_keeper_survey(struct turn_keeper *keeper, struct search_claim *claim);
void turn_keeper_watch(struct turn_keeper *keeper, struct search_claim *claim);
bool turn_keeper_is_valid(struct turn_keeper *keeper, const struct search_claim *claim);
void turn_keeper_release(struct turn_keeper *keeper, struct search_claim *claim);

[[nodiscard]] bool turn_keeper_begin(struct turn_keeper *keeper, struct transfer_turn *transfer,
                                     bool may_wait);
void turn_keeper_end(struct turn_keeper *keeper, struct transfer_turn *transfer);
void turn_keeper_note_arrival(struct turn_keeper *keeper);

#endif
