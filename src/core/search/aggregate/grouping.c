/* A record is one of these, each in the forms of base/varint.h and property.h:
 *
 *   0, label, and for each reducer: count, sum, sum of squares, extreme, values of QUANTILE
 *   1 + reducer, label, value                         a value that COUNT_DISTINCT has seen
 */
#include "core/search/aggregate/grouping.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/varint.h"
#include "core/search/aggregate/numbering.h"

#include <math.h>

/* ---- reducers ---- */

/* The value is high + low. */
struct sum {
    double high;
    double low;
};

struct reduction {
    uint64_t count;
    struct sum sum;
    struct sum squares;
    double extreme;
    struct buffer numbers; /* QUANTILE: little-endian doubles */
};

/* Knuth's TwoSum keeps the rounding error of each addition. */
static void sum_add(struct sum *sum, struct sum added) {
    const double high = sum->high + added.high;
    if (isfinite(high)) {
        const double part = high - sum->high;
        sum->low += (sum->high - (high - part)) + (added.high - part) + added.low;
    }
    sum->high = high;
}

/* Returns the product, with its rounding error. */
static struct sum sum_times(struct sum sum, double factor) {
    const double high = sum.high * factor;
    return (struct sum){high, isfinite(high) ? fma(sum.high, factor, -high) + sum.low * factor : 0};
}

/* Merges everything but the numbers of QUANTILE. */
static void reduction_merge(struct reduction *reduction, enum reducer_kind kind,
                            const struct reduction *added) {
    if (added->count != 0 &&
        (reduction->count == 0 || (added->extreme < reduction->extreme) == (kind == REDUCER_MIN))) {
        reduction->extreme = added->extreme;
    }
    reduction->count += added->count;
    sum_add(&reduction->sum, added->sum);
    sum_add(&reduction->squares, added->squares);
}

/* Returns the sample standard deviation, from n * sum(x^2) - sum(x)^2. */
static double deviation_of(const struct reduction *reduction) {
    const double count = (double)reduction->count;
    if (count < 2) {
        return 0;
    }
    struct sum spread = sum_times(reduction->squares, count);
    sum_add(&spread, sum_times(reduction->sum, -reduction->sum.high));
    sum_add(&spread, sum_times(reduction->sum, -reduction->sum.low));
    const double variance = (spread.high + spread.low) / (count * (count - 1));
    return variance < 0 ? 0 : sqrt(variance);
}

/* Returns the number of the nearest rank, by a radix selection in linear time. Each round keeps
 * only the numbers that share one more byte with the result. */
static double quantile_of(struct buffer *numbers, double quantile) {
    size_t count = numbers->length / sizeof(double);
    if (count == 0) {
        return 0;
    }
    size_t rank = (size_t)fmax(ceil(quantile * (double)count) - 1, 0);
    for (int shift = 56; shift >= 0 && count > 1; shift -= 8) {
        size_t counts[UINT8_MAX + 1] = {0};
        const char *end = numbers->bytes + count * sizeof(double);
        for (const char *at = numbers->bytes; at < end; at += sizeof(double)) {
            counts[(uint8_t)(ordering_number_bits(at) >> shift)]++;
        }
        unsigned byte = 0;
        while (rank >= counts[byte]) {
            rank -= counts[byte++];
        }
        count = 0;
        for (const char *at = numbers->bytes; at < end; at += sizeof(double)) {
            if ((uint8_t)(ordering_number_bits(at) >> shift) == byte) {
                memmove(numbers->bytes + count++ * sizeof(double), at, sizeof(double));
            }
        }
    }
    return bytes_load_double(numbers->bytes);
}

/* As in RediSearch 2.10, every reducer gives 0 for a group without values. */
static double reduction_result(struct reduction *reduction, const struct reducer *reducer) {
    const double sum = reduction->sum.high + reduction->sum.low;
    switch (reducer->kind) {
    case REDUCER_SUM:
        return sum;
    case REDUCER_MIN:
    case REDUCER_MAX:
        return reduction->extreme;
    case REDUCER_AVG:
        return reduction->count == 0 ? 0 : sum / (double)reduction->count;
    case REDUCER_STDDEV:
        return deviation_of(reduction);
    case REDUCER_QUANTILE:
        return quantile_of(&reduction->numbers, reducer->quantile);
    default:
        return (double)reduction->count;
    }
}

/* ---- groups ---- */

struct grouping {
    const struct grouping_plan *plan;
    struct numbering labels;   /* the keys of each group, by property_write() */
    struct numbering distinct; /* group, reducer and value */
    struct buffer reductions;  /* by group and reducer */
    size_t numbers_bytes;      /* of all reductions */
    struct buffer scratch;
    size_t next; /* the group to take, or the record to write */
    struct property values[];
};

struct grouping *grouping_new(const struct grouping_plan *plan) {
    const size_t columns = (size_t)plan->keys_count + plan->reducers_count;
    struct grouping *grouping =
        memory_alloc_zeroed(sizeof(*grouping) + columns * sizeof(struct property));
    grouping->plan = plan;
    return grouping;
}

static struct reduction *reduction_of(const struct grouping *grouping, size_t group,
                                      size_t reducer) {
    struct reduction *all = (void *)grouping->reductions.bytes;
    return &all[group * grouping->plan->reducers_count + reducer];
}

void grouping_free(struct grouping *grouping) {
    const size_t count = grouping->reductions.length / sizeof(struct reduction);
    for (size_t i = 0; grouping->numbers_bytes != 0 && i < count; i++) {
        buffer_free(&reduction_of(grouping, 0, i)->numbers);
    }
    numbering_free(&grouping->labels);
    numbering_free(&grouping->distinct);
    buffer_free(&grouping->reductions);
    buffer_free(&grouping->scratch);
    memory_free(grouping);
}

size_t grouping_bytes(const struct grouping *grouping) {
    return numbering_bytes(&grouping->labels) + numbering_bytes(&grouping->distinct) +
           grouping->reductions.capacity + grouping->numbers_bytes + grouping->scratch.capacity;
}

/* Returns the number of the group with this label, which is created if necessary. */
static uint32_t obtain_group(struct grouping *grouping, struct span label) {
    uint32_t group;
    if (numbering_add(&grouping->labels, label, &group)) {
        for (uint32_t i = 0; i < grouping->plan->reducers_count; i++) {
            buffer_append(&grouping->reductions, &(struct reduction){0}, sizeof(struct reduction));
        }
    }
    return group;
}

static void count_distinct(struct grouping *grouping, uint32_t group, uint32_t reducer,
                           const struct property *value) {
    uint32_t number;
    buffer_clear(&grouping->scratch);
    varint_append(&grouping->scratch, group);
    varint_append(&grouping->scratch, reducer);
    property_write(&grouping->scratch, value);
    if (numbering_add(&grouping->distinct, buffer_span(&grouping->scratch), &number)) {
        reduction_of(grouping, group, reducer)->count++;
    }
}

static void keep_numbers(struct grouping *grouping, struct reduction *reduction,
                         struct span numbers) {
    grouping->numbers_bytes -= reduction->numbers.capacity;
    buffer_append_span(&reduction->numbers, numbers);
    grouping->numbers_bytes += reduction->numbers.capacity;
}

static void reduce_number(struct grouping *grouping, struct reduction *reduction,
                          enum reducer_kind kind, double number) {
    struct reduction added = {.count = 1, .sum = {number, 0}, .extreme = number};
    if (kind == REDUCER_STDDEV) {
        added.squares = sum_times(added.sum, number);
    } else if (kind == REDUCER_QUANTILE) {
        char bytes[sizeof(number)];
        bytes_store_double(bytes, number);
        keep_numbers(grouping, reduction, span_of(bytes, sizeof(bytes)));
    }
    reduction_merge(reduction, kind, &added);
}

void grouping_add(struct grouping *grouping, const struct property *values) {
    const struct grouping_plan *plan = grouping->plan;
    buffer_clear(&grouping->scratch);
    for (uint32_t i = 0; i < plan->keys_count; i++) {
        property_write(&grouping->scratch, &values[plan->keys[i]]);
    }
    const uint32_t group = obtain_group(grouping, buffer_span(&grouping->scratch));
    for (uint32_t i = 0; i < plan->reducers_count; i++) {
        const struct reducer *reducer = &plan->reducers[i];
        double number;
        if (reducer->kind == REDUCER_COUNT) {
            reduction_of(grouping, group, i)->count++;
        } else if (reducer->kind == REDUCER_COUNT_DISTINCT) {
            if (values[reducer->column].type != PROPERTY_NULL) {
                count_distinct(grouping, group, i, &values[reducer->column]);
            }
        } else if (property_number(&values[reducer->column], &number) && !isnan(number)) {
            reduce_number(grouping, reduction_of(grouping, group, i), reducer->kind, number);
        }
    }
}

/* Reads a label into the first of grouping.values. Returns false if it is invalid. */
static bool read_label(struct grouping *grouping, struct span label) {
    for (uint32_t i = 0; i < grouping->plan->keys_count; i++) {
        if (!property_read(&label, &grouping->values[i])) {
            return false;
        }
    }
    return label.length == 0;
}

bool grouping_take(struct grouping *grouping, struct row *row, int64_t *work_left) {
    const struct grouping_plan *plan = grouping->plan;
    if (grouping->next == grouping->labels.count) {
        return false;
    }
    const uint32_t group = (uint32_t)grouping->next++;
    *row = (struct row){.label = numbering_string(&grouping->labels, group),
                        .values = grouping->values};
    read_label(grouping, row->label);
    for (uint32_t i = 0; i < plan->reducers_count; i++) {
        struct reduction *reduction = reduction_of(grouping, group, i);
        *work_left -= (int64_t)(reduction->numbers.length / sizeof(double));
        grouping->values[plan->keys_count + i] =
            property_of_number(reduction_result(reduction, &plan->reducers[i]));
    }
    return true;
}

/* ---- records ---- */

static void write_text(struct buffer *part, struct span text) {
    varint_append(part, text.length);
    buffer_append_span(part, text);
}

static void write_group(const struct grouping *grouping, uint32_t group, struct buffer *part) {
    varint_append(part, 0);
    write_text(part, numbering_string(&grouping->labels, group));
    for (uint32_t i = 0; i < grouping->plan->reducers_count; i++) {
        const struct reduction *reduction = reduction_of(grouping, group, i);
        const double numbers[] = {reduction->sum.high, reduction->sum.low, reduction->squares.high,
                                  reduction->squares.low, reduction->extreme};
        /* The receiver counts distinct values itself. */
        const bool is_distinct = grouping->plan->reducers[i].kind == REDUCER_COUNT_DISTINCT;
        varint_append(part, is_distinct ? 0 : reduction->count);
        for (size_t j = 0; j < sizeof(numbers) / sizeof(*numbers); j++) {
            const struct property number = property_of_number(numbers[j]);
            property_write(part, &number);
        }
        write_text(part, buffer_span(&reduction->numbers));
    }
}

static void write_distinct(const struct grouping *grouping, uint32_t number, struct buffer *part) {
    struct span rest = numbering_string(&grouping->distinct, number);
    uint64_t group = 0;
    uint64_t reducer = 0;
    varint_read(&rest, &group);
    varint_read(&rest, &reducer);
    varint_append(part, 1 + reducer);
    write_text(part, numbering_string(&grouping->labels, (uint32_t)group));
    buffer_append_span(part, rest);
}

bool grouping_write_record(struct grouping *grouping, struct buffer *part) {
    const uint32_t groups = grouping->labels.count;
    if (grouping->next < groups) {
        write_group(grouping, (uint32_t)grouping->next++, part);
    } else if (grouping->next - groups < grouping->distinct.count) {
        write_distinct(grouping, (uint32_t)(grouping->next++ - groups), part);
    } else {
        return false;
    }
    return true;
}

static bool read_reduction(struct grouping *grouping, struct reduction *reduction,
                           enum reducer_kind kind, struct span *rest) {
    struct reduction added = {0};
    double *const numbers[] = {&added.sum.high, &added.sum.low, &added.squares.high,
                               &added.squares.low, &added.extreme};
    if (!varint_read(rest, &added.count)) {
        return false;
    }
    for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++) {
        struct property number;
        if (!property_read(rest, &number)) {
            return false;
        }
        *numbers[i] = number.number;
    }
    struct span kept;
    if (!varint_read_span(rest, &kept) || kept.length % sizeof(double) != 0) {
        return false;
    }
    keep_numbers(grouping, reduction, kept);
    reduction_merge(reduction, kind, &added);
    return true;
}

bool grouping_read_record(struct grouping *grouping, struct span *rest) {
    const struct grouping_plan *plan = grouping->plan;
    uint64_t kind;
    struct span label;
    if (!varint_read(rest, &kind) || kind > plan->reducers_count ||
        !varint_read_span(rest, &label) || !read_label(grouping, label)) {
        return false;
    }
    const uint32_t group = obtain_group(grouping, label);
    if (kind != 0) {
        struct property value;
        if (!property_read(rest, &value)) {
            return false;
        }
        count_distinct(grouping, group, (uint32_t)kind - 1, &value);
        return true;
    }
    for (uint32_t i = 0; i < plan->reducers_count; i++) {
        if (!read_reduction(grouping, reduction_of(grouping, group, i), plan->reducers[i].kind,
                            rest)) {
            return false;
        }
    }
    return true;
}
