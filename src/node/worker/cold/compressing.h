/* Compressing: keeps a node's memory below maxmemory by compressing values
 * (core/store/compression/). It comes before spilling and eviction.
 *
 * A worker compresses in its own store while memory is near the limit, but spares costly values
 * while they fit (core/store/compression/costly_values.h). A command that finds memory full
 * compresses too. Writes then wait, but never for a whole round: each step raises or lowers a
 * ceiling up to which they may continue.
 *
 * Compression writes no log record, so it also runs at startup, on a replica and in a pause. Unless
 * a function says otherwise, it needs node_compresses(). None may be called inside a data command.
 */
#ifndef TARN_WORKER_COMPRESSING_H
#define TARN_WORKER_COMPRESSING_H

#include "node/worker/slots/removal.h"

/* Without other work, a worker looks at its memory once in so many ticks. */
#define COMPRESSING_TICKS 8

/* Applies value-compression, at startup and when it changes. Any node, under a stop. */
void compressing_configure(struct node *node);

/* The housekeeping of the worker's own store. */
void compressing_step(struct worker *worker);

/* compression_visits_repay() in all usable stores, whatever the budget of the tick. */
void compressing_repay(struct worker *worker);
/* Compresses a bounded amount while memory exceeds maxmemory.
 * With REMOVAL_ROOM_COMES the worker has another tick within a millisecond. */
enum removal_room compressing_make_room(struct worker *worker);

/* After REMOVAL_ROOM_COMES: returns true if a client with little input may write anyway, and
 * counts that. Bulk writers would otherwise delay it. Any node. */
bool compressing_exempts(struct worker *worker, const struct connection *connection,
                         const struct request *request);
/* The same for a primary's log records in the worker's own store, which is usable. They wait
 * neither for thorough compression nor for other stores. */
bool compressing_exempts_records(struct worker *worker);

/* Takes one step in a usable store, for code that cannot return to its loop. Returns how far the
 * step lets memory exceed the limit, or 0 if the store promises no more memory. Any node. */
size_t compressing_free_some(struct store *store);
/* Takes such a step for restored data that waits for room. The store keeps working on its reserve
 * between frequent calls, even if the node is far below maxmemory. */
void compressing_demand(struct store *store);

#endif
