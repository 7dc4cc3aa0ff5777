#include "node/transactions/stretch_plan.h"

#include "base/memory.h"
#include "node/forwarding/link_watch.h"
#include "node/forwarding/replica_reads.h"
#include "node/forwarding/window.h"
#include "node/transactions/plan.h"

/* Round trips of a cross-shard read that runs alone. */
#define CROSSING_ROUND_TRIPS 2
#define SHARD_IS_UNSEEN 0
#define SHARD_IS_USABLE UINT16_MAX

struct planned_command {
    enum merge merge;    /* MERGE_FIRST: one shard runs the whole command */
    uint32_t first;      /* with MERGE_FIRST its leg; otherwise its first entry in key_legs */
    uint32_t keys_count; /* its entries in key_legs */
};

/* A pass over the requests of the window. */
struct survey {
    struct connection *connection;
    const struct map *map;
    bool suits_replicas;
    uint16_t legs[MAP_NODES_MAX]; /* by shard: SHARD_IS_*, or its leg plus one */
    /* The latest request. */
    enum merge merge;
    uint32_t shards_count;
    uint16_t shards[STRETCH_ARGS_MAX]; /* one for MERGE_FIRST; otherwise one for each key */
};

/* ---- choosing commands ---- */

/* Prepares a pass. Only the part of the arrays that is in use gets initialized. */
static void survey_init(struct survey *survey, struct connection *connection) {
    survey->connection = connection;
    survey->suits_replicas =
        replica_reads_suit(connection, &connection->requests->items[connection->requests->next]);
    survey->map = connection->home->forwarding->map;
    memset(survey->legs, SHARD_IS_UNSEEN, survey->map->shards_count * sizeof(survey->legs[0]));
}

/* Whether the shard's chosen node is responding, and is recent enough to validate reads. */
static bool can_reach(struct survey *survey, uint16_t shard) {
    if (shard != MAP_NOBODY && UNLIKELY(survey->legs[shard] == SHARD_IS_UNSEEN)) {
        const struct forward_link *link =
            replica_reads_route(survey->connection, shard, survey->suits_replicas).link;
        if (!link->mux.has_budgets || link_is_suspect(link)) {
            return false;
        }
        survey->legs[shard] = SHARD_IS_USABLE;
    }
    return shard != MAP_NOBODY;
}

/* Whether the command can run twice without a visible effect. Subcommands are excluded, because
 * OBJECT IDLETIME and OBJECT FREQ would see the discarded reads that follow them. */
static bool is_repeatable(const struct command_entry *entry) {
    const struct command *row = entry->command;
    const unsigned access = COMMAND_READONLY | COMMAND_WRITE | COMMAND_MAY_REPLICATE;
    return entry->is_plain && entry->parent == NULL && (row->flags & access) == COMMAND_READONLY &&
           (row->keys[0].flags & KEY_NOT_KEY) == 0 && row->reads_any_key == NULL;
}

/* Finds the shards of a request with several keys. Returns false if it cannot be divided. */
static bool survey_keys(struct survey *survey, const struct request *request) {
    const struct connection *connection = survey->connection;
    struct key_cut cut;
    if (!plan_finds_key_cut(request->command->command, &cut) || cut.step != 1) {
        const struct destination found = destination_of(connection->home, connection, request);
        survey->shards[0] = found.shard;
        return found.kind == DESTINATION_SHARD && can_reach(survey, found.shard);
    }
    const struct span *keys = request_args(connection, request) + 1;
    for (uint32_t i = 0; i < request->args_count - 1; i++) {
        survey->shards[i] = survey->map->slots[slot_of_key(keys[i])].owner;
        if (!can_reach(survey, survey->shards[i])) {
            return false;
        }
        if (survey->shards[i] != survey->shards[0]) {
            survey->merge = cut.merge;
            survey->shards_count = request->args_count - 1;
        }
    }
    return true;
}

/* Finds the shards of the stretch's command with this index. Returns false if the stretch ends. */
static bool survey_command(struct survey *survey, uint32_t index) {
    struct connection *connection = survey->connection;
    const struct request *request = window_request(connection, connection->requests->next + index);
    if (request == NULL || request->command == NULL || !is_repeatable(request->command) ||
        request->args_count > STRETCH_ARGS_MAX ||
        (survey->suits_replicas && !replica_reads_suit(connection, request)) ||
        !admission_lets_leave(connection->home, connection, request)) {
        return false;
    }
    survey->merge = MERGE_FIRST;
    survey->shards_count = 1;
    survey->shards[0] = survey->map->slots[request->first_slot].owner;
    if (!request_has_one_key(request)) {
        return survey_keys(survey, request);
    }
    return can_reach(survey, survey->shards[0]);
}

bool stretch_plan_is_worthwhile(struct connection *connection, uint32_t *count) {
    const uint16_t myself = connection->home->node->cluster->myself;
    struct survey survey;
    survey_init(&survey, connection);
    uint32_t round_trips = 0;
    uint16_t previous = MAP_NOBODY;
    for (*count = 0; round_trips < STRETCH_ROUND_TRIPS_MIN; (*count)++) {
        if (!survey_command(&survey, *count)) {
            return false;
        }
        const uint16_t shard = survey.merge == MERGE_FIRST ? survey.shards[0] : MAP_NOBODY;
        round_trips += shard == MAP_NOBODY
                           ? CROSSING_ROUND_TRIPS
                           : shard != previous && survey.map->shards[shard].primary != myself;
        previous = shard;
    }
    return true;
}

/* ---- dividing commands ---- */

/* Returns the shard's leg. Adds one if there is none; read_stretch_add() must follow. */
static uint16_t leg_of(struct stretch_plan *plan, struct survey *survey, uint16_t shard) {
    if (UNLIKELY(survey->legs[shard] == SHARD_IS_USABLE)) {
        const uint32_t leg = plan->stretch.legs_count;
        plan->legs = memory_realloc(plan->legs, (leg + 1) * sizeof(*plan->legs));
        plan->legs[leg] = (struct planned_leg){.shard = shard};
        reply_init(&plan->legs[leg].answers, 2);
        survey->legs[shard] = (uint16_t)(leg + 1);
    }
    return (uint16_t)(survey->legs[shard] - 1);
}

void stretch_plan_make(struct stretch_plan *plan, struct connection *connection) {
    struct survey survey;
    survey_init(&survey, connection);
    plan->suits_replicas = survey.suits_replicas;
    for (uint32_t index = 0; survey_command(&survey, index); index++) {
        struct planned_command command = {
            .merge = survey.merge, .first = (uint32_t)(plan->key_legs.length / sizeof(uint16_t))};
        for (uint32_t i = 0; i < survey.shards_count; i++) {
            const uint16_t leg = leg_of(plan, &survey, survey.shards[i]);
            if (read_stretch_add(&plan->stretch, index, leg)) {
                buffer_append_byte(&plan->legs[leg].flags, (char)(i == 0));
            }
            if (survey.merge == MERGE_FIRST) {
                command.first = leg;
            } else {
                buffer_append(&plan->key_legs, &leg, sizeof(leg));
                command.keys_count++;
            }
        }
        buffer_append(&plan->commands, &command, sizeof(command));
    }
}

void stretch_plan_free(struct stretch_plan *plan) {
    for (uint32_t i = 0; i < plan->stretch.legs_count; i++) {
        buffer_free(&plan->legs[i].flags);
        buffer_free(&plan->legs[i].ends);
        reply_free(&plan->legs[i].answers);
    }
    memory_free(plan->legs);
    buffer_free(&plan->commands);
    buffer_free(&plan->key_legs);
    read_stretch_free(&plan->stretch);
}

/* Returns the plan of the command with this index. */
static const struct planned_command *command_at(const struct stretch_plan *plan, uint32_t index) {
    return (const struct planned_command *)(const void *)plan->commands.bytes + index;
}

/* Returns the leg of each key of a command that spans shards. */
static const uint16_t *legs_of(const struct stretch_plan *plan,
                               const struct planned_command *command) {
    return (const uint16_t *)(const void *)plan->key_legs.bytes + command->first;
}

/* Adds a command that spans shards to the flight, with only the keys of one leg. */
static void add_share(struct inlet *inlet, const struct queued_command *command,
                      const uint16_t *key_legs, uint32_t leg) {
    uint32_t count = 1;
    for (uint32_t i = 1; i < command->args_count; i++) {
        count += key_legs[i - 1] == leg;
    }
    struct reply *out = inlet_begin_request(inlet, count, false);
    reply_bulk(out, command->args[0]);
    for (uint32_t i = 1; i < command->args_count; i++) {
        if (key_legs[i - 1] == leg) {
            inlet_add_argument(out, command, i);
        }
    }
}

void stretch_plan_add_reads(const struct stretch_plan *plan, uint32_t leg, struct inlet *inlet) {
    const struct request_list *list = inlet->connection->requests;
    const uint32_t count = read_stretch_reads(&plan->stretch, leg);
    for (uint32_t read = 0; read < count; read++) {
        const uint32_t index = read_stretch_command(&plan->stretch.legs[leg], read);
        const struct queued_command command =
            request_command(inlet->connection, &list->items[list->next + index]);
        if (command_at(plan, index)->merge == MERGE_FIRST) {
            inlet_add_request(inlet, &command, false);
        } else {
            add_share(inlet, &command, legs_of(plan, command_at(plan, index)), leg);
        }
    }
}

/* ---- assembling replies ---- */

void stretch_plan_take_answer(struct planned_leg *leg, const struct reply *reply) {
    reply_append(&leg->answers, reply);
    const struct reply_mark end = reply_mark_here(&leg->answers);
    buffer_append(&leg->ends, &end, sizeof(end));
}

/* Moves to the beginning of the leg's next answer, and returns that answer's end. */
static struct reply_mark open_answer(struct planned_leg *leg) {
    const struct reply_mark *ends = (const void *)leg->ends.bytes;
    ASSERT(leg->merged_count < leg->ends.length / sizeof(*ends));
    if (leg->merged_count > 0) {
        leg->next = ends[leg->merged_count - 1];
    }
    return ends[leg->merged_count++];
}

/* Opens each leg's answer to a command that spans shards, and adds up the numbers in their first
 * lines. If an answer is an error, appends that error and returns false. */
static bool open_shares(struct stretch_plan *plan, uint32_t index, int64_t *sum,
                        struct reply *out) {
    const struct planned_command *command = command_at(plan, index);
    bool has_failed = false;
    for (uint32_t i = 0; i < command->keys_count; i++) {
        const uint16_t number = legs_of(plan, command)[i];
        struct planned_leg *leg = &plan->legs[number];
        if (leg->merged_count > 0 &&
            read_stretch_command(&plan->stretch.legs[number], leg->merged_count - 1) == index) {
            continue;
        }
        const struct reply_mark end = open_answer(leg);
        if (leg->answers.buffer.bytes[leg->next.at] != '-') {
            *sum += reply_take_number(&leg->answers, &leg->next);
        } else if (!has_failed) {
            reply_append_part(out, &leg->answers, leg->next, end);
            has_failed = true;
        }
    }
    return !has_failed;
}

void stretch_plan_merge(struct stretch_plan *plan, uint32_t command, struct reply *out) {
    const struct planned_command *planned = command_at(plan, command);
    if (planned->merge == MERGE_FIRST) {
        struct planned_leg *leg = &plan->legs[planned->first];
        const struct reply_mark end = open_answer(leg);
        reply_append_part(out, &leg->answers, leg->next, end);
        return;
    }
    int64_t sum = 0;
    if (!open_shares(plan, command, &sum, out)) {
        return;
    }
    reply_header(out, planned->merge == MERGE_SUM ? ':' : '*', sum);
    for (uint32_t i = 0; planned->merge == MERGE_VALUES && i < planned->keys_count; i++) {
        struct planned_leg *leg = &plan->legs[legs_of(plan, planned)[i]];
        const struct reply_mark begin = leg->next;
        leg->next = reply_skip(&leg->answers, begin);
        reply_append_part(out, &leg->answers, begin, leg->next);
    }
}
