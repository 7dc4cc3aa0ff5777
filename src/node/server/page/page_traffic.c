#include "node/server/page/page_traffic.h"

#include "base/compare.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/server/info/moving_rate.h"
#include "node/server/page/json.h"

#include <stdlib.h>

struct counter {
    uint64_t total;
    double per_second;
    int64_t grown_ms; /* the survey that last found growth; 0: none has */
};

struct command_traffic {
    struct counter calls; /* including the rejected ones */
    struct counter run_us;
    struct counter errors;
};

struct error_traffic {
    char code[EXECUTOR_ERROR_CODE_BYTES_MAX];
    struct counter counter;
};

/* The time since the previous survey. */
struct interval {
    int64_t end_ms;
    double seconds; /* 0 in the first survey, whose totals have an unknown age */
    double weight;
};

/* Follows a counter to its new total. A smaller total means CONFIG RESETSTAT, or a lower estimate
 * of the run time. */
static void follow(struct counter *counter, uint64_t total, const struct interval *interval) {
    if (interval->seconds > 0) {
        const uint64_t growth = total > counter->total ? total - counter->total : 0;
        counter->per_second = moving_rate_next(counter->per_second, interval->weight,
                                               (double)growth / interval->seconds);
        counter->grown_ms = growth > 0 ? interval->end_ms : counter->grown_ms;
    }
    counter->total = total;
}

static void follow_commands(struct page_traffic *traffic, const struct tally *tally,
                            const struct interval *interval) {
    static const struct command_statistics unused;
    if (traffic->commands == NULL && tally->commands_count > 0) {
        traffic->commands = memory_alloc_zeroed(tally->commands_count * sizeof(*traffic->commands));
        traffic->commands_count = tally->commands_count;
    }
    for (size_t i = 0; i < tally->commands_count; i++) {
        const struct command_statistics *now =
            tally->commands[i] != NULL ? tally->commands[i] : &unused;
        struct command_traffic *row = &traffic->commands[i];
        follow(&row->calls, now->calls + now->rejected, interval);
        follow(&row->run_us, tally_command_duration_us(now), interval);
        follow(&row->errors, now->failed + now->rejected, interval);
    }
}

static struct error_traffic *error_rows(const struct buffer *rows, size_t *count) {
    *count = rows->length / sizeof(struct error_traffic);
    return (void *)rows->bytes;
}

/* Replaces the rows with those of the tally's codes. Both lists are sorted by code. */
static void follow_errors(struct page_traffic *traffic, const struct tally *tally,
                          const struct interval *interval) {
    size_t count = 0;
    size_t old_count = 0;
    const struct error_statistics *errors = tally_errors(tally, &count);
    const struct error_traffic *old = error_rows(&traffic->errors, &old_count);
    struct buffer rows = BUFFER_EMPTY;
    for (size_t i = 0, at = 0; i < count; i++) {
        while (at < old_count && strcmp(old[at].code, errors[i].code) < 0) {
            at++;
        }
        struct error_traffic row = {.code = ""};
        if (at < old_count && strcmp(old[at].code, errors[i].code) == 0) {
            row = old[at];
        }
        memcpy(row.code, errors[i].code, sizeof(row.code));
        follow(&row.counter, errors[i].count, interval);
        buffer_append(&rows, &row, sizeof(row));
    }
    buffer_free(&traffic->errors);
    traffic->errors = rows;
}

void page_traffic_add(struct page_traffic *traffic, const struct tally *tally, int64_t now_ms) {
    struct interval interval = {.end_ms = now_ms};
    if (traffic->first_ms == 0) {
        traffic->first_ms = now_ms;
    } else if (now_ms - traffic->last_ms >= MOVING_RATE_INTERVAL_MS_MIN) {
        interval.seconds = (double)(now_ms - traffic->last_ms) / MS_PER_SECOND;
        interval.weight = moving_rate_weight(now_ms - traffic->last_ms, now_ms - traffic->first_ms);
    } else {
        return;
    }
    traffic->last_ms = now_ms;
    follow_commands(traffic, tally, &interval);
    follow_errors(traffic, tally, &interval);
}

/* ---- as JSON ---- */

/* Returns the rate per minute. As an integer per second, a low rate would be 0. */
static uint64_t per_minute(const struct counter *counter) {
    return (uint64_t)llround(counter->per_second * SECONDS_PER_MINUTE);
}

/* Writes the fields of a counter of errors. */
static void write_errors(const struct page_traffic *traffic, const struct counter *errors,
                         struct buffer *out) {
    json_number(out, "errors", errors->total);
    json_number(out, "errors_per_minute", per_minute(errors));
    if (errors->total > 0 && errors->grown_ms != 0) {
        json_number(out, "error_age_ms", (uint64_t)(traffic->last_ms - errors->grown_ms));
    }
}

static void write_commands(const struct page_traffic *traffic, const struct command_table *table,
                           struct buffer *out) {
    json_open(out, "commands", '[');
    for (size_t i = 0; i < traffic->commands_count; i++) {
        const struct command_traffic *row = &traffic->commands[i];
        if (per_minute(&row->calls) > 0 || row->errors.total > 0) {
            json_open(out, NULL, '{');
            json_text(out, "name", command_table_at(table, i)->full_name);
            json_number(out, "per_minute", per_minute(&row->calls));
            json_number(out, "us_per_minute", per_minute(&row->run_us));
            write_errors(traffic, &row->errors, out);
            json_close(out, '}');
        }
    }
    json_close(out, ']');
}

/* Orders error codes by their last occurrence, and then by their rate, both descending. */
static int compare_recency(const void *a, const void *b) {
    const struct counter *one = &((const struct error_traffic *)a)->counter;
    const struct counter *other = &((const struct error_traffic *)b)->counter;
    if (one->grown_ms != other->grown_ms) {
        return one->grown_ms > other->grown_ms ? -1 : 1;
    }
    return COMPARE(other->per_second, one->per_second);
}

static void write_error_codes(const struct page_traffic *traffic, struct buffer *out) {
    struct buffer copy = BUFFER_EMPTY;
    buffer_append_span(&copy, buffer_span(&traffic->errors));
    size_t count = 0;
    struct error_traffic *rows = error_rows(&copy, &count);
    if (count > 0) {
        qsort(rows, count, sizeof(*rows), compare_recency);
    }
    json_open(out, "errors", '[');
    for (size_t i = 0; i < count && i < PAGE_ERROR_CODES_MAX; i++) {
        json_open(out, NULL, '{');
        json_text(out, "name", rows[i].code);
        write_errors(traffic, &rows[i].counter, out);
        json_close(out, '}');
    }
    json_close(out, ']');
    buffer_free(&copy);
}

void page_traffic_write(const struct page_traffic *traffic, const struct command_table *table,
                        struct buffer *out) {
    write_commands(traffic, table, out);
    write_error_codes(traffic, out);
}

void page_traffic_free(struct page_traffic *traffic) {
    memory_free(traffic->commands);
    buffer_free(&traffic->errors);
}
