#include "tools/primary_log.h"

#include "base/memory.h"
#include "core/oplog/segment.h"
#include "core/replication/handshake.h"
#include "core/replication/message.h"
#include "core/store/features.h"

#include <inttypes.h>
#include <stdio.h>

#define TEXT_BYTES 32

__attribute__((format(printf, 2, 3))) static bool fail(const struct primary_log *log,
                                                       const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(log->client.report, format, arguments);
    va_end(arguments);
    return false;
}

/* ---- messages ---- */

/* Takes the next message; the body is valid until the next call. A refusal is a failure, with the
 * primary's reason. */
static bool message_next(struct primary_log *log, enum message_kind *kind, struct span *body) {
    struct exchange *exchange = &log->client.exchange;
    for (;;) {
        const struct span input = exchange_input(exchange);
        struct span rest = input;
        enum message_status status = message_read(&rest, log->seed, kind, body);
        if (status == MESSAGE_DONE) {
            exchange->taken += input.length - rest.length;
            return *kind != MESSAGE_REFUSAL || fail(log, "the primary rejected the request: %.*s",
                                                    (int)body->length, body->bytes);
        }
        if (status == MESSAGE_DAMAGED) {
            return fail(log, "the primary sent an invalid replication message");
        }
        if (!resp_client_more(&log->client)) {
            return false;
        }
    }
}

static bool send_all(struct primary_log *log, struct buffer *out) {
    bool is_sent = resp_client_send(&log->client, buffer_span(out));
    buffer_free(out);
    return is_sent;
}

/* ---- the beginning ---- */

/* Tells the primary which effects this program can read. An error is left to the handshake, which
 * explains it. */
static bool features_tell(struct primary_log *log) {
    char features[TEXT_BYTES];
    snprintf(features, sizeof(features), HANDSHAKE_FEATURES "%d", FEATURES_KNOWN);
    const char *const words[] = {"REPLCONF", "capa", features, NULL};
    struct resp_reply reply;
    return resp_client_say(&log->client, words) && resp_client_read(&log->client, &reply);
}

static bool shake_hands(struct primary_log *log) {
    char versions[HANDSHAKE_VERSIONS_BYTES];
    char nonce[HANDSHAKE_NONCE_BYTES];
    handshake_nonce_draw(nonce);
    const char *const words[] = {"REPLCONF", HANDSHAKE_WORD,
                                 handshake_versions_format(versions, &handshake_own_versions),
                                 nonce, NULL};
    struct resp_reply reply;
    struct handshake_answer answered;
    if (!resp_client_say(&log->client, words) || !resp_client_read(&log->client, &reply)) {
        return false;
    }
    if (reply.kind != RESP_STATUS || !handshake_read_answer(reply.text, &answered) ||
        !handshake_speaks(answered.version)) {
        return fail(
            log, "cannot read the server's WAL, because it did not respond as a Tarn primary: %.*s",
            (int)reply.text.length, reply.text.bytes);
    }
    log->seed = handshake_seed(span_of_string(nonce), answered.nonce);
    log->version = answered.version;
    return true;
}

static enum primary_log_reach fail_reach(const struct primary_log *log,
                                         const struct message_plan *plan,
                                         const struct lineage_part *place) {
    if (plan->mode == PLAN_CUT) {
        fail(
            log,
            "the divergence files start at position %" PRIu64
            ", but the primary's WAL shares their replication history only up to position %" PRIu64,
            place->position, plan->position);
        return PRIMARY_LOG_GONE;
    }
    if (!lineage_holds(&plan->lineage, place)) {
        fail(log, "the primary and the divergence files have no replication history in common");
        return PRIMARY_LOG_FOREIGN;
    }
    fail(log,
         "the primary no longer has its WAL from the divergence at position %" PRIu64
         ", so conflicting writes cannot be detected",
         place->position);
    return PRIMARY_LOG_GONE;
}

static bool plan_read(struct primary_log *log, struct message_plan *plan) {
    enum message_kind kind;
    struct span body;
    if (!message_next(log, &kind, &body)) {
        return false;
    }
    return (kind == MESSAGE_PLAN && message_read_plan(body, plan)) ||
           fail(log, "the primary sent an invalid reply to the sync request");
}

/* The place is NULL: this side has no log. */
static bool hello_send(struct primary_log *log, const struct lineage_part *place) {
    struct message_hello *hello = memory_alloc_zeroed(sizeof(*hello));
    struct buffer out = BUFFER_EMPTY;
    hello->version = log->version;
    if (place != NULL) {
        hello->position = place->position;
        lineage_add(&hello->lineage, &place->history, place->position);
    }
    message_write_hello(&out, log->seed, hello);
    memory_free(hello);
    return send_all(log, &out);
}

/* Connects as a replica whose log ends at the place, and reads how the primary would go on. */
static bool plan_ask(struct primary_log *log, const struct resp_client_plan *plan,
                     const struct lineage_part *place, struct message_plan *answer) {
    *log = (struct primary_log){.position = place == NULL ? 0 : place->position,
                                .content = BUFFER_EMPTY};
    return resp_client_open(&log->client, plan) && features_tell(log) && shake_hands(log) &&
           hello_send(log, place) && plan_read(log, answer);
}

enum primary_log_reach primary_log_open(struct primary_log *log,
                                        const struct resp_client_plan *plan,
                                        const struct lineage_part *place) {
    enum primary_log_reach reach = PRIMARY_LOG_FAILED;
    struct message_plan *answer = memory_alloc(sizeof(*answer));
    if (plan_ask(log, plan, place, answer)) {
        reach = answer->mode == PLAN_GO_ON && answer->position == place->position
                    ? PRIMARY_LOG_HELD
                    : fail_reach(log, answer, place);
        const struct lineage *lineage = &answer->lineage;
        log->current_from = lineage->count == 0 ? 0 : lineage->parts[lineage->count - 1].position;
    }
    memory_free(answer);
    if (reach != PRIMARY_LOG_HELD) {
        return reach;
    }
    const struct slot_set none = {{0}};
    struct buffer out = BUFFER_EMPTY;
    message_write_want(&out, log->seed, &none);
    return send_all(log, &out) ? PRIMARY_LOG_HELD : PRIMARY_LOG_FAILED;
}

/* Its plan for a replica without a log names the histories of its own. */
bool primary_log_open_first(struct primary_log *log, const struct resp_client_plan *plan,
                            uint64_t first) {
    struct message_plan *answer = memory_alloc(sizeof(*answer));
    struct lineage_part place = {.position = first};
    bool is_answered = plan_ask(log, plan, NULL, answer);
    for (size_t i = 0; is_answered && i < answer->lineage.count; i++) {
        if (answer->lineage.parts[i].position <= first) {
            place.history = answer->lineage.parts[i].history;
        }
    }
    memory_free(answer);
    if (!is_answered) {
        return false;
    }
    primary_log_close(log);
    return primary_log_open(log, plan, &place) == PRIMARY_LOG_HELD;
}

void primary_log_close(struct primary_log *log) {
    resp_client_close(&log->client);
    buffer_free(&log->content);
}

/* ---- the log ---- */

/* A beat is answered: the primary wants to hear something. */
static bool report_send(struct primary_log *log) {
    struct buffer out = BUFFER_EMPTY;
    message_write_report(&out, log->seed, &(struct message_report){0});
    return send_all(log, &out);
}

static bool part_add(struct primary_log *log, struct span part, primary_log_frame *frame,
                     void *context) {
    if (part.length > log->length - log->content.length) {
        return fail(log, "the primary sent a record batch that exceeds its declared length");
    }
    buffer_append_span(&log->content, part);
    if (log->content.length < log->length) {
        return true;
    }
    struct diverged_frame whole = {
        .content = buffer_span(&log->content),
        .time_ms = log->time_ms,
        .is_current = log->position >= log->current_from,
    };
    bool goes_on = frame(context, &whole);
    log->position += OPLOG_FRAME_HEADER_BYTES + log->length;
    log->length = 0;
    buffer_clear(&log->content);
    return goes_on;
}

static bool frame_came(struct primary_log *log, struct span body, primary_log_frame *frame,
                       void *context) {
    struct message_frame read;
    if (log->length != 0 || !message_read_frame(body, &read) || read.position != log->position) {
        return fail(log, "the primary sent an invalid or out-of-order record batch");
    }
    log->length = read.length;
    log->time_ms = read.time_ms;
    return part_add(log, read.part, frame, context);
}

bool primary_log_read(struct primary_log *log, uint64_t position, primary_log_frame *frame,
                      void *context) {
    while (log->position < position) {
        enum message_kind kind;
        struct span body;
        bool goes_on = message_next(log, &kind, &body);
        if (!goes_on) {
            return false;
        }
        switch (kind) {
        case MESSAGE_FRAME:
            goes_on = frame_came(log, body, frame, context);
            break;
        case MESSAGE_MORE:
            goes_on = part_add(log, body, frame, context);
            break;
        case MESSAGE_BEAT:
            goes_on = report_send(log);
            break;
        case MESSAGE_COMPLETE:
        case MESSAGE_TURN:
        case MESSAGE_SAVE: /* Only replicas need to answer. */
            break;
        default:
            return fail(log, "the primary sent an unexpected replication message of type %d",
                        (int)kind);
        }
        if (!goes_on) {
            return false;
        }
    }
    return true;
}
