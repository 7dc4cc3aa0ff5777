#define _GNU_SOURCE 1

#include "base/hash/crc64.h"
#include "base/io/clock.h"
#include "base/numbers.h"
#include "base/protocol/resp_command.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/value_codec.h"
#include "node/dial/node_greeting.h"
#include "node/moves/migrate/migrate.h"

#include <string.h>

/* The most lines that the target's reply to HELLO may have. That reply lists all modules. */
#define HELLO_LINES_MAX 10000

enum attempt {
    ATTEMPT_OVER, /* the answer is set, if it is not OK */
    ATTEMPT_UNREACHABLE,
    ATTEMPT_WRITE_FAILED,
    ATTEMPT_READ_FAILED,
};

struct transfer {
    struct migrate_job *job;
    struct migrate_target *target;
    uint32_t next_answer; /* the key whose answer is next */
    bool has_answers;
    bool is_timed_out;
};

/* The target's error, which is told once. */
static void answer_error(struct transfer *transfer, struct span line) {
    struct buffer *answer = &transfer->job->answer;
    transfer->target->database = -1;
    if (answer->length == 0) {
        buffer_format(answer, "-ERR Target instance replied with error: %.*s", (int)line.length - 1,
                      line.bytes + 1);
    }
}

static bool is_error(struct span line) {
    return line.length > 0 && line.bytes[0] == '-';
}

/* ---- AUTH and SELECT ---- */

/* Appends AUTH and SELECT as needed, and returns the number of replies to expect. A new connection
 * always selects. */
static int append_login(const struct migrate_plan *plan, bool selects, struct buffer *commands) {
    int count = 0;
    if (selects && plan->is_to_node) {
        buffer_append_string(commands, NODE_GREETING_MARK);
    }
    if (plan->password.bytes != NULL) {
        resp_command_begin(commands, plan->user.bytes == NULL ? 2 : 3);
        resp_command_argument(commands, span_of_string("AUTH"));
        if (plan->user.bytes != NULL) {
            resp_command_argument(commands, plan->user);
        }
        resp_command_argument(commands, plan->password);
        count++;
    }
    if (selects) {
        char number[NUMBER_TEXT_BYTES_MAX];
        resp_command_begin(commands, 2);
        resp_command_argument(commands, span_of_string("SELECT"));
        resp_command_argument(commands,
                              span_of(number, number_format(number, plan->database_there)));
        count++;
    }
    return count;
}

/* Reads the reply to HELLO, and notes whether it names Valkey. The reply is nested arrays of
 * strings and integers, or an error. Returns false if the connection is no longer usable. */
static bool read_program(struct migrate_target *target) {
    struct span line;
    int64_t lines = 0;
    target->program = TARGET_IS_OTHER;
    for (int64_t values = 1; values > 0; values--) {
        int64_t count = 0;
        if (++lines > HELLO_LINES_MAX || !migrate_target_line(target, true, &line) ||
            line.length == 0) {
            return false;
        }
        char kind = line.bytes[0];
        number_parse(span_of(line.bytes + 1, line.length - 1), &count);
        if (kind == '*' && count > HELLO_LINES_MAX) {
            return false;
        }
        if (kind == '*' && count > 0) {
            values += count;
        } else if (kind == '$' && count >= 0) {
            if (!migrate_target_line(target, true, &line)) {
                return false;
            }
            target->program = span_is(line, "valkey") ? TARGET_IS_VALKEY : target->program;
        }
    }
    return true;
}

/* Hashes whose fields expire have a form of their own in Valkey, and it takes no other. So where
 * such a hash is to be sent, a new connection asks for the program first. */
static bool learn_form(struct transfer *transfer) {
    struct migrate_target *target = transfer->target;
    struct buffer command = BUFFER_EMPTY;
    bool is_known = !transfer->job->has_two_forms || target->program != TARGET_NOT_ASKED;
    if (!is_known) {
        resp_command_append(&command, (struct span[]){span_of_string("HELLO")}, 1);
        is_known = exchange_send(&target->exchange, buffer_span(&command)) && read_program(target);
        buffer_free(&command);
    }
    transfer->job->is_for_valkey = target->program == TARGET_IS_VALKEY;
    return is_known;
}

/* Asks whether the target is a Tarn. HELLO does not tell, since Tarn answers it as Redis does. An
 * error counts as a no. False: the connection is of no use any more. */
static bool ask_for_info(struct migrate_target *target) {
    static const struct span command = SPAN_LITERAL("*2\r\n$4\r\nINFO\r\n$6\r\nserver\r\n");
    static const struct span field = SPAN_LITERAL("\ntarn_version:");
    struct span line;
    struct span text;
    int64_t length = 0;
    target->was_asked_for_info = true;
    if (!exchange_send(&target->exchange, command) || !migrate_target_line(target, true, &line)) {
        return false;
    }
    target->has_refused_info = is_error(line);
    if (target->has_refused_info) {
        return true;
    }
    if (line.length == 0 || line.bytes[0] != '$' ||
        !number_parse(span_of(line.bytes + 1, line.length - 1), &length) || length < 0 ||
        !migrate_target_bulk(target, (size_t)length, &text)) {
        return false;
    }
    target->is_tarn = memmem(text.bytes, text.length, field.bytes, field.length) != NULL;
    return true;
}

/* Decides how expiries are sent. A Tarn gets their moments, as a replica does. Other servers get
 * the time that is left, as from redis-server. False: the connection is of no use any more. */
static bool learn_expiry_form(struct transfer *transfer) {
    struct migrate_job *job = transfer->job;
    struct migrate_target *target = transfer->target;
    bool may_be_other_user = target->has_refused_info && job->plan.password.bytes != NULL;
    if (job->has_expiry && (!target->was_asked_for_info || may_be_other_user) &&
        !ask_for_info(target)) {
        return false;
    }
    job->sends_moments = job->has_expiry && target->is_tarn;
    return true;
}

/* Logs in and selects the database, where that is to be done. */
static enum attempt log_in(struct transfer *transfer) {
    const struct migrate_plan *plan = &transfer->job->plan;
    struct migrate_target *target = transfer->target;
    struct buffer commands = BUFFER_EMPTY;
    int count = append_login(plan, target->database != plan->database_there, &commands);
    bool is_sent = exchange_send(&target->exchange, buffer_span(&commands));
    buffer_free(&commands);
    if (!is_sent) {
        return ATTEMPT_WRITE_FAILED;
    }
    target->database = plan->database_there;
    for (int i = 0; i < count; i++) {
        struct span line;
        if (!migrate_target_line(target, true, &line)) {
            return ATTEMPT_READ_FAILED;
        }
        if (is_error(line)) {
            answer_error(transfer, line);
        }
    }
    return ATTEMPT_OVER;
}

/* ---- RESTORE ---- */

struct sending {
    const struct migrate_job *job;
    const struct migrate_sink *sink;
    uint64_t crc;     /* of the payload that is sent in parts */
    uint16_t version; /* that it needs */
};

static bool send(const struct sending *sending, struct span bytes) {
    return bytes.length == 0 || sending->sink->take(sending->sink->context, bytes);
}

static bool send_part(struct sending *sending, struct span bytes) {
    if (sending->version == 0 && bytes.length != 0) {
        sending->version = migrate_payload_version(sending->job, bytes);
    }
    sending->crc = crc64_add(sending->crc, bytes);
    return send(sending, bytes);
}

static bool send_footer(struct sending *sending) {
    char footer[DUMP_FOOTER_BYTES];
    dump_footer_write(footer, sending->version, sending->crc);
    sending->crc = CRC64_EMPTY;
    sending->version = 0;
    return send(sending, span_of(footer, sizeof(footer)));
}

static bool send_piece(struct sending *sending, const struct migrate_piece *piece) {
    return !piece->is_broken && send(sending, buffer_span(&piece->head)) &&
           send_part(sending, buffer_span(&piece->part)) &&
           (piece->block == NULL || send_part(sending, block_span(piece->block))) &&
           (!piece->ends_payload || send_footer(sending)) &&
           send(sending, buffer_span(&piece->tail));
}

bool migrate_send_all(struct migrate_job *job, const struct migrate_sink *sink) {
    struct sending sending = {.job = job, .sink = sink, .crc = CRC64_EMPTY};
    if (!job->has_piece) {
        migrate_keys_rewind(job);
    }
    do {
        while (!job->has_piece && migrate_step(job, MIGRATE_PIECE) == MIGRATE_COLD) {
            migrate_cold_read(job);
        }
        job->has_piece = false;
        if (!send_piece(&sending, &job->piece)) {
            return false;
        }
    } while (!job->piece.is_last);
    return true;
}

static bool target_take(void *exchange, struct span bytes) {
    return exchange_send(exchange, bytes);
}

/* ---- what the target answers ---- */

/* Until all is answered, or as far as answers have come. False: some are missing. */
static bool read_answers(struct transfer *transfer, bool waits) {
    struct migrate_job *job = transfer->job;
    for (; transfer->next_answer < job->plan.keys_count; transfer->next_answer++) {
        struct migrate_key *key = &job->keys[transfer->next_answer];
        struct span line;
        if (!key->is_sent) {
            continue;
        }
        if (!migrate_target_line(transfer->target, waits, &line) ||
            (!is_error(line) && !span_equal(line, span_of_string("+OK")))) {
            return false;
        }
        transfer->has_answers = true;
        if (is_error(line)) {
            answer_error(transfer, line);
        } else {
            key->is_taken = true;
        }
    }
    return true;
}

/* ---- the whole ---- */

/* Logs in, sends the keys and reads the answers, on one connection. */
static enum attempt talk(struct transfer *transfer) {
    enum attempt attempt = log_in(transfer);
    if (attempt != ATTEMPT_OVER || transfer->job->answer.length > 0) {
        return attempt;
    }
    if (!transfer->job->plan.is_to_node &&
        (!learn_form(transfer) || !learn_expiry_form(transfer))) {
        return ATTEMPT_READ_FAILED;
    }
    struct migrate_sink sink = {.take = target_take, .context = &transfer->target->exchange};
    if (!migrate_send_all(transfer->job, &sink)) {
        /* What it has answered before counts. */
        read_answers(transfer, false);
        return ATTEMPT_WRITE_FAILED;
    }
    return read_answers(transfer, true) ? ATTEMPT_OVER : ATTEMPT_READ_FAILED;
}

static enum attempt try_once(struct transfer *transfer) {
    const struct migrate_plan *plan = &transfer->job->plan;
    switch (migrate_target_take(&transfer->job->migrate->targets, plan->tls, plan->host.bytes,
                                plan->port.bytes, plan->timeout_ms, &transfer->target)) {
    case MIGRATE_UNREACHABLE:
        return ATTEMPT_UNREACHABLE;
    case MIGRATE_REFUSED:
        return ATTEMPT_WRITE_FAILED;
    case MIGRATE_CONNECTED:
        break;
    }
    enum attempt attempt = talk(transfer);
    transfer->is_timed_out = transfer->target->exchange.has_timed_out;
    if (attempt == ATTEMPT_OVER) {
        migrate_target_give(transfer->target, clock_monotonic_us() / 1000);
    } else {
        migrate_target_close(transfer->target);
    }
    return attempt;
}

/* As in redis-server: a kept connection may be one that the target has closed, so what failed
 * before there was an answer is tried once more, unless that took the time that there was. */
void migrate_transfer(struct migrate_job *job) {
    struct transfer transfer = {.job = job};
    enum attempt attempt = try_once(&transfer);
    if ((attempt == ATTEMPT_WRITE_FAILED || attempt == ATTEMPT_READ_FAILED) &&
        !transfer.is_timed_out && !transfer.has_answers && job->answer.length == 0) {
        transfer = (struct transfer){.job = job};
        attempt = try_once(&transfer);
    }
    if (attempt == ATTEMPT_OVER || job->answer.length > 0) {
        return;
    }
    const char *what = attempt == ATTEMPT_WRITE_FAILED ? "writing" : "reading";
    if (attempt == ATTEMPT_UNREACHABLE) {
        buffer_append_string(&job->answer, "-IOERR error or timeout connecting to the client");
    } else {
        buffer_format(&job->answer, "-IOERR error or timeout %s to target instance", what);
    }
}
