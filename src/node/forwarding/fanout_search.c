/* FT commands that need several shards, or that a client of the main port has sent to a node other
 * than the deciding shard's primary. The deciding shard has the first question, and its error is
 * always the client's reply.
 *
 *   FT.SEARCH, FT.AGGREGATE, FT.INFO   all shards, in the rounds of search_merge.h
 *   FT.DROPINDEX DD                    all shards show their definition -> all shards delete their
 *                                      documents -> the deciding shard drops the definition
 *   anything else, or only one shard   the deciding shard
 *
 * All answers of all rounds belong to one layout (core/cluster/map/search_layout.h), so each key
 * counts exactly once. If the layout changes, the request begins again. It also does if a shard has
 * not adopted the current definitions yet. Retries end after cluster-forward-timeout.
 *
 * While a slot is open, and after a migration has disturbed an attempt, the request *takes a turn*.
 * Three more rounds then enclose those that use documents (turn_words.h):
 *
 *   await the turn -> claim and survey -> merge, or show and delete -> validate -> reply, or drop
 */
#include "node/forwarding/fanout_kinds.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/cluster/map/search_layout.h"
#include "core/search/run/search_merge.h"
#include "core/store/features.h"
#include "node/forwarding/catalog_words.h"
#include "node/forwarding/collecting.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/turn_words.h"
#include "node/worker/admission/search_reach.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/running/searching.h"

#define IS_UNSETTLED                                                                               \
    "TRYAGAIN The request cannot complete, because slots keep migrating or a shard has not "       \
    "received the current index definitions. If this persists, check the primaries' server logs"

#define NEEDS_UPGRADE                                                                              \
    "TRYAGAIN A search cannot be exact while a slot migrates key by key and a node runs Tarn "     \
    "0.5.0. Finish the migration, or upgrade all nodes"

enum stage { STAGE_BEGIN, STAGE_ASK, STAGE_ANSWERED };

enum round {
    ROUND_ALONE,    /* the client's command */
    ROUND_AWAIT,    /* `may-claim` */
    ROUND_SURVEY,   /* `claim` and `survey` */
    ROUND_MERGE,    /* the merge's question */
    ROUND_SHOW,     /* DD with an empty part, whose answer is the definition's source */
    ROUND_DELETE,   /* DD with that source as its part */
    ROUND_VALIDATE, /* `validate` */
    ROUND_DROP,     /* FT.DROPINDEX with SEARCH_DELETED_WORD in place of DD */
};

struct search_fanout {
    enum round round;
    bool is_first_round;
    bool has_hint;
    int64_t decided_digest; /* with has_hint: of the deciding shard's catalog in the last attempt */
    struct search_merge *merge;
    struct buffer source;
    struct outage outage; /* of all attempts */

    bool takes_turn;
    bool has_turn;           /* the wait is over, and shards may hold claims */
    int64_t awaits_since_ms; /* the start of that wait, or 0 */
    struct slot_set open;    /* the open slots of this attempt */
    struct buffer copies;    /* the keys of all surveys */
};

static struct search_fanout *own_of(const struct fanout *fanout) {
    return fanout->own;
}

static int64_t now_ms(void) {
    return clock_monotonic_us() / US_PER_MS;
}

static const struct node *node_of(const struct fanout *fanout) {
    return fanout->connection->home->node;
}

/* Releases the request's claims, also those on shards that only an earlier attempt has asked. */
static void end_turn(struct fanout *fanout) {
    struct search_fanout *own = own_of(fanout);
    if (!own->has_turn) {
        return;
    }
    own->has_turn = false;
    own->awaits_since_ms = 0;
    LIST_FOR_EACH(link, &fanout->connection->forwarder->inlets) {
        struct inlet *inlet = LIST_ENTRY(link, struct inlet, link);
        inlet_add_word(inlet, TUNNEL_RELEASE, 0);
        inlet_send_words(inlet);
    }
}

/* Frees the state of one attempt. */
static void clear_attempt(struct search_fanout *own) {
    if (own->merge != NULL) {
        search_merge_free(own->merge);
        own->merge = NULL;
    }
    buffer_free(&own->source);
    buffer_free(&own->copies);
    slot_set_clear(&own->open);
}

static void release(struct fanout *fanout) {
    end_turn(fanout);
    clear_attempt(own_of(fanout));
}

static void end_with_error(struct fanout *fanout, const char *error) {
    reply_error(fanout_reply(fanout), error);
    fanout_end(fanout);
}

/* ---- attempts ---- */

/* Returns the merge for a command, whose questions name this node's dialect. */
static struct search_merge *merge_new(const struct node *node,
                                      const struct queued_command *command) {
    const char *name = command->command->full_name;
    const struct search_preview preview = searching_preview(node, command);
    struct buffer args = BUFFER_EMPTY;
    buffer_append(&args, command->args, command->args_count * sizeof(struct span));
    buffer_append(&args, preview.suffix, preview.suffix_count * sizeof(struct span));
    struct search_merge *merge =
        search_merge_new(name, (void *)args.bytes, command->args_count + preview.suffix_count);
    buffer_free(&args);
    if (atomic_load(&node->features.agreed) >= FEATURES_SEARCH) {
        search_merge_allow_pages(merge);
    }
    return merge;
}

/* Makes the same shards' questions due for another round. */
static void begin_round(struct fanout *fanout, enum round round) {
    own_of(fanout)->round = round;
    own_of(fanout)->is_first_round = false;
    fanout->stage = STAGE_ASK;
    for (uint32_t i = 0; i < (round == ROUND_DROP ? 1 : fanout->questions_count); i++) {
        fanout->questions[i].state = QUESTION_NOT_RUN;
    }
}

/* Begins the first round that uses the index. */
static void begin_first_round(struct fanout *fanout) {
    struct search_fanout *own = own_of(fanout);
    const struct queued_command command = fanout_command(fanout);
    begin_round(fanout, search_reach_deletes(&command) ? ROUND_SHOW : ROUND_MERGE);
    own->is_first_round = true;
    if (own->round == ROUND_MERGE) {
        own->merge = merge_new(node_of(fanout), &command);
    }
}

/* Plans an attempt with the current topology. Returns false if the request has ended. */
static bool begin(struct fanout *fanout) {
    struct search_fanout *own = own_of(fanout);
    const struct node *node = node_of(fanout);
    const struct queued_command command = fanout_command(fanout);
    /* Claims that have served an attempt may have expired. */
    if (own->round != ROUND_AWAIT && own->round != ROUND_SURVEY) {
        end_turn(fanout);
    }
    clear_attempt(own);
    fanout_clear(fanout);
    const struct map *map = fanout->map;
    const uint16_t decider = map->slots[SLOT_ANCHOR].owner;
    if (decider == MAP_NOBODY) {
        end_with_error(fanout, "CLUSTERDOWN Hash slot not served");
        return false;
    }
    fanout_add_shard(fanout, decider);
    if (!search_reach_uses_keys(&command) ||
        !search_reach_spans_shards(node->cluster, fanout->connection->database)) {
        end_turn(fanout);
        begin_round(fanout, ROUND_ALONE);
        return true;
    }
    search_layout_add_open_slots(map, &own->open);
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        if (shard != decider &&
            (map->shards[shard].slots > 0 || search_layout_imports_any(map, shard, &own->open))) {
            fanout_add_shard(fanout, shard);
        }
    }
    const bool has_open_slots = !slot_set_is_empty(&own->open);
    if (has_open_slots && !turn_words_are_known(node)) {
        end_with_error(fanout, NEEDS_UPGRADE);
        return false;
    }
    own->takes_turn = (own->takes_turn || has_open_slots) && turn_words_are_known(node);
    if (!own->takes_turn) {
        begin_first_round(fanout);
    } else {
        own->awaits_since_ms = own->awaits_since_ms != 0 ? own->awaits_since_ms : now_ms();
        begin_round(fanout, own->has_turn ? ROUND_SURVEY : ROUND_AWAIT);
    }
    return true;
}

/* Begins the request again after a pause, or ends it if it has been retried for too long. */
static void restart(struct fanout *fanout) {
    struct connection *connection = fanout->connection;
    const int64_t pause_ms = flight_pause_ms(&(struct flight_failure){
        .of_request = &own_of(fanout)->outage,
        .of_node = &(struct outage){.since_ms = 0},
        .now_ms = now_ms(),
        .timeout_ms = connection->home->node->options->cluster_forward_timeout,
    });
    if (pause_ms == FLIGHT_GIVE_UP || fanout->is_abandoned) {
        end_with_error(fanout, IS_UNSETTLED);
        return;
    }
    fanout->stage = STAGE_BEGIN;
    connection->home->forwarding->figures.retries++;
    collecting_yield(connection);
    forwarding_pause(connection, pause_ms);
    connection_mark_output(connection);
}

/* Restarts because slots have changed or are migrating. The next attempt takes a turn. */
static void yield_to_migration(struct fanout *fanout) {
    own_of(fanout)->takes_turn = true;
    restart(fanout);
}

/* Restarts because a shard has other definitions. The next attempt makes it fetch them. */
static void await_adoption(struct fanout *fanout) {
    struct search_fanout *own = own_of(fanout);
    own->has_hint = true;
    own->decided_digest = fanout->questions[0].prelude;
    restart(fanout);
}

/* Whether the shards that are asked still have the layout with which the attempt began. */
static bool has_same_shards(const struct fanout *fanout) {
    const struct map *before = fanout->map;
    const struct map *map = fanout_map(fanout);
    for (uint32_t i = 0; map != before && i < fanout->questions_count; i++) {
        const unsigned char *id = fanout->questions[i].id;
        const uint16_t shard = map_find_shard(map, id);
        if (shard == MAP_NOBODY || search_layout_digest(map, shard) !=
                                       search_layout_digest(before, map_find_shard(before, id))) {
            return false;
        }
    }
    return map->slots_owned == before->slots_owned;
}

/* Whether the current round's answers must belong to the attempt's layout. */
static bool needs_layout(const struct search_fanout *own) {
    return own->round == ROUND_SURVEY || own->round == ROUND_MERGE || own->round == ROUND_SHOW ||
           own->round == ROUND_DELETE;
}

/* Whether the current round cannot be asked any more. */
static bool is_outdated(const struct fanout *fanout) {
    return needs_layout(own_of(fanout)) && !has_same_shards(fanout);
}

/* ---- rounds ---- */

/* Begins the question's flight, with the words that precede its request. Returns nullptr if the
 * shard cannot be reached. The deciding shard routes a round of its own like any other request. */
static struct inlet *begin_flight(struct fanout *fanout, struct question *question) {
    const struct search_fanout *own = own_of(fanout);
    if (!needs_layout(own)) {
        return fanout_begin(fanout, question, 0);
    }
    if (!turn_words_are_known(node_of(fanout))) {
        return fanout_begin(fanout, question, TUNNEL_ANY_PRIMARY | TUNNEL_EXPECTS);
    }
    struct inlet *inlet = fanout_begin(fanout, question, TUNNEL_ANY_PRIMARY | TUNNEL_SEARCHES);
    if (inlet == nullptr) {
        return nullptr;
    }
    const uint16_t shard = map_find_shard(fanout->map, question->id);
    if (own->round == ROUND_SURVEY) {
        inlet_add_word(inlet, TUNNEL_CLAIM, 0);
    }
    reply_bulk_integer(inlet_add_word(inlet, TUNNEL_LAYOUT, 1),
                       search_layout_digest(fanout->map, shard));
    if (own->is_first_round && own->round == ROUND_MERGE && own->copies.length != 0 &&
        search_layout_imports_any(fanout->map, shard, &own->open)) {
        reply_bulk(inlet_add_word(inlet, TUNNEL_OMIT, 1), buffer_span(&own->copies));
    }
    return inlet;
}

/* Adds a word that has a reply, and returns where the caller writes its `count` arguments. */
static struct reply *add_word_request(struct inlet *inlet, const char *word, uint32_t count) {
    flight_add(&inlet->flight, false);
    return inlet_add_word(inlet, word, count);
}

/* Adds the request of the current round to a flight. */
static void add_request(struct fanout *fanout, struct inlet *inlet) {
    const struct search_fanout *own = own_of(fanout);
    struct queued_command command = fanout_command(fanout);
    const bool may_write = (command.command->command->flags & COMMAND_WRITE) != 0;
    if (own->round == ROUND_AWAIT) {
        reply_bulk_integer(add_word_request(inlet, TUNNEL_MAY_CLAIM, 1),
                           now_ms() - own->awaits_since_ms);
        return;
    }
    if (own->round == ROUND_SURVEY || own->round == ROUND_VALIDATE) {
        add_word_request(inlet, own->round == ROUND_SURVEY ? TUNNEL_SURVEY : TUNNEL_VALIDATE, 0);
        return;
    }
    if (own->round == ROUND_ALONE) {
        inlet_add_request(inlet, &command, may_write);
        return;
    }
    if (own->round == ROUND_DROP) {
        struct span drop[] = {command.args[0], command.args[1],
                              span_of_string(SEARCH_DELETED_WORD)};
        command =
            (struct queued_command){.command = command.command, .args = drop, .args_count = 3};
        inlet_add_request(inlet, &command, may_write);
        return;
    }
    struct span deletion[] = {command.args[0], command.args[1], span_of_string("DD"),
                              span_of_string(SEARCH_PART_WORD), buffer_span(&own->source)};
    uint32_t count = sizeof(deletion) / sizeof(deletion[0]);
    const struct span *args =
        own->round == ROUND_MERGE ? search_merge_question(own->merge, &count) : deletion;
    struct reply *request = inlet_begin_request(inlet, count, own->round == ROUND_DELETE);
    for (uint32_t i = 0; i < count; i++) {
        reply_bulk(request, args[i]);
    }
}

/* Sends the questions that have not run. In the first round, each shard also reports the digest of
 * its catalog, before it runs the command. */
static void ask(struct fanout *fanout) {
    const struct search_fanout *own = own_of(fanout);
    struct span word[] = {span_of_string(""), span_of_string(TUNNEL_INDEXES)};
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        struct question *question = &fanout->questions[i];
        question->outage = own->outage;
        struct inlet *inlet =
            question->state == QUESTION_NOT_RUN ? begin_flight(fanout, question) : NULL;
        if (inlet == NULL) {
            continue;
        }
        if (own->is_first_round && own->has_hint && i > 0) {
            reply_bulk_integer(inlet_add_word(inlet, TUNNEL_DECIDED, 1), own->decided_digest);
        }
        if (own->is_first_round) {
            inlet_add_prelude(inlet, &(struct queued_command){.args = word, .args_count = 2});
        }
        add_request(fanout, inlet);
        inlet_send(inlet);
    }
}

/* Sends a question without an answer again after a pause, or ends the request. Deleting documents
 * is the only write that can safely be repeated. */
static void retry(struct fanout *fanout, struct question *question) {
    struct search_fanout *own = own_of(fanout);
    for (uint32_t i = 0; own->round == ROUND_DELETE && i < fanout->questions_count; i++) {
        if (fanout->questions[i].state == QUESTION_UNKNOWN) {
            fanout->questions[i].state = QUESTION_NOT_RUN;
        }
    }
    /* After a survey, a refusal is final. Without a turn, it may be due to a transfer. */
    const bool is_disturbed = question->refusal == FLIGHT_NOT_HERE && needs_layout(own) &&
                              own->round != ROUND_SURVEY && turn_words_are_known(node_of(fanout));
    if (question->state == QUESTION_NOT_RUN && (is_disturbed || !has_same_shards(fanout))) {
        yield_to_migration(fanout);
    } else if (question->state == QUESTION_NOT_RUN && fanout_pause(fanout, question)) {
        own->outage = question->outage;
        fanout->stage = STAGE_ASK;
    } else {
        fanout_end_with(fanout, question);
    }
}

/* Returns true if all shards have answered without an error. Otherwise the request waits, or has
 * ended. The error of a shard with other definitions than the deciding shard does not count. */
static bool check_answers(struct fanout *fanout) {
    const struct question *decider = &fanout->questions[0];
    if (question_has_error(decider, "")) {
        fanout_end_with(fanout, decider);
        return false;
    }
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        if (fanout->questions[i].state != QUESTION_ANSWERED) {
            retry(fanout, &fanout->questions[i]);
            return false;
        }
    }
    const struct question *failed = fanout_first_error(fanout);
    if (failed != NULL && own_of(fanout)->is_first_round && failed->prelude != decider->prelude) {
        await_adoption(fanout);
    } else if (failed != NULL) {
        fanout_end_with(fanout, failed);
    }
    return failed == NULL;
}

/* Follows the last round that uses documents, and its validation if there is one. Returns true if
 * another round has begun. */
static bool conclude(struct fanout *fanout) {
    struct search_fanout *own = own_of(fanout);
    if (own->takes_turn && own->round != ROUND_VALIDATE) {
        begin_round(fanout, ROUND_VALIDATE);
        return true;
    }
    end_turn(fanout);
    if (own->merge == nullptr) {
        begin_round(fanout, ROUND_DROP);
        return true;
    }
    search_merge_reply(own->merge, fanout_reply(fanout));
    fanout_end(fanout);
    return false;
}

/* Ends a round of turn_words.h. Returns true if another round has begun. */
static bool end_turn_round(struct fanout *fanout) {
    struct search_fanout *own = own_of(fanout);
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct buffer *answer = &fanout->questions[i].answer.buffer;
        if (span_equal(buffer_span(answer), span_of_string(":0\r\n"))) {
            restart(fanout);
            return false;
        }
    }
    if (own->round == ROUND_AWAIT) {
        own->has_turn = true;
        return begin(fanout);
    }
    if (own->round == ROUND_VALIDATE) {
        return conclude(fanout);
    }
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        buffer_append_span(&own->copies, question_text(&fanout->questions[i]));
    }
    begin_first_round(fanout);
    return true;
}

/* Gives the answers to the merge. Returns true if another round has begun. */
static bool end_merge_round(struct fanout *fanout) {
    struct search_merge *merge = own_of(fanout)->merge;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        search_merge_add(merge, question_text(&fanout->questions[i]));
        reply_free(&fanout->questions[i].answer);
    }
    const enum search_round next = search_merge_end_round(merge);
    fanout->connection->remote.operation_bytes = search_merge_bytes(merge);
    collecting_note(fanout->connection);
    if (next == SEARCH_ROUND_NEXT) {
        begin_round(fanout, ROUND_MERGE);
    } else if (next == SEARCH_ROUND_DIVERGED) {
        await_adoption(fanout);
    } else {
        return conclude(fanout);
    }
    return next == SEARCH_ROUND_NEXT;
}

/* Begins the deletion if all shards have the same definition, and returns whether it has. */
static bool end_show_round(struct fanout *fanout) {
    const struct span source = question_text(&fanout->questions[0]);
    for (uint32_t i = 1; i < fanout->questions_count; i++) {
        if (!span_equal(source, question_text(&fanout->questions[i]))) {
            await_adoption(fanout);
            return false;
        }
    }
    buffer_append_span(&own_of(fanout)->source, source);
    begin_round(fanout, ROUND_DELETE);
    return true;
}

/* Ends a round whose answers are complete. Returns true if another round has begun. */
static bool end_round(struct fanout *fanout) {
    switch (own_of(fanout)->round) {
    case ROUND_MERGE:
        return end_merge_round(fanout);
    case ROUND_SHOW:
        return end_show_round(fanout);
    case ROUND_DELETE:
        return conclude(fanout);
    case ROUND_AWAIT:
    case ROUND_SURVEY:
    case ROUND_VALIDATE:
        return end_turn_round(fanout);
    default:
        fanout_end_with(fanout, &fanout->questions[0]);
        return false;
    }
}

static void step(struct fanout *fanout) {
    if (fanout->own == NULL) {
        fanout->own = memory_alloc_zeroed(sizeof(struct search_fanout));
    }
    /* During a pause, the slots of a shard that has refused may have changed. */
    if (fanout->stage == STAGE_ASK && is_outdated(fanout)) {
        own_of(fanout)->takes_turn = true;
        fanout->stage = STAGE_BEGIN;
    }
    if (fanout->stage == STAGE_BEGIN && !begin(fanout)) {
        return;
    }
    do {
        if (fanout->stage == STAGE_ASK) {
            if (is_outdated(fanout)) {
                yield_to_migration(fanout);
                return;
            }
            ask(fanout);
            fanout->stage = STAGE_ANSWERED;
        }
    } while (fanout->under_way_count == 0 && check_answers(fanout) && end_round(fanout));
}

const struct fanout_kind fanout_search = {.step = step, .release = release};
