/* The bytes of the process by their use, for INFO and MEMORY. */
#ifndef TARN_SERVER_MEMORY_FIGURES_H
#define TARN_SERVER_MEMORY_FIGURES_H

#include "base/memory.h"
#include "node/scripts/scripts.h"

#include <stdint.h>

struct server;
struct tally;

struct memory_figures {
    struct memory_totals allocator;
    uint64_t own;         /* of used: for the server itself, which maxmemory does not limit */
    uint64_t log;         /* of that, buffers of the log */
    uint64_t used;        /* what maxmemory limits */
    uint64_t resident;    /* of the process */
    uint64_t peak;        /* of used */
    uint64_t startup;     /* of used, before the first client came */
    uint64_t clients;     /* connections with their buffers */
    uint64_t links;       /* those of replicas likewise */
    uint64_t backlog;     /* a log that is in memory */
    uint64_t replication; /* both */
    uint64_t input_max;   /* the largest input and output buffer of a connection */
    uint64_t output_max;
    struct scripts_figures scripts;
    uint64_t tables;   /* buckets and headers of all databases */
    uint64_t overhead; /* startup, clients, replication, scripts and tables */
    uint64_t dataset;  /* used without overhead */
    uint64_t indexes;  /* search indexes, which belong to the dataset */
    uint64_t keys;
    double dataset_share; /* of used without startup, in percent */
};

/* From a tally with TALLY_MEMORY and TALLY_CONNECTIONS. On any worker. */
void memory_figures_of(struct server *server, const struct tally *tally,
                       struct memory_figures *figures);
/* The same with a new tally, which costs a walk over all connections. Under a stop. */
void memory_figures_read(struct server *server, struct memory_figures *figures);

struct store;
/* Estimates the bytes of one database's buckets and headers in this store, in constant time. */
uint64_t memory_figures_tables(const struct store *store, uint32_t database);

/* b to a's ratio, 0 when a is. */
static inline double memory_figures_ratio(uint64_t b, uint64_t a) {
    return a == 0 ? 0 : (double)b / (double)a;
}

#endif
