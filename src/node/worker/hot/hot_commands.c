#include "node/worker/hot/hot_commands.h"

#include "base/structures/top_keys.h"
#include "node/worker/hot/hot_tracking.h"
#include "node/worker/request/session.h"
#include "node/worker/state/cluster.h"

#include <math.h>

#define DURATION_SECONDS_MAX 1000000

static const char *const metric_words[HOT_METRICS] = {"CPU", "NET"};

/* ---- START: each function returns false once it has written an error ---- */

static bool refuse(struct session *session, const char *error) {
    reply_error(session->reply, error);
    return false;
}

/* A number from 1 to max. */
static bool parse_count(struct span text, int64_t max, int64_t *number) {
    return number_parse(text, number) && *number >= 1 && *number <= max;
}

/* METRICS count name ...; sets *next behind them. As in Redis, unknown names are skipped. */
static bool parse_metrics(struct session *session, struct hot_plan *plan, uint32_t *next) {
    const uint32_t first = 4;
    int64_t count = 0;
    if (session->args_count < first || !span_is(session->args[2], "metrics")) {
        return refuse(session, "ERR METRICS parameter is required");
    }
    if (!parse_count(session->args[3], HOT_METRICS, &count)) {
        return refuse(session, "ERR METRICS count must be > 0 and <= 2");
    }
    *next = first + (uint32_t)count;
    if (*next > session->args_count) {
        return refuse(session, "ERR METRICS count does not match number of metric types provided");
    }
    for (uint32_t i = first; i < *next; i++) {
        const enum hot_metric metric =
            span_is(session->args[i], "cpu") ? HOT_CPU_US : HOT_NET_BYTES;
        if (!span_is(session->args[i], metric_words[metric])) {
            continue;
        }
        if (plan->tracks[metric]) {
            reply_error_format(session->reply, "ERR METRICS %s defined more than once!",
                               metric_words[metric]);
            return false;
        }
        plan->tracks[metric] = true;
    }
    return plan->tracks[HOT_CPU_US] || plan->tracks[HOT_NET_BYTES] ||
           refuse(session, "ERR METRICS no valid metrics passed. Supported: CPU|NET");
}

/* Whether the slot is of this node's shard. Without a cluster, all slots are. */
static bool is_ours(const struct node *node, uint16_t slot) {
    const struct cluster *cluster = node->cluster;
    if (cluster == NULL) {
        return true;
    }
    const uint16_t owner = map_slot_owner(cluster->map, slot);
    return owner != MAP_NOBODY && owner == map_primary_of(cluster->map, cluster->myself);
}

static bool parse_slot(struct session *session, struct span text, struct slot_set *slots) {
    int64_t slot = 0;
    if (!number_parse(text, &slot) || slot < 0 || slot >= SLOTS) {
        return refuse(session, "ERR Invalid or out of range slot");
    }
    if (!is_ours(session_node(session), (uint16_t)slot)) {
        reply_error_format(session->reply, "ERR slot %d not handled by this node", (int)slot);
        return false;
    }
    if (slot_set_has(slots, (uint16_t)slot)) {
        return refuse(session, "ERR duplicate slot number");
    }
    slot_set_add(slots, (uint16_t)slot);
    return true;
}

/* The slots behind SLOTS and their count, which is `text`; moves *next behind them. */
static bool parse_slots(struct session *session, struct span text, struct hot_plan *plan,
                        uint32_t *next) {
    int64_t count = 0;
    if (session_node(session)->cluster == NULL || connection_sees_one_server(session->connection)) {
        return refuse(session, "ERR SLOTS parameter cannot be used in non-cluster mode");
    }
    if (plan->has_slots) {
        return refuse(session, "ERR SLOTS parameter already specified");
    }
    if (!parse_count(text, SLOTS, &count)) {
        return refuse(session, "ERR SLOTS count must be between 1 and 16384");
    }
    if (count > session->args_count - *next) {
        return refuse(session, "ERR not enough slot numbers provided");
    }
    plan->has_slots = true;
    for (; count > 0; count--) {
        if (!parse_slot(session, session->args[(*next)++], &plan->slots)) {
            return false;
        }
    }
    return true;
}

/* The option at *next; moves *next behind it. */
static bool parse_option(struct session *session, struct hot_plan *plan, uint32_t *next) {
    if (*next + 1 == session->args_count) {
        return refuse(session, "ERR syntax error");
    }
    const struct span name = session->args[(*next)++];
    const struct span value = session->args[(*next)++];
    if (span_is(name, "count")) {
        return parse_count(value, HOT_TRACKING_COUNT_MAX, &plan->count) ||
               refuse(session, "ERR COUNT must be between 1 and 64");
    }
    if (span_is(name, "sample")) {
        return parse_count(value, INT32_MAX, &plan->ratio) ||
               refuse(session, "ERR SAMPLE ratio must be positive");
    }
    if (span_is(name, "duration")) {
        int64_t seconds = 0;
        if (!parse_count(value, DURATION_SECONDS_MAX, &seconds)) {
            return refuse(session, "ERR DURATION must be between 1 and 1000000");
        }
        plan->duration_ms = seconds * 1000;
        return true;
    }
    return span_is(name, "slots") ? parse_slots(session, value, plan, next)
                                  : refuse(session, "ERR syntax error");
}

/* ---- the subcommands ---- */

static bool is_active(struct node *node) {
    hot_tracking_expire(node);
    return hot_tracking_is_active(node);
}

/* Implements HOTKEYS START. */
static void start_command(struct session *session) {
    struct hot_plan plan = {.count = HOT_TRACKING_COUNT_DEFAULT, .ratio = 1};
    uint32_t next = 0;
    if (is_active(session_node(session))) {
        reply_error(session->reply, "ERR hotkey tracking session already in progress");
        return;
    }
    bool is_valid = parse_metrics(session, &plan, &next);
    while (is_valid && next < session->args_count) {
        is_valid = parse_option(session, &plan, &next);
    }
    if (is_valid) {
        hot_tracking_begin(session_node(session), &plan);
        reply_ok(session->reply);
    }
}

static void stop_command(struct session *session) {
    if (!is_active(session_node(session))) {
        reply_null(session->reply);
        return;
    }
    hot_tracking_end(session_node(session));
    reply_ok(session->reply);
}

static void reset_command(struct session *session) {
    if (is_active(session_node(session))) {
        reply_error(session->reply, "ERR hotkey tracking session in progress, stop tracking first");
        return;
    }
    hot_tracking_free(session_node(session));
    reply_ok(session->reply);
}

/* ---- GET ---- */

/* A map whose size is known at its end. */
struct fields {
    struct reply *reply;
    size_t count;
};

static void field_begin(struct fields *fields, const char *name) {
    fields->count++;
    reply_bulk_string(fields->reply, name);
}

static void field_number(struct fields *fields, const char *name, int64_t number) {
    field_begin(fields, name);
    reply_integer(fields->reply, number);
}

/* Ranges of slots: the first and the last of each, or the only one. */
static void field_slots(struct fields *fields, const struct node *node) {
    const struct hot_plan *plan = &node_state(node)->hot_tracking->plan;
    struct slot_set slots = plan->slots;
    for (uint16_t slot = 0; !plan->has_slots && slot < SLOTS; slot++) {
        if (is_ours(node, slot)) {
            slot_set_add(&slots, slot);
        }
    }
    field_begin(fields, "selected-slots");
    const struct reply_mark mark = reply_mark_here(fields->reply);
    size_t ranges = 0;
    for (uint32_t first = slot_set_next(&slots, 0); first < SLOTS; ranges++) {
        const uint32_t end = slot_set_next_missing(&slots, first);
        reply_array(fields->reply, end - first == 1 ? 1 : 2);
        reply_integer(fields->reply, first);
        if (end - first > 1) {
            reply_integer(fields->reply, end - 1);
        }
        first = slot_set_next(&slots, end);
    }
    reply_array_at(fields->reply, mark, ranges);
}

static void field_sums(struct fields *fields, const struct node *node, enum hot_metric metric) {
    static const struct {
        const char *sampled;
        const char *selected;
        const char *all;
    } names[HOT_METRICS] = {
        {"sampled-commands-selected-slots-us", "all-commands-selected-slots-us",
         "all-commands-all-slots-us"},
        {"net-bytes-sampled-commands-selected-slots", "net-bytes-all-commands-selected-slots",
         "net-bytes-all-commands-all-slots"},
    };
    const struct hot_plan *plan = &node_state(node)->hot_tracking->plan;
    const struct hot_sums sums = hot_tracking_sums(node, metric);
    if (plan->has_slots && plan->ratio > 1) {
        field_number(fields, names[metric].sampled, (int64_t)sums.sampled);
    }
    if (plan->has_slots) {
        field_number(fields, names[metric].selected, (int64_t)sums.selected);
    }
    field_number(fields, names[metric].all, (int64_t)sums.all);
}

/* Keys and their costs, in one flat array. A GET takes less than the clock's microsecond, so a key
 * that was used costs 1 at least. */
static void field_keys(struct fields *fields, const struct node *node, enum hot_metric metric) {
    struct top_key keys[HOT_TRACKING_COUNT_MAX];
    struct top_keys *top = hot_tracking_keys(node, metric);
    const size_t count =
        top_keys_list(top, keys, (size_t)node_state(node)->hot_tracking->plan.count);
    field_begin(fields, metric == HOT_CPU_US ? "by-cpu-time-us" : "by-net-bytes");
    reply_array(fields->reply, 2 * count);
    for (size_t i = 0; i < count; i++) {
        reply_bulk(fields->reply, keys[i].name);
        reply_integer(fields->reply, (int64_t)fmax(keys[i].count, 1));
    }
    top_keys_free(top);
}

static void field_totals(struct fields *fields, const struct node *node) {
    const struct hot_tracking *tracking = node_state(node)->hot_tracking;
    const struct hot_times times = hot_tracking_times(tracking);
    field_number(fields, "collection-start-time-unix-ms", tracking->began_wall_ms);
    field_number(fields, "collection-duration-ms", times.steady_ms);
    if (tracking->plan.tracks[HOT_CPU_US]) {
        field_number(fields, "total-cpu-time-user-ms", times.user_ms);
        field_number(fields, "total-cpu-time-sys-ms", times.system_ms);
    }
    if (tracking->plan.tracks[HOT_NET_BYTES]) {
        field_number(fields, "total-net-bytes",
                     (int64_t)hot_tracking_sums(node, HOT_NET_BYTES).sampled);
    }
}

/* An array with one map: a proxy would answer one for each node. */
static void get_command(struct session *session) {
    struct node *node = session_node(session);
    if (node_state(node)->hot_tracking == NULL) {
        reply_null(session->reply);
        return;
    }
    const struct hot_plan *plan = &node_state(node)->hot_tracking->plan;
    struct fields fields = {.reply = session->reply};
    reply_array(session->reply, 1);
    const struct reply_mark mark = reply_mark_here(session->reply);
    field_number(&fields, "tracking-active", is_active(node));
    field_number(&fields, "sample-ratio", plan->ratio);
    field_slots(&fields, node);
    field_sums(&fields, node, HOT_CPU_US);
    field_sums(&fields, node, HOT_NET_BYTES);
    field_totals(&fields, node);
    for (enum hot_metric metric = 0; metric < HOT_METRICS; metric++) {
        if (plan->tracks[metric]) {
            field_keys(&fields, node, metric);
        }
    }
    reply_map_at(session->reply, mark, fields.count);
}

/* ---- rows ---- */

#define HOT_ROW                                                                                    \
    .flags = COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_ALL_WORKERS, .group = "server",           \
    .since = "8.6.0"

static const struct command subcommands[] = {
    {
        HOT_ROW,
        .name = "get",
        .arity = 2,
        .session = get_command,
        .complexity = "O(K) where K is the number of keys returned",
        .summary = "Returns the keys that caused the most load since HOTKEYS START.",
        .syntax = "",
        .tips = COMMAND_TIPS("nondeterministic_output", "request_policy:special",
                             "response_policy:special"),
    },
    {COMMAND_HELP, .session = session_help, .group = "server", .since = "8.6.1"},
    {
        HOT_ROW,
        .name = "reset",
        .arity = 2,
        .session = reset_command,
        .complexity = "O(1)",
        .summary = "Discards the results of stopped hot key tracking.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:special"),
    },
    {
        HOT_ROW,
        .name = "start",
        .arity = -2,
        .session = start_command,
        .complexity = "O(1)",
        .summary = "Starts tracking CPU time or network traffic per key.",
        .syntax = "METRICS count [CPU] [NET] [COUNT k] [DURATION seconds] [SAMPLE ratio] "
                  "[SLOTS count slot [slot ...]]",
        .tips = COMMAND_TIPS("request_policy:special"),
    },
    {
        HOT_ROW,
        .name = "stop",
        .arity = 2,
        .session = stop_command,
        .complexity = "O(1)",
        .summary = "Stops hot key tracking and keeps the results.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:special"),
    },
    {0},
};

const struct command hot_key_commands[] = {
    {
        .name = "hotkeys",
        .arity = -2,
        .subcommands = subcommands,
        .group = "server",
        .since = "8.6.0",
        .complexity = "Depends on the subcommand.",
        .summary = "Finds the keys that cause the most load.",
        .syntax = "",
    },
    {0},
};
