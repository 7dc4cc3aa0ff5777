/* The parts of a report that show single requests: slow ones, running ones and failed ones. */
#include "node/server/page/page_report_parts.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/units.h"
#include "node/config/parts.h"
#include "node/scripts/long_runs.h"
#include "node/server/page/json.h"
#include "node/worker/connection/slow_commands.h"

void page_write_identity(const struct client_identity *identity, struct buffer *out) {
    json_text(out, "host", identity->host);
    json_text(out, "user", identity->user);
    json_text(out, "name", identity->name);
    json_text(out, "library", identity->library);
}

static void write_client(const struct client_identity *identity, struct buffer *out) {
    json_open(out, "client", '{');
    page_write_identity(identity, out);
    json_close(out, '}');
}

static void write_slow_command(void *context, const struct slow_command *command) {
    struct buffer *out = context;
    json_open(out, nullptr, '{');
    json_number(out, "time_s", (uint64_t)command->time_s);
    json_number(out, "duration_us", (uint64_t)command->duration_us);
    json_open(out, "arguments", '[');
    for (uint32_t i = 0; i < command->args_count && i < PAGE_SLOW_ARGUMENTS_MAX; i++) {
        json_bytes(out, nullptr, command->args[i]);
    }
    json_close(out, ']');
    json_bool(out, "is_cut", command->args_count > PAGE_SLOW_ARGUMENTS_MAX);
    json_bytes(out, "client", command->client);
    json_bytes(out, "client_name", quoted_part(command->client_name, PAGE_NAME_BYTES_MAX));
    json_close(out, '}');
}

void page_write_slow_commands(const struct page_viewer *viewer, struct buffer *out) {
    if (page_viewer_may(viewer, "slowlog|get")) {
        struct slow_log *log = &viewer->server->node.slow_log;
        json_open(out, "slow", '[');
        slow_log_visit(log, PAGE_SLOW_COMMANDS_MAX, write_slow_command, out);
        json_close(out, ']');
        json_open(out, "slowest", '[');
        slow_log_visit_slowest(log, PAGE_SLOW_COMMANDS_MAX, write_slow_command, out);
        json_close(out, ']');
    }
}

static void write_running_script(const struct page_viewer *viewer, const struct long_run_copy *run,
                                 int64_t elapsed_ms, struct buffer *out) {
    json_open(out, nullptr, '{');
    json_number(out, "elapsed_ms", (uint64_t)elapsed_ms);
    json_bool(out, "is_function", run->is_function);
    json_bool(out, "is_killable", run->is_killable);
    if (page_viewer_may(viewer, "slowlog|get")) {
        json_text(out, "name", run->name);
        if (!run->is_function && page_viewer_may(viewer, "script|show")) {
            json_bytes(out, "source",
                       span_of(run->source, SMALLER(run->source_length, sizeof(run->source))));
            json_bool(out, "is_cut", run->source_length > sizeof(run->source));
        }
    }
    if (page_viewer_may(viewer, "client|list")) {
        write_client(&run->client, out);
        json_text(out, "address", run->address);
    }
    json_close(out, '}');
}

void page_write_running_scripts(const struct page_viewer *viewer, struct buffer *out) {
    const struct node *node = &viewer->server->node;
    const int64_t now_us = clock_monotonic_us();
    json_open(out, "running_scripts", '[');
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct long_run_copy run;
        if (long_runs_copy(node, i, &run) &&
            (now_us - run.began_us) / US_PER_MS >= SURVEY_PATIENCE_MS) {
            write_running_script(viewer, &run, (now_us - run.began_us) / US_PER_MS, out);
        }
    }
    json_close(out, ']');
}

void page_write_error_samples(const struct page_viewer *viewer, struct buffer *out) {
    const bool shows_text = page_viewer_may(viewer, "monitor");
    const bool shows_client = page_viewer_may(viewer, "client|list");
    const int64_t now_ms = clock_monotonic_us() / US_PER_MS;
    size_t count = 0;
    const struct error_sample *samples = tally_error_samples(&viewer->survey->tally, &count);
    json_open(out, "error_samples", '[');
    for (size_t i = 0; (shows_text || shows_client) && i < count && i < PAGE_ERROR_SAMPLES_MAX;
         i++) {
        const struct error_sample *sample = &samples[i];
        json_open(out, nullptr, '{');
        json_text(out, "command", sample->command == nullptr ? "" : sample->command->full_name);
        json_bool(out, "is_unknown", sample->is_unknown);
        json_number(out, "count", sample->count);
        json_number(out, "age_ms", (uint64_t)(now_ms - sample->last_ms));
        if (shows_text) {
            json_text(out, "unknown_name", sample->unknown_name);
            json_text(out, "text", sample->text);
            json_bool(out, "is_cut", sample->is_cut);
        }
        if (shows_client) {
            write_client(&sample->client, out);
        }
        json_close(out, '}');
    }
    json_close(out, ']');
}
