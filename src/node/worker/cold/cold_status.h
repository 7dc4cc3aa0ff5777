/* Cold status: what operators, and the parts that plan for a node, ask about its values on disk.
 *
 * Any thread, unless a function says otherwise. The node need not have a cold space.
 */
#ifndef TARN_WORKER_COLD_STATUS_H
#define TARN_WORKER_COLD_STATUS_H

#include "node/worker/state/node.h"

/* maxmemory-policy applies in every status but COLD_STATUS_OK. */
enum cold_status {
    COLD_STATUS_OFF,
    COLD_STATUS_OK,
    COLD_STATUS_DRAINING,    /* cold-size-max is 0, but values are still on disk */
    COLD_STATUS_SHARE_FULL,  /* the values have their share of cold-size-max */
    COLD_STATUS_DISK_FULL,   /* the same, but the disk has less room than cold-size-max */
    COLD_STATUS_MEMORY_FULL, /* keys, and values that cannot go to disk, nearly fill maxmemory */
    COLD_STATUS_WRITE_ERROR,
};

/* On a worker, because the function reads maxmemory. */
enum cold_status cold_status_of(const struct node *node);
/* The word that INFO shows. */
const char *cold_status_name(enum cold_status status);
/* Why no value can go to disk, and what helps. NULL if the status is no trouble. */
const char *cold_status_advice(enum cold_status status);

/* The bytes of all values on disk. */
uint64_t cold_status_live_bytes(const struct node *node);
/* The bytes of all data, in memory and on disk: an estimate for the size of a snapshot. */
uint64_t cold_status_data_bytes(const struct node *node);

#endif
