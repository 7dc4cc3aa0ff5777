#include "tests/history/actor.h"

#include "tests/history/history.h"
#include "tests/unit/unit.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/store/slot.h"

#include <stdatomic.h>
#include <string.h>

#define ACTORS_MAX 16
#define PIPELINE_MAX 16
#define ITEMS 6 /* in all lists: so few that BLMOVE often has to wait */
#define COUNT_MAX (1 << 20)
#define NIL INT64_MIN

enum set { SINGLES, TWINS, MORTALS, COUNTERS, STAIRS, ACCOUNTS, NAMES, LISTS, SETS };
static const char *const set_names[SETS] = {"single", "twin",    "mortal", "counter",
                                            "stair",  "account", "name",   "list"};

/* What has a history: each of the singles, the twins, the mortals. */
enum { REGISTER_TWINS = ACTOR_KEYS, REGISTER_MORTALS, REGISTERS };

/* How one command is run on all keys of a set, atomically. */
enum way { BY_EXEC, BY_SCRIPT, BY_SCRIPT_WITH_ONE_KEY, BY_SCRIPT_WITHOUT_KEYS, BY_COMMAND, WAYS };

/* Its words, be they KEYS or ARGV: four keys, a command, and maybe an argument for each key. */
static const char script[] = "local words, replies = {unpack(KEYS)}, {} "
                             "for _, word in ipairs(ARGV) do words[#words + 1] = word end "
                             "for i = 1, 4 do "
                             "  local command = {words[5], words[i], words[5 + i]} "
                             "  replies[i] = redis.call(unpack(command)) "
                             "end "
                             "return replies";

struct counter {
    atomic_llong sent;  /* INCR commands */
    atomic_llong shown; /* the highest value in a reply */
    atomic_bool is_given[COUNT_MAX];
};

struct stage {
    uint64_t seed;
    char keys[SETS][ACTOR_KEYS][ACTOR_KEY_BYTES];
    struct counter counters[ACTOR_KEYS];
    struct actor *actors[ACTORS_MAX];
    size_t actors_count;
};

struct history {
    struct history_operation *operations;
    size_t count;
    size_t capacity;
};

struct step {
    const struct kind *kind;
    enum way way;
    unsigned order[ACTOR_KEYS];   /* the keys of the set, shuffled; a step may use only the first */
    const char *keys[ACTOR_KEYS]; /* their names, in that order */
    unsigned commands;
    int64_t began;
    int64_t shown; /* of a counter, before the step was sent */
    struct {
        struct history *history;
        size_t index;
    } writes[ACTOR_KEYS];
    size_t writes_count;
    /* The elements of the last reply if that is an array, else all replies. A status is 0. */
    int64_t values[ACTOR_KEYS];
};

struct kind {
    const char *name;
    void (*send)(struct actor *actor, struct step *step);
    void (*check)(struct actor *actor, const struct step *step); /* or NULL */
    enum set set;
    bool suits_replicas;
};

#define KINDS_MAX 32

struct actor {
    struct stage *stage;
    redisContext *link;
    struct random random;
    bool is_on_replica;
    int64_t next_value; /* no two writes have the same */
    struct history histories[REGISTERS];
    int64_t counts[ACTOR_KEYS]; /* the last value that it saw of each counter */
    bool is_watching;
    struct step watch; /* the step that has read the watched accounts */
    uint64_t checked[KINDS_MAX];
};

static void expect(const struct actor *actor, const struct step *step, bool holds,
                   const char *problem) {
    ck_assert_msg(holds, "seed %llu, %s, %s of %s in way %d: %s: %lld %lld %lld %lld (nil: %lld)",
                  (unsigned long long)actor->stage->seed,
                  actor->is_on_replica ? "replica" : "primary", step->kind->name, step->keys[0],
                  (int)step->way, problem, (long long)step->values[0], (long long)step->values[1],
                  (long long)step->values[2], (long long)step->values[3], (long long)NIL);
}

/* ---- histories ---- */

static struct history *history_of(struct actor *actor, const struct step *step, size_t key) {
    if (step->kind->set == SINGLES) {
        return &actor->histories[step->order[key]];
    }
    return &actor->histories[step->kind->set == TWINS ? REGISTER_TWINS : REGISTER_MORTALS];
}

static void history_add(struct history *history, struct history_operation operation) {
    if (history->count == history->capacity) {
        history->capacity = 2 * history->capacity + 1024;
        void *grown = realloc(history->operations, history->capacity * sizeof(operation));
        ck_assert_ptr_nonnull(grown);
        history->operations = grown;
    }
    history->operations[history->count++] = operation;
}

/* Notes a write of a new value to the step's first keys. Its outcome is unknown until the reply. */
static long long write_begin(struct actor *actor, struct step *step, size_t keys) {
    int64_t value = actor->next_value++;
    step->writes_count = step->kind->set == SINGLES ? keys : 1;
    for (size_t i = 0; i < step->writes_count; i++) {
        struct history *history = history_of(actor, step, i);
        step->writes[i].history = history;
        step->writes[i].index = history->count;
        history_add(history, (struct history_operation){.value = (uint64_t)value,
                                                        .began = step->began,
                                                        .is_write = true,
                                                        .is_unknown = true});
    }
    return value;
}

static void writes_end(const struct step *step) {
    for (size_t i = 0; i < step->writes_count; i++) {
        struct history_operation *write =
            &step->writes[i].history->operations[step->writes[i].index];
        write->is_unknown = false;
        write->ended = clock_monotonic_us();
    }
}

/* A nil of the mortals is left out: it does not tell which DEL it shows. */
static void read_note(struct actor *actor, const struct step *step, size_t key) {
    int64_t value = step->values[key];
    if (actor->is_on_replica || (value == NIL && step->kind->set == MORTALS)) {
        return;
    }
    history_add(
        history_of(actor, step, key),
        (struct history_operation){.value = value == NIL ? HISTORY_NOTHING : (uint64_t)value,
                                   .began = step->began,
                                   .ended = clock_monotonic_us()});
}

/* ---- requests ---- */

/* The format is that of hiredis. */
static void command_add(struct actor *actor, struct step *step, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    ck_assert_int_eq(redisvAppendCommand(actor->link, format, arguments), REDIS_OK);
    va_end(arguments);
    step->commands++;
}

static void command_add_with_keys(struct actor *actor, struct step *step, const char *name) {
    const char *const *keys = step->keys;
    command_add(actor, step, "%s %s %s %s %s", name, keys[0], keys[1], keys[2], keys[3]);
}

/* Runs a command on each key, in a transaction or a script. NUMBERS: an argument each, or NULL. */
static void send_for_each(struct actor *actor, struct step *step, const char *name,
                          const long long *numbers) {
    const char *const *keys = step->keys;
    if (step->way == BY_EXEC || step->way == BY_COMMAND) {
        command_add(actor, step, "MULTI");
        for (size_t i = 0; i < ACTOR_KEYS; i++) {
            if (numbers == NULL) {
                command_add(actor, step, "%s %s", name, keys[i]);
            } else {
                command_add(actor, step, "%s %s %lld", name, keys[i], numbers[i]);
            }
        }
        command_add(actor, step, "EXEC");
        return;
    }
    int declared = step->way == BY_SCRIPT ? ACTOR_KEYS : step->way == BY_SCRIPT_WITH_ONE_KEY;
    if (numbers == NULL) {
        command_add(actor, step, "EVAL %s %d %s %s %s %s %s", script, declared, keys[0], keys[1],
                    keys[2], keys[3], name);
    } else {
        command_add(actor, step, "EVAL %s %d %s %s %s %s %s %lld %lld %lld %lld", script, declared,
                    keys[0], keys[1], keys[2], keys[3], name, numbers[0], numbers[1], numbers[2],
                    numbers[3]);
    }
}

static void send_get(struct actor *actor, struct step *step) {
    command_add(actor, step, "GET %s", step->keys[0]);
}

static void send_get_all(struct actor *actor, struct step *step) {
    if (step->way == BY_COMMAND) {
        command_add_with_keys(actor, step, "MGET");
    } else {
        send_for_each(actor, step, "GET", NULL);
    }
}

static void send_set(struct actor *actor, struct step *step) {
    command_add(actor, step, "SET %s %lld", step->keys[0], write_begin(actor, step, 1));
}

static void send_set_two(struct actor *actor, struct step *step) {
    long long value = write_begin(actor, step, 2);
    command_add(actor, step, "MSET %s %lld %s %lld", step->keys[0], value, step->keys[1], value);
}

static void send_set_all(struct actor *actor, struct step *step) {
    const char *const *keys = step->keys;
    long long value = write_begin(actor, step, ACTOR_KEYS);
    if (step->way == BY_COMMAND) {
        command_add(actor, step, "MSET %s %lld %s %lld %s %lld %s %lld", keys[0], value, keys[1],
                    value, keys[2], value, keys[3], value);
    } else {
        send_for_each(actor, step, "SET", (const long long[]){value, value, value, value});
    }
}

static void send_exists(struct actor *actor, struct step *step) {
    command_add_with_keys(actor, step, "EXISTS");
}

static void send_del(struct actor *actor, struct step *step) {
    command_add_with_keys(actor, step, "DEL");
}

static void send_incr(struct actor *actor, struct step *step) {
    struct counter *counter = &actor->stage->counters[step->order[0]];
    step->shown = atomic_load(&counter->shown);
    atomic_fetch_add(&counter->sent, 1);
    command_add(actor, step, "INCR %s", step->keys[0]);
}

static void send_get_count(struct actor *actor, struct step *step) {
    step->shown = atomic_load(&actor->stage->counters[step->order[0]].shown);
    send_get(actor, step);
}

static void send_climb(struct actor *actor, struct step *step) {
    for (size_t i = 0; i < ACTOR_KEYS; i++) {
        command_add(actor, step, "INCR %s", actor->stage->keys[STAIRS][i]);
    }
}

/* From the last stair to the first, which can only have grown meanwhile. */
static void send_descend(struct actor *actor, struct step *step) {
    for (unsigned i = 0; i < ACTOR_KEYS; i++) {
        step->order[i] = ACTOR_KEYS - 1 - i;
        command_add(actor, step, "GET %s", actor->stage->keys[STAIRS][step->order[i]]);
    }
}

static void send_transfer(struct actor *actor, struct step *step) {
    long long amount = 1 + (long long)random_below(&actor->random, 1000);
    send_for_each(actor, step, "INCRBY", (const long long[]){-3 * amount, amount, amount, amount});
}

static void send_watch(struct actor *actor, struct step *step) {
    command_add(actor, step, "WATCH %s %s", step->keys[0], step->keys[1]);
    command_add_with_keys(actor, step, "MGET");
}

/* Overwrites the watched accounts. If WATCH misses a transfer, that one is lost from the sum. */
static void send_watched_transfer(struct actor *actor, struct step *step) {
    const struct step *watch = &actor->watch;
    command_add(actor, step, "MULTI");
    command_add(actor, step, "SET %s %lld", watch->keys[0], (long long)watch->values[0] - 1);
    command_add(actor, step, "SET %s %lld", watch->keys[1], (long long)watch->values[1] + 1);
    command_add(actor, step, "EXEC");
}

static void send_rename(struct actor *actor, struct step *step) {
    command_add(actor, step, "RENAME %s %s", step->keys[0], step->keys[1]);
}

static void send_move(struct actor *actor, struct step *step) {
    const char *format = random_below(&actor->random, 4) == 0 ? "BLMOVE %s %s LEFT RIGHT 0.002"
                                                              : "LMOVE %s %s LEFT RIGHT";
    command_add(actor, step, format, step->keys[0], step->keys[1]);
}

static void send_lengths(struct actor *actor, struct step *step) {
    send_for_each(actor, step, "LLEN", NULL);
}

/* ---- what replies must be ---- */

static void check_get(struct actor *actor, const struct step *step) {
    read_note(actor, step, 0);
}

static void check_each(struct actor *actor, const struct step *step) {
    for (size_t i = 0; i < ACTOR_KEYS; i++) {
        read_note(actor, step, i);
    }
}

static void check_equal(struct actor *actor, const struct step *step) {
    for (size_t i = 1; i < ACTOR_KEYS; i++) {
        expect(actor, step, step->values[i] == step->values[0], "a part of a write is visible");
    }
    read_note(actor, step, 0);
}

static void check_all_or_none(struct actor *actor, const struct step *step) {
    expect(actor, step, step->values[0] == 0 || step->values[0] == ACTOR_KEYS,
           "only some of the keys exist");
}

/* A counter shows at least what any earlier reply has shown, and at most what was sent. */
static void check_count(struct actor *actor, const struct step *step) {
    struct counter *counter = &actor->stage->counters[step->order[0]];
    int64_t *own = &actor->counts[step->order[0]];
    int64_t value = step->values[0];
    int64_t added = step->kind->send == send_incr;
    expect(actor, step, value >= step->shown + added, "it is below what another client saw");
    expect(actor, step, value >= *own + added, "it is below what this client saw");
    expect(actor, step, value <= atomic_load(&counter->sent), "it is above the number of INCRs");
    if (added != 0 && value < COUNT_MAX) {
        expect(actor, step, !atomic_exchange(&counter->is_given[value], true), "two INCRs got it");
    }
    *own = value;
    long long shown = atomic_load(&counter->shown);
    while (shown < value && !atomic_compare_exchange_weak(&counter->shown, &shown, value)) {
    }
}

static void check_stairs(struct actor *actor, const struct step *step) {
    int64_t heights[ACTOR_KEYS];
    for (size_t i = 0; i < ACTOR_KEYS; i++) {
        heights[step->order[i]] = step->values[i];
    }
    for (size_t i = 1; i < ACTOR_KEYS; i++) {
        expect(actor, step, heights[i] <= heights[i - 1], "a pipeline took effect out of order");
    }
}

static void check_sum(struct actor *actor, const struct step *step) {
    int64_t sum = 0;
    for (size_t i = 0; i < ACTOR_KEYS; i++) {
        expect(actor, step, step->values[i] != NIL, "a key is missing");
        sum += step->values[i];
    }
    expect(actor, step, sum == (step->kind->set == LISTS ? ITEMS : 0), "the sum has changed");
}

static void check_watch(struct actor *actor, const struct step *step) {
    check_sum(actor, step);
    actor->is_watching = true;
    actor->watch = *step;
}

static void check_one_exists(struct actor *actor, const struct step *step) {
    expect(actor, step, step->values[0] == 1, "not exactly one name exists");
}

static void check_one_value(struct actor *actor, const struct step *step) {
    size_t count = 0;
    for (size_t i = 0; i < ACTOR_KEYS; i++) {
        count += step->values[i] != NIL;
    }
    expect(actor, step, count == 1, "not exactly one name has a value");
}

/* The first kind is never chosen at random: it follows WATCH. */
static const struct kind kinds[] = {
    {"EXEC after WATCH", send_watched_transfer, NULL, ACCOUNTS, false},
    {"GET", send_get, check_get, SINGLES, false},
    {"reading all", send_get_all, check_each, SINGLES, false},
    {"SET", send_set, NULL, SINGLES, false},
    {"MSET", send_set_two, NULL, SINGLES, false},
    {"writing all", send_set_all, NULL, SINGLES, false},
    {"GET", send_get, check_get, TWINS, false},
    {"reading all", send_get_all, check_equal, TWINS, true},
    {"writing all", send_set_all, NULL, TWINS, false},
    {"reading all", send_get_all, check_equal, MORTALS, true},
    {"EXISTS", send_exists, check_all_or_none, MORTALS, true},
    {"writing all", send_set_all, NULL, MORTALS, false},
    {"DEL", send_del, check_all_or_none, MORTALS, false},
    {"GET", send_get_count, check_count, COUNTERS, false},
    {"INCR", send_incr, check_count, COUNTERS, false},
    {"reading all", send_get_all, check_stairs, STAIRS, false},
    {"a pipeline of GET", send_descend, check_stairs, STAIRS, false},
    {"a pipeline of INCR", send_climb, NULL, STAIRS, false},
    {"reading all", send_get_all, check_sum, ACCOUNTS, true},
    {"a transfer", send_transfer, check_sum, ACCOUNTS, false},
    {"WATCH", send_watch, check_watch, ACCOUNTS, false},
    {"reading all", send_get_all, check_one_value, NAMES, true},
    {"EXISTS", send_exists, check_one_exists, NAMES, true},
    {"RENAME", send_rename, NULL, NAMES, false},
    {"LLEN of all", send_lengths, check_sum, LISTS, true},
    {"LMOVE", send_move, NULL, LISTS, false},
};
static_assert(UNIT_COUNT(kinds) <= KINDS_MAX, "an actor counts each kind");

/* ---- steps ---- */

/* With keys in random order. Half of the steps that have a choice are one plain command. */
static void step_send(struct actor *actor, struct step *step, const struct kind *kind) {
    uint64_t way = random_below(&actor->random, 2 * (uint64_t)BY_COMMAND);
    *step = (struct step){.kind = kind,
                          .way = way < BY_COMMAND ? (enum way)way : BY_COMMAND,
                          .began = clock_monotonic_us()};
    for (unsigned i = 0; i < ACTOR_KEYS; i++) {
        uint64_t other = random_below(&actor->random, i + 1);
        step->order[i] = step->order[other];
        step->order[other] = i;
    }
    for (size_t i = 0; i < ACTOR_KEYS; i++) {
        step->keys[i] = actor->stage->keys[kind->set][step->order[i]];
    }
    kind->send(actor, step);
}

static int64_t value_of(const struct actor *actor, const struct step *step,
                        const redisReply *reply) {
    switch (reply->type) {
    case REDIS_REPLY_NIL:
        return NIL;
    case REDIS_REPLY_INTEGER:
        return reply->integer;
    case REDIS_REPLY_STRING:
        return strtoll(reply->str, NULL, 10);
    case REDIS_REPLY_ERROR:
        expect(actor, step,
               step->kind->send == send_rename && strcmp(reply->str, "ERR no such key") == 0,
               reply->str);
        return NIL;
    default:
        expect(actor, step, reply->type == REDIS_REPLY_STATUS, "a reply of an unexpected type");
        return 0;
    }
}

/* A replica that syncs anew refuses commands meanwhile, and so whole transactions. */
static bool is_refusal(const struct actor *actor, const redisReply *reply) {
    return actor->is_on_replica && reply->type == REDIS_REPLY_ERROR &&
           strstr(reply->str, "LOADING") != NULL;
}

/* Reads and checks the step's replies. False: the connection was lost. */
static bool step_receive(struct actor *actor, struct step *step) {
    bool is_refused = false;
    for (unsigned i = 0; i < step->commands; i++) {
        redisReply *reply = NULL;
        if (redisGetReply(actor->link, (void **)&reply) != REDIS_OK) {
            return false;
        }
        is_refused = is_refused || is_refusal(actor, reply);
        if (!is_refused && reply->type == REDIS_REPLY_ARRAY) {
            expect(actor, step, reply->elements <= ACTOR_KEYS, "too many elements");
            for (size_t j = 0; j < reply->elements; j++) {
                step->values[j] = value_of(actor, step, reply->element[j]);
            }
        } else if (!is_refused) {
            step->values[i % ACTOR_KEYS] = value_of(actor, step, reply);
        }
        freeReplyObject(reply);
    }
    writes_end(step);
    if (!is_refused && step->kind->check != NULL) {
        step->kind->check(actor, step);
    }
    actor->checked[step->kind - kinds] += !is_refused;
    return true;
}

static const struct kind *kind_choose(struct actor *actor) {
    if (actor->is_watching) {
        actor->is_watching = false;
        return &kinds[0];
    }
    for (;;) {
        const struct kind *kind = &kinds[1 + random_below(&actor->random, UNIT_COUNT(kinds) - 1)];
        if (kind->suits_replicas || !actor->is_on_replica) {
            return kind;
        }
    }
}

size_t actor_play(struct actor *actor, redisContext *link) {
    struct step steps[PIPELINE_MAX];
    bool is_pipeline = random_below(&actor->random, 2) == 0;
    size_t most = is_pipeline ? 1 + random_below(&actor->random, PIPELINE_MAX) : 1;
    size_t count = 0;
    actor->link = link;
    /* WATCH ends a pipeline, since its transaction needs the reply. */
    do {
        step_send(actor, &steps[count], kind_choose(actor));
    } while (steps[count++].kind->send != send_watch && count < most);
    for (size_t i = 0; i < count; i++) {
        if (!step_receive(actor, &steps[i])) {
            return 0;
        }
    }
    return count;
}

static void items_inspect(const struct actor *actor) {
    unsigned found = 0;
    for (size_t i = 0; i < ACTOR_KEYS; i++) {
        redisReply *list =
            redisCommand(actor->link, "LRANGE %s 0 -1", actor->stage->keys[LISTS][i]);
        ck_assert(list != NULL && list->type == REDIS_REPLY_ARRAY);
        for (size_t j = 0; j < list->elements; j++) {
            found += 1U << strtoul(list->element[j]->str, NULL, 10);
        }
        freeReplyObject(list);
    }
    ck_assert_msg(found == (1U << ITEMS) - 1, "seed %llu: the lists have the items %#x",
                  (unsigned long long)actor->stage->seed, found);
}

void actor_inspect(struct actor *actor, redisContext *link) {
    struct step step;
    actor->link = link;
    for (const struct kind *kind = kinds; kind < kinds + UNIT_COUNT(kinds); kind++) {
        if (kind->send == send_get_all || kind->send == send_lengths) {
            step_send(actor, &step, kind);
            ck_assert(step_receive(actor, &step));
        }
        for (unsigned i = 0; kind->send == send_get_count && i < ACTOR_KEYS; i++) {
            step = (struct step){
                .kind = kind, .order = {i}, .keys = {actor->stage->keys[COUNTERS][i]}};
            send_get_count(actor, &step);
            ck_assert(step_receive(actor, &step));
        }
    }
    items_inspect(actor);
}

/* ---- the stage ---- */

void actor_key(char key[ACTOR_KEY_BYTES], const char *name, unsigned quarter) {
    unsigned number = 0;
    do {
        snprintf(key, ACTOR_KEY_BYTES, "%s:%u", name, number++);
    } while (slot_of_key(span_of_string(key)) / (SLOTS / ACTOR_KEYS) != quarter);
}

static void reply_drop(redisReply *reply) {
    ck_assert(reply != NULL && reply->type != REDIS_REPLY_ERROR);
    freeReplyObject(reply);
}

struct stage *stage_new(redisContext *link, uint64_t seed) {
    struct stage *stage = memory_alloc_zeroed(sizeof(*stage));
    stage->seed = seed;
    for (unsigned i = 0; i < ACTOR_KEYS; i++) {
        for (size_t set = 0; set < SETS; set++) {
            actor_key(stage->keys[set][i], set_names[set], i);
        }
        reply_drop(redisCommand(link, "MSET %s 0 %s 0 %s 0", stage->keys[COUNTERS][i],
                                stage->keys[STAIRS][i], stage->keys[ACCOUNTS][i]));
    }
    reply_drop(redisCommand(link, "SET %s 1", stage->keys[NAMES][0]));
    for (int i = 0; i < ITEMS; i++) {
        reply_drop(redisCommand(link, "RPUSH %s %d", stage->keys[LISTS][i % ACTOR_KEYS], i));
    }
    return stage;
}

struct actor *actor_new(struct stage *stage, bool is_on_replica) {
    ck_assert_uint_lt(stage->actors_count, ACTORS_MAX);
    struct actor *actor = memory_alloc_zeroed(sizeof(*actor));
    actor->stage = stage;
    actor->is_on_replica = is_on_replica;
    actor->next_value = (int64_t)(stage->actors_count + 1) * 1000000000;
    random_seed(&actor->random, stage->seed * ACTORS_MAX + stage->actors_count);
    stage->actors[stage->actors_count++] = actor;
    return actor;
}

static void register_expect_linearizable(const struct stage *stage, size_t number) {
    struct history all = {.count = 0};
    for (size_t i = 0; i < stage->actors_count; i++) {
        struct history *history = &stage->actors[i]->histories[number];
        for (size_t j = 0; j < history->count; j++) {
            history_add(&all, history->operations[j]);
        }
        free(history->operations);
    }
    ck_assert_uint_gt(all.count, 0);
    struct history_verdict verdict = history_check(all.operations, all.count);
    const char *key = number < ACTOR_KEYS        ? stage->keys[SINGLES][number]
                      : number == REGISTER_TWINS ? stage->keys[TWINS][0]
                                                 : stage->keys[MORTALS][0];
    ck_assert_msg(verdict.problem == NULL, "seed %llu, %s: %llu %s (%llu)",
                  (unsigned long long)stage->seed, key, (unsigned long long)verdict.value,
                  verdict.problem, (unsigned long long)verdict.other);
    free(all.operations);
}

void stage_end(struct stage *stage) {
    for (size_t i = 0; i < REGISTERS; i++) {
        register_expect_linearizable(stage, i);
    }
    for (size_t kind = 0; kind < UNIT_COUNT(kinds); kind++) {
        uint64_t checked = 0;
        for (size_t i = 0; i < stage->actors_count; i++) {
            checked += stage->actors[i]->checked[kind];
        }
        ck_assert_msg(checked > 0, "no actor got through %s", kinds[kind].name);
    }
    for (size_t i = 0; i < stage->actors_count; i++) {
        memory_free(stage->actors[i]);
    }
    memory_free(stage);
}
