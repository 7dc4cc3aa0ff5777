/* INFO with the section "keyspace". The primaries tell their keys first. Then the front answers the
 * client's own request, and the sums take the place of its last section. INFO is a health check, so
 * a shard that does not answer promptly is left out. */
#include "node/forwarding/fanout_kinds.h"

#include "base/memory.h"

#define TITLE "# Keyspace\r\n"
#define VERBATIM_PREFIX_BYTES (sizeof("txt:") - 1)

enum stage { STAGE_NEW, STAGE_PAUSED, STAGE_ASKED_SHARDS, STAGE_ASKED_FRONT };

/* The sums of one database over the shards. */
struct database_sums {
    uint64_t keys;
    uint64_t expires;
    double ttl_ms; /* of all keys with an expiry together */
    uint64_t subexpiry;
};

/* Returns the number behind the next "=" of a line, and moves behind the comma after it. */
static uint64_t take_field(struct span *line) {
    struct span piece = span_of("", 0);
    uint64_t number = 0;
    span_take_until(line, '=', &piece);
    if (!span_take_until(line, ',', &piece)) {
        piece = *line;
    }
    return number_parse_unsigned(piece, &number) ? number : 0;
}

/* Adds the lines of a shard's section to the sums of `count` databases. */
static void add_section(struct database_sums *sums, uint32_t count, struct span text) {
    for (struct span line; span_take_until(&text, '\r', &line);) {
        struct span name;
        uint64_t number = 0;
        if (span_take_until(&line, ':', &name) && span_starts_with(name, span_of_string("\ndb")) &&
            number_parse_unsigned(span_of(name.bytes + 3, name.length - 3), &number) &&
            number < count) {
            sums[number].keys += take_field(&line);
            const uint64_t expires = take_field(&line);
            sums[number].expires += expires;
            sums[number].ttl_ms += (double)take_field(&line) * (double)expires;
            sums[number].subexpiry += take_field(&line);
        }
    }
}

/* Appends the lines of the section, from the answers of the shards. */
static void append_sums(const struct fanout *fanout, struct buffer *text) {
    const uint32_t count = fanout->connection->home->node->keyspace->database_count;
    struct database_sums *sums = memory_alloc_zeroed(count * sizeof(*sums));
    uint32_t missing = 0;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        if (question_has_value(question)) {
            add_section(sums, count, question_take_string(question, &(struct reply_mark){.at = 0}));
        } else {
            missing++;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct database_sums *sum = &sums[i];
        if (sum->keys > 0) {
            buffer_format(text, "db%u:keys=%llu,expires=%llu,avg_ttl=%.0f,subexpiry=%llu\r\n", i,
                          (unsigned long long)sum->keys, (unsigned long long)sum->expires,
                          sum->expires == 0 ? 0 : sum->ttl_ms / (double)sum->expires,
                          (unsigned long long)sum->subexpiry);
        }
    }
    if (missing > 0) {
        buffer_format(text, "# The keys of %u of %u shards are missing\r\n", missing,
                      fanout->questions_count);
    }
    memory_free(sums);
}

/* Asks the shards that have not answered. Returns false when nothing more is to be waited for. A
 * refusal over a link that is up ends soon, as during a move. A link that is down takes longer. */
static bool ask_shards(struct fanout *fanout) {
    struct span args[] = {fanout_command(fanout).args[0], span_of_string("keyspace")};
    const struct queued_command command = {
        .command = fanout_command(fanout).command, .args = args, .args_count = 2};
    const bool is_outdated = fanout->map != fanout_map(fanout) && fanout_not_run(fanout) != NULL &&
                             !fanout_is_due(fanout);
    if (fanout->stage == STAGE_NEW || is_outdated) {
        fanout_clear(fanout);
        for (uint16_t shard = 0; shard < fanout->map->shards_count; shard++) {
            if (fanout->map->shards[shard].slots > 0) {
                fanout_add_shard(fanout, shard);
            }
        }
        fanout->due_ms = fanout->began_ms + FANOUT_PROMPT_MS;
        fanout->stage = STAGE_PAUSED;
    }
    if (fanout->stage == STAGE_PAUSED) {
        fanout->stage = STAGE_ASKED_SHARDS;
        if (fanout_ask(fanout, &command, TUNNEL_ANY_PRIMARY | TUNNEL_EXPECTS | TUNNEL_COUNTS)) {
            return true;
        }
    }
    struct question *missing = fanout_not_run(fanout);
    const uint16_t node = missing == NULL ? MAP_NOBODY : fanout_node_of(fanout, missing);
    fanout->stage = STAGE_PAUSED;
    return node != MAP_NOBODY &&
           forward_link_to(fanout->connection->home->forwarding, node)->state == LINK_UP &&
           fanout_pause(fanout, missing);
}

/* Ends the request with the front's answer, whose last section gets the sums. */
static void answer(struct fanout *fanout, const struct question *front) {
    struct span own = question_take_string(front, &(struct reply_mark){.at = 0});
    if (front->answer.buffer.bytes[0] == '=') {
        own = span_of(own.bytes + VERBATIM_PREFIX_BYTES, own.length - VERBATIM_PREFIX_BYTES);
    }
    struct buffer text = BUFFER_EMPTY;
    for (struct span line; span_take_until(&own, '\n', &line);) {
        buffer_append(&text, line.bytes, line.length + 1);
        if (span_equal(span_of(line.bytes, line.length + 1), span_of_string(TITLE))) {
            buffer_append_span(&text, buffer_span(fanout->own));
            break;
        }
    }
    reply_verbatim(fanout_reply(fanout), "txt", buffer_span(&text));
    buffer_free(&text);
    fanout_end(fanout);
}

/* Asks the shards, then the front, and answers. */
static void step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->stage != STAGE_ASKED_FRONT) {
        if (ask_shards(fanout)) {
            return;
        }
        fanout->own = memory_alloc_zeroed(sizeof(struct buffer));
        append_sums(fanout, fanout->own);
        fanout_clear(fanout);
        fanout_add_node(fanout, fanout->connection->home->node->cluster->myself);
        fanout->stage = STAGE_ASKED_FRONT;
        fanout->due_ms = 0;
        if (fanout_ask(fanout, &command, TUNNEL_ANY_NODE)) {
            return;
        }
    }
    const struct question *front = &fanout->questions[0];
    if (question_has_value(front)) {
        answer(fanout, front);
    } else if (front->state == QUESTION_ANSWERED) {
        fanout_end_with(fanout, front);
    } else {
        fanout_fail(fanout, front);
    }
}

/* Frees the lines with the sums. */
static void release(struct fanout *fanout) {
    if (fanout->own != NULL) {
        buffer_free(fanout->own);
        memory_free(fanout->own);
    }
}

const struct fanout_kind fanout_info = {.step = step, .release = release};
