/* Writes the restorable keys and libraries of a divergence to the primaries.
 *
 * A batch has keys of one primary, and takes three round trips:
 *
 *   WATCH  ->  read the WAL up to now, and drop keys that were written  ->  MULTI ... EXEC
 *
 * So a concurrent write is never overwritten. A failed batch is halved until the cause is isolated,
 * and batches grow again after each success. Servers without CLIENT CAPA cross-slot get one slot in
 * each batch. Blocks.
 */
#ifndef TARN_TOOLS_DIVERGED_WRITE_H
#define TARN_TOOLS_DIVERGED_WRITE_H

#include "tools/diverged_servers.h"

/* Returns the number of log records written. Prints errors, and records failures in the keys'
 * choices. */
uint64_t diverged_write(struct diverged_servers *servers, bool by_time);

#endif
