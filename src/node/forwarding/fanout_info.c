/* INFO with the section "keyspace", or with cluster-wide statistics. The other nodes report first,
 * in one round. The entry node then runs the client's own request, and merges the reports into that
 * reply. INFO is a health check, so the round has a time limit. */
#include "node/forwarding/fanout_kinds.h"

#include "base/memory.h"
#include "node/forwarding/command_reach.h"
#include "node/forwarding/info_history.h"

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
    uint32_t shards = 0;
    for (; fanout->questions[shards].is_for_shard; shards++) {
        const struct question *question = &fanout->questions[shards];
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
        buffer_format(text, "# The keys of %u of %u shards are missing\r\n", missing, shards);
    }
    memory_free(sums);
}

/* Whether the node is the primary of a shard that has slots. */
static bool serves_slots(const struct map *map, uint16_t node) {
    return map_primary_of(map, node) == node && map->shards[map->nodes[node].shard].slots > 0;
}

/* Makes the round's questions: first the shards if their keys are wanted, then all other nodes
 * whose statistics are wanted. */
static void plan(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    const bool wants_keys = command_reach_shows_section(&command, "keyspace", true);
    fanout_clear(fanout);
    const struct map *map = fanout->map;
    for (uint16_t shard = 0; wants_keys && shard < map->shards_count; shard++) {
        if (map->shards[shard].slots > 0) {
            fanout_add_shard(fanout, shard);
        }
    }
    for (uint16_t node = 0; fanout->kind == &fanout_cluster_info && node < map->nodes_count;
         node++) {
        if (node != fanout->connection->home->node->cluster->myself &&
            fanout_may_await(fanout, node) && !(wants_keys && serves_slots(map, node))) {
            fanout_add_node(fanout, node);
        }
    }
    fanout->due_ms = fanout->began_ms + FANOUT_PROMPT_MS;
}

/* Asks one node for the sections that the reply needs from it. */
static void ask(struct fanout *fanout, struct question *question) {
    const struct queued_command own = fanout_command(fanout);
    struct span args[INFO_SECTIONS + 3] = {own.args[0]};
    uint32_t count = 1;
    unsigned mode = question->is_for_shard ? TUNNEL_ANY_PRIMARY | TUNNEL_EXPECTS : TUNNEL_ANY_NODE;
    if (question->is_for_shard) {
        args[count++] = span_of_string("keyspace");
    }
    if (fanout->kind == &fanout_cluster_info &&
        fanout_node_of(fanout, question) != fanout->connection->home->node->cluster->myself) {
        mode |= TUNNEL_SHARE;
        for (int i = 0; i < INFO_SECTIONS; i++) {
            if (command_reach_shows_section(&own, info_section_names[i], i < INFO_COMMANDS)) {
                args[count++] = span_of_string(info_section_names[i]);
            }
        }
        args[count++] = span_of_string("server"); /* Its run_id reveals a restart. */
    }
    struct inlet *inlet = fanout_begin(fanout, question, mode | TUNNEL_COUNTS);
    if (inlet != NULL) {
        inlet_add_request(
            inlet,
            &(struct queued_command){.command = own.command, .args = args, .args_count = count},
            false);
        inlet_send(inlet);
    }
}

/* Asks the nodes that have not answered. Returns false when the round is over. A shard's refusal
 * over a working link ends soon, as during a slot migration, so only that is retried. */
static bool run_round(struct fanout *fanout) {
    const bool is_outdated = fanout->map != fanout_map(fanout) && fanout_not_run(fanout) != NULL &&
                             !fanout_is_due(fanout);
    if (fanout->stage == STAGE_NEW || is_outdated) {
        plan(fanout);
        fanout->stage = STAGE_PAUSED;
    }
    if (fanout->stage == STAGE_PAUSED) {
        fanout->stage = STAGE_ASKED_SHARDS;
        for (uint32_t i = 0; fanout->map == fanout_map(fanout) && i < fanout->questions_count;
             i++) {
            if (fanout->questions[i].state == QUESTION_NOT_RUN) {
                ask(fanout, &fanout->questions[i]);
            }
        }
        if (fanout->under_way_count > 0) {
            return true;
        }
    }
    struct question *missing = fanout_not_run(fanout);
    const uint16_t node =
        missing == NULL || !missing->is_for_shard ? MAP_NOBODY : fanout_node_of(fanout, missing);
    fanout->stage = STAGE_PAUSED;
    return node != MAP_NOBODY &&
           forward_link_to(fanout->connection->home->forwarding, node)->state == LINK_UP &&
           fanout_pause(fanout, missing);
}

/* Writes the entry node's reply with the statistics of all nodes. */
static void merge_statistics(const struct fanout *fanout, const struct question *front,
                             struct buffer *text) {
    const struct node *own = fanout->connection->home->node;
    const struct map *map = fanout_map(fanout);
    const struct map *asked = fanout->map;
    struct info_report *reports = memory_alloc(map->nodes_count * sizeof(*reports));
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        reports[node] = (struct info_report){.id = span_of(map->nodes[node].id, MAP_ID_BYTES),
                                             .is_own = node == own->cluster->myself,
                                             .serves_slots = serves_slots(map, node),
                                             .has_failed = map->nodes[node].has_failed ||
                                                           !fanout_may_await(fanout, node)};
    }
    for (const struct question *question = fanout->questions; question < front; question++) {
        const unsigned char *id =
            question->is_for_shard
                ? asked->nodes[asked->shards[map_find_shard(asked, question->id)].primary].id
                : question->id;
        const uint16_t node = map_find(map, id);
        if (node != MAP_NOBODY) {
            reports[node].text = question_text(question);
        }
    }
    reports[own->cluster->myself].text = question_text(front);
    const struct latency_percentiles *percentiles =
        &own->options->latency_tracking_info_percentiles;
    const struct info_merge merge = {.own = question_text(front),
                                     .reports = reports,
                                     .reports_count = map->nodes_count,
                                     .percentiles = percentiles->values,
                                     .percentiles_count = percentiles->count};
    info_history_merge(own->info_history, &merge, text);
    memory_free(reports);
}

/* Ends the request with the entry node's reply, into which the other answers are merged. */
static void answer(struct fanout *fanout, const struct question *front) {
    struct buffer text = BUFFER_EMPTY;
    if (fanout->kind == &fanout_cluster_info) {
        merge_statistics(fanout, front, &text);
    } else {
        buffer_append_span(&text, question_text(front));
    }
    struct span lines;
    if (info_find_section(buffer_span(&text), "keyspace", &lines)) {
        text.length = (size_t)(lines.bytes - text.bytes); /* It is the last section. */
        append_sums(fanout, &text);
    }
    reply_verbatim(fanout_reply(fanout), "txt", buffer_span(&text));
    buffer_free(&text);
    fanout_end(fanout);
}

/* Asks the other nodes, then the entry node, and answers. */
static void step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->stage != STAGE_ASKED_FRONT) {
        if (run_round(fanout)) {
            return;
        }
        fanout_add_node(fanout, fanout->connection->home->node->cluster->myself);
        fanout->stage = STAGE_ASKED_FRONT;
        fanout->due_ms = 0;
        struct inlet *inlet = fanout_begin(
            fanout, &fanout->questions[fanout->questions_count - 1],
            TUNNEL_ANY_NODE | (fanout->kind == &fanout_cluster_info ? TUNNEL_SHARE : 0U));
        if (inlet != NULL) {
            inlet_add_request(inlet, &command, false);
            inlet_send(inlet);
            return;
        }
    }
    const struct question *front = &fanout->questions[fanout->questions_count - 1];
    if (question_has_value(front)) {
        answer(fanout, front);
    } else if (front->state == QUESTION_ANSWERED) {
        fanout_end_with(fanout, front);
    } else {
        fanout_fail(fanout, front);
    }
}

const struct fanout_kind fanout_info = {.step = step};
const struct fanout_kind fanout_cluster_info = {.step = step};
