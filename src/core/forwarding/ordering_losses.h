/* Ordering losses: the applications that have recently lost the most time to strict ordering across
 * shards. Connections with the same name, library and host count as one application, so that many
 * short connections add up.
 *
 * A full table replaces its smallest row, and the new row inherits that row's rank (Metwally et
 * al., "Space-Saving", 2005). So a stream of unique names cannot keep a frequent client out. The
 * reported time includes nothing that was inherited.
 *
 * Pure functions. A zeroed table is empty. Times are monotonic.
 */
#ifndef TARN_FORWARDING_ORDERING_LOSSES_H
#define TARN_FORWARDING_ORDERING_LOSSES_H

#include "base/buffer.h"

#include <stdint.h>

#define ORDERING_ROWS_MAX 32
#define ORDERING_TEXT_BYTES 64 /* including the terminator */
/* A loss is kept for this many periods, including the current one. */
#define ORDERING_PERIODS 10
#define ORDERING_PERIOD_MS 60000
/* An application is reported only if it reaches both minimums. */
#define ORDERING_LOST_US_MIN 1000000
#define ORDERING_WAITS_MIN 100
#define ORDERING_REPORTED_MAX 5

/* Unused bytes are zero. */
struct ordering_client {
    char name[ORDERING_TEXT_BYTES];
    char library[ORDERING_TEXT_BYTES];
    char host[ORDERING_TEXT_BYTES];
};

struct ordering_cost {
    uint64_t waits; /* round trips that held back a command for another shard */
    uint64_t lost_us;
};

struct ordering_loss {
    struct ordering_client client;
    struct ordering_cost cost;
};

struct ordering_row {
    struct ordering_client client;
    struct ordering_cost periods[ORDERING_PERIODS]; /* a ring */
    int64_t last_period;
    uint64_t inherited_us; /* valid during last_period */
};

struct ordering_losses {
    struct ordering_row rows[ORDERING_ROWS_MAX];
};

/* Adds a loss to its client's row. */
void ordering_losses_add(struct ordering_losses *table, const struct ordering_loss *loss,
                         int64_t now_ms);
/* Appends a struct ordering_loss for each row that has not expired. */
void ordering_losses_collect(const struct ordering_losses *table, int64_t now_ms,
                             struct buffer *out);
/* Sums the collected rows of any number of tables by client. Writes the largest losses that are not
 * trivial to `top` in descending order, and returns their count. */
size_t ordering_losses_rank(struct span collected, struct ordering_loss top[ORDERING_REPORTED_MAX]);

#endif
