/* How the reply of a command is made of the replies to its pieces. */
#include "base/memory.h"
#include "core/forwarding/message_batch.h"
#include "core/forwarding/reply_reader.h"
#include "node/transactions/plan.h"
#include "node/worker/pubsub/monitor.h"

/* The reply to one piece, among its part's answers. */
struct piece {
    const struct reply *answers;
    struct reply_mark begin;
    struct reply_mark end;
};

void plan_take_answers(struct plan_part *part, const struct reply *reply) {
    reply_clear(&part->answers);
    reply_append(&part->answers, reply);
    part->next = (struct reply_mark){.at = 0};
    part->taken = 0;
    reply_take_number(&part->answers, &part->next);
}

/* Takes the part's next reply that is a piece. */
static struct piece take_piece(struct plan_part *part) {
    struct piece piece = {.answers = &part->answers};
    do {
        piece.begin = part->next;
        part->next = reply_skip(&part->answers, part->next);
    } while (!part->shown.bytes[part->taken++]);
    piece.end = part->next;
    return piece;
}

/* The first byte of the piece's reply, or 0 if the shard has left the reply out. */
static char first_byte_of(const struct piece *piece) {
    return piece->begin.at == piece->end.at ? '\0' : piece->answers->buffer.bytes[piece->begin.at];
}

static void append_piece(struct reply *out, const struct piece *piece) {
    reply_append_part(out, piece->answers, piece->begin, piece->end);
}

char plan_take_string(struct plan_part *part, struct buffer *out) {
    struct piece piece = take_piece(part);
    const char type = first_byte_of(&piece);
    if (type == '$' && out != NULL) {
        buffer_append_span(out, reply_take_string(piece.answers, &piece.begin));
    }
    return type;
}

/* The part of a command's piece. */
static struct plan_part *part_of_piece(const struct plan *plan, const struct plan_command *planned,
                                       uint32_t i) {
    uint16_t index;
    memcpy(&index, plan->pieces.bytes + (planned->first_piece + i) * sizeof(index), sizeof(index));
    return &plan->parts[index];
}

/* XREAD: joins the streams that have answered, in their order, unless one has an error. */
static void merge_streams(struct plan *plan, const struct plan_command *planned,
                          struct reply *out) {
    const struct reply_mark mark = reply_mark_here(out);
    struct piece error = {.answers = NULL};
    size_t count = 0;
    for (uint32_t i = 0; i < planned->pieces_count; i++) {
        struct piece piece = take_piece(part_of_piece(plan, planned, i));
        if (first_byte_of(&piece) == '-') {
            error = error.answers == NULL ? piece : error;
        } else if (reply_take_number(piece.answers, &piece.begin) > 0) {
            append_piece(out, &piece);
            count++;
        }
    }
    if (error.answers != NULL) {
        reply_rewind(out, mark);
        append_piece(out, &error);
    } else if (count == 0) {
        reply_null_array(out);
    } else {
        (out->protocol == 3 ? reply_map_at : reply_array_at)(out, mark, count);
    }
}

/* MGET: takes each key's value from its shard's array. `pieces` is by part. */
static void merge_values(const struct plan *plan, const struct plan_command *planned,
                         struct piece *pieces, struct reply *out) {
    const struct queued_command *command = &planned->command;
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        if (pieces[i].answers != NULL) {
            reply_take_number(pieces[i].answers, &pieces[i].begin);
        }
    }
    const uint32_t end = plan_keys_end(command);
    reply_array(out, end - 1);
    for (uint32_t i = 1; i < end; i++) {
        struct piece *piece =
            &pieces[plan_part_of_key(plan, planned->database, command->args[i]) - plan->parts];
        piece->end = reply_skip(piece->answers, piece->begin);
        append_piece(out, piece);
        piece->begin = piece->end;
    }
}

/* Adds the numbers of the pieces up. With MERGE_NAMES they are the counts of arrays, whose elements
 * follow. */
static void merge_counts(const struct plan *plan, enum merge merge, struct piece *pieces,
                         struct reply *out) {
    int64_t sum = 0;
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        sum +=
            pieces[i].answers == NULL ? 0 : reply_take_number(pieces[i].answers, &pieces[i].begin);
    }
    reply_header(out, merge == MERGE_SUM ? ':' : '*', sum);
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        if (pieces[i].answers != NULL) {
            append_piece(out, &pieces[i]);
        }
    }
}

/* Whether the piece is the name of a key, and not nil. */
static bool is_name(const struct piece *piece) {
    return first_byte_of(piece) == '$' && piece->answers->buffer.bytes[piece->begin.at + 1] != '-';
}

void plan_merge(struct plan *plan, const struct plan_command *planned, struct reply *out) {
    if (plan->is_exec) {
        monitor_feed_at_front(plan->connection, planned->database, &planned->command);
    }
    if (planned->merge == MERGE_STREAMS) {
        merge_streams(plan, planned, out);
        return;
    }
    const bool is_by_part = planned->pieces_count > 1 || planned->merge != MERGE_FIRST;
    struct piece *pieces =
        is_by_part ? memory_alloc_zeroed(plan->parts_count * sizeof(*pieces)) : NULL;
    struct piece chosen = {.answers = NULL};
    uint32_t names = 0;
    for (uint32_t i = 0; i < planned->pieces_count; i++) {
        struct plan_part *part = part_of_piece(plan, planned, i);
        const struct piece piece = take_piece(part);
        if (is_by_part) {
            pieces[part - plan->parts] = piece;
        }
        const bool is_drawn = planned->merge == MERGE_ANY && is_name(&piece) &&
                              random_below(&plan->connection->home->random, ++names) == 0;
        const bool replaces_ok = i != 0 && first_byte_of(&chosen) == '+' &&
                                 (first_byte_of(&piece) == '$' || first_byte_of(&piece) == '_');
        if (i == 0 || replaces_ok ||
            (first_byte_of(&chosen) != '-' && (first_byte_of(&piece) == '-' || is_drawn))) {
            chosen = piece;
        }
    }
    if (chosen.answers != NULL && (first_byte_of(&chosen) == '-' || planned->merge == MERGE_FIRST ||
                                   planned->merge == MERGE_ANY)) {
        append_piece(out, &chosen);
    } else if (planned->merge == MERGE_FIXED) {
        reply_append(out, &planned->fixed);
    } else if (planned->merge == MERGE_VALUES) {
        merge_values(plan, planned, pieces, out);
    } else if (is_by_part) {
        merge_counts(plan, planned->merge, pieces, out);
    }
    memory_free(pieces);
}

void plan_merge_messages(struct plan *plan, uint32_t index, struct buffer *batch) {
    const struct plan_command *planned = &plan->commands[index];
    /* Only scripts publish in a part, and a script is one piece. */
    struct plan_part *part = planned->pieces_count == 1 ? part_of_piece(plan, planned, 0) : NULL;
    if (part == NULL || part->messages.length == 0) {
        return;
    }
    struct span rest = span_of(part->messages.bytes + part->messages_at,
                               part->messages.length - part->messages_at);
    for (struct batched_message message; message_batch_take(&rest, part->taken, &message);) {
        message.command = index;
        message_batch_add(batch, &message);
    }
    part->messages_at = part->messages.length - rest.length;
}
