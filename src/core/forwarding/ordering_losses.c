#include "core/forwarding/ordering_losses.h"

#include "base/compare.h"
#include "base/memory.h"

#include <stdlib.h>

/* Adds `more` to the sum. */
static void add_cost(struct ordering_cost *sum, const struct ordering_cost *more) {
    sum->waits += more->waits;
    sum->lost_us += more->lost_us;
}

/* Sums the row's periods that have not expired by `period`. */
static struct ordering_cost recent_cost(const struct ordering_row *row, int64_t period) {
    struct ordering_cost sum = {.waits = 0};
    for (int64_t i = row->last_period; i >= 0 && i > period - ORDERING_PERIODS; i--) {
        add_cost(&sum, &row->periods[i % ORDERING_PERIODS]);
    }
    return sum;
}

/* Returns the client's row. A new client replaces the row with the lowest rank. */
static struct ordering_row *claim_row(struct ordering_losses *table,
                                      const struct ordering_client *client, int64_t period) {
    struct ordering_row *lowest = table->rows;
    uint64_t lowest_us = UINT64_MAX;
    for (struct ordering_row *row = table->rows; row < table->rows + ORDERING_ROWS_MAX; row++) {
        if (memcmp(&row->client, client, sizeof(*client)) == 0) {
            return row;
        }
        const uint64_t rank_us =
            recent_cost(row, period).lost_us + (row->last_period == period ? row->inherited_us : 0);
        if (rank_us < lowest_us) {
            lowest = row;
            lowest_us = rank_us;
        }
    }
    *lowest =
        (struct ordering_row){.client = *client, .last_period = period, .inherited_us = lowest_us};
    return lowest;
}

void ordering_losses_add(struct ordering_losses *table, const struct ordering_loss *loss,
                         int64_t now_ms) {
    const int64_t period = now_ms / ORDERING_PERIOD_MS;
    struct ordering_row *row = claim_row(table, &loss->client, period);
    for (int64_t i = period; i > row->last_period && i > period - ORDERING_PERIODS; i--) {
        row->periods[i % ORDERING_PERIODS] = (struct ordering_cost){.waits = 0};
        row->inherited_us = 0;
    }
    row->last_period = period;
    add_cost(&row->periods[period % ORDERING_PERIODS], &loss->cost);
}

void ordering_losses_collect(const struct ordering_losses *table, int64_t now_ms,
                             struct buffer *out) {
    for (size_t i = 0; i < ORDERING_ROWS_MAX; i++) {
        const struct ordering_loss loss = {
            .client = table->rows[i].client,
            .cost = recent_cost(&table->rows[i], now_ms / ORDERING_PERIOD_MS)};
        if (loss.cost.waits != 0) {
            buffer_append(out, &loss, sizeof(loss));
        }
    }
}

/* For qsort(): brings the losses of each client together. */
static int by_client(const void *one, const void *other) {
    return memcmp(one, other, sizeof(struct ordering_client));
}

/* For qsort(): puts the largest loss first. */
static int by_lost_time(const void *one, const void *other) {
    const uint64_t one_us = ((const struct ordering_loss *)one)->cost.lost_us;
    const uint64_t other_us = ((const struct ordering_loss *)other)->cost.lost_us;
    return COMPARE(other_us, one_us);
}

size_t ordering_losses_rank(struct span collected,
                            struct ordering_loss top[ORDERING_REPORTED_MAX]) {
    const size_t count = collected.length / sizeof(*top);
    if (count == 0) {
        return 0;
    }
    struct ordering_loss *losses = memory_alloc(collected.length);
    memcpy(losses, collected.bytes, collected.length);
    qsort(losses, count, sizeof(*losses), by_client);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        const struct ordering_loss loss = losses[i];
        if (i + 1 < count && by_client(&loss, &losses[i + 1]) == 0) {
            add_cost(&losses[i + 1].cost, &loss.cost);
        } else if (loss.cost.lost_us >= ORDERING_LOST_US_MIN &&
                   loss.cost.waits >= ORDERING_WAITS_MIN) {
            losses[kept++] = loss;
        }
    }
    qsort(losses, kept, sizeof(*losses), by_lost_time);
    kept = kept < ORDERING_REPORTED_MAX ? kept : ORDERING_REPORTED_MAX;
    memcpy(top, losses, kept * sizeof(*top));
    memory_free(losses);
    return kept;
}
