/* DBSIZE, KEYS and RANDOMKEY in a spread database. All answers belong to one map: a shard refuses
 * unless it has the slots that this map gives it, and a new map begins the request anew. So each
 * slot counts exactly once. */
#include "node/forwarding/fanout_kinds.h"

#include "base/random.h"

enum stage { STAGE_NEW, STAGE_PAUSED, STAGE_ASKED };

/* Makes a question for each shard with slots. The time for which the front has tried carries over,
 * so that a map that keeps changing cannot hold the request for ever. */
static void plan(struct fanout *fanout) {
    const struct question *failed = fanout_not_run(fanout);
    const struct outage outage = failed == NULL ? (struct outage){.since_ms = 0} : failed->outage;
    fanout_clear(fanout);
    for (uint16_t shard = 0; shard < fanout->map->shards_count; shard++) {
        if (fanout->map->shards[shard].slots > 0) {
            fanout_add_shard(fanout, shard);
            fanout->questions[fanout->questions_count - 1].outage = outage;
        }
    }
}

bool fanout_gather_shards(struct fanout *fanout, const struct queued_command *command,
                          unsigned mode) {
    if (fanout->stage == STAGE_NEW ||
        (fanout->map != fanout_map(fanout) && fanout_not_run(fanout) != NULL)) {
        plan(fanout);
        fanout->stage = STAGE_PAUSED;
    }
    if (fanout->stage == STAGE_PAUSED) {
        fanout->stage = STAGE_ASKED;
        if (fanout_ask(fanout, command, TUNNEL_ANY_PRIMARY | TUNNEL_EXPECTS | mode)) {
            return false;
        }
    }
    const struct question *refused = fanout_first_error(fanout);
    if (refused != NULL) {
        fanout_end_with(fanout, refused);
        return false;
    }
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        struct question *question = &fanout->questions[i];
        if (question->state != QUESTION_ANSWERED) {
            fanout->stage = STAGE_PAUSED;
            if (question->state == QUESTION_UNKNOWN || !fanout_pause(fanout, question)) {
                fanout_end_with(fanout, question);
            }
            return false;
        }
    }
    return true;
}

/* Calls fanout_gather_shards() with the client's own request. */
static bool gather(struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    return fanout_gather_shards(fanout, &command, 0);
}

/* The sum of the numbers with which the answers begin. */
static int64_t sum_of(const struct fanout *fanout) {
    int64_t sum = 0;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        sum += reply_take_number(&fanout->questions[i].answer, &(struct reply_mark){.at = 0});
    }
    return sum;
}

/* Answers the sum of the shards' sizes. */
static void dbsize_step(struct fanout *fanout) {
    if (gather(fanout)) {
        reply_integer(fanout_reply(fanout), sum_of(fanout));
        fanout_end(fanout);
    }
}

/* Answers one array with the keys of all shards. */
static void keys_step(struct fanout *fanout) {
    if (!gather(fanout)) {
        return;
    }
    struct reply *reply = fanout_reply(fanout);
    reply_array(reply, (size_t)sum_of(fanout));
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        struct question *question = &fanout->questions[i];
        struct reply_mark first = {.at = 0};
        reply_take_number(&question->answer, &first);
        reply_append_part(reply, &question->answer, first, reply_mark_here(&question->answer));
    }
    fanout_end(fanout);
}

/* Answers the key of one shard that has any. A shard's chance follows its number of slots. */
static void randomkey_step(struct fanout *fanout) {
    if (!gather(fanout)) {
        return;
    }
    struct random *random = fanout->connection->home->executor.environment.random;
    const struct question *chosen = NULL;
    uint64_t slots_seen = 0;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        const char *answer = question->answer.buffer.bytes;
        const uint32_t slots = fanout->map->shards[map_find_shard(fanout->map, question->id)].slots;
        if (answer[0] == '$' && answer[1] != '-') {
            slots_seen += slots;
            chosen = random_below(random, slots_seen) < slots ? question : chosen;
        }
    }
    if (chosen != NULL) {
        fanout_end_with(fanout, chosen);
    } else {
        reply_null(fanout_reply(fanout));
        fanout_end(fanout);
    }
}

const struct fanout_kind fanout_dbsize = {.step = dbsize_step};
const struct fanout_kind fanout_keys = {.step = keys_step};
const struct fanout_kind fanout_randomkey = {.step = randomkey_step};
