/* Tally: the figures that workers and stores keep, added up.
 *
 * Most of INFO's sections read workers and stores only through a tally. So the same sections serve
 * INFO, which takes its tally under a stop, and a survey, for which each worker tallies itself
 * (survey.h).
 *
 * Lifecycle: a zeroed tally is empty; tally_take(), or tally_step() and tally_merge() followed by
 * tally_settle(); tally_free().
 */
#ifndef TARN_SERVER_TALLY_H
#define TARN_SERVER_TALLY_H

#include "core/search/index/search_index.h"
#include "core/store/compression/compression.h"
#include "node/forwarding/forward_tally.h"
#include "node/scripts/scripts.h"
#include "node/server/info/client_groups.h"
#include "node/server/info/figures.h"
#include "node/worker/connection/error_samples.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/state/trackers.h"

/* The limits of one step. A sampled key counts like a database. */
#define TALLY_STEP_DATABASES_MAX 256
#define TALLY_STEP_CONNECTIONS_MAX 128
#define TALLY_STEP_SLOTS_MAX 512
/* The slots of a cluster are added up in groups: one bar of the page's picture each. */
#define TALLY_GROUP_SLOTS 64
#define TALLY_GROUPS (SLOTS / TALLY_GROUP_SLOTS)

/* The parts that cost more than a few additions. */
enum tally_part {
    TALLY_COMMANDS = 1 << 0,    /* commands and waits */
    TALLY_CONNECTIONS = 1 << 1, /* clients_bytes to watching_clients, input_max, output_max */
    TALLY_DATABASES = 1 << 2,
    TALLY_MEMORY = 1 << 3, /* table_bytes, keys and scripts; memory is measured if that is due */
    TALLY_ERRORS = 1 << 4,
    TALLY_TOPICS = 1 << 5,
    TALLY_TRACKING = 1 << 6,
    TALLY_SCRIPTS = 1 << 7, /* evicted_scripts */
    TALLY_FORWARDING = 1 << 8,
    TALLY_VISIBLE = 1 << 9,   /* databases leave out the keys that a move is bringing or has left */
    TALLY_DURATION = 1 << 10, /* command_duration_us */
};

/* Only uint64_t, so that tally_merge() can add them as an array. */
struct tally_sums {
    uint64_t commands;
    uint64_t command_duration_us;
    uint64_t changes;
    uint64_t error_replies;
    uint64_t hits;
    uint64_t misses;
    uint64_t read_bytes;
    uint64_t written_bytes;
    uint64_t link_read_bytes; /* of replication, as is the next one */
    uint64_t link_written_bytes;
    uint64_t reads;
    uint64_t writes;
    uint64_t writes_held;
    uint64_t ticks;
    uint64_t busy_us;
    uint64_t expire_us;
    uint64_t clients_bytes;
    uint64_t subscribers;
    uint64_t watching_clients;
    uint64_t topics[PUBSUB_KINDS]; /* in a survey, once for each worker that has subscribers */

    uint64_t keys;
    uint64_t table_bytes;
    uint64_t watched_keys;
    uint64_t waited_keys;
    uint64_t waited_keys_removal;
    uint64_t lazyfree_pending;
    uint64_t lazyfreed;
    uint64_t shaped_hashes;
    uint64_t shapes;
    uint64_t shapes_bytes;
    uint64_t expired_keys;
    uint64_t expired_fields;
    uint64_t expired_time_cap_reached;
    uint64_t evicted_keys;
    uint64_t avoidable_misses;
    uint64_t eviction_history_bytes;
    struct compaction_statistics compaction;
    struct compressed_sums compressed;
    struct compression_statistics compression;
    uint64_t dictionaries;
    uint64_t indexes; /* definitions; counted with the store of slot 0 */
    struct index_statistics search;
};

struct tally_database {
    uint32_t number;
    uint64_t keys;
    uint64_t volatile_keys;
    uint64_t expiring_hashes;
    int64_t sampled_ttl_ms; /* the sum over ... */
    int64_t sampled_keys;   /* ... so many keys that expire */
};

struct tally_index {
    uint32_t database;
    struct index_definition *definition; /* held */
    struct index_statistics statistics;
};

/* Of the slots of one group that belong to this node's shard. */
struct tally_slots {
    uint64_t keys;
    uint64_t bytes;
    uint64_t operations; /* a running total, as the next one */
    uint64_t cpu_us;
};

struct tally {
    struct tally_sums sums;
    /* The largest of all. */
    double expired_stale_percent;
    uint64_t input_max;
    uint64_t output_max;
    /* Of worker 0 and its store. */
    uint32_t lru_clock;
    struct figures_samples samples;

    struct command_statistics **commands; /* by number; NULL for a command that was never sent */
    size_t commands_count;
    struct wait_statistics waits[WAIT_CAUSES];
    struct buffer errors;    /* of struct error_statistics; once settled, sorted and distinct */
    struct buffer databases; /* of struct tally_database, those with keys; likewise */
    struct forward_tally forwarding;

    /* Only in a survey. */
    struct buffer indexes;       /* of struct tally_index; once settled, sorted and distinct */
    struct buffer error_samples; /* once settled, one of each kind, the most recent first */

    struct client_groups clients;            /* only in a survey that asks for them */
    struct tally_slots groups[TALLY_GROUPS]; /* only in a survey of a cluster's node */

    /* These need a stop. A survey leaves them 0. */
    struct scripts_figures scripts;
    uint64_t evicted_scripts;
    struct tracking_figures tracking;
};

void tally_free(struct tally *tally);

/* Tallies the whole node. parts: enum tally_part. Under a stop. */
void tally_take(struct tally *tally, struct server *server, unsigned parts);

/* Where a worker's tally goes on. Its positions begin at zero. */
struct tally_cursor {
    bool groups_clients; /* the tally is to fill `clients` */
    uint32_t connections;
    uint64_t next_id; /* of the connection with which the next step begins */
    uint32_t database;
    uint32_t grouped_slots;
};
/* One bounded step of tallying a worker and its store. On that worker, which has locked the store.
 * True: more steps are needed. */
bool tally_step(struct tally *tally, struct worker *worker, struct tally_cursor *cursor);
void tally_merge(struct tally *tally, const struct tally *other);
/* Joins the rows that several workers have for one subject, and limits the clients. */
void tally_settle(struct tally *tally);

/* Adds one worker's statistics of a command. sum->durations_ns must point to a histogram. */
void tally_add_statistics(struct command_statistics *sum, const struct command_statistics *one);
/* The total time of a command, "usec" in INFO commandstats. Only a part of the runs is timed, so
 * this is their mean, times the number of all runs. */
uint64_t tally_command_duration_us(const struct command_statistics *statistics);

static inline const struct error_statistics *tally_errors(const struct tally *tally,
                                                          size_t *count) {
    *count = tally->errors.length / sizeof(struct error_statistics);
    return (const void *)tally->errors.bytes;
}

static inline const struct tally_database *tally_databases(const struct tally *tally,
                                                           size_t *count) {
    *count = tally->databases.length / sizeof(struct tally_database);
    return (const void *)tally->databases.bytes;
}

static inline struct tally_index *tally_indexes(const struct tally *tally, size_t *count) {
    *count = tally->indexes.length / sizeof(struct tally_index);
    return (void *)tally->indexes.bytes;
}

static inline struct error_sample *tally_error_samples(const struct tally *tally, size_t *count) {
    *count = tally->error_samples.length / sizeof(struct error_sample);
    return (void *)tally->error_samples.bytes;
}

#endif
