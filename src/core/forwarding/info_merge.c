#include "core/forwarding/info_merge.h"

#include "base/histogram.h"
#include "base/numbers.h"
#include "base/protocol/error_code.h"
#include "base/protocol/info_fields.h"

#define HUMAN_SUFFIX "_human"
#define ERROR_PREFIX "errorstat_"
#define COUNT_MAX 1e19

/* Fields that are computed from sums: dividend / (divisor - offset). */
static const struct ratio {
    const char *field;
    const char *dividend;
    const char *divisor;
    const char *offset;
    bool is_percent;
} ratios[] = {
    {"used_memory_peak_perc", "used_memory", "used_memory_peak", "", true},
    {"used_memory_dataset_perc", "used_memory_dataset", "used_memory", "used_memory_startup", true},
    {"allocator_frag_ratio", "allocator_active", "allocator_allocated", "", false},
    {"allocator_rss_ratio", "allocator_resident", "allocator_active", "", false},
    {"rss_overhead_ratio", "used_memory_rss", "allocator_resident", "", false},
    {"mem_fragmentation_ratio", "used_memory_rss", "used_memory", "", false},
};

/* Fields that show the largest value of any node. */
static const char *const maxima[] = {"client_recent_max_*",
                                     "used_memory_peak_time",
                                     "number_of_*",
                                     "search_number_of_indexes",
                                     "tarn_maxmemory_percent",
                                     "tarn_compression_enabled",
                                     "expired_stale_perc",
                                     "current_*",
                                     "instantaneous_eventloop_duration_usec",
                                     NULL};
/* Fields in which 0 means no limit. One unlimited node makes the cluster unlimited. */
static const char *const limits[] = {"maxmemory", "tarn_memory_limit", NULL};
/* Fields that can be negative. */
static const char *const differences[] = {"allocator_*_bytes", "rss_overhead_bytes",
                                          "mem_fragmentation_bytes", NULL};

/* Converts a sum to a count. Corrections can exceed a counter that has just been reset. */
static uint64_t count_of(double value) {
    if (value > COUNT_MAX) {
        return UINT64_MAX;
    }
    return value > 0 ? (uint64_t)value : 0;
}

/* Returns the total of a field's part, or 0. */
static double total_of(const struct info_sums *sums, struct span field, const char *part) {
    const struct info_sum *sum = info_sums_find(sums, field, part);
    return sum == NULL || sum->total <= 0 ? 0 : sum->total;
}

/* ---- sections with fixed fields ---- */

/* Returns the cluster's value for a field. */
static double merged_value(const struct info_sum *sum) {
    if (info_field_matches(sum->field, maxima)) {
        return sum->max;
    }
    const bool is_zero = (sum->min <= 0 && info_field_matches(sum->field, limits)) ||
                         (sum->total <= 0 && !info_field_matches(sum->field, differences));
    return is_zero ? 0 : sum->total;
}

/* Appends the value of a ratio. Returns false for any other field, or without a divisor. */
static bool append_ratio(struct buffer *out, const struct info_sums *sums, struct span field) {
    for (size_t i = 0; i < sizeof(ratios) / sizeof(ratios[0]); i++) {
        const struct ratio *ratio = &ratios[i];
        if (!span_is(field, ratio->field)) {
            continue;
        }
        const double dividend = total_of(sums, span_of_string(ratio->dividend), "");
        const double divisor = total_of(sums, span_of_string(ratio->divisor), "") -
                               total_of(sums, span_of_string(ratio->offset), "");
        if (divisor > 0) {
            buffer_format(out, "%.2f%s", (ratio->is_percent ? 100 : 1) * dividend / divisor,
                          ratio->is_percent ? "%" : "");
            return true;
        }
    }
    return false;
}

/* Appends a percentage of the estimate for twice the memory. Returns false for any other field. */
static bool append_estimate(struct buffer *out, const struct info_sums *sums, struct span field) {
    const bool has_hits = span_is(field, "tarn_double_memory_hit_perc");
    if (!has_hits && !span_is(field, "tarn_misses_recently_evicted_perc")) {
        return false;
    }
    const double hits = has_hits ? total_of(sums, span_of_string("keyspace_hits"), "") : 0;
    const double part = hits + total_of(sums, span_of_string("tarn_misses_recently_evicted"), "");
    const double all = hits + total_of(sums, span_of_string("keyspace_misses"), "");
    buffer_format(out, "%.2f", all > 0 ? 100 * (part < all ? part : all) / all : 0);
    return true;
}

/* Appends the value of a summed field. Returns false if the field is not a number. */
static bool append_sum(struct buffer *out, const struct info_sums *sums, struct span field,
                       bool has_fraction) {
    const bool is_human = info_field_matches(field, (const char *[]){"*" HUMAN_SUFFIX, NULL});
    field.length -= is_human ? strlen(HUMAN_SUFFIX) : 0;
    const struct info_sum *sum = info_sums_find(sums, field, "");
    if (sum != NULL && is_human) {
        info_append_size(out, count_of(merged_value(sum)));
    } else if (sum != NULL) {
        buffer_format(out, "%.*f", has_fraction ? 2 : 0, merged_value(sum));
    }
    return sum != NULL;
}

/* Appends the entry node's fields with the cluster's values. */
static void append_fields(struct buffer *out, const struct info_sums *sums, struct span lines) {
    for (struct span field, value; info_take_field(&lines, &field, &value);) {
        if (field.bytes[0] == INFO_CORRECTION[0]) {
            continue;
        }
        buffer_append_span(out, field);
        buffer_append_byte(out, ':');
        if (!append_ratio(out, sums, field) && !append_estimate(out, sums, field) &&
            !append_sum(out, sums, field, memchr(value.bytes, '.', value.length) != NULL)) {
            buffer_append_span(out, value);
        }
        buffer_append_string(out, "\r\n");
    }
}

/* ---- sections with a line for each command or error ---- */

/* Appends a line of commandstats, unless the command has run only as an internal step. */
static void append_command(struct buffer *out, const struct info_sums *parts) {
    const struct span field = parts->items->field;
    const double calls = total_of(parts, field, "calls");
    const double duration_us = total_of(parts, field, "usec");
    const double rejected = total_of(parts, field, "rejected_calls");
    if (calls + rejected <= 0) {
        return;
    }
    buffer_format(
        out, "%.*s:calls=%.0f,usec=%.0f,usec_per_call=%.2f,rejected_calls=%.0f,failed_calls=%.0f",
        (int)field.length, field.bytes, calls, duration_us, calls > 0 ? duration_us / calls : 0,
        rejected, total_of(parts, field, "failed_calls"));
    if (total_of(parts, field, "waits") > 0) {
        buffer_format(out, ",waits=%.0f,wait_usec=%.0f", total_of(parts, field, "waits"),
                      total_of(parts, field, "wait_usec"));
    }
    for (const struct info_sum *sum = parts->items; sum < parts->items + parts->count; sum++) {
        if (info_field_matches(sum->part, (const char *[]){"wait_*_usec", NULL})) {
            buffer_format(out, ",%.*s=%.0f", (int)sum->part.length, sum->part.bytes, sum->total);
        }
    }
    buffer_append_string(out, "\r\n");
}

/* Appends a line of errorstats, unless no client has received the error. Version 0.5.0 reports any
 * first word as a code, and its counters outlast an upgrade in the ledger. */
static void append_error(struct buffer *out, const struct info_sum *sum) {
    const size_t prefix = strlen(ERROR_PREFIX);
    if (sum->total > 0 &&
        error_code_is_valid(span_of(sum->field.bytes + prefix, sum->field.length - prefix))) {
        buffer_format(out, "%.*s:count=%.0f\r\n", (int)sum->field.length, sum->field.bytes,
                      sum->total);
    }
}

/* Appends a line of latencystats from a command's merged histogram. */
static void append_latency(struct buffer *out, const struct info_sums *parts,
                           const struct info_merge *merge) {
    const struct span field = parts->items->field;
    struct histogram durations_ns = {.total = 0};
    for (const struct info_sum *sum = parts->items; sum < parts->items + parts->count; sum++) {
        uint64_t bucket = 0;
        if (span_is(sum->part, "max")) {
            durations_ns.max = count_of(sum->max);
        } else if (number_parse_unsigned(sum->part, &bucket) &&
                   bucket <= histogram_bucket(UINT64_MAX)) {
            durations_ns.counts[bucket] = count_of(sum->total);
            durations_ns.total += count_of(sum->total);
        }
    }
    if (durations_ns.total == 0 || total_of(parts, field, "calls") <= 0) {
        return;
    }
    const size_t prefix = strlen(INFO_HISTOGRAM_PREFIX);
    buffer_format(out, "latency_percentiles_usec_%.*s:", (int)(field.length - prefix),
                  field.bytes + prefix);
    for (size_t i = 0; i < merge->percentiles_count; i++) {
        buffer_format(out, "%sp%.8g=%.3f", i == 0 ? "" : ",", merge->percentiles[i],
                      (double)histogram_quantile(&durations_ns, merge->percentiles[i] / 100) /
                          1000);
    }
    buffer_append_string(out, "\r\n");
}

/* Appends a line for each field that any node has reported in the section. */
static void append_lines(struct buffer *out, const struct info_sums *sums,
                         enum info_section section, const struct info_merge *merge) {
    static const char *const prefixes[INFO_SECTIONS] = {[INFO_ERRORS] = ERROR_PREFIX,
                                                        [INFO_COMMANDS] = "cmdstat_",
                                                        [INFO_LATENCIES] = INFO_HISTOGRAM_PREFIX};
    for (size_t at = 0; at < sums->count;) {
        struct info_sums parts = {.items = &sums->items[at]};
        for (; at < sums->count && span_equal(sums->items[at].field, parts.items->field); at++) {
            parts.count++;
        }
        if (!span_starts_with(parts.items->field, span_of_string(prefixes[section]))) {
            continue;
        }
        if (section == INFO_COMMANDS) {
            append_command(out, &parts);
        } else if (section == INFO_ERRORS) {
            append_error(out, parts.items);
        } else {
            append_latency(out, &parts, merge);
        }
    }
}

void info_merge(const struct info_merge *merge, struct info_ledger *ledger, struct buffer *out) {
    struct info_sums sums = {.count = 0};
    const uint32_t missing = info_ledger_sum(ledger, merge->reports, merge->reports_count, &sums);
    struct span rest = merge->own;
    for (struct span title, lines;
         info_take_section(&rest, &title, &lines) && !span_is(title, INFO_LEDGER_TITLE);) {
        const enum info_section section = info_section_titled(title);
        buffer_format(out, "%s# %.*s\r\n", out->length == 0 ? "" : "\r\n", (int)title.length,
                      title.bytes);
        if (section <= INFO_STATS) {
            append_fields(out, &sums, lines);
        } else if (section < INFO_SECTIONS) {
            append_lines(out, &sums, section, merge);
        } else {
            buffer_append_span(out, lines);
        }
        if (section == INFO_STATS) {
            info_unsigned(out, "tarn_scope_nodes", merge->reports_count);
            info_unsigned(out, "tarn_scope_nodes_missing", missing);
        }
    }
    info_sums_free(&sums);
}
