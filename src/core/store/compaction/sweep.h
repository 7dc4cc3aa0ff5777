/* Sweep: one walk over all movable objects of a store, in bounded steps (base/relocation.h).
 *
 * Moving an object is not a change of the data. It writes no log record, and affects neither WATCH,
 * client tracking, keyspace events nor the key's access data. It does invalidate the addresses of
 * entries and cells, so a step never runs inside a command.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_SWEEP_H
#define TARN_STORE_SWEEP_H

#include "core/store/store.h"

/* Continues the walk until the relocation's work is used up. Returns true at the end of the store;
 * the next call then starts again. */
bool sweep_step(struct store *store, struct relocation *relocation);

#endif
