/* INFO with the section "keyspace" or "persistence", or with cluster-wide statistics. The other
 * nodes report first, in one round. The entry node then runs the client's own request, and merges
 * the reports into that reply. INFO is a health check, so the round has a time limit, and it
 * leaves out the nodes that are known to be down.
 *
 * An INFO that reuses recent statistics (core/forwarding/info_reuse.h) has them in fanout.own. It
 * asks only the primaries, for their keys and saves.
 *
 * A transaction cannot wait for other nodes while it runs. If it reports saves, the same round
 * precedes EXEC, and the transaction keeps the result. */
#include "node/forwarding/fanout_kinds.h"

#include "base/memory.h"
#include "core/forwarding/info_reuse.h"
#include "core/forwarding/info_saves.h"
#include "node/forwarding/command_reach.h"
#include "node/forwarding/connectivity.h"
#include "node/forwarding/info_history.h"
#include "node/forwarding/link_watch.h"

enum stage {
    STAGE_NEW,
    STAGE_PAUSED,
    STAGE_ASKED_SHARDS,
    STAGE_ASKED_FRONT,
    STAGE_ASKED_ONLY_FRONT
};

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
            add_section(sums, count,
                        reply_take_string(&question->answer, &(struct reply_mark){.at = 0}));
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

/* The entry node's index in fanout_map(). */
static uint16_t entry_node_of(const struct fanout *fanout) {
    return fanout->connection->home->node->cluster->myself;
}

/* Whether the request needs a default section of INFO. EXEC needs only "persistence". */
static bool wants_section(const struct fanout *fanout, const char *section) {
    const struct queued_command command = fanout_command(fanout);
    return fanout->kind == &fanout_saves_for_exec
               ? strcmp(section, "persistence") == 0
               : command_reach_shows_section(&command, section, true);
}

/* Whether the round collects the statistics of all nodes. */
static bool wants_statistics(const struct fanout *fanout) {
    return fanout->kind == &fanout_cluster_info && fanout->own == nullptr;
}

/* Whether the request may reuse statistics, and provides those for later requests. */
static bool is_plain_cluster_info(const struct fanout *fanout) {
    return fanout->kind == &fanout_cluster_info && fanout_command(fanout).args_count == 1;
}

/* Makes the round's questions: first the shards if their keys are wanted, then all other nodes
 * whose statistics or saves are wanted. */
static void plan(struct fanout *fanout) {
    const bool wants_keys = wants_section(fanout, "keyspace");
    const bool wants_saves = wants_section(fanout, "persistence");
    fanout_clear(fanout);
    const struct map *map = fanout->map;
    for (uint16_t shard = 0; wants_keys && shard < map->shards_count; shard++) {
        if (map->shards[shard].slots > 0) {
            fanout_add_shard(fanout, shard);
        }
    }
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        const bool is_wanted =
            wants_statistics(fanout) || (wants_saves && map_is_primary(map, node));
        if (is_wanted && node != entry_node_of(fanout) && fanout_may_await(fanout, node) &&
            !(wants_keys && serves_slots(map, node))) {
            fanout_add_node(fanout, node);
        }
    }
    fanout->due_ms = fanout->began_ms + FANOUT_PROMPT_MS;
}

/* Marks the link to a node as late if the node is not responding, so that the round omits it at
 * once. The cluster may be unable to declare the node failed, because that needs a majority. */
static void omit_if_unresponsive(const struct fanout *fanout, uint16_t node) {
    if (node == MAP_NOBODY || node == entry_node_of(fanout)) {
        return;
    }
    const struct worker *worker = fanout->connection->home;
    struct forward_link *link = forward_link_to(worker->forwarding, node);
    link->is_late |= link->state == LINK_UP
                         ? link_is_suspect(link)
                         : connectivity_is_absent(worker->node->cluster->connectivity,
                                                  ABSENCE_SUSPECTED, link->node);
}

/* Asks one node for the sections that the reply needs from it. A question only about saves does not
 * need the user's rights, because LASTSAVE uses it too. */
static void ask(struct fanout *fanout, struct question *question) {
    const struct queued_command own = fanout_command(fanout);
    const uint16_t node = fanout_node_of(fanout, question);
    struct span args[INFO_SECTIONS + 4] = {span_of_string("info")};
    uint32_t count = 1;
    unsigned mode = question->is_for_shard ? TUNNEL_ANY_PRIMARY | TUNNEL_EXPECTS : TUNNEL_ANY_NODE;
    if (question->is_for_shard) {
        args[count++] = span_of_string("keyspace");
    }
    if (wants_statistics(fanout) && node != entry_node_of(fanout)) {
        mode |= TUNNEL_SHARE;
        for (int i = 0; i < INFO_SECTIONS; i++) {
            if (command_reach_shows_section(&own, info_section_names[i], i < INFO_COMMANDS)) {
                args[count++] = span_of_string(info_section_names[i]);
            }
        }
        args[count++] = span_of_string("server"); /* Its run_id reveals a restart. */
    }
    if (count == 1) {
        mode |= TUNNEL_TRUSTED;
        args[count++] = span_of_string("persistence");
    } else if (wants_section(fanout, "persistence") && map_is_primary(fanout->map, node)) {
        args[count++] = span_of_string("persistence");
    }
    omit_if_unresponsive(fanout, node);
    struct inlet *inlet = fanout_begin(fanout, question, mode | TUNNEL_COUNTS);
    if (inlet != NULL) {
        const struct command_entry *info =
            command_table_named(fanout->connection->home->node->commands, args[0]);
        inlet_add_request(
            inlet, &(struct queued_command){.command = info, .args = args, .args_count = count},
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

/* Returns the node that a question of the round went to, as an index in fanout.map. */
static uint16_t asked_node_of(const struct fanout *fanout, const struct question *question) {
    const struct map *asked = fanout->map;
    return question->is_for_shard ? asked->shards[map_find_shard(asked, question->id)].primary
                                  : map_find(asked, question->id);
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
        const uint16_t node = map_find(map, asked->nodes[asked_node_of(fanout, question)].id);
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
    if (is_plain_cluster_info(fanout)) {
        info_history_store_reusable(own->info_history, buffer_span(text));
    }
    memory_free(reports);
}

/* Merges the save status of the primaries and the entry node. A primary without slots has no data
 * at risk, so it does not count as missing. */
static struct info_saves merge_saves(const struct fanout *fanout, const struct question *front) {
    const struct map *asked = fanout->map;
    const uint16_t entry_node = map_find(asked, front->id);
    struct info_saves saves = {.primaries_count = 0};
    const bool is_primary = entry_node != MAP_NOBODY && map_is_primary(asked, entry_node);
    if (is_primary && !question_has_value(front)) {
        info_saves_add_missing(&saves, true);
    } else {
        info_saves_add(&saves, question_text(front), is_primary);
    }
    for (const struct question *question = fanout->questions; question < front; question++) {
        const uint16_t node = asked_node_of(fanout, question);
        if (node == entry_node || !map_is_primary(asked, node)) {
            continue;
        }
        if (question_has_value(question)) {
            info_saves_add(&saves, question_text(question), true);
        } else if (serves_slots(asked, node)) {
            info_saves_add_missing(&saves, !asked->nodes[node].has_failed &&
                                               !question_has_error(question, "NOPERM"));
        }
    }
    return saves;
}

/* Writes a reply to INFO with the saves and keys of all primaries. */
static void merge_primaries(const struct fanout *fanout, const struct question *front,
                            struct span own, struct buffer *text) {
    const struct info_saves saves = merge_saves(fanout, front);
    info_saves_write(&saves, own, text);
    struct span lines;
    if (info_find_section(buffer_span(text), "keyspace", &lines)) {
        text->length = (size_t)(lines.bytes - text->bytes); /* It is the last section. */
        append_sums(fanout, text);
    }
}

/* Ends the request with the entry node's reply, into which the other answers are merged. */
static void answer(struct fanout *fanout, const struct question *front) {
    struct buffer statistics = BUFFER_EMPTY;
    struct buffer merged = BUFFER_EMPTY;
    struct span text = question_text(front);
    if (wants_statistics(fanout)) {
        merge_statistics(fanout, front, &statistics);
        text = buffer_span(&statistics);
    } else if (fanout->own != nullptr) {
        info_reuse_splice(&(struct info_splice){.own = text, .reused = span_of_string(fanout->own)},
                          &statistics);
        text = buffer_span(&statistics);
    }
    if (fanout->stage != STAGE_ASKED_ONLY_FRONT) {
        merge_primaries(fanout, front, text, &merged);
        text = buffer_span(&merged);
    }
    reply_verbatim(fanout_reply(fanout), "txt", text);
    buffer_free(&merged);
    buffer_free(&statistics);
    fanout_end(fanout);
}

/* Adds the question for the entry node, which comes last and has no time limit. */
static struct question *add_front(struct fanout *fanout) {
    fanout_add_node(fanout, entry_node_of(fanout));
    fanout->stage = STAGE_ASKED_FRONT;
    fanout->due_ms = 0;
    return &fanout->questions[fanout->questions_count - 1];
}

/* Whether the entry node's own keys and saves are those of the cluster. */
static bool is_only_primary(const struct fanout *fanout) {
    const struct map *map = fanout_map(fanout);
    return map->shards_count == 1 && map_is_primary(map, entry_node_of(fanout));
}

/* Asks the other nodes, then the entry node, and answers. */
static void step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->stage == STAGE_NEW && is_plain_cluster_info(fanout)) {
        fanout->own = info_history_take_reusable(fanout->connection->home->node->info_history);
    }
    if (fanout->stage < STAGE_ASKED_FRONT) {
        const bool skips_round =
            fanout->stage == STAGE_NEW && fanout->own != nullptr && is_only_primary(fanout);
        if (!skips_round && run_round(fanout)) {
            return;
        }
        struct inlet *inlet =
            fanout_begin(fanout, add_front(fanout),
                         TUNNEL_ANY_NODE | (wants_statistics(fanout) ? TUNNEL_SHARE : 0U));
        fanout->stage = skips_round ? STAGE_ASKED_ONLY_FRONT : STAGE_ASKED_FRONT;
        if (inlet != NULL) {
            inlet_add_request(inlet, &command, false);
            inlet_send(inlet);
            return;
        }
    }
    const struct question *front = &fanout->questions[fanout->questions_count - 1];
    if (question_has_value(front)) {
        answer(fanout, front);
    } else {
        fanout_end_with(fanout, front);
    }
}

/* Asks the primaries, then the entry node, and lets EXEC proceed with their save status. */
static void exec_step(struct fanout *fanout) {
    if (fanout->stage != STAGE_ASKED_FRONT) {
        if (run_round(fanout)) {
            return;
        }
        ask(fanout, add_front(fanout));
        if (fanout->under_way_count > 0) {
            return;
        }
    }
    const struct question *front = &fanout->questions[fanout->questions_count - 1];
    const struct info_saves saves = merge_saves(fanout, front);
    fanout->connection->transaction->saves = memory_copy(&saves, sizeof(saves));
    fanout_run_here(fanout);
}

const struct fanout_kind fanout_saves_for_exec = {.step = exec_step};
const struct fanout_kind fanout_info = {.step = step};
const struct fanout_kind fanout_cluster_info = {.step = step};
