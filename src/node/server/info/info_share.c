/* The lines that a node adds to INFO when an entry node asks for its share of the cluster's
 * statistics. The entry node adds each one to the field of the same name, which removes internal
 * traffic from the totals: node/worker/request/client_counts.h. */
#include "core/forwarding/info_merge.h"
#include "node/server/info/info.h"

#define KIB 1024.0

/* Returns the amount to add to a node's rate to get the rate of its clients. */
static double rate_correction(const struct figures_rate *of_clients,
                              const struct figures_rate *of_node) {
    return (double)figures_rate(of_clients) - (double)figures_rate(of_node);
}

/* Appends the corrections for the stats section. */
static void append_stats(struct buffer *info, const struct node *node, const struct tally *tally) {
    const struct figures_samples *samples = &tally->samples;
    struct executor_corrections sum = {
        .read_bytes = -(int64_t)tally->sums.link_read_bytes,
        .written_bytes = -(int64_t)tally->sums.link_written_bytes,
    };
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const struct executor_corrections *one = &node->workers[i]->executor.corrections;
        sum.commands += one->commands;
        sum.error_replies += one->error_replies;
        sum.hits += one->hits;
        sum.misses += one->misses;
        sum.connections += one->connections;
        sum.read_bytes += one->read_bytes;
        sum.written_bytes += one->written_bytes;
    }
    info_signed(info, INFO_CORRECTION "total_commands_processed", sum.commands);
    info_signed(info, INFO_CORRECTION "total_error_replies", sum.error_replies);
    info_signed(info, INFO_CORRECTION "keyspace_hits", sum.hits);
    info_signed(info, INFO_CORRECTION "keyspace_misses", sum.misses);
    info_signed(info, INFO_CORRECTION "total_connections_received", sum.connections);
    info_signed(info, INFO_CORRECTION "total_net_input_bytes", sum.read_bytes);
    info_signed(info, INFO_CORRECTION "total_net_output_bytes", sum.written_bytes);
    info_ratio(info, INFO_CORRECTION "instantaneous_ops_per_sec",
               rate_correction(&samples->client_commands, &samples->commands));
    info_ratio(info, INFO_CORRECTION "instantaneous_input_kbps",
               rate_correction(&samples->client_read_bytes, &samples->read_bytes) / KIB);
    info_ratio(info, INFO_CORRECTION "instantaneous_output_kbps",
               rate_correction(&samples->client_written_bytes, &samples->written_bytes) / KIB);
}

/* Sums a command's corrections over all workers. */
static struct command_corrections corrections_of(const struct node *node, size_t number) {
    struct command_corrections sum = {0};
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const struct command_corrections *one =
            &node->workers[i]->executor.statistics[number].corrections;
        sum.calls += one->calls;
        sum.duration_us += one->duration_us;
        sum.rejected += one->rejected;
        sum.failed += one->failed;
    }
    return sum;
}

/* Appends the corrections for the commandstats section. */
static void append_commands(struct buffer *info, const struct node *node) {
    for (size_t i = 0; i < command_table_count(node->commands); i++) {
        const struct command_corrections sum = corrections_of(node, i);
        if ((sum.calls | sum.duration_us | sum.rejected | sum.failed) != 0) {
            buffer_format(
                info,
                INFO_CORRECTION
                "cmdstat_%s:calls=%lld,usec=%lld,rejected_calls=%lld,failed_calls=%lld\r\n",
                command_table_at(node->commands, i)->full_name, (long long)sum.calls,
                (long long)sum.duration_us, (long long)sum.rejected, (long long)sum.failed);
        }
    }
}

/* Appends the corrections for the errorstats section. */
static void append_errors(struct buffer *info, const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const struct executor *executor = &node->workers[i]->executor;
        for (uint32_t j = 0; j < executor->errors_count; j++) {
            buffer_format(info, INFO_CORRECTION "errorstat_%s:count=%lld\r\n",
                          executor->errors[j].code, (long long)executor->errors[j].correction);
        }
    }
}

/* Appends the parts of a histogram's line. */
static void append_buckets(struct buffer *info, const struct histogram *histogram) {
    buffer_format(info, ",max=%llu", (unsigned long long)histogram->max);
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        if (histogram->counts[i] != 0) {
            buffer_format(info, ",%u=%llu", i, (unsigned long long)histogram->counts[i]);
        }
    }
}

/* Appends the histograms from which the entry node computes the latencystats section. */
static void append_histograms(struct buffer *info, const struct node *node,
                              const struct tally *tally) {
    for (size_t i = 0; i < tally->commands_count; i++) {
        const struct command_statistics *own = tally->commands[i];
        const int64_t calls =
            corrections_of(node, i).calls + (own == NULL ? 0 : (int64_t)own->calls);
        if (own == NULL && calls == 0) {
            continue;
        }
        buffer_format(info, INFO_CORRECTION INFO_HISTOGRAM_PREFIX "%s:calls=%lld",
                      command_table_at(node->commands, i)->full_name, (long long)calls);
        if (own != NULL) {
            append_buckets(info, own->durations_ns);
        }
        buffer_append_string(info, "\r\n");
    }
}

void info_append_share(struct buffer *info, const char *section, const struct node *node,
                       const struct tally *tally) {
    ASSERT(node_is_stopped(node));
    if (strcmp(section, "stats") == 0) {
        append_stats(info, node, tally);
    } else if (strcmp(section, "commandstats") == 0) {
        append_commands(info, node);
    } else if (strcmp(section, "errorstats") == 0) {
        append_errors(info, node);
    } else if (strcmp(section, "latencystats") == 0) {
        append_histograms(info, node, tally);
    }
}
