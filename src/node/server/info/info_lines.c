/* INFO's sections that have a line for each listener, command, error, database or worker. */
#include "node/server/info/info.h"
#include "node/server/info/memory_figures.h"
#include "node/worker/connection/waits.h"

/* Ends the line of a listener with its addresses and its port. */
static void append_addresses(struct buffer *text, const struct option_list *bind, int64_t port) {
    for (size_t i = 0; i < bind->count; i++) {
        buffer_format(text, ",bind=%s", bind->items[i]);
    }
    buffer_format(text, ",port=%lld\r\n", (long long)port);
}

void info_append_listener(struct buffer *info, const struct server *server, struct client_port port,
                          uint32_t number) {
    buffer_format(info, "listener%u:name=%s", number, port.is_tls ? "tls" : "tcp");
    append_addresses(info, &server->options->server.bind, port.number);
}

void info_append_listeners(struct buffer *text, const struct server *server) {
    const struct server_options *options = &server->options->server;
    uint32_t number = 0;
    if (options->port != 0) {
        buffer_format(text, "listener%u:name=tcp", number++);
        append_addresses(text, &options->bind, options->port);
    }
    if (options->unixsocket[0] != '\0') {
        buffer_format(text, "listener%u:name=unix,bind=%s\r\n", number++, options->unixsocket);
    }
    if (server->options->tls.port != 0) {
        buffer_format(text, "listener%u:name=tls", number++);
        append_addresses(text, &options->bind, server->options->tls.port);
    }
    for (size_t i = 0; i < CLIENT_PORTS_COUNT; i++) {
        const struct client_port port = client_port_at(server->options, i);
        if (port.gives.face != FACE_OWN && port.number != 0) {
            buffer_format(text, "listener%u:name=%s", number++, port.option);
            append_addresses(text, &options->bind, port.number);
        }
    }
}

void info_command_statistics(const struct node *node, size_t number, struct command_statistics *sum,
                             struct histogram *durations) {
    ASSERT(node_is_stopped(node));
    *sum = (struct command_statistics){.durations_ns = durations};
    *durations = (struct histogram){0};
    for (uint32_t i = 0; i < node->worker_count; i++) {
        tally_add_statistics(sum, &node->workers[i]->executor.statistics[number]);
    }
}

/* The fields behind those of Redis, for a command that has waited. */
static void append_command_waits(struct buffer *text, const struct command_statistics *sum) {
    uint64_t total_us = 0;
    for (int cause = 0; cause < WAIT_CAUSES; cause++) {
        total_us += sum->wait_us[cause];
    }
    buffer_format(text, ",waits=%llu,wait_usec=%llu", (unsigned long long)sum->waits,
                  (unsigned long long)total_us);
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES; cause++) {
        if (sum->wait_us[cause] != 0) {
            buffer_format(text, ",wait_%s_usec=%llu", wait_cause_name(cause),
                          (unsigned long long)sum->wait_us[cause]);
        }
    }
}

/* A line for each command that has run, was refused, or has waited. */
void info_command_stats(struct buffer *text, struct server *server, const struct tally *tally) {
    const struct node *node = &server->node;
    for (size_t i = 0; i < tally->commands_count; i++) {
        if (tally->commands[i] == NULL) {
            continue;
        }
        const struct command_statistics sum = *tally->commands[i];
        uint64_t duration_us = tally_command_duration_us(&sum);
        buffer_format(text,
                      "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,"
                      "failed_calls=%llu",
                      command_table_at(node->commands, i)->full_name, (unsigned long long)sum.calls,
                      (unsigned long long)duration_us, memory_figures_ratio(duration_us, sum.calls),
                      (unsigned long long)sum.rejected, (unsigned long long)sum.failed);
        if (sum.waits != 0) {
            append_command_waits(text, &sum);
        }
        buffer_append(text, "\r\n", 2);
    }
}

/* A line for each command that has written to this node's WAL, and one for the records of expiry,
 * eviction and other background work. Under a stop. */
void info_wal_stats(struct buffer *text, struct server *server, const struct tally *tally) {
    const struct node *node = &server->node;
    for (size_t i = 0; i < tally->commands_count; i++) {
        const struct command_statistics *sum = tally->commands[i];
        if (sum != NULL && sum->log_bytes != 0) {
            buffer_format(text, "walstat_%s:bytes=%llu,bytes_per_call=%.2f\r\n",
                          command_table_at(node->commands, i)->full_name,
                          (unsigned long long)sum->log_bytes,
                          memory_figures_ratio(sum->log_bytes, sum->calls));
        }
    }
    uint64_t other_bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        other_bytes += node->workers[i]->executor.log.other_bytes;
    }
    info_unsigned(text, "wal_background_bytes", other_bytes);
}

/* A line for each cause of waits, over all commands. Under a stop. */
void info_waits(struct buffer *text, struct server *server, const struct tally *tally) {
    const struct node *node = &server->node;
    unsigned clients[WAIT_FOR_NOTHING + 1] = {0};
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            clients[waits_current(LIST_ENTRY(link, struct connection, link)).cause]++;
        }
    }
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES; cause++) {
        const struct wait_statistics sum = tally->waits[cause];
        buffer_format(text,
                      "wait_%s:commands=%llu,usec=%llu,p50_usec=%llu,p99_usec=%llu,max_usec=%llu,"
                      "clients_waiting=%u\r\n",
                      wait_cause_name(cause), (unsigned long long)sum.durations_us.total,
                      (unsigned long long)sum.total_us,
                      (unsigned long long)histogram_quantile(&sum.durations_us, 0.5),
                      (unsigned long long)histogram_quantile(&sum.durations_us, 0.99),
                      (unsigned long long)sum.durations_us.max, clients[cause]);
    }
}

/* 99.9: without zeros at the end. */
static void append_percentile(struct buffer *text, const char *before, double percentile) {
    buffer_format(text, "%s%f", before, percentile);
    while (text->bytes[text->length - 1] == '0') {
        text->length--;
    }
    if (text->bytes[text->length - 1] == '.') {
        text->length--;
    }
}

void info_latency_stats(struct buffer *text, struct server *server, const struct tally *tally) {
    const struct node *node = &server->node;
    const struct latency_percentiles *percentiles =
        &node->options->latency_tracking_info_percentiles;
    for (size_t i = 0; i < tally->commands_count; i++) {
        const struct command_statistics *sum = tally->commands[i];
        if (sum == NULL || sum->durations_ns->total == 0) {
            continue;
        }
        buffer_format(
            text, "latency_percentiles_usec_%s:", command_table_at(node->commands, i)->full_name);
        for (size_t j = 0; j < percentiles->count; j++) {
            uint64_t ns = histogram_quantile(sum->durations_ns, percentiles->values[j] / 100);
            append_percentile(text, j == 0 ? "p" : ",p", percentiles->values[j]);
            buffer_format(text, "=%.3f", (double)ns / 1000);
        }
        buffer_append(text, "\r\n", 2);
    }
}

void info_error_stats(struct buffer *text, struct server *server, const struct tally *tally) {
    size_t count = 0;
    const struct error_statistics *errors = tally_errors(tally, &count);
    (void)server;
    for (size_t i = 0; i < count; i++) {
        buffer_format(text, "errorstat_%s:count=%llu\r\n", errors[i].code,
                      (unsigned long long)errors[i].count);
    }
}

void info_keyspace(struct buffer *text, struct server *server, const struct tally *tally) {
    size_t count = 0;
    const struct tally_database *databases = tally_databases(tally, &count);
    (void)server;
    for (size_t i = 0; i < count; i++) {
        const struct tally_database *row = &databases[i];
        buffer_format(
            text, "db%u:keys=%llu,expires=%llu,avg_ttl=%lld,subexpiry=%llu\r\n", row->number,
            (unsigned long long)row->keys, (unsigned long long)row->volatile_keys,
            (long long)(row->sampled_keys == 0 ? 0 : row->sampled_ttl_ms / row->sampled_keys),
            (unsigned long long)row->expiring_hashes);
    }
}

static double tick_us(const struct worker *worker, double share) {
    return (double)histogram_quantile(&worker->tick.cpu_ns, share) / 1000;
}

void info_append_worker(struct buffer *text, const struct worker *worker) {
    const struct tick_work *max = &worker->tick.work_max;
    buffer_format(text,
                  "worker%u:ticks=%llu,requests=%llu,clients=%u,stores_borrowed=%llu"
                  ",stores_busy=%llu",
                  worker->index, (unsigned long long)worker->tick.count,
                  (unsigned long long)worker->executor.commands_processed,
                  worker->connections_count, (unsigned long long)worker->locks.borrowed,
                  (unsigned long long)worker->locks.busy);
    buffer_format(text,
                  ",tick_cpu_p50_us=%.3f,tick_cpu_p99_us=%.3f,tick_cpu_p999_us=%.3f"
                  ",tick_cpu_p9999_us=%.3f,tick_cpu_max_us=%.3f",
                  tick_us(worker, 0.5), tick_us(worker, 0.99), tick_us(worker, 0.999),
                  tick_us(worker, 0.9999), (double)worker->tick.cpu_ns.max / 1000);
    buffer_format(text,
                  ",tick_requests_max=%llu,tick_reads_max=%llu,tick_read_bytes_max=%llu"
                  ",tick_writes_max=%llu,tick_written_bytes_max=%llu,tick_buckets_max=%llu,"
                  "tick_buried_max=%llu"
                  ",tick_evictions_max=%llu,tick_accepts_max=%llu,tick_cut_bytes_max=%llu",
                  (unsigned long long)max->requests, (unsigned long long)max->reads,
                  (unsigned long long)max->read_bytes, (unsigned long long)max->writes,
                  (unsigned long long)max->written_bytes, (unsigned long long)max->buckets,
                  (unsigned long long)max->buried, (unsigned long long)max->evictions,
                  (unsigned long long)max->accepts, (unsigned long long)max->cut_bytes);
    buffer_format(text, ",busy_usec=%llu\r\n", (unsigned long long)(worker->tick.busy_ns / 1000));
}

/* Redis has a line for each I/O thread. Here the workers read and write the sockets. Under a
 * stop. */
void info_threads(struct buffer *text, struct server *server) {
    for (uint32_t i = 0; i < server->node.worker_count; i++) {
        const struct worker *worker = server->node.workers[i];
        buffer_format(text, "io_thread_%u:clients=%u,reads=%llu,writes=%llu\r\n", i,
                      worker->connections_count, (unsigned long long)worker->traffic.reads,
                      (unsigned long long)worker->traffic.writes);
    }
}

void info_workers(struct buffer *text, struct server *server) {
    for (uint32_t i = 0; i < server->node.worker_count; i++) {
        info_append_worker(text, server->node.workers[i]);
    }
}
