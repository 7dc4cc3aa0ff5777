#include "node/worker/connection/error_samples.h"

#include "base/compare.h"
#include "base/hash/hash.h"
#include "base/memory.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/worker.h"

#include <ctype.h>
#include <stdio.h>

/* At most this much of a text decides its kind. */
constexpr size_t KIND_BYTES_MAX = 20;

/* The table of one worker. */
struct error_samples {
    struct error_sample known[ERROR_SAMPLES_KNOWN_MAX];
    struct error_sample unknown[ERROR_SAMPLES_UNKNOWN_MAX];
};

struct error_samples *error_samples_new(uint32_t worker_count) {
    return memory_alloc_zeroed(worker_count * sizeof(struct error_samples));
}

void error_samples_free(struct error_samples *samples) {
    memory_free(samples);
}

static struct error_samples *table_of(const struct worker *worker) {
    struct error_samples *tables = worker->node->error_samples;
    return tables == nullptr ? nullptr : &tables[worker->index];
}

/* Counts an error of this kind in one of the rows. Returns that row if it needs a new sample, which
 * the caller writes. Otherwise returns nullptr. */
static struct error_sample *count_kind(const struct worker *worker, uint64_t kind,
                                       struct error_sample *rows, size_t rows_count) {
    struct error_sample *row = rows;
    for (size_t i = 1; i < rows_count && row->kind != kind; i++) {
        if (rows[i].kind == kind || rows[i].last_ms < row->last_ms) {
            row = &rows[i];
        }
    }
    const uint64_t count = row->kind == kind ? row->count + 1 : 1;
    if (count > 1 && row->last_ms == worker->steady_ms) {
        row->count = count;
        return nullptr;
    }
    *row = (struct error_sample){.kind = kind, .count = count, .last_ms = worker->steady_ms};
    return row;
}

/* Returns the first words of a text. Digits and most punctuation come before 'A', so this excludes
 * the slots, addresses and quoted arguments that vary. */
static struct span steady_part(struct span text) {
    const size_t length_max = SMALLER(text.length, KIND_BYTES_MAX);
    size_t length = 0;
    while (length < length_max &&
           ((unsigned char)text.bytes[length] >= 'A' || text.bytes[length] == ' ')) {
        length++;
    }
    return span_of(text.bytes, length);
}

static bool is_quotation_mark(char byte) {
    return byte == '\'' || byte == '"' || byte == '`';
}

/* Whether the text quotes exactly the command's name, with the opening mark at this index. */
static bool quotes_name(struct span text, size_t at, const struct command_entry *command) {
    struct span rest = span_of(text.bytes + at + 1, text.length - at - 1);
    struct span quoted;
    return command != nullptr && span_take_until(&rest, text.bytes[at], &quoted) &&
           span_is(quoted, command->full_name);
}

/* Returns the length of the text's start that cannot include a password. Data commands take no
 * passwords, and scripts cannot call the commands that do. */
static size_t harmless_length(struct span text, const struct command_entry *command) {
    if (command != nullptr && (command->command->session == nullptr ||
                               (command->command->rules & RULE_RUNS_SCRIPT) != 0)) {
        return text.length;
    }
    for (size_t at = 0; at < text.length; at++) {
        const bool is_in_word = at > 0 && isalpha((unsigned char)text.bytes[at - 1]); /* Can't */
        if (is_quotation_mark(text.bytes[at]) && !is_in_word) {
            if (!quotes_name(text, at, command)) {
                return at;
            }
            at += strlen(command->full_name) + 1;
        }
    }
    return text.length;
}

void error_samples_note(const struct worker *worker, const struct connection *connection,
                        const struct command_entry *command, struct span text) {
    struct error_samples *table = table_of(worker);
    if (table == nullptr) {
        return;
    }
    const uint64_t kind = hash_bytes(steady_part(text), (uintptr_t)command);
    struct error_sample *row = count_kind(worker, kind, table->known, ERROR_SAMPLES_KNOWN_MAX);
    if (row != nullptr) {
        const size_t harmless = harmless_length(text, command);
        const size_t length = SMALLER(harmless, sizeof(row->text) - 1);
        memcpy(row->text, text.bytes, length);
        row->is_cut = length < text.length;
        row->command = command;
        client_identity_read(&row->client, connection);
    }
}

/* Returns the first word of the unknown name, because a client can send a whole command line as one
 * argument. A single word from a client that has not authenticated may be a password without its
 * AUTH, so the result is empty then. */
static struct span unknown_name_of(const struct connection *connection,
                                   const struct request *request) {
    const struct span name = request_args(connection, request)[request->container != nullptr];
    const bool may_be_password =
        request->args_count == 1 && (connection->flags & CONNECTION_AUTHENTICATED) == 0;
    size_t length = 0;
    while (!may_be_password && length < SMALLER(name.length, ERROR_SAMPLE_NAME_BYTES - 1) &&
           (unsigned char)name.bytes[length] > ' ') {
        length++;
    }
    return span_of(length == 0 ? "" : name.bytes, length);
}

void error_samples_note_unknown(const struct worker *worker, const struct connection *connection,
                                const struct request *request) {
    struct error_samples *table = table_of(worker);
    if (table == nullptr) {
        return;
    }
    const struct span name = unknown_name_of(connection, request);
    const uint64_t kind = hash_bytes(name, ~(uintptr_t)request->container);
    struct error_sample *row = count_kind(worker, kind, table->unknown, ERROR_SAMPLES_UNKNOWN_MAX);
    if (row != nullptr) {
        const bool is_subcommand = request->container != nullptr;
        row->is_cut = name.length < request_args(connection, request)[is_subcommand].length;
        memcpy(row->unknown_name, name.bytes, name.length);
        snprintf(row->text, sizeof(row->text), "ERR unknown %s '%.*s%s",
                 is_subcommand ? "subcommand" : "command", (int)name.length, name.bytes,
                 row->is_cut ? "" : "'");
        row->is_unknown = true;
        row->command = request->container;
        client_identity_read(&row->client, connection);
    }
}

static void append_used(const struct error_sample *rows, size_t rows_count, struct buffer *out) {
    for (size_t i = 0; i < rows_count; i++) {
        if (rows[i].count > 0) {
            buffer_append(out, &rows[i], sizeof(rows[i]));
        }
    }
}

void error_samples_append(const struct worker *worker, struct buffer *rows) {
    const struct error_samples *table = table_of(worker);
    if (table != nullptr) {
        append_used(table->known, ERROR_SAMPLES_KNOWN_MAX, rows);
        append_used(table->unknown, ERROR_SAMPLES_UNKNOWN_MAX, rows);
    }
}

void error_samples_clear(const struct worker *worker) {
    struct error_samples *table = table_of(worker);
    if (table != nullptr) {
        memset(table, 0, sizeof(*table));
    }
}
