/* Error samples: a recent example of each kind of error reply, with its client, for the web UI.
 *
 * Errors are of one kind if they have the same command, and texts that begin with the same words.
 * Each unknown command is a kind of its own.
 *
 *  1. Each worker has a table of fixed size, in which a new kind replaces the least recent one.
 *     Unknown commands have separate rows, so random input cannot displace the other errors.
 *  2. A repeated error only raises a count. Its text and client are copied at most once in each
 *     housekeeping period.
 *  3. A sample has no password. The arguments of an unknown command are dropped. The error of a
 *     server or connection command, such as HELLO or ACL SETUSER, ends before its first quotation.
 *     Other texts can include keys and values.
 *  4. A request that the server repeats internally can count more than once.
 *
 * Lifecycle: node.error_samples, which may be nullptr. Thread: the table's worker, or another
 * worker while that one is stopped.
 */
#ifndef TARN_WORKER_ERROR_SAMPLES_H
#define TARN_WORKER_ERROR_SAMPLES_H

#include "base/buffer.h"
#include "node/worker/connection/client_identity.h"

#include <stdint.h>

/* The rows of one worker. */
constexpr size_t ERROR_SAMPLES_KNOWN_MAX = 24;
constexpr size_t ERROR_SAMPLES_UNKNOWN_MAX = 8;
/* These include the terminating zero. */
constexpr size_t ERROR_SAMPLE_TEXT_BYTES = 192;
constexpr size_t ERROR_SAMPLE_NAME_BYTES = 40;

struct command_entry;
struct request;
struct worker;

struct error_sample {
    uint64_t kind;   /* a hash, which is equal on all workers */
    uint64_t count;  /* since the kind got its row; 0: the row is free */
    int64_t last_ms; /* worker.steady_ms */
    /* The command, the container of an unknown subcommand, or nullptr. */
    const struct command_entry *command;
    bool is_unknown;
    bool is_cut;                                /* the end of `text` is missing */
    char unknown_name[ERROR_SAMPLE_NAME_BYTES]; /* empty if it may be a password */
    char text[ERROR_SAMPLE_TEXT_BYTES];
    struct client_identity client;
};

struct error_samples *error_samples_new(uint32_t worker_count);
void error_samples_free(struct error_samples *samples);

/* Notes an error reply. `text` has neither the dash nor the line break. `command` is nullptr for an
 * error that belongs to no command, such as a protocol error. */
void error_samples_note(const struct worker *worker, const struct connection *connection,
                        const struct command_entry *command, struct span text);
/* Counts the request under the name of its unknown command or subcommand, for the web UI. */
void error_samples_note_unknown(const struct worker *worker, const struct connection *connection,
                                const struct request *request);

/* Appends the worker's samples to an array of struct error_sample. */
void error_samples_append(const struct worker *worker, struct buffer *rows);
/* For CONFIG RESETSTAT. */
void error_samples_clear(const struct worker *worker);

#endif
