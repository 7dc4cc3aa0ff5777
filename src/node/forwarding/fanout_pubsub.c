/* PUBSUB over all nodes. A subscription lives at its client's front, and
 * messages travel on the cluster's bus. So the other nodes are only asked for numbers and names. A
 * node that does not answer promptly is left out. */
#include "node/forwarding/fanout_kinds.h"

#include "base/memory.h"

#include <stdlib.h>

enum stage { STAGE_NEW, STAGE_ASKED_ALL };

/* Takes one step towards the answers of all nodes. The front's own question is the first one. True:
 * the front has answered with no error, and no other node is waited for. */
static bool gather(struct fanout *fanout, unsigned mode) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->stage == STAGE_NEW) {
        fanout->stage = STAGE_ASKED_ALL;
        fanout->due_ms = fanout->began_ms + FANOUT_PROMPT_MS;
        fanout_add_node(fanout, fanout->connection->home->node->cluster->myself);
        fanout_add_other_nodes(fanout);
        if (fanout_ask(fanout, &command, TUNNEL_ANY_NODE | mode)) {
            return false;
        }
    }
    const struct question *front = &fanout->questions[0];
    if (question_has_value(front)) {
        return true;
    }
    fanout_end_with(fanout, front);
    return false;
}

/* ---- names ---- */

static int compare_names(const void *a, const void *b) {
    return span_compare(*(const struct span *)a, *(const struct span *)b);
}

/* Fills `names` with a struct span for each name that any answer lists, once. Returns how many. */
static size_t collect_names(const struct fanout *fanout, struct buffer *names) {
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        struct reply_mark at = {.at = 0};
        const bool is_list =
            question_has_value(question) && question->answer.buffer.bytes[0] == '*';
        for (int64_t left = is_list ? reply_take_number(&question->answer, &at) : 0; left > 0;
             left--) {
            const struct span name = reply_take_string(&question->answer, &at);
            buffer_append(names, &name, sizeof(name));
        }
    }
    struct span *spans = (void *)names->bytes;
    const size_t all_count = names->length / sizeof(*spans);
    size_t count = 0;
    if (all_count > 0) {
        qsort(spans, all_count, sizeof(*spans), compare_names);
    }
    for (size_t i = 0; i < all_count; i++) {
        if (count == 0 || !span_equal(spans[count - 1], spans[i])) {
            spans[count++] = spans[i];
        }
    }
    return count;
}

/* Answers each channel that has a subscriber on any node. */
static void channels_step(struct fanout *fanout) {
    if (!gather(fanout, 0)) {
        return;
    }
    struct buffer names = BUFFER_EMPTY;
    const size_t count = collect_names(fanout, &names);
    const struct span *spans = (void *)names.bytes;
    reply_array(fanout_reply(fanout), count);
    for (size_t i = 0; i < count; i++) {
        reply_bulk(fanout_reply(fanout), spans[i]);
    }
    buffer_free(&names);
    fanout_end(fanout);
}

/* A pattern counts once, however many nodes have it. So the nodes list their patterns. */
static void numpat_step(struct fanout *fanout) {
    if (gather(fanout, TUNNEL_COUNTS)) {
        struct buffer names = BUFFER_EMPTY;
        reply_integer(fanout_reply(fanout), (int64_t)collect_names(fanout, &names));
        buffer_free(&names);
        fanout_end(fanout);
    }
}

/* Answers the sum of the nodes' subscribers for each channel. */
static void numsub_step(struct fanout *fanout) {
    if (!gather(fanout, 0)) {
        return;
    }
    const struct queued_command command = fanout_command(fanout);
    int64_t *sums = memory_alloc_zeroed(command.args_count * sizeof(*sums));
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        struct reply_mark at = {.at = 0};
        reply_take_number(&question->answer, &at);
        for (uint32_t arg = 2; question_has_value(question) && arg < command.args_count; arg++) {
            reply_take_string(&question->answer, &at);
            sums[arg] += reply_take_number(&question->answer, &at);
        }
    }
    struct reply *reply = fanout_reply(fanout);
    reply_array(reply, (size_t)(command.args_count - 2) * 2);
    for (uint32_t arg = 2; arg < command.args_count; arg++) {
        reply_bulk(reply, command.args[arg]);
        reply_integer(reply, sums[arg]);
    }
    memory_free(sums);
    fanout_end(fanout);
}

const struct fanout_kind fanout_channels = {.step = channels_step};
const struct fanout_kind fanout_numsub = {.step = numsub_step};
const struct fanout_kind fanout_numpat = {.step = numpat_step};
