/* The undo checker: writes, marks moments, does damage, meets troubles, and goes back to random
 * marks. A mark has a record of every key (undo_record.h).
 *
 *   - After an undo, each chosen key has the value and the expiry of the mark, unless that expiry
 *     has passed. All other keys are untouched, also by an undo that was killed.
 *   - DIFF changes nothing. DIFF and APPLY count as the records do.
 *   - With KEEPNEWER, a key that was changed after the damage stays, and a key that no command has
 *     named since goes back. tests/tarn_cluster/undo_checker_test.py adds moves and drains.
 *   - A replica has the data of its primary.
 *   - A shard leaves the slots that it got after the mark. Their former owner supplies them.
 *   - A moment is refused only if INFO says that it is out of reach. A single server with room on
 *     its disk refuses none.
 *
 * The variables of undo_seeds.h choose seeds and rounds.
 */
#include "tests/integration/undo_workload.h"

#include "base/glob.h"
#include "tests/integration/undo_jobs.h"
#include "tests/integration/undo_seeds.h"

#define MARKS_MAX 12
#define NAMES_MAX 40
#define WRITES_MAX 80 /* between two other steps */
#define ANY_DATABASE UINT32_MAX
#define BY_TIME (-1)
#define KEEPING_PERIOD 6 /* rounds */
#define PREFIX_SCRIPT                                                                              \
    "local keys = redis.call('KEYS', ARGV[1]) "                                                    \
    "for _, key in ipairs(keys) do redis.call('DEL', key) end return #keys"

struct mark {
    struct record record;
    int64_t times_ms[FLEET_SHARDS_MAX];
    int64_t positions[FLEET_SHARDS_MAX]; /* of a note, or BY_TIME */
    uint32_t split;
};

struct choice {
    uint32_t database;
    const char *pattern; /* or NULL */
    char names[NAMES_MAX][RECORD_NAME_BYTES];
    size_t names_count; /* 0: any name */
};

enum count { COUNT_MISSING, COUNT_CHANGED, COUNT_ADDED, COUNT_EXPIRED, COUNT_NO_ROOM, COUNTS };
static const char *const count_names[] = {"missing", "changed", "added", "expired", "no_room"};

/* One way back. */
struct undo {
    const struct mark *mark;
    struct choice choice;
    struct buffer words; /* of the choice, as a C string */
    long long counts[COUNTS];
};

struct checker {
    struct random random;
    struct fleet fleet;
    struct workload workload;
    struct mark marks[MARKS_MAX]; /* oldest first */
    size_t marks_count;
    uint64_t undos; /* that ran to their end, and changed something */
};

/* ---- marks ---- */

static void mark_drop(struct checker *checker, const struct mark *mark) {
    size_t i = (size_t)(mark - checker->marks);
    free(mark->record.keys);
    checker->marks_count--;
    memmove(&checker->marks[i], mark + 1, (checker->marks_count - i) * sizeof(*mark));
}

/* Of now. Later writes have later times. */
static struct mark mark_take(struct checker *checker) {
    struct mark mark = {.record = record_take(&checker->fleet),
                        .positions = {BY_TIME, BY_TIME},
                        .split = checker->fleet.split};
    mark.times_ms[0] = mark.times_ms[1] = clock_wall_ms();
    wait_past(mark.times_ms[0]);
    say("mark at %lld with %zu keys", (long long)mark.times_ms[0], mark.record.count);
    return mark;
}

static void mark_keep(struct checker *checker, const struct mark *mark) {
    if (checker->marks_count == MARKS_MAX) {
        mark_drop(checker, &checker->marks[fleet_below(&checker->fleet, MARKS_MAX)]);
    }
    checker->marks[checker->marks_count++] = *mark;
}

/* ---- damage ---- */

/* Moves the mark to the shard's newest note, which must be of that command. False: the log does
 * not have the note any more. */
static bool mark_at_note(struct checker *checker, struct mark *mark, size_t shard,
                         const char *command) {
    redisContext *client = checker->fleet.clients[shard];
    long long since_ms = mark->times_ms[shard] + 1;
    redisReply *status = job_await(client, job_begin(client, "HISTORY SINCE %lld", since_ms));
    ck_assert_msg(job_is(status, "done"), "HISTORY: %s", job_field(status, "error")->str);
    const redisReply *notes = job_field(status, "notes");
    bool is_noted = notes->elements > 0;
    if (is_noted) {
        ck_assert_uint_eq(notes->elements, 1);
        redisReply **note = notes->element[0]->element;
        ck_assert_str_eq(note[2]->str, command);
        mark->times_ms[shard] = note[0]->integer;
        mark->positions[shard] = note[1]->integer;
    } else {
        ck_assert_msg(checker->fleet.kind == FLEET_SMALL_DISK, "%s has left no note", command);
    }
    freeReplyObject(status);
    return is_noted;
}

/* Of these commands only MSET shares its frame with the write in front of it. */
static void damage_append(redisContext *client, const char *command) {
    if (strcmp(command, "EVAL") == 0) {
        redisAppendCommand(client, "EVAL %s 0 bulk:*", PREFIX_SCRIPT);
    } else if (strcmp(command, "MSET") == 0) {
        struct buffer text = BUFFER_EMPTY;
        buffer_append_string(&text, "MSET");
        for (int i = 0; i < BULK_KEYS; i++) {
            buffer_format(&text, " bulk:%d x", i);
        }
        buffer_append_byte(&text, '\0');
        redisAppendCommand(client, text.bytes);
        buffer_free(&text);
    } else {
        redisAppendCommand(client, strcmp(command, "SWAPDB") == 0 ? "%s 0 1" : "%s", command);
    }
}

/* Sends the damage in one pipeline with a write on either side, so that only a position tells them
 * apart. The key "edge" of the shard is "marked" in front of it. Answers whether a note is due. */
static bool damage_shard(redisContext *client, const char *edge, const char *command) {
    bool is_script = strcmp(command, "EVAL") == 0;
    redisReply *replies[3];
    freeReplyObject(redisCommand(client, "SET %s earlier", edge));
    redisAppendCommand(client, "SET %s marked", edge);
    damage_append(client, command);
    redisAppendCommand(client, "SET %s later", edge);
    bool is_done = true;
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        is_done = record_reply(client, &replies[i]) && is_done;
    }
    bool is_large = !is_script || replies[1]->integer > WORKLOAD_NOTE_KEYS;
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        freeReplyObject(replies[i]);
    }
    return is_done && is_large;
}

/* A change that leaves a note on each shard makes a mark, by the notes' positions. */
static void damage_with_note(struct checker *checker, const char *command) {
    /* One key of each shard, in slots that never move. */
    static const char *const edges[] = {"edge{b}", "edge{a}"};
    struct fleet *fleet = &checker->fleet;
    for (size_t shard = 0; shard < fleet->shards; shard++) {
        node_expect_ok(fleet_primary(fleet, shard), "SET %s marked", edges[shard]);
    }
    struct mark mark = mark_take(checker);
    bool is_noted = true;
    say("%s", command);
    for (size_t shard = 0; shard < fleet->shards; shard++) {
        is_noted = damage_shard(fleet->clients[shard], edges[shard], command) &&
                   mark_at_note(checker, &mark, shard, command) && is_noted;
    }
    if (is_noted) {
        mark_keep(checker, &mark);
    } else {
        free(mark.record.keys);
    }
}

static void damage(struct checker *checker) {
    /* A cluster takes the first two. */
    static const char *const commands[] = {"FLUSHALL", "EVAL", "FLUSHDB", "SWAPDB", "MSET"};
    size_t count = checker->fleet.databases == 1 ? 2 : UNIT_COUNT(commands);
    size_t dice = fleet_below(&checker->fleet, count + 1);
    if (dice < count) {
        damage_with_note(checker, commands[dice]);
    } else {
        say("nonsense");
        workload_write_bulk(&checker->workload, true);
    }
}

/* ---- troubles ---- */

/* A server that has just started may take writes before its first look at the disk has an effect.
 * So the disk stays full until that server, too, has refused a write. */
static void disk_is_full(struct fleet *fleet) {
    fleet_fill_disk(fleet);
    if (fleet_below(fleet, 2) == 0) {
        fleet_kill_any(fleet);
        redisFree(fleet->clients[0]);
        fleet->clients[0] = server_connect(fleet_primary(fleet, 0));
        fleet_fill_disk(fleet);
    }
    fleet_free_disk(fleet);
}

#define IN(kind) (1U << (kind))
#define IN_ALL (~0U)

static const struct trouble {
    const char *name;
    unsigned fleets;
    void (*happen)(struct fleet *fleet);
} troubles[] = {
    {"kill", IN_ALL, fleet_kill_any},
    {"restart", IN_ALL, fleet_restart_any},
    {"snapshot", IN_ALL, fleet_save_any},
    {"snapshot", IN_ALL, fleet_save_any},
    {"full disk", IN(FLEET_SMALL_DISK), disk_is_full},
    {"handover", IN(FLEET_PAIR) | IN(FLEET_CLUSTER), fleet_hand_over},
    {"failover", IN(FLEET_PAIR) | IN(FLEET_CLUSTER), fleet_fail_over},
    {"new replica", IN(FLEET_PAIR), fleet_replace_replica},
    {"move", IN(FLEET_CLUSTER), fleet_move_slots},
    {"move", IN(FLEET_CLUSTER), fleet_move_slots},
};

static void meet_trouble(struct fleet *fleet) {
    const struct trouble *trouble = NULL;
    do {
        trouble = &troubles[fleet_below(fleet, UNIT_COUNT(troubles))];
    } while ((trouble->fleets & IN(fleet->kind)) == 0);
    say("%s", trouble->name);
    fleet_level(fleet);
    trouble->happen(fleet);
    fleet_settle(fleet);
}

/* ---- what an undo must do ---- */

static void choice_make(const struct fleet *fleet, struct undo *undo) {
    static const char *const patterns[] = {"bulk:*", "*:1*", "[hl]*", "s*", "*{[0-2]}"};
    struct choice *choice = &undo->choice;
    if (fleet->databases > 1 && fleet_below(fleet, 5) == 0) {
        choice->database = (uint32_t)fleet_below(fleet, fleet->databases);
        buffer_format(&undo->words, " DB %u", choice->database);
    }
    uint64_t dice = fleet_below(fleet, 9);
    if (dice < 3) {
        choice->pattern = patterns[fleet_below(fleet, UNIT_COUNT(patterns))];
        buffer_format(&undo->words, " MATCH %s", choice->pattern);
    }
    if (dice >= 2 && dice < 5) {
        choice->names_count = NAMES_MAX;
        buffer_format(&undo->words, " KEYS %d", NAMES_MAX);
    }
    for (size_t i = 0; i < choice->names_count; i++) {
        struct workload_keys keys = workload_keys(fleet, NULL);
        memcpy(choice->names[i], i % 4 == 0 ? keys.bulk : keys.key, RECORD_NAME_BYTES);
        buffer_format(&undo->words, " %s", choice->names[i]);
    }
}

static bool choice_has(const struct choice *choice, const struct recorded *key) {
    bool is_named = choice->names_count == 0;
    for (size_t i = 0; i < choice->names_count; i++) {
        is_named = is_named || strcmp(choice->names[i], key->name) == 0;
    }
    return is_named && (choice->database == ANY_DATABASE || choice->database == key->database) &&
           (choice->pattern == NULL ||
            glob_match(span_of_string(choice->pattern), span_of_string(key->name)));
}

/* The key as an undo puts it back, or NULL. All brief expiries have passed. */
static const struct recorded *key_of_mark(const struct mark *mark, const struct recorded *key) {
    const struct recorded *then = record_find(&mark->record, key);
    return recorded_lives_at(then, clock_wall_ms()) ? then : NULL;
}

static void counts_expect(const struct undo *undo, const struct record *now, const char *job) {
    const struct mark *mark = undo->mark;
    long long counts[COUNTS] = {0};
    for (size_t i = 0; i < now->count; i++) {
        const struct recorded *key = &now->keys[i];
        const struct recorded *then = key_of_mark(mark, key);
        if (choice_has(&undo->choice, key) && !recorded_equal(key, then)) {
            counts[then == NULL ? COUNT_ADDED : COUNT_CHANGED]++;
        }
    }
    for (size_t i = 0; i < mark->record.count; i++) {
        const struct recorded *key = &mark->record.keys[i];
        if (choice_has(&undo->choice, key) && record_find(now, key) == NULL &&
            recorded_lives_at(key, mark->times_ms[shard_of_key(mark->split, key->name)])) {
            counts[key_of_mark(mark, key) == NULL ? COUNT_EXPIRED : COUNT_MISSING]++;
        }
    }
    for (size_t i = 0; i < COUNTS; i++) {
        ck_assert_msg(undo->counts[i] == counts[i], "%s counts %lld as %s, the records have %lld",
                      job, undo->counts[i], count_names[i], counts[i]);
    }
}

static const char *key_state(const struct recorded *key) {
    return key == NULL ? "absent" : key->expiry_ms == RECORD_NO_EXPIRY ? "there" : "expiring";
}

enum progress { PROGRESS_SOME, PROGRESS_ALL };

/* Compares the records around an undo that has written so much. */
static void keys_expect(const struct undo *undo, const struct record *before,
                        const struct record *after, enum progress progress) {
    const struct record *records[] = {&undo->mark->record, before, after};
    for (size_t i = 0; i < UNIT_COUNT(records); i++) {
        for (size_t j = 0; j < records[i]->count; j++) {
            const struct recorded *key = &records[i]->keys[j];
            const struct recorded *then = key_of_mark(undo->mark, key);
            const struct recorded *old = record_find(before, key);
            const struct recorded *found = record_find(after, key);
            bool is_chosen = choice_has(&undo->choice, key);
            bool is_right =
                (is_chosen && recorded_equal(found, then)) ||
                ((!is_chosen || progress != PROGRESS_ALL) && recorded_equal(found, old));
            ck_assert_msg(is_right,
                          "the key %s of database %u, which is %s, is wrong. At the mark it was "
                          "%s, before the undo %s, and now it is %s%s",
                          key->name, key->database, is_chosen ? "chosen" : "not chosen",
                          key_state(then), key_state(old), key_state(found),
                          recorded_equal(found, old) ? ", unchanged" : "");
        }
    }
}

/* ---- jobs ---- */

/* `more` stands behind the moment, which is that of the shard `then`. */
static long long undo_begin(redisContext *client, const struct mark *mark, size_t then,
                            const char *job, const char *more) {
    char position[48] = "";
    if (mark->positions[then] != BY_TIME) {
        snprintf(position, sizeof(position), "POSITION %lld", (long long)mark->positions[then]);
    }
    return job_begin(client, "%s AT %lld %s %s", job, (long long)mark->times_ms[then], position,
                     more);
}

/* A job has failed. The only excuse is a moment that is out of reach. INFO may say so a little
 * after the files have gone. */
static void refusal_expect(struct checker *checker, const struct mark *mark, size_t shard,
                           const redisReply *status) {
    const char *error = job_field(status, "error")->str;
    /* The moment before a note lies before the end of its millisecond. */
    int64_t time_ms = mark->times_ms[shard] - (mark->positions[shard] == BY_TIME ? 0 : 1);
    say("refused: %s", error);
    ck_assert_msg(checker->fleet.kind != FLEET_ALONE, "a moment is refused: %s", error);
    for (struct patience patience = PATIENCE_WITH(.timeout_ms = 30000);;) {
        long long earliest_ms = info(checker->fleet.clients[shard], "tarn_undo_earliest_ms");
        if (earliest_ms < 0 || time_ms < earliest_ms) {
            return;
        }
        patience_wait(&patience, "the moment %lld is refused, and INFO reaches back to %lld: %s",
                      (long long)time_ms, earliest_ms, error);
    }
}

/* Adds the job's counts. left: the slots that it must name, or NULL. False: it was refused. */
static bool undo_finish(struct checker *checker, struct undo *undo, size_t shard, long long id,
                        const char *left) {
    redisReply *status = job_await(checker->fleet.clients[shard], id);
    bool is_done = job_is(status, "done");
    if (!is_done) {
        refusal_expect(checker, undo->mark, shard, status);
    } else if (left != NULL) {
        ck_assert_str_eq(job_field(status, "left")->str, left);
    }
    for (size_t i = 0; i < COUNTS; i++) {
        undo->counts[i] += job_field(status, count_names[i])->integer;
    }
    freeReplyObject(status);
    return is_done;
}

/* The shard got these slots after the mark. The other shard exports them. */
static bool undo_supplied(struct checker *checker, struct undo *undo, const char *job, size_t shard,
                          const char *slots) {
    redisContext *owner = checker->fleet.clients[shard];
    redisContext *former = checker->fleet.clients[1 - shard];
    struct buffer file = BUFFER_EMPTY;
    char more[48];
    snprintf(more, sizeof(more), "SLOTS %s", slots);
    long long id = undo_begin(former, undo->mark, 1 - shard, "EXPORT", more);
    bool is_done = job_read(former, id, &file);
    is_done =
        undo_finish(checker, &(struct undo){.mark = undo->mark}, 1 - shard, id, NULL) && is_done;
    if (is_done) {
        id = job_begin(owner, "%s AT %lld %s %s SUPPLIED", job,
                       (long long)undo->mark->times_ms[1 - shard], more, undo->words.bytes);
        job_write(owner, id, buffer_span(&file));
        is_done = undo_finish(checker, undo, shard, id, "");
    }
    buffer_free(&file);
    return is_done;
}

/* Runs DIFF or APPLY on all shards, and adds up their counts. False: a shard has refused. */
static bool undo_run(struct checker *checker, struct undo *undo, const char *job) {
    const struct fleet *fleet = &checker->fleet;
    uint32_t then = undo->mark->split;
    size_t gainer = then < fleet->split ? 0 : 1;
    uint32_t first = gainer == 0 ? then : fleet->split;
    uint32_t last = (gainer == 0 ? fleet->split : then) - 1;
    char moved[32] = "";
    if (first <= last) {
        snprintf(moved, sizeof(moved), first == last ? "%u" : "%u-%u", first, last);
    }
    memset(undo->counts, 0, sizeof(undo->counts));
    for (size_t shard = 0; shard < fleet->shards; shard++) {
        long long id = undo_begin(fleet->clients[shard], undo->mark, shard, job, undo->words.bytes);
        const char *left = shard == gainer ? moved : "";
        if (!undo_finish(checker, undo, shard, id, undo->choice.names_count == 0 ? left : NULL)) {
            return false;
        }
    }
    return first > last || undo_supplied(checker, undo, job, gainer, moved);
}

/* Begins an APPLY on the first shard, and kills its primary or fills its disk at some point. */
static void undo_interrupt(struct checker *checker, const struct undo *undo) {
    struct fleet *fleet = &checker->fleet;
    redisContext *client = fleet->clients[0];
    long long slots = (long long)fleet_below(fleet, fleet->split / 2);
    bool is_other = fleet_below(fleet, 2) == 0;
    fleet_level(fleet);
    long long id = undo_begin(client, undo->mark, 0, "APPLY", undo->words.bytes);
    redisReply *status = job_await_slots(client, id, slots);
    say("interrupted while %s, at slot %lld", job_field(status, "state")->str,
        job_field(status, "slots_done")->integer);
    freeReplyObject(status);
    if (is_other && fleet->kind == FLEET_SMALL_DISK) {
        fill_disk(&fleet->place, "others");
        server_sleep_ms((long)fleet_below(fleet, 100));
        fleet_free_disk(fleet);
        freeReplyObject(job_await(client, id));
    } else if (is_other && fleet_has_replica(fleet)) {
        fleet_fail_over(fleet);
    } else {
        server_kill(fleet_primary(fleet, 0));
        fleet_launch(fleet, fleet_primary(fleet, 0));
    }
    fleet_settle(fleet);
}

/* Reads the keys again, compares them with `now`, and puts them in its place. */
static void undo_check(struct checker *checker, const struct undo *undo, struct record *now,
                       enum progress progress) {
    struct record after = record_take(&checker->fleet);
    keys_expect(undo, now, &after, progress);
    free(now->keys);
    *now = after;
}

/* False: the mark is out of reach. `now` is the record of now, before and afterwards. */
static bool undo_to(struct checker *checker, struct undo *undo, struct record *now) {
    if (!undo_run(checker, undo, "DIFF")) {
        return false;
    }
    counts_expect(undo, now, "DIFF");
    bool differs =
        undo->counts[COUNT_MISSING] + undo->counts[COUNT_CHANGED] + undo->counts[COUNT_ADDED] > 0;
    if (fleet_below(&checker->fleet, 3) == 0) {
        undo_interrupt(checker, undo);
        undo_check(checker, undo, now, PROGRESS_SOME);
    }
    /* These counts would be too low if DIFF had written. */
    bool is_done = undo_run(checker, undo, "APPLY");
    if (is_done) {
        counts_expect(undo, now, "APPLY");
    }
    /* What APPLY has called done survives a kill. */
    if (fleet_below(&checker->fleet, 6) == 0) {
        fleet_kill_any(&checker->fleet);
        fleet_settle(&checker->fleet);
    }
    undo_check(checker, undo, now, is_done ? PROGRESS_ALL : PROGRESS_SOME);
    fleet_level(&checker->fleet);
    checker->undos += is_done && differs ? 1 : 0;
    return is_done;
}

/* Goes back to any mark that is in reach. The moment before the undo becomes a mark. */
static void go_back(struct checker *checker) {
    wait_past(checker->workload.brief_end_ms);
    struct mark before = mark_take(checker);
    struct record now = before.record;
    now.keys = malloc((now.count + 1) * sizeof(now.keys[0]));
    memcpy(now.keys, before.record.keys, now.count * sizeof(now.keys[0]));
    bool is_done = false;
    while (!is_done && checker->marks_count > 0) {
        /* The commonest use: all keys, to the newest mark, which is that of the last damage. */
        bool is_plain = fleet_below(&checker->fleet, 3) == 0;
        size_t older = is_plain ? 0 : fleet_below(&checker->fleet, checker->marks_count);
        struct undo undo = {.mark = &checker->marks[checker->marks_count - 1 - older],
                            .choice = {.database = ANY_DATABASE}};
        if (!is_plain) {
            choice_make(&checker->fleet, &undo);
        }
        buffer_append_byte(&undo.words, '\0');
        say("undo to %lld, position %lld%.60s", (long long)undo.mark->times_ms[0],
            (long long)undo.mark->positions[0], undo.words.bytes);
        is_done = undo_to(checker, &undo, &now);
        if (!is_done) {
            mark_drop(checker, undo.mark);
        }
        buffer_free(&undo.words);
    }
    free(now.keys);
    mark_keep(checker, &before);
}

/* ---- rounds ---- */

static void write_some(struct checker *checker) {
    workload_write(&checker->workload, fleet_below(&checker->fleet, WRITES_MAX));
}

static void run_round(struct checker *checker) {
    struct fleet *fleet = &checker->fleet;
    if (fleet_below(fleet, 3) == 0) {
        workload_write_bulk(&checker->workload, false);
    }
    write_some(checker);
    struct mark mark = mark_take(checker);
    mark_keep(checker, &mark);
    write_some(checker);
    if (fleet_below(fleet, 2) == 0) {
        meet_trouble(fleet);
    }
    damage(checker);
    write_some(checker);
    if (fleet_below(fleet, 2) == 0) {
        meet_trouble(fleet);
    }
    go_back(checker);
}

/* ---- keeping newer keys ---- */

struct keeping {
    struct mark mark;     /* before the damage */
    struct mark damaged;  /* after the damage */
    struct buffer names;  /* that commands have named since, as a C string */
    struct record before; /* the undo */
    struct record after;
};

/* A command may have changed nothing, so a named key that is as the damage left it may go back. */
static void keeping_expect(const struct keeping *keeping, const struct record *keys) {
    for (const struct recorded *key = keys->keys; key < keys->keys + keys->count; key++) {
        char word[RECORD_NAME_BYTES + 2];
        snprintf(word, sizeof(word), " %s ", key->name);
        const struct recorded *old = record_find(&keeping->before, key);
        const struct recorded *found = record_find(&keeping->after, key);
        const bool may_stay = strstr(keeping->names.bytes, word) != NULL;
        const bool may_go_back = recorded_equal(old, key_of_mark(&keeping->damaged, key));
        ck_assert_msg((may_stay && recorded_equal(found, old)) ||
                          (may_go_back && recorded_equal(found, key_of_mark(&keeping->mark, key))),
                      "KEEPNEWER should have %s the key %s of database %u",
                      may_go_back ? "taken back" : "kept", key->name, key->database);
    }
}

static void run_keeping_round(struct checker *checker) {
    struct fleet *fleet = &checker->fleet;
    struct keeping keeping = {.mark = mark_take(checker)};
    write_some(checker);
    damage(checker);
    keeping.damaged = mark_take(checker);
    checker->workload.names = &keeping.names;
    write_some(checker);
    fleet_level(fleet);
    (fleet_has_replica(fleet) ? fleet_fail_over : fleet_kill_any)(fleet);
    fleet_settle(fleet);
    write_some(checker);
    checker->workload.names = NULL;
    buffer_append_byte(&keeping.names, '\0');
    wait_past(checker->workload.brief_end_ms);
    keeping.before = record_take(fleet);

    struct undo undo = {.mark = &keeping.mark};
    buffer_format(&undo.words, "KEEPNEWER UNTIL %lld", (long long)keeping.damaged.times_ms[0]);
    buffer_append_byte(&undo.words, '\0');
    const bool is_done = undo_run(checker, &undo, "APPLY");
    say("%s: %s", undo.words.bytes, is_done ? "done" : "refused");
    keeping.after = record_take(fleet);
    if (is_done) {
        keeping_expect(&keeping, &keeping.mark.record);
        keeping_expect(&keeping, &keeping.before);
        keeping_expect(&keeping, &keeping.after);
    }
    fleet_level(fleet);
    mark_keep(checker, &keeping.mark);
    mark_keep(checker, &keeping.damaged);
    free(keeping.before.keys);
    free(keeping.after.keys);
    buffer_free(&keeping.names);
    buffer_free(&undo.words);
}

/* ---- the tests ---- */

/* Rounds go on until enough undos have run. */
static void check(enum fleet_kind kind) {
    struct checker checker = {.workload = {.fleet = &checker.fleet}};
    random_seed(&checker.random, undo_seeds.seed * 4 + kind);
    if (!fleet_start(&checker.fleet, kind, &checker.random)) {
        return;
    }
    workload_write_bulk(&checker.workload, false);
    workload_write(&checker.workload, 3 * (uint64_t)WRITES_MAX);
    ck_assert_msg(checker.workload.errors < WRITES_MAX, "most writes fail");
    for (uint64_t i = 0; checker.undos < undo_seeds.rounds; i++) {
        ck_assert_msg(i < 3 * undo_seeds.rounds + 20, "only %llu undos have run in %llu rounds",
                      (unsigned long long)checker.undos, (unsigned long long)i);
        run_round(&checker);
        if (i % KEEPING_PERIOD == 0) {
            run_keeping_round(&checker);
        }
    }
    while (checker.marks_count > 0) {
        mark_drop(&checker, &checker.marks[0]);
    }
    fleet_stop(&checker.fleet);
}

START_TEST(a_single_server_goes_back_to_any_mark) {
    check(FLEET_ALONE);
}
END_TEST

START_TEST(a_server_whose_disk_fills_goes_back_to_any_mark_in_reach) {
    check(FLEET_SMALL_DISK);
}
END_TEST

START_TEST(a_primary_and_its_replica_go_back_through_failovers) {
    check(FLEET_PAIR);
}
END_TEST

START_TEST(a_cluster_goes_back_through_failovers_and_moves) {
    check(FLEET_CLUSTER);
}
END_TEST

int main(int count, char **arguments) {
    const struct undo_case cases[] = {
        {"alone", a_single_server_goes_back_to_any_mark},
        {"disk", a_server_whose_disk_fills_goes_back_to_any_mark_in_reach},
        {"pair", a_primary_and_its_replica_go_back_through_failovers},
        {"cluster", a_cluster_goes_back_through_failovers_and_moves},
    };
    (void)count;
    return undo_seeds_run(arguments[0], cases, UNIT_COUNT(cases));
}
