/* Spilling: keeps a node's memory below maxmemory by moving values to disk (core/store/cold/).
 *
 * A worker sweeps its own store while memory is within a margin below the limit. So most commands
 * find room. A command that finds none sweeps itself, or waits for the disk. Spilling writes no
 * effect, so it goes on at a start, on a replica, in a pause, and while the log fails.
 *
 * All functions but spilling_margin() and spilling_look_again_soon() need a node with a cold space
 * (node_cold()). None may be called inside a data command. Between the commands of a script they
 * may.
 */
#ifndef TARN_WORKER_SPILLING_H
#define TARN_WORKER_SPILLING_H

#include "node/worker/slots/removal.h"

/* The margin is this part of maxmemory. */
#define SPILLING_MARGIN_PART 32
#define SPILLING_MARGIN_BYTES_MAX ((int64_t)64 * 1024 * 1024)
/* The visiting values of one store take at most so many bytes between two commands. */
#define SPILLING_VISITS_BYTES_MAX ((int64_t)256 * 1024)
/* Steps of the sweep in one tick. */
#define TICK_SWEEPS_MAX 8

/* The margin in bytes. */
int64_t spilling_margin(const struct node *node);
/* For work that waits for the disk: gives the worker another tick within a millisecond. */
void spilling_look_again_soon(struct worker *worker);

/* The housekeeping of the worker's own store: ends visits, sweeps, and compacts. */
void spilling_step(struct worker *worker);
/* After each command of a test build: a step of the drill in all usable stores (cold_drill.h). */
void spilling_drill(struct worker *worker);

/* Spills a bounded amount while memory is above maxmemory. Evicts nothing. With REMOVAL_ROOM_COMES
 * the worker has another tick within a millisecond. */
enum removal_room spilling_make_room(struct worker *worker);

#endif
