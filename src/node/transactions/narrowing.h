/* Narrowing: avoids copying a large value of which a cross-shard command needs only a little, when
 * the needed part depends on the data. The views are in core/commands/keyspace/carriage.h.
 *
 *   commands                         first look            later looks
 *   intersections and differences    probes of all inputs  the set that bounds the result; then its
 *                                                          members in much larger inputs
 *   RENAMENX, MOVE, COPY             a probe of the source the source, if the destination is free
 *   ZRANGESTORE, SORT, GEO searches  a preview             none
 *   JSON.MSET                        a preview per key     none: the shards run the command
 *
 * A probe includes a small value, so small values need no further round trip. Inputs are copied
 * whole if other commands in the scratch use them.
 *
 * Only for carrying.c. Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_NARROWING_H
#define TARN_TRANSACTIONS_NARROWING_H

#include "node/transactions/carrying_parts.h"

/* Intersections and differences of more keys than this copy their inputs. */
#define NARROWING_KEYS_MAX 256

/* Changes the ways and the first views of the commands that can be narrowed. */
void narrowing_begin(struct carrying *carrying);
/* Moves the header of a probe or preview from fetch.effects to the other fields. Returns false if
 * the header is invalid. */
bool narrowing_take_header(struct fetch *fetch);
/* After a look: marks the fetches that need another one as due. */
void narrowing_continue(struct carrying *carrying);
/* Makes the reply, effects or pieces of a command with WAY_PREVIEW or WAY_EACH_KEY. */
void narrowing_finish(struct carrying *carrying, struct scratch *scratch, uint32_t index);

#endif
