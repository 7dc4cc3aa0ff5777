/* HOTKEYS, and the commands that cover all nodes with cluster-standalone-scope cluster, such as
 * CLIENT LIST, CLIENT PAUSE and SLOWLOG. The entry node runs the command first, so that an
 * invalid one goes no further. Reads omit nodes that do not answer promptly. Changes wait for every
 * node that has not failed, and their error names a node that they have missed. A change to one
 * client has the time limit of a read, so that an unrelated node cannot stall it. */
#include "node/forwarding/fanout_kinds.h"

#include "base/compare.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/cluster/map/map_sites.h"
#include "node/forwarding/command_reach.h"
#include "node/forwarding/connectivity.h"
#include "node/worker/connection/slow_log.h"

#include <stdlib.h>

#define MODE (TUNNEL_ANY_NODE | TUNNEL_SHARE)
/* Longer than for INFO, because these replies cannot report an omission. */
#define LIMIT_MS 1000

enum stage { STAGE_NEW, STAGE_ASKED_SELF, STAGE_ASKED_ALL, STAGE_PAUSED };

/* Whether the node has run the command. An error that only reports no match counts. */
static bool has_run(const struct question *question) {
    return question_has_value(question) || question_has_error(question, "ERR No such client") ||
           question_has_error(question, "ERR No samples");
}

/* Whether the question's node is in the cluster and has not failed. */
static bool is_live(const struct fanout *fanout, const struct question *question) {
    const uint16_t node = fanout_node_of(fanout, question);
    return node != MAP_NOBODY && !fanout_map(fanout)->nodes[node].has_failed;
}

/* Takes one step toward the entry node's answer. Returns true once the node has run the command. */
static bool ask_self(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->stage == STAGE_NEW) {
        fanout->stage = STAGE_ASKED_SELF;
        fanout_add_node(fanout, fanout->connection->home->node->cluster->myself);
        if (fanout_ask(fanout, &command, MODE)) {
            return false;
        }
    }
    const struct question *own = &fanout->questions[0];
    if (has_run(own)) {
        return true;
    }
    fanout_end_with(fanout, own);
    return false;
}

/* Takes one step toward the other nodes' answers. Returns true once none is awaited. Without a
 * time limit, a node that has not failed is asked again until cluster-forward-timeout. */
static bool ask_others(struct fanout *fanout, bool has_limit) {
    const struct queued_command command = fanout_command(fanout);
    if (fanout->stage == STAGE_ASKED_SELF) {
        fanout_add_other_nodes(fanout);
        if (has_limit) {
            fanout_limit(fanout, LIMIT_MS);
        }
    }
    if (fanout->stage != STAGE_ASKED_ALL && fanout_ask(fanout, &command, MODE)) {
        fanout->stage = STAGE_ASKED_ALL;
        return false;
    }
    fanout->stage = STAGE_PAUSED;
    for (uint32_t i = 0; !has_limit && i < fanout->questions_count; i++) {
        struct question *question = &fanout->questions[i];
        if (question->state == QUESTION_NOT_RUN && is_live(fanout, question) &&
            fanout_pause(fanout, question)) {
            return false;
        }
    }
    return true;
}

bool fanout_gather_nodes(struct fanout *fanout) {
    return ask_self(fanout) && ask_others(fanout, true);
}

/* Adds up the integer answers. OK counts as 1, and nil as 0. */
static int64_t sum_of(const struct fanout *fanout) {
    int64_t sum = 0;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        if (question_has_value(question)) {
            const char type = question->answer.buffer.bytes[0];
            sum += type == ':' ? reply_take_number(&question->answer, &(struct reply_mark){.at = 0})
                               : type == '+';
        }
    }
    return sum;
}

/* ---- changes ---- */

/* Whether the request is a CLIENT KILL that can match clients of several nodes. */
static bool kills_many(const struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    return strcmp(command.command->full_name, "client|kill") == 0 &&
           !command_reach_names_one_client(&command);
}

/* Whether a change is incomplete without the question's node. A node that counts as failed may only
 * be stalled or cut off, and then keeps its clients and its pause. CLIENT KILL also requires a
 * standby node that refuses connections, because a firewall between the sites may be the cause. */
static bool is_required(const struct fanout *fanout, const struct question *question) {
    const struct queued_command command = fanout_command(fanout);
    const uint16_t node = fanout_node_of(fanout, question);
    if (node == MAP_NOBODY || !command_reach_controls_clients(&command)) {
        return is_live(fanout, question);
    }
    return is_live(fanout, question) ||
           (map_is_standby(fanout_map(fanout), node) && kills_many(fanout)) ||
           !connectivity_is_absent(fanout->connection->home->node->cluster->connectivity,
                                   ABSENCE_DEAD, question->id);
}

/* Logs each node that CLIENT KILL has not reached. The reply names at most one. */
static void log_unreached(struct fanout *fanout) {
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        if (fanout->questions[i].state != QUESTION_ANSWERED) {
            struct buffer node = BUFFER_EMPTY;
            fanout_describe(fanout, &fanout->questions[i], &node);
            log_warning("CLIENT KILL was not acknowledged by %.*s. Unless that node restarts, "
                        "repeat the command when it is back.",
                        (int)node.length, node.bytes);
            buffer_free(&node);
        }
    }
}

/* Returns the first required node that lacks the change, or NULL. A node without the named user
 * has none of its clients. */
static const struct question *first_missed(const struct fanout *fanout) {
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        if (!has_run(question) && !question_has_error(question, "ERR No such user") &&
            is_required(fanout, question)) {
            return question;
        }
    }
    return NULL;
}

/* Returns what a user must do after a partial change, or "" if the command can just be repeated. A
 * node that was down during HOTKEYS STOP is still profiling, and refuses the next START. */
static const char *partial_change_advice(const struct queued_command *command) {
    return strcmp(command->command->full_name, "hotkeys|start") == 0
               ? ". Send HOTKEYS STOP to end profiling on all nodes, and then try again"
               : "";
}

/* Runs a change on all nodes, or only on the entry node if that has the one client named. */
static void change_step(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    const bool is_single = command_reach_names_one_client(&command);
    if (!ask_self(fanout)) {
        return;
    }
    const int64_t sum = sum_of(fanout);
    const bool is_complete = is_single && sum > 0;
    if (!is_complete && !ask_others(fanout, is_single)) {
        return;
    }
    if (kills_many(fanout)) {
        log_unreached(fanout);
    }
    const struct question *missed = is_complete ? NULL : first_missed(fanout);
    const struct reply *own = &fanout->questions[0].answer;
    struct reply *reply = fanout_reply(fanout);
    if (missed != NULL) {
        struct buffer node = BUFFER_EMPTY;
        fanout_describe(fanout, missed, &node);
        reply_error_format(
            reply, "ERR The command has run on only some nodes. It was not acknowledged by %.*s%s",
            (int)node.length, node.bytes, partial_change_advice(&command));
        buffer_free(&node);
    } else if (own->buffer.bytes[0] == ':') {
        reply_integer(reply, sum);
    } else if (sum > 0) {
        reply_ok(reply);
    } else {
        reply_append(reply, own);
    }
    if (fanout->connection->remote.is_killed) {
        fanout->connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    }
    fanout_end(fanout);
}

/* ---- CLIENT LIST ---- */

/* Replies with the clients of all nodes, those of the entry node first. */
static void list_step(struct fanout *fanout) {
    if (!fanout_gather_nodes(fanout)) {
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        buffer_append_span(&text, question_text(&fanout->questions[i]));
    }
    reply_verbatim(fanout_reply(fanout), "txt", buffer_span(&text));
    buffer_free(&text);
    fanout_end(fanout);
}

/* ---- SLOWLOG and COMMANDLOG ---- */

struct log_entry {
    int64_t id; /* its Unix time in microseconds */
    int64_t fields_count;
    const struct reply *answer;
    struct reply_mark begin; /* of the fields after the ID */
    struct reply_mark end;
};

/* Orders entries from newest to oldest. */
static int compare_entries(const void *lhs, const void *rhs) {
    const int64_t left = ((const struct log_entry *)lhs)->id;
    const int64_t right = ((const struct log_entry *)rhs)->id;
    return COMPARE(right, left);
}

/* Appends a struct log_entry for each entry of a node's answer. */
static void collect_entries(const struct question *question, struct buffer *entries) {
    struct reply_mark at = {.at = 0};
    if (!question_has_value(question) || question->answer.buffer.bytes[0] != '*') {
        return;
    }
    for (int64_t left = reply_take_number(&question->answer, &at); left > 0; left--) {
        struct log_entry entry = {.answer = &question->answer,
                                  .end = reply_skip(&question->answer, at)};
        entry.fields_count = reply_take_number(&question->answer, &at);
        entry.id = reply_take_number(&question->answer, &at);
        entry.begin = at;
        if (at.at <= entry.end.at) {
            buffer_append(entries, &entry, sizeof(entry));
        }
        at = entry.end;
    }
}

/* Replies with the newest entries of all nodes. */
static void log_get_step(struct fanout *fanout) {
    if (!fanout_gather_nodes(fanout)) {
        return;
    }
    const struct queued_command command = fanout_command(fanout);
    struct buffer collected = BUFFER_EMPTY;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        collect_entries(&fanout->questions[i], &collected);
    }
    struct log_entry *entries = (void *)collected.bytes;
    size_t count = collected.length / sizeof(*entries);
    if (count > 0) {
        qsort(entries, count, sizeof(*entries), compare_entries);
    }
    int64_t wanted = SLOW_LOG_GET_DEFAULT;
    if (command.args_count > 2) {
        number_parse(command.args[2], &wanted);
    }
    count = wanted >= 0 && (size_t)wanted < count ? (size_t)wanted : count;
    struct reply *reply = fanout_reply(fanout);
    reply_array(reply, count);
    for (size_t i = 0; i < count; i++) {
        reply_array(reply, (size_t)entries[i].fields_count);
        reply_integer(reply, entries[i].id);
        reply_append_part(reply, entries[i].answer, entries[i].begin, entries[i].end);
    }
    buffer_free(&collected);
    fanout_end(fanout);
}

/* Replies with the number of entries on all nodes. */
static void log_len_step(struct fanout *fanout) {
    if (fanout_gather_nodes(fanout)) {
        reply_integer(fanout_reply(fanout), sum_of(fanout));
        fanout_end(fanout);
    }
}

const struct fanout_kind fanout_scope_change = {.step = change_step};
const struct fanout_kind fanout_client_list = {.step = list_step};
const struct fanout_kind fanout_log_get = {.step = log_get_step};
const struct fanout_kind fanout_log_len = {.step = log_len_step};
