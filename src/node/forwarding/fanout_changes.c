/* Commands that every node, or every primary, is to run. They have two rounds. An error in the
 * first round ends the request unchanged, so bad syntax changes nothing. If a node of the second
 * round does not run the command, the error names that node. */
#include "node/forwarding/fanout_kinds.h"

#include "base/logger.h"
#include "base/memory.h"
#include "node/forwarding/command_reach.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/standby_changes.h"

/* An error names so many nodes, and counts the rest. */
#define NAMED_NODES_MAX 16

/* Bits of fanout.stage. */
enum stage {
    STAGE_ASKED = 1 << 0,  /* the questions have been sent since the last pause */
    STAGE_SECOND = 1 << 1, /* the second round has begun */
    STAGE_LINKED = 1 << 2, /* CONFIG SET is past open_links() */
};

/* ---- rounds ---- */

static uint16_t front_of(const struct fanout *fanout) {
    return fanout->connection->home->node->cluster->myself;
}

/* Whether waiting may help a question that has not run. A shard may get a new primary. A node that
 * the cluster calls failed is not waited for. FUNCTION STATS waits only for its first shard. */
static bool may_come(const struct fanout *fanout, const struct question *question) {
    const uint16_t node = fanout_node_of(fanout, question);
    const bool is_optional = fanout->kind == &fanout_function_stats && question > fanout->questions;
    return question->state == QUESTION_NOT_RUN && node != MAP_NOBODY && !is_optional &&
           (question->is_for_shard || !fanout_map(fanout)->nodes[node].has_failed);
}

/* Takes one step of a round. True: no question is waited for any longer. */
static bool run_round(struct fanout *fanout, const struct queued_command *command) {
    unsigned mode = fanout->questions[0].is_for_shard ? TUNNEL_ANY_PRIMARY : TUNNEL_ANY_NODE;
    if (fanout->kind == &fanout_config_set && (fanout->stage & STAGE_SECOND) == 0) {
        mode |= (fanout->stage & STAGE_LINKED) != 0 ? TUNNEL_COMMITS : TUNNEL_TRUSTED;
    }
    if ((fanout->stage & STAGE_ASKED) == 0 && fanout_ask(fanout, command, mode)) {
        fanout->stage |= STAGE_ASKED;
        return false;
    }
    fanout->stage &= ~(uint32_t)STAGE_ASKED;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        if (may_come(fanout, &fanout->questions[i]) &&
            fanout_pause(fanout, &fanout->questions[i])) {
            return false;
        }
    }
    return true;
}

/* Whether the node is now as the command wants it. A library that is gone already counts, so that
 * FUNCTION DELETE can be repeated after it has missed a shard. */
static bool is_done(const struct question *question) {
    return question_has_value(question) || question_has_error(question, "ERR Library not found");
}

/* Takes one step of a first round with one question. True: the second round may go on. */
static bool run_first_round(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if ((fanout->stage & STAGE_SECOND) != 0) {
        return true;
    }
    if (!run_round(fanout, &command)) {
        return false;
    }
    const struct question *first = &fanout->questions[0];
    if (is_done(first)) {
        return true;
    }
    fanout_end_with(fanout, first);
    return false;
}

/* Returns true once for each fanout: when its second round begins. */
static bool begin_second_round(struct fanout *fanout) {
    const bool is_new = (fanout->stage & STAGE_SECOND) == 0;
    fanout->stage |= STAGE_SECOND;
    return is_new;
}

/* Appends the nodes that have not run the command, with the reasons. Returns how many there are. */
static uint32_t list_missed(struct fanout *fanout, struct buffer *text) {
    uint32_t missed = 0;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        if (!is_done(question) && fanout_node_of(fanout, question) != MAP_NOBODY &&
            missed++ < NAMED_NODES_MAX) {
            buffer_append_string(text, missed > 1 ? ", " : "");
            fanout_describe(fanout, question, text);
        }
    }
    if (missed > NAMED_NODES_MAX) {
        buffer_format(text, " and %u more", missed - NAMED_NODES_MAX);
    }
    return missed;
}

/* Ends the request with the error that names the missed nodes, if there are any. Otherwise the
 * first answer that is no error is the reply. */
static void end_change(struct fanout *fanout) {
    struct buffer text = BUFFER_EMPTY;
    const uint32_t missed = list_missed(fanout, &text);
    if (missed > 0) {
        reply_error_format(
            fanout_reply(fanout),
            "ERR The command has run on %u of %u %s. It was not acknowledged by %.*s",
            fanout->questions_count - missed, fanout->questions_count,
            fanout->questions[0].is_for_shard ? "primaries" : "nodes", (int)text.length,
            text.bytes);
        buffer_free(&text);
        fanout_end(fanout);
        return;
    }
    uint32_t i = 0;
    while (i < fanout->questions_count && !question_has_value(&fanout->questions[i])) {
        i++;
    }
    fanout_end_with(fanout, &fanout->questions[i < fanout->questions_count ? i : 0]);
}

/* ---- all nodes ---- */

/* Takes one step: the front runs the client's request, and then the other nodes run `command`.
 * True: both rounds are over. */
static bool run_on_nodes(struct fanout *fanout, const struct queued_command *command) {
    if (fanout->questions_count == 0) {
        fanout_add_node(fanout, front_of(fanout));
    }
    if (!run_first_round(fanout)) {
        return false;
    }
    if (begin_second_round(fanout)) {
        fanout_add_other_nodes(fanout);
        if (!command_reach_concerns_access(fanout->connection->home->node->cluster, command)) {
            standby_changes_send(fanout->connection->home->forwarding, command);
        }
    }
    return run_round(fanout, command);
}

static void nodes_step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (run_on_nodes(fanout, &command)) {
        end_change(fanout);
    }
}

/* Takes one step of a round of PING, which opens the links to the other nodes. Without a cluster
 * secret, a link that is dialled after the entry node's change would send a password that the other
 * node does not have yet. Returns true once all nodes that have not failed have answered. Ends the
 * request if one of them cannot. */
static bool open_links(struct fanout *fanout) {
    struct span name = span_of_string("ping");
    const struct queued_command ping = {
        .command = command_table_named(fanout->connection->home->node->commands, name),
        .args = &name,
        .args_count = 1};
    if (fanout->questions_count == 0) {
        fanout_add_other_nodes(fanout);
    }
    if (fanout->questions_count > 0 && !run_round(fanout, &ping)) {
        return false;
    }
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        if (may_come(fanout, &fanout->questions[i])) {
            struct buffer text = BUFFER_EMPTY;
            fanout_describe(fanout, &fanout->questions[i], &text);
            reply_error_format(fanout_reply(fanout),
                               "ERR The password was not changed, because it would not reach every "
                               "node. Use tarn-cluster config set, or each node's main port. "
                               "Cannot reach %.*s",
                               (int)text.length, text.bytes);
            buffer_free(&text);
            fanout_end(fanout);
            return false;
        }
    }
    fanout_clear(fanout);
    return true;
}

/* The other nodes get only the options that all nodes share, and that the entry node has not
 * committed as overrides. */
static void config_set_step(struct fanout *fanout) {
    const struct cluster *cluster = fanout->connection->home->node->cluster;
    const unsigned sent = OPTION_CREDENTIAL | (cluster->shares_config ? 0 : OPTION_SHARED);
    const struct queued_command all = fanout_command(fanout);
    if ((fanout->stage & STAGE_LINKED) == 0 && command_reach_sets_password(&all) &&
        !open_links(fanout)) {
        return;
    }
    fanout->stage |= STAGE_LINKED;
    struct queued_command shared = {
        .command = all.command,
        .args = memory_copy(all.args, all.args_count * sizeof(struct span)),
        .args_count = 2,
    };
    for (uint32_t i = 2; i + 1 < all.args_count; i += 2) {
        if ((cluster->option_flags(all.args[i]) & sent) != 0) {
            shared.args[shared.args_count++] = all.args[i];
            shared.args[shared.args_count++] = all.args[i + 1];
        }
    }
    if (run_on_nodes(fanout, &shared)) {
        end_change(fanout);
    }
    memory_free(shared.args);
}

bool fanout_awaits_deletion(const struct connection *connection) {
    const struct fanout *fanout = fanout_of(connection);
    return fanout != NULL && fanout->kind == &fanout_acl_deluser &&
           (fanout->stage & STAGE_SECOND) != 0 &&
           fanout->questions[fanout->questions_count - 1].state == QUESTION_UNDER_WAY;
}

/* The front comes last, since it closes a client that deletes its own user. That client gets the
 * reply first. */
static void deluser_step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->questions_count == 0) {
        fanout_add_other_nodes(fanout);
    }
    if (fanout->connection->user == &user_deleted) {
        fanout->connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
        end_change(fanout);
        return;
    }
    if ((fanout->stage & STAGE_SECOND) == 0 && fanout->questions_count > 0 &&
        !run_round(fanout, &command)) {
        return;
    }
    if (begin_second_round(fanout)) {
        fanout_add_node(fanout, front_of(fanout));
    }
    if (!run_round(fanout, &command)) {
        return;
    }
    const struct question *front = &fanout->questions[fanout->questions_count - 1];
    if (question_has_error(front, "")) {
        fanout_end_with(fanout, front);
    } else {
        end_change(fanout);
    }
}

/* Libraries load scripts in the middle of their work, so a node that is down must neither delay nor
 * fail SCRIPT LOAD. The front has the text, and sends it to any owner that lacks it. */
static void script_load_step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->questions_count == 0) {
        fanout_add_node(fanout, front_of(fanout));
    }
    if (!run_first_round(fanout)) {
        return;
    }
    if (begin_second_round(fanout)) {
        fanout_add_other_nodes(fanout);
        standby_changes_send(fanout->connection->home->forwarding, &command);
        fanout_limit(fanout, FANOUT_PROMPT_MS);
        if (fanout_ask(fanout, &command, TUNNEL_ANY_NODE)) {
            return;
        }
    }
    struct buffer text = BUFFER_EMPTY;
    if (list_missed(fanout, &text) > 0) {
        log_notice("SCRIPT LOAD was not acknowledged by %.*s", (int)text.length, text.bytes);
    }
    buffer_free(&text);
    fanout_end_with(fanout, &fanout->questions[0]);
}

/* Asks all nodes at once. The reply is that of a node that has killed a script, else that of a node
 * whose script cannot be killed, else the front's. */
static void kill_step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->questions_count == 0) {
        fanout_add_node(fanout, front_of(fanout));
        fanout_add_other_nodes(fanout);
        if (fanout_ask(fanout, &command, TUNNEL_ANY_NODE)) {
            return;
        }
    }
    const struct question *best = &fanout->questions[0];
    for (uint32_t i = 1; i < fanout->questions_count && !question_has_value(best); i++) {
        const struct question *question = &fanout->questions[i];
        if (question->state == QUESTION_ANSWERED && !question_has_error(question, "NOTBUSY")) {
            best = question;
        }
    }
    fanout_end_with(fanout, best);
}

/* ---- all primaries ---- */

/* Takes one step: the anchor's primary runs the request, and then the other primaries do. True:
 * both rounds are over. */
static bool run_on_primaries(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    const struct map *map = fanout_map(fanout);
    if (fanout->questions_count == 0) {
        const uint16_t anchor = map->slots[SLOT_ANCHOR].owner;
        fanout_add_shard(fanout, anchor == MAP_NOBODY ? 0 : anchor);
    }
    if (!run_first_round(fanout)) {
        return false;
    }
    if (begin_second_round(fanout)) {
        const uint16_t first = map_find_shard(map, fanout->questions[0].id);
        for (uint16_t shard = 0; shard < map->shards_count; shard++) {
            if (shard != first && fanout_may_await(fanout, map->shards[shard].primary)) {
                fanout_add_shard(fanout, shard);
            }
        }
    }
    return run_round(fanout, &command);
}

static void primaries_step(struct fanout *fanout) {
    if (run_on_primaries(fanout)) {
        end_change(fanout);
    }
}

/* Ends LASTSAVE with an error that names the primaries whose time is unknown. A shard that has left
 * the cluster causes no error. */
static void end_partial_lastsave(struct fanout *fanout) {
    struct buffer text = BUFFER_EMPTY;
    if (list_missed(fanout, &text) == 0) {
        end_change(fanout);
        return;
    }
    reply_error_format(fanout_reply(fanout),
                       "ERR LASTSAVE needs a reply from every primary. No save time came from %.*s",
                       (int)text.length, text.bytes);
    buffer_free(&text);
    fanout_end(fanout);
}

/* Answers the earliest time. So the time changes when all shards have saved. */
static void lastsave_step(struct fanout *fanout) {
    if (!run_on_primaries(fanout)) {
        return;
    }
    int64_t earliest = INT64_MAX;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        if (!question_has_value(question)) {
            end_partial_lastsave(fanout);
            return;
        }
        const int64_t saved = reply_take_number(&question->answer, &(struct reply_mark){.at = 0});
        earliest = saved < earliest ? saved : earliest;
    }
    reply_integer(fanout_reply(fanout), earliest);
    fanout_end(fanout);
}

/* Whether an answer to FUNCTION STATS names a running function. That is its first field. */
static bool runs_function(const struct question *question) {
    if (!question_has_value(question)) {
        return false;
    }
    struct reply_mark at = {.at = 0};
    reply_take_number(&question->answer, &at);
    reply_take_string(&question->answer, &at);
    return reply_take_number(&question->answer, &at) > 0;
}

/* Answers FUNCTION STATS for a primary that is running a function, else for that of the anchor.
 * Only the anchor's shard must be reachable. */
static void function_stats_step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->questions_count == 0) {
        const struct map *map = fanout_map(fanout);
        const uint16_t owner = map->slots[SLOT_ANCHOR].owner;
        const uint16_t anchor = owner == MAP_NOBODY ? 0 : owner;
        fanout_add_shard(fanout, anchor);
        for (uint16_t shard = 0; shard < map->shards_count; shard++) {
            if (shard != anchor && map->shards[shard].slots > 0) {
                fanout_add_shard(fanout, shard);
            }
        }
    }
    if (!run_round(fanout, &command)) {
        return;
    }
    const struct question *best = &fanout->questions[0];
    for (uint32_t i = 1; i < fanout->questions_count && !runs_function(best); i++) {
        if (runs_function(&fanout->questions[i])) {
            best = &fanout->questions[i];
        }
    }
    fanout_end_with(fanout, best);
}

const struct fanout_kind fanout_to_nodes = {.step = nodes_step};
const struct fanout_kind fanout_to_primaries = {.step = primaries_step};
const struct fanout_kind fanout_config_set = {.step = config_set_step};
const struct fanout_kind fanout_acl_deluser = {.step = deluser_step};
const struct fanout_kind fanout_script_load = {.step = script_load_step};
const struct fanout_kind fanout_kill = {.step = kill_step};
const struct fanout_kind fanout_function_stats = {.step = function_stats_step};
const struct fanout_kind fanout_lastsave = {.step = lastsave_step};
