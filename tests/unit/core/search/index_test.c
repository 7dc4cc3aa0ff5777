/* Property: whatever happens to a keyspace and to its replica, their indexes equal a rebuild, their
 * matches are those of a brute-force model, and walks in steps keep SCAN's guarantee. A failure
 * names its seed; TARN_TEST_SEED repeats only that one. Further tests cover work and scores. */
#include "core/search/index/index_upkeep.h"
#include "core/search/index/matcher_parts.h"
#include "core/search/index/prefix_map.h"
#include "core/search/vectors/vector_column.h"
#include "core/store/compaction/sweep.h"
#include "core/store/eviction.h"
#include "core/store/expiry.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/image/image.h"
#include "core/store/slot_memory.h"
#include "tests/simulation/seeds.h"
#include "tests/unit/core/search/index_model.h"

#define SEEDS SEEDS_OF(5)
#define ACTIONS 600
#define KEYS 320
#define DATABASES 2
#define LINE_BYTES 512
#define KEY_BYTES 24
#define ROWS_MAX 32

#define CHECK(fact)                                                                                \
    do {                                                                                           \
        if (!(fact)) {                                                                             \
            ck_abort_msg("TARN_TEST_SEED=%llu: %s", (unsigned long long)seed, #fact);              \
        }                                                                                          \
    } while (0)

/* A rebuild has the source of the definition that is KINDS places earlier. */
enum { OF_HASHES, OF_JSON, KINDS, DEFINITIONS = 2 * KINDS };

static struct cold_fixture fixture;
static struct call_harness *const harness = &fixture.harness;
static struct random dice;
static uint64_t seed;
static struct index_definition *definitions[DEFINITIONS];
static char keys[KEYS][KEY_BYTES];
static struct model_document documents[KEYS];
static struct model_query model;
static struct relocation relocation;
static struct cold_job *jobs[64];
static size_t jobs_count;
static uint64_t matches_count;

static unsigned below(unsigned bound) {
    return (unsigned)random_below(&dice, bound);
}

/* Runs a command, which may fail. */
__attribute__((format(printf, 1, 2))) static const char *run(const char *format, ...) {
    char line[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    const char *reply = call_harness_line(harness, line);
    CHECK(reply[0] != '<');
    return reply;
}

static const char *any_key(void) {
    return keys[below(KEYS)];
}

static uint32_t stores_count(void) {
    return 2 * harness->keyspace->store_count;
}

/* The stores of the twin follow those of the primary. */
static struct store *store_at(uint32_t position) {
    const uint32_t count = harness->keyspace->store_count;
    return (position < count ? harness->keyspace : harness->twin)->stores[position % count];
}

static struct store *any_store(void) {
    return store_at(below(stores_count()));
}

/* ---- indexes ---- */

static struct index_definition *define(const char *name, const char *arguments) {
    struct span args[64];
    uint32_t count = 0;
    struct span rest = span_of_string(arguments);
    while (span_take_until(&rest, ' ', &args[count])) {
        count++;
    }
    args[count++] = rest;
    struct buffer source = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    index_source_write(&source, args, count);
    struct index_definition *definition =
        index_definition_parse(span_of_string(name), buffer_span(&source), &error);
    ck_assert_msg(definition != NULL, "%.*s", (int)error.length, error.bytes);
    buffer_free(&source);
    return definition;
}

/* Gives each database of the store the first so many definitions. */
static void adopt(struct store *store, unsigned count) {
    struct index_wanted wanted[DATABASES * DEFINITIONS];
    for (unsigned i = 0; i < DATABASES * count; i++) {
        wanted[i] =
            (struct index_wanted){.database = i / count, .definition = definitions[i % count]};
    }
    search_indexes_adopt(store, wanted, (size_t)DATABASES * count);
}

static void defer_job(void *context, struct cold_job *job) {
    (void)context;
    ck_assert(jobs_count < UNIT_COUNT(jobs));
    jobs[jobs_count++] = job;
}

static void run_jobs(void) {
    while (jobs_count > 0) {
        struct cold_job *job = jobs[--jobs_count];
        job->run(job);
    }
}

static void ignore_wake(void *context) {
    (void)context;
}

static void use_waker(struct store *store) {
    search_indexes_set_waker(store, (struct cold_waker){.wake = ignore_wake, .context = store});
}

/* Returns an index of the harness's database, after settling it at once or in steps. */
static struct search_index *settled(struct store *store, unsigned definition) {
    struct search_index *index =
        search_index_find(store, harness->database, definitions[definition]->name);
    int64_t work_left = below(2) == 0 ? SEARCH_WORK_UNLIMITED : 1;
    while (!search_index_settle(index, harness->now_ms, &work_left)) {
        CHECK(work_left <= 0 || jobs_count > 0);
        work_left = 1 + below(3000);
        run_jobs();
    }
    return index;
}

static struct index_statistics statistics_of(const struct search_index *index) {
    struct index_statistics statistics = {0};
    search_index_count(index, &statistics);
    return statistics;
}

/* ---- writes ---- */

/* Appends up to `count_max` words, with this string between them. */
static const char *any_words(char *text, unsigned count_max, const char *separator) {
    char word[MODEL_TEXT_BYTES];
    text[0] = 0;
    for (unsigned left = 1 + below(count_max); left > 0; left--) {
        const size_t length = strlen(text);
        snprintf(text + length, LINE_BYTES / 4 - length, "%s%s", model_any_word(&dice, word),
                 left > 1 ? separator : "");
    }
    return text;
}

/* The field x is in no index. It makes values large enough to be compressed or spilled. */
static void write_hash(const char *key) {
    char texts[3][LINE_BYTES / 4];
    run("HSET %s g %s n %d t \"%s\" u \"%s\" v AAAA%04u x %0150u", key, any_words(texts[0], 3, ","),
        (int)below(40) - 10, any_words(texts[1], 8, " "), any_words(texts[2], 3, " "), below(9999),
        below(9));
}

static void write_json(const char *key) {
    char texts[4][LINE_BYTES / 4];
    run("JSON.SET %s $ "
        "\"{\\\"g\\\":[\\\"%s\\\"],\\\"n\\\":[%u,%u],\\\"t\\\":[\\\"%s\\\",\\\"%s\\\"],"
        "\\\"u\\\":\\\"%s\\\",\\\"v\\\":[1,%u],\\\"x\\\":\\\"%0150u\\\"}\"",
        key, any_words(texts[0], 3, "\\\",\\\""), below(30), below(30), any_words(texts[1], 4, " "),
        any_words(texts[2], 3, " "), any_words(texts[3], 3, " "), below(99), below(9));
}

static void change_hash(const char *key) {
    char text[LINE_BYTES / 4];
    const char field = "gntuvx"[below(6)];
    switch (below(8)) {
    case 0:
        run("HDEL %s %c", key, field);
        break;
    case 1:
        run("HPEXPIRE %s %u FIELDS 2 %c %c", key, 1 + below(300), field, "gntuvx"[below(6)]);
        break;
    case 2:
        run("HPEXPIRE %s %u FIELDS 6 g n t u v x", key, 1 + below(300));
        break;
    case 3:
        run("HPERSIST %s FIELDS 1 %c", key, field);
        break;
    case 4:
        run(below(2) == 0 ? "HINCRBY %s n 3" : "HSET %s n -0", key);
        break;
    case 5:
        run("HSET %s %c bad", key, "nv"[below(2)]);
        break;
    default:
        run("HSET %s %c %s", key, "gtux"[below(4)], any_words(text, 1, ""));
    }
}

static void change_json(const char *key) {
    char text[LINE_BYTES / 4];
    switch (below(6)) {
    case 0:
        run("JSON.DEL %s $.%c", key, "gntuv"[below(5)]);
        break;
    case 1:
        run("JSON.NUMINCRBY %s $.n[0] 3", key);
        break;
    case 2:
        run("JSON.ARRPOP %s $.%c", key, "gnt"[below(3)]);
        break;
    case 3:
        run("JSON.MERGE %s $.n %s", key, below(2) == 0 ? "\"\\\"bad\\\"\"" : "7");
        break;
    default:
        run("JSON.SET %s $.%c \"\\\"%s\\\"\"", key, "gtu"[below(3)], any_words(text, 1, ""));
    }
}

/* Changes one key with one command. Of some commands, only one suits the key's type. */
static void write_key(const char *key) {
    const unsigned kind = below(20);
    if (kind < 7) {
        (kind < 5 ? write_hash : write_json)(key);
    } else if (kind < 14) {
        (kind < 11 ? change_hash : change_json)(key);
    } else if (kind < 17) {
        run("PEXPIRE %s %u", key, 1 + below(2000));
    } else if (kind < 18) {
        run("PERSIST %s", key);
    } else {
        run(below(4) == 0 ? "SET %s string" : "DEL %s", key);
    }
}

static void write_keys(void) {
    const char *same = below(4) == 0 ? any_key() : NULL;
    for (unsigned left = below(12); left > 0; left--) {
        write_key(same != NULL ? same : any_key());
    }
}

static void write_many(void) {
    void (*const write)(const char *key) = below(3) == 0 ? write_json : write_hash;
    for (unsigned i = below(KEYS / 4), end = below(2 * KEYS); i < end && i < KEYS; i++) {
        if (below(4) == 0) {
            run("DEL %s", keys[i]);
        }
        write(keys[i]);
    }
}

static void restore_key(void) {
    const char *reply = run("DUMP %s", any_key());
    if (reply[1] != '-') {
        struct span dumped;
        struct buffer payload = BUFFER_EMPTY;
        call_harness_bulk(reply, &dumped);
        buffer_append_span(&payload, dumped);
        const struct span args[] = {SPAN_LITERAL("RESTORE"), span_of_string(any_key()),
                                    span_of_string(below(2) == 0 ? "0" : "500"),
                                    buffer_span(&payload), SPAN_LITERAL("REPLACE")};
        call_harness_run(harness, args, UNIT_COUNT(args));
        buffer_free(&payload);
    }
}

static void move_keys(void) {
    run("RENAME %s %s", any_key(), any_key());
    run("RENAME d:{a}%u d:{a}%u", 4 * below(KEYS / 4), 4 * below(KEYS / 4));
    run("COPY %s %s DB %u REPLACE", any_key(), any_key(), below(DATABASES));
    run("MOVE %s %u", any_key(), below(DATABASES));
    restore_key();
}

/* After a swap, the definitions are adopted again or not. */
static void change_databases(void) {
    static const char *const commands[] = {"FLUSHALL",   "FLUSHDB",    "SWAPDB 0 1",
                                           "SWAPDB 0 1", "SWAPDB 1 0", "SWAPDB 1 1"};
    run("%s", commands[below(UNIT_COUNT(commands))]);
    adopt(any_store(), KINDS);
}

/* ---- the server's own work ---- */

/* Deletes a key or fields that have expired, as active expiry does. */
static void expire(void *context, uint32_t database, uint16_t slot, const struct entry *entry) {
    (void)context;
    (void)slot;
    struct call call = {.environment = &harness->environment,
                        .command = call_harness_row(harness, span_of_string("del")),
                        .database = database,
                        .now_ms = harness->now_ms};
    char name[KEY_BYTES];
    struct place place;
    memcpy(name, entry_key(entry).bytes, entry_key(entry).length);
    call_place(&call, span_of(name, entry_key(entry).length), &place);
    if (place.cell != NULL && entry_is_expiring_hash(place_entry(&place))) {
        call_expire_fields(&call, &place, SIZE_MAX);
    }
}

static void set_clock(int64_t now_ms) {
    harness->now_ms = now_ms;
    for (uint32_t i = 0; i < stores_count(); i++) {
        store_tick(store_at(i), now_ms);
    }
}

static void pass_time(void) {
    set_clock(harness->now_ms + below(100));
    if (below(3) == 0) {
        expiry_step(store_at(below(stores_count() / 2)), harness->now_ms, 200, expire, NULL);
    }
}

static void evict(void) {
    struct store *store = store_at(below(stores_count() / 2));
    struct eviction_victim victim;
    for (int i = 0; i < 5 && eviction_pick(store, &victim); i++) {
        harness->database = victim.database;
        run("DEL %.*s", (int)entry_key(victim.entry).length, entry_key(victim.entry).bytes);
    }
}

/* Moves objects of the first store, and leaves the sweep suspended. */
static void compact(void) {
    relocation.work_left = 1 + below(below(2) == 0 ? 300 : 30000);
    sweep_step(store_at(0), &relocation);
}

static void do_housekeeping(void) {
    struct store *store = any_store();
    int64_t work_left = 1 + below(below(2) == 0 ? 200 : 20000);
    use_waker(store);
    search_indexes_step(store, &work_left);
    store_bury_step(any_store(), 1 + below(500));
    if (below(3) == 0) {
        run_jobs();
    }
}

static void make_cold(void) {
    harness->database = 0;
    for (unsigned left = below(KEYS); fixture.space != NULL && left > 0; left--) {
        const char *key = any_key();
        const struct entry *entry = call_harness_entry(harness, key);
        if (entry != NULL && !entry_is_on_disk(entry)) {
            (left % 3 == 0 ? fixture_compress : fixture_spill)(&fixture, key);
        }
    }
}

/* Hides, drops or exchanges slots, as slot migrations and full syncs do. */
static void migrate(void) {
    const uint16_t slot = slot_of_key(span_of_string(any_key()));
    const unsigned kind = below(8);
    struct slot_set hidden = {{0}};
    for (unsigned left = kind < 2 ? 1 + below(8) : 0; left > 0; left--) {
        slot_set_add(&hidden, slot_of_key(span_of_string(any_key())));
    }
    if (kind == 0) {
        slot_set_add(&hidden, SLOT_ANCHOR);
    }
    for (uint32_t i = 0; i < stores_count(); i++) {
        struct store *store = store_at(i);
        if (kind < 4) {
            store_hide_slots(store, &hidden);
        } else if (store_owns(store, slot) && kind == 4) {
            store_flush_slot(store, harness->database, slot);
        } else if (store_owns(store, slot) && kind < 7) {
            store_swap_slot(store, 0, 1, slot);
        } else if (store_owns(store, slot)) {
            store_swap_slot(store, 1, store_incoming(store, 0), slot);
            store_take_incoming(store, slot);
        }
    }
}

static void change_sharding(void) {
    struct database_set sharded;
    database_set_fill(&sharded, 1 + below(2));
    keyspace_spread(harness->keyspace, &sharded);
    keyspace_spread(harness->twin, &sharded);
    harness->keyspace->is_in_cluster = harness->twin->is_in_cluster = false;
}

/* Copies a small hash to the other database as a record of a slot snapshot. */
static void load_image(void) {
    const struct span key = span_of_string(any_key());
    const uint16_t slot = slot_of_key(key);
    struct store *source = keyspace_store(harness->twin, slot);
    const uint64_t hash = store_hash(source, key);
    const struct table_cell *cell = store_find(source, harness->database, slot, hash, key);
    if (cell == NULL || entry_kind_is_large(entry_kind(table_cell_element(*cell))) ||
        store_find(source, 1 - harness->database, slot, hash, key) != NULL) {
        return;
    }
    struct image_chunk *chunk = image_chunk_new_sized(LINE_BYTES);
    struct buffer content = BUFFER_EMPTY;
    image_write_slot(chunk, slot, 1 - harness->database);
    image_write_entry(chunk, table_cell_element(*cell), source);
    image_chunk_join(chunk, &content);
    struct image_reader reader;
    struct image_record record = {0};
    image_reader_init(&reader, buffer_span(&content));
    CHECK(image_read(&reader, &record) == IMAGE_DONE);
    CHECK(image_load(source, &record) == IMAGE_DONE);
    CHECK(image_load(keyspace_store(harness->keyspace, slot), &record) == IMAGE_DONE);
    buffer_free(&content);
    image_chunk_free(chunk);
}

/* Drops the indexes of a store, and creates them again. */
static void recreate(void) {
    struct store *store = any_store();
    adopt(store, below(KINDS));
    adopt(store, KINDS);
}

/* ---- checks ---- */

static bool has_row(const struct store *store, unsigned kind, unsigned key) {
    return documents[key].exists && documents[key].is_json == (kind == OF_JSON) &&
           store_owns(store, slot_of_key(span_of_string(keys[key])));
}

static bool is_expected(const struct store *store, unsigned kind, unsigned key) {
    return has_row(store, kind, key) && documents[key].is_suitable &&
           model_matches(&model, &documents[key]);
}

static unsigned key_of_row(const struct search_index *index, uint32_t row) {
    const struct span key = search_row_key(index, row);
    unsigned number = 0;
    for (size_t i = 0; i < key.length; i++) {
        number = key.bytes[i] >= '0' && key.bytes[i] <= '9'
                     ? 10 * number + (unsigned)(key.bytes[i] - '0')
                     : 0;
    }
    CHECK(number < KEYS && span_equal(key, span_of_string(keys[number])));
    return number;
}

static void read_documents(void) {
    for (unsigned key = 0; key < KEYS; key++) {
        model_read(harness, keys[key], &documents[key]);
    }
}

static void check_row(const struct search_index *index, unsigned kind, uint32_t row,
                      const struct model_document *document) {
    const struct model_field *numbers = &document->fields[FIELD_NUMBER];
    const struct model_field *tags = &document->fields[FIELD_TAG];
    double number;
    struct span text;
    CHECK(search_row_number(index, row, FIELD_NUMBER, &number) == (numbers->count > 0));
    CHECK(numbers->count == 0 || number == strtod(numbers->values[0], NULL));
    if (kind == OF_HASHES) {
        CHECK(search_row_sort_text(index, row, FIELD_TAG, &text) == (tags->count > 0));
        CHECK(tags->count == 0 || span_starts_with(text, span_of_string(tags->values[0])));
    }
    struct vector_probe *probe =
        vector_probe_new(&definitions[kind]->fields[FIELD_VECTOR].vector, (float[]){1, 1}, false);
    struct vector_candidate candidate;
    CHECK(vector_probe_scan(probe, search_index_vectors(index, FIELD_VECTOR), &row, 1, INFINITY,
                            &candidate) == (document->fields[FIELD_VECTOR].count > 0));
    vector_probe_free(probe);
    CHECK(span_equal(entry_key(search_row_entry(index, row)), search_row_key(index, row)));
}

static void check_rows(struct store *store, unsigned kind) {
    const struct search_index *index = settled(store, kind);
    uint64_t counts[2] = {0};
    for (unsigned key = 0; key < KEYS; key++) {
        uint32_t row;
        const bool is_found = search_index_find_row(index, span_of_string(keys[key]), &row);
        CHECK(is_found == (has_row(store, kind, key) && documents[key].is_suitable));
        counts[is_found] += has_row(store, kind, key);
        if (is_found) {
            check_row(index, kind, row, &documents[key]);
        }
    }
    const struct index_statistics statistics = statistics_of(index);
    CHECK(statistics.documents == counts[1] && statistics.failures == counts[0]);
    CHECK(statistics.keys_to_scan == 0);
}

static bool hides_nothing(void *context, struct span key) {
    (void)context;
    (void)key;
    return false;
}

/* Adds the counts of an index in steps. */
static void count_terms(struct matcher *matcher, const struct search_index *index,
                        uint64_t *counts) {
    matcher_attach(matcher, index);
    for (uint32_t cursor = 0; cursor != MATCHER_END;) {
        matcher_count(matcher, &cursor, counts, &(int64_t){1 + below(500)});
    }
}

/* Returns a matcher of the model's query, which often treats even short lists as long ones. */
static struct matcher *model_matcher(unsigned kind) {
    struct matcher *matcher = matcher_new(&model.query, definitions[kind]);
    if (below(3) != 0) {
        matcher->wide_weight_min = 1 + below(8);
        matcher->scores_by_triggers = below(2) == 0;
    }
    return matcher;
}

/* Compares the matches of a query with the model, and their scores with those of the rebuild. */
static void check_query(struct store *store, unsigned kind) {
    const struct search_index *indexes[2] = {settled(store, kind), settled(store, kind + KINDS)};
    struct matcher *matchers[2];
    uint64_t counts[2][3 * MODEL_NODES_MAX] = {{0}};
    model_draw_query(&model);
    for (int i = 0; i < 2; i++) {
        matchers[i] = i == 0 ? model_matcher(kind) : matcher_new(&model.query, definitions[kind]);
        matcher_hide(matchers[i], i == 0 ? NULL : hides_nothing, NULL);
        count_terms(matchers[i], indexes[i], counts[i]);
    }
    CHECK(memcmp(counts[0], counts[1], sizeof(counts[0])) == 0);
    for (unsigned key = 0; key < KEYS; key++) {
        uint32_t rows[2];
        if (search_index_find_row(indexes[0], span_of_string(keys[key]), &rows[0])) {
            CHECK(search_index_find_row(indexes[1], span_of_string(keys[key]), &rows[1]));
            const bool accepts = matcher_accepts(matchers[0], rows[0]);
            const enum search_scorer scorer = key % 2 == 0 ? SCORER_BM25 : SCORER_TFIDF;
            CHECK(accepts == model_matches(&model, &documents[key]));
            /* Neither triggers nor the map of terms may change a score. */
            matchers[0]->maps_terms = true;
            matchers[1]->maps_terms = false;
            for (uint32_t node = 0; node < model.query.nodes_count; node++) {
                matchers[1]->visits[node] = matchers[1]->nodes[node].has_scored_words;
            }
            CHECK(!accepts || matcher_score(matchers[0], rows[0], scorer, counts[0]) ==
                                  matcher_score(matchers[1], rows[1], scorer, counts[1]));
        }
    }
    matcher_free(matchers[0]);
    matcher_free(matchers[1]);
}

static void check_rebuild(struct store *store, unsigned kind) {
    adopt(store, DEFINITIONS);
    use_waker(store);
    const struct index_statistics kept = statistics_of(settled(store, kind));
    const struct index_statistics rebuilt = statistics_of(settled(store, kind + KINDS));
    CHECK(kept.documents == rebuilt.documents && kept.failures == rebuilt.failures);
    CHECK(kept.terms == rebuilt.terms && kept.records == rebuilt.records);
    for (int i = 0; i < 8; i++) {
        check_query(store, kind);
    }
    adopt(store, KINDS);
}

/* Writes to a few keys between the steps of a walk, and notes those that no longer match. */
static void disturb(struct store *store, unsigned kind, bool *always_matched) {
    for (unsigned left = below(6); left > 0; left--) {
        const unsigned key = below(KEYS);
        if (below(3) == 0) {
            run("DEL %s", keys[key]);
        }
        write_key(keys[key]);
        model_read(harness, keys[key], &documents[key]);
        always_matched[key] &= is_expected(store, kind, key);
    }
    if (below(8) == 0) {
        compact();
    }
    if (below(2) == 0) {
        search_indexes_step(store, &(int64_t){1 + below(500)});
    }
}

/* Each row that a walk returns matches. No key is returned twice, and one that matches
 * throughout is returned. */
static void check_walk(struct store *store, unsigned kind, bool is_disturbed) {
    bool always_matched[KEYS];
    unsigned returned[KEYS] = {0};
    model_draw_query(&model);
    for (unsigned key = 0; key < KEYS; key++) {
        always_matched[key] = is_expected(store, kind, key);
    }
    struct matcher *matcher = model_matcher(kind);
    const unsigned work_max = below(3) == 0 ? 5000 : 60;
    for (uint32_t cursor = 0; cursor != MATCHER_END;) {
        const struct search_index *index = settled(store, kind);
        uint32_t rows[ROWS_MAX];
        unsigned found[ROWS_MAX];
        const uint32_t first = cursor;
        matcher_attach(matcher, index);
        const size_t count = matcher_next(matcher, &cursor, rows, 1 + below(ROWS_MAX),
                                          &(int64_t){1 + below(work_max)});
        for (size_t i = 0; i < count; i++) {
            CHECK(rows[i] >= first && rows[i] < cursor && (i == 0 || rows[i] > rows[i - 1]));
            CHECK(is_expected(store, kind, key_of_row(index, rows[i])));
            found[i] = key_of_row(index, rows[i]);
            CHECK(returned[found[i]]++ == 0);
        }
        matches_count += count;
        if (is_disturbed) {
            disturb(store, kind, always_matched);
            matcher_attach(matcher, settled(store, kind));
            for (size_t i = 0; i < count; i++) {
                CHECK(matcher_still_accepts(matcher, rows[i])
                          ? key_of_row(index, rows[i]) == found[i] &&
                                is_expected(store, kind, found[i])
                          : !always_matched[found[i]]);
            }
        }
    }
    for (unsigned key = 0; key < KEYS; key++) {
        CHECK(!always_matched[key] || returned[key] == 1);
    }
    matcher_free(matcher);
}

static void check(void) {
    read_documents();
    for (int i = 0; i < 2; i++) {
        struct store *store = any_store();
        const unsigned kind = below(3) == 0 ? OF_JSON : OF_HASHES;
        check_rows(store, kind);
        if (below(3) == 0) {
            check_rebuild(store, kind);
        }
        for (int j = 0; j < 4; j++) {
            check_walk(store, kind, j == 3);
        }
    }
}

/* Keys that have expired, but are not deleted, are valid again. */
static void set_clock_back(void) {
    set_clock(harness->now_ms + 5000);
    for (uint32_t i = 0; i < stores_count(); i++) {
        settled(store_at(i), OF_HASHES);
    }
    set_clock(harness->now_ms - 5000);
    check();
}

/* ---- the property ---- */

static void act(void) {
    static const struct {
        void (*action)(void);
        unsigned per_mille;
    } actions[] = {
        {write_keys, 380},   {write_many, 20}, {move_keys, 80},       {change_databases, 10},
        {pass_time, 100},    {evict, 20},      {compact, 60},         {do_housekeeping, 140},
        {make_cold, 30},     {migrate, 40},    {change_sharding, 10}, {load_image, 50},
        {set_clock_back, 3}, {recreate, 7},    {check, 50},
    };
    size_t i = 0;
    for (unsigned left = below(1000); left >= actions[i].per_mille; i++) {
        left -= actions[i].per_mille;
    }
    harness->database = below(5) == 0;
    actions[i].action();
}

/* One store has tiered storage and compression. More stores have neither. */
static void open_world(uint32_t stores) {
    random_seed(&dice, seed);
    fixture.space = NULL;
    if (stores == 1) {
        fixture_open(&fixture);
        fixture.space->plan.submit = defer_job;
        compression_attach(fixture.store);
    } else {
        static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};
        call_harness_open(harness, families, stores);
    }
    harness->options.maxmemory_policy = MAXMEMORY_ALLKEYS_RANDOM;
    harness->options.hash_max_listpack_value = seed % 4 < 2 ? 64 : 200;
    for (unsigned i = 0; i < KEYS; i++) {
        static const char *const prefixes[] = {"d:{a}", "d:", "d:{b}", "d:"};
        snprintf(keys[i], KEY_BYTES, "%s%u", i % 16 == 15 ? "o:" : prefixes[i % 4], i);
    }
    for (unsigned i = 0; i < DEFINITIONS; i++) {
        const char name[] = {(char)('a' + i), 0};
        definitions[i] =
            define(name, i % KINDS == OF_HASHES ? MODEL_HASH_SOURCE : MODEL_JSON_SOURCE);
    }
    set_clock(harness->now_ms);
    for (uint32_t i = 0; i < stores_count(); i++) {
        adopt(store_at(i), KINDS);
    }
    model = (struct model_query){.analyzer = analyzer_new(), .dice = &dice};
    relocation_init(&relocation, &store_at(0)->heap);
    relocation.scope = RELOCATE_ALL;
}

/* Dropping the indexes must free exactly the memory that they report. Freeing a store asserts that
 * its heap is empty. */
static void close_world(void) {
    for (uint32_t i = 0; i < stores_count(); i++) {
        struct store *store = store_at(i);
        struct index_statistics statistics = {0};
        store_bury_step(store, SIZE_MAX);
        search_indexes_count(store, &statistics);
        const size_t used_bytes = store->heap.used_bytes;
        adopt(store, 0);
        store_bury_step(store, SIZE_MAX);
        CHECK(store->indexes == NULL && store->heap.used_bytes == used_bytes - statistics.bytes);
    }
    run_jobs();
    for (unsigned i = 0; i < DEFINITIONS; i++) {
        CHECK(atomic_load(&definitions[i]->references) == 1);
        index_definition_release(definitions[i]);
    }
    analyzer_free(model.analyzer);
    relocation_free(&relocation);
    if (fixture.space != NULL) {
        fixture_close(&fixture);
    } else {
        call_harness_close(harness);
    }
}

START_TEST(an_index_equals_a_rebuild_and_the_model) {
    const char *only = getenv("TARN_TEST_SEED");
    const uint64_t first = only == NULL ? 1 : strtoull(only, NULL, 10);
    for (seed = first; seed < first + (only == NULL ? SEEDS : 1); seed++) {
        matches_count = 0;
        open_world(seed % 3 == 2 ? 3 : 1);
        for (int i = 0; i < ACTIONS; i++) {
            act();
        }
        close_world();
        CHECK(matches_count >= 100);
    }
}
END_TEST

/* ---- upkeep ---- */

START_TEST(writers_pay_for_indexing_and_deletions_free_rows_at_once) {
    open_world(1);
    const struct search_index *index = search_index_find(fixture.store, 0, definitions[0]->name);
    for (unsigned i = 0; i < 200; i++) {
        run("HSET d:%u g tag%u t word n %u", i, i, i);
    }
    ck_assert_uint_eq(statistics_of(index).documents, 200 - INDEX_MARKS_MAX);
    const uint64_t bytes = statistics_of(index).bytes;
    for (unsigned i = 0; i < 200; i++) {
        run("DEL d:%u", i);
    }
    const struct search_index *unused = search_index_find(fixture.store, 1, definitions[0]->name);
    ck_assert_uint_gt(bytes, statistics_of(unused).bytes + 200 * 50);
    ck_assert_uint_eq(statistics_of(index).bytes, statistics_of(unused).bytes);
    /* Nothing deletes these keys when they expire. */
    for (unsigned i = 0; i < 200; i++) {
        run("HSET d:%u n %u", i, i);
        run("PEXPIRE d:%u 10", i);
        set_clock(harness->now_ms + 1);
    }
    ck_assert_uint_le(statistics_of(index).documents, 10);
    close_world();
}
END_TEST

/* A search is always open, and housekeeping has no time to free a row. */
START_TEST(rows_of_deleted_keys_do_not_accumulate_under_churn) {
    enum { LIVE = 100, REPLACED = 20 };
    open_world(1);
    struct search_index *index = search_index_find(fixture.store, 0, definitions[0]->name);
    for (unsigned i = 0; i < 50 * REPLACED; i++) {
        run("HSET d:%u n 1", LIVE + i);
        run("DEL d:%u", i);
        if (i % REPLACED == 0) {
            settled(fixture.store, OF_HASHES);
            search_indexes_step(fixture.store, &(int64_t){0});
        }
        ck_assert_uint_le(index->rows.count, LIVE + REPLACED + 1);
    }
    /* A script's temporary keys reserve nothing. */
    for (unsigned i = 0; i < 500; i++) {
        run("HSET d:temporary%u n 1", i);
        run("DEL d:temporary%u", i);
    }
    ck_assert_uint_le(index->rows.count, LIVE + REPLACED);
    search_indexes_step(fixture.store, &(int64_t){100000});
    ck_assert_uint_eq(index->rows.count, LIVE);
    close_world();
}
END_TEST

/* Returns the work until housekeeping has nothing left to do. */
static int64_t housekeeping_work(void) {
    int64_t work = 0;
    for (bool has_work = true; has_work;) {
        int64_t work_left = 10000;
        has_work = search_indexes_step(fixture.store, &work_left);
        work += 10000 - work_left;
    }
    return work;
}

/* Indexes are created while the scan for earlier ones is under way. */
START_TEST(many_indexes_share_their_scans_and_cost_nothing_while_idle) {
    enum { TENANTS = 200, EACH = 10, KEY_WORK_MAX = 400 };
    open_world(1);
    struct index_wanted wanted[TENANTS];
    adopt(fixture.store, 0);
    for (unsigned i = 0; i < TENANTS * EACH; i++) {
        run("HSET t:%u:{%u}%u n 1", i % TENANTS, i % 7, i);
    }
    for (unsigned i = 0; i < TENANTS; i++) {
        char texts[2][LINE_BYTES];
        snprintf(texts[0], LINE_BYTES, "i%03u", i);
        snprintf(texts[1], LINE_BYTES, "PREFIX 1 t:%u: SCHEMA n NUMERIC", i);
        wanted[i] = (struct index_wanted){.definition = define(texts[0], texts[1])};
        search_indexes_adopt(fixture.store, wanted, i + 1);
        search_indexes_step(fixture.store, &(int64_t){200});
    }
    for (int round = 0; round < 2; round++) {
        ck_assert_int_lt(housekeeping_work(), TENANTS * EACH * KEY_WORK_MAX);
        ck_assert_int_eq(housekeeping_work(), 0);
        for (unsigned i = 0; i < TENANTS; i++) {
            const struct index_statistics statistics =
                statistics_of(search_index_find(fixture.store, 0, wanted[i].definition->name));
            ck_assert(statistics.documents == EACH && statistics.keys_to_scan == 0);
        }
        run("SET session 1");
        run("HSET t:7:{0}7 n 2");
        ck_assert_int_lt(housekeeping_work(), KEY_WORK_MAX);
        /* As in a full sync, each slot is replaced. */
        for (uint16_t slot = 0; round == 0 && slot < SLOTS; slot++) {
            if (store_next_slot(fixture.store, 0, slot) == slot) {
                store_swap_slot(fixture.store, 0, 0, slot);
            }
        }
    }
    for (unsigned i = 0; i < TENANTS; i++) {
        index_definition_release(wanted[i].definition);
    }
    close_world();
}
END_TEST

static const char *any_letters(char *text, unsigned length) {
    for (unsigned i = 0; i < length; i++) {
        text[i] = (char)('a' + below(2));
    }
    text[length] = 0;
    return text;
}

static bool covers(const struct index_definition *definition, struct span key) {
    for (uint32_t i = 0; i < definition->prefixes_count; i++) {
        if (span_starts_with(key, definition->prefixes[i])) {
            return true;
        }
    }
    return false;
}

START_TEST(the_prefix_map_finds_each_covering_index_once) {
    enum { COUNT = 12 };
    random_seed(&dice, 1);
    for (int round = 0; round < 50; round++) {
        struct search_index *indexes[COUNT];
        struct prefix_map map = {};
        for (unsigned i = 0; i < COUNT; i++) {
            char texts[3][LINE_BYTES / 4], source[LINE_BYTES];
            snprintf(source, sizeof(source), "PREFIX 2 %s %s SCHEMA n NUMERIC",
                     any_letters(texts[0], below(6)), any_letters(texts[1], 1 + below(5)));
            indexes[i] = memory_alloc_zeroed(sizeof(struct search_index));
            indexes[i]->definition = define("i", source);
            prefix_map_add(&map, indexes[i], indexes[i]->definition);
        }
        prefix_map_finish(&map);
        for (unsigned i = 0; i < 40 * COUNT; i++) {
            char text[KEY_BYTES];
            const struct span key = span_of_string(any_letters(text, below(7)));
            int found = 0;
            for (const struct prefix_entry *at = prefix_map_find(&map, key); at != nullptr;
                 at = at->next) {
                found += at->index == indexes[i % COUNT];
            }
            ck_assert(found == covers(indexes[i % COUNT]->definition, key));
        }
        prefix_map_clear(&map);
        for (unsigned i = 0; i < COUNT; i++) {
            index_definition_release(indexes[i]->definition);
            memory_free(indexes[i]);
        }
    }
}
END_TEST

/* ---- JSON edits ---- */

/* Indexes the key d:1 by one path, and returns the index. */
static struct search_index *index_by_path(const char *path) {
    char source[LINE_BYTES];
    snprintf(source, sizeof(source), "ON JSON SCHEMA %s AS n NUMERIC", path);
    struct index_definition *definition = define("j", source);
    search_indexes_adopt(fixture.store, &(struct index_wanted){.definition = definition}, 1);
    index_definition_release(definition);
    housekeeping_work();
    return search_index_find(fixture.store, 0, span_of_string("j"));
}

/* Runs a JSON command on d:1. An apostrophe stands for a quotation mark. */
static void edit(const char *command, const char *path, const char *value) {
    char text[LINE_BYTES];
    snprintf(text, sizeof(text), "%s", value);
    for (char *at = text; (at = strchr(at, '\'')) != nullptr;) {
        *at = '"';
    }
    struct span args[] = {span_of_string(command), SPAN_LITERAL("d:1"), span_of_string(path),
                          SPAN_LITERAL("0"), span_of_string(text)};
    const bool has_position = strcmp(command, "JSON.ARRINSERT") == 0;
    args[3] = has_position ? args[3] : args[4];
    call_harness_run(harness, args, 3U + has_position + (value[0] != 0));
}

static bool has_marks(const struct search_index *index) {
    return pair_set_count(&index->queues[ROWS_MARKED]) > 0;
}

START_TEST(an_edit_beside_the_indexed_paths_reads_no_document) {
    static const char *const rows[][4] = {
        {"$.a.n", "JSON.NUMINCRBY", "$.views", "1"},
        {"$.a.n", "JSON.SET", "$.a.new", "{'n':[1]}"},
        {"$.a.n", "JSON.DEL", "$.a.x", ""},
        {"$.a.n", "JSON.ARRAPPEND", "$.list", "1"},
        {"$.a.n", "JSON.ARRPOP", "$.list", ""},
        {"$.a.n", "JSON.MERGE", "$", "{'views':null,'a':{'x':3}}"},
        {"$.list[0].n", "JSON.SET", "$.list[1].n", "5"},
        {"$.list[*].n", "JSON.SET", "$.list[1].x", "[]"},
        {"$.list[?(@.n>1)].n", "JSON.NUMINCRBY", "$.list[1].x", "1"},
        {"$..n", "JSON.NUMINCRBY", "$..x", "1"},
    };
    open_world(1);
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        edit("JSON.SET", "$", "{'views':0,'a':{'n':1,'x':1},'list':[{'n':1},{'n':2,'x':1}]}");
        const struct search_index *index = index_by_path(rows[i][0]);
        const uint64_t version = search_row_version(index, 0);
        edit(rows[i][1], rows[i][2], rows[i][3]);
        ck_assert_msg(search_row_version(index, 0) != version && !has_marks(index), "row %zu", i);
    }
    close_world();
}
END_TEST

#define ANY_OF(array) (array)[below(UNIT_COUNT(array))]

static const char *any_path(char *path, const char *const *steps, unsigned count, unsigned depth) {
    snprintf(path, LINE_BYTES, "$");
    for (; depth > 0; depth--) {
        snprintf(path + strlen(path), LINE_BYTES - strlen(path), "%s", steps[below(count)]);
    }
    return path;
}

START_TEST(an_edit_that_changes_the_matches_of_a_path_marks_its_row) {
    static const char *const steps[] = {
        ".a",           ".b",   ".a",  ".b",    "[0]",       "[1]",        "[-1]",
        ".*",           "[1:]", "..a", "[1,0]", "['b','a']", "[?(@.a>1)]", "[?(@.b||@[0]==2)]",
        "[?(@.a==$.b)]"};
    static const char *const values[] = {"1",
                                         "2",
                                         "null",
                                         "{}",
                                         "[]",
                                         "{'a':3}",
                                         "{'b':{'a':null}}",
                                         "{'a':{'b':{'c':1}}}",
                                         "[2,{'a':2,'b':5}]",
                                         "{'a':[{'a':1},[2,3]],'b':{'a':2,'b':[4,{'a':6}]}}"};
    static const char *const commands[] = {"JSON.SET",   "JSON.SET",       "JSON.MERGE",
                                           "JSON.MERGE", "JSON.ARRAPPEND", "JSON.ARRINSERT",
                                           "JSON.DEL"};
    seed = 1;
    open_world(1);
    unsigned changes = 0;
    for (int i = 0; i < 300; i++) {
        char indexed[LINE_BYTES], edited[LINE_BYTES], before[4 * LINE_BYTES];
        const struct search_index *index =
            index_by_path(any_path(indexed, steps, UNIT_COUNT(steps), 1 + below(3)));
        for (int j = 0; j < 20; j++) {
            edit("JSON.SET", "$", values[UNIT_COUNT(values) - 1]);
            housekeeping_work();
            const struct span get[] = {SPAN_LITERAL("JSON.GET"), SPAN_LITERAL("d:1"),
                                       span_of_string(indexed)};
            snprintf(before, sizeof(before), "%s", call_harness_run(harness, get, 3));
            const char *command = ANY_OF(commands);
            const char *value = strcmp(command, "JSON.DEL") == 0 ? "" : ANY_OF(values);
            edit(command, any_path(edited, steps, 6, (value[0] == 0) + below(4)), value);
            const bool has_changed = strcmp(before, call_harness_run(harness, get, 3)) != 0;
            changes += has_changed;
            if (has_changed && !has_marks(index) && index->rows.count > 0) {
                ck_abort_msg("%s %s %s changes %s", command, edited, value, indexed);
            }
        }
    }
    ck_assert_uint_gt(changes, 250);
    close_world();
}
END_TEST

START_TEST(values_on_disk_are_fetched_without_blocking_or_warming) {
    open_world(1);
    adopt(fixture.store, 0);
    for (unsigned i = 0; i < 600; i++) {
        char key[KEY_BYTES];
        snprintf(key, sizeof(key), "d:%u", i);
        write_hash(key);
        ck_assert(fixture_spill(&fixture, key));
    }
    adopt(fixture.store, KINDS);
    use_waker(fixture.store);
    const struct search_index *index = search_index_find(fixture.store, 0, definitions[0]->name);
    unsigned fetches = 0;
    for (; statistics_of(index).keys_to_scan > 0; run_jobs()) {
        while (search_indexes_step(fixture.store, &(int64_t){1000})) {
        }
        fetches += (unsigned)jobs_count;
    }
    ck_assert_uint_eq(statistics_of(index).documents, 600);
    ck_assert_uint_eq(fetches, 3);

    run("PEXPIRE d:1 10");
    ck_assert(!search_indexes_step(fixture.store, &(int64_t){1000}));
    ck_assert_uint_eq(statistics_of(index).documents, 600);
    set_clock(harness->now_ms + 10);
    ck_assert(!search_indexes_step(fixture.store, &(int64_t){1000}));
    ck_assert_uint_eq(statistics_of(index).documents, 599);
    ck_assert_uint_eq(jobs_count, 0);
    ck_assert_uint_eq(cold_figure(&fixture.space->figures.blocking_reads), 0);
    ck_assert_uint_eq(cold_figure(&fixture.space->figures.keys), 600);
    close_world();
}
END_TEST

START_TEST(a_value_that_is_replaced_during_its_fetch_is_fetched_again) {
    open_world(1);
    use_waker(fixture.store);
    struct search_index *index = search_index_find(fixture.store, 0, definitions[0]->name);
    for (unsigned number = 1; number <= 2; number++) {
        run("HSET d:1 n %u x %0150u", number, 0U);
        ck_assert(fixture_spill(&fixture, "d:1"));
        ck_assert(!search_index_settle(index, harness->now_ms, &(int64_t){1000}));
    }
    uint32_t row;
    double number;
    ck_assert(
        search_index_find_row(settled(fixture.store, OF_HASHES), span_of_string("d:1"), &row));
    ck_assert(search_row_number(index, row, FIELD_NUMBER, &number) && number == 2);
    close_world();
}
END_TEST

START_TEST(an_index_follows_its_keys_into_a_hidden_database) {
    open_world(1);
    struct database_set sharded;
    struct slot_set hidden = {{0}};
    database_set_fill(&sharded, 1);
    slot_set_add(&hidden, SLOT_ANCHOR);
    run("HSET d:1 n 1");
    const uint64_t serial = search_index_serial(settled(fixture.store, OF_HASHES));
    fixture.store->sharded = &sharded;
    store_hide_slots(fixture.store, &hidden);
    run("SWAPDB 0 1");
    adopt(fixture.store, KINDS);
    harness->database = 1;
    ck_assert_uint_eq(search_index_serial(settled(fixture.store, OF_HASHES)), serial);
    ck_assert_uint_eq(statistics_of(settled(fixture.store, OF_HASHES)).documents, 0);
    close_world();
}
END_TEST

START_TEST(showing_a_slot_reads_no_document) {
    open_world(1);
    struct slot_set hidden = {{0}};
    slot_set_add(&hidden, slot_of_key(span_of_string("a")));
    store_hide_slots(fixture.store, &hidden);
    for (unsigned i = 0; i < 1000; i++) {
        run("HSET d:{a}%u g tag%u t \"some words\"", i, i);
    }
    struct search_index *index = settled(fixture.store, OF_HASHES);
    ck_assert_uint_eq(statistics_of(index).documents, 0);
    store_hide_slots(fixture.store, &(struct slot_set){{0}});
    ck_assert(search_index_settle(index, harness->now_ms, &(int64_t){10 * 1000}));
    ck_assert_uint_eq(statistics_of(index).documents, 1000);
    close_world();
}
END_TEST

START_TEST(a_slot_is_charged_about_the_memory_of_its_rows) {
    open_world(1);
    struct store *twin = store_at(1);
    const uint16_t slot = slot_of_key(span_of_string("a"));
    adopt(twin, 0);
    for (unsigned i = 0; i < 2000; i++) {
        run("HSET d:{a}%u g all,tag%u n %u t \"some words w%u\"", i, i, i, i % 50);
    }
    const uint64_t plain_bytes = store_slot_bytes(twin, slot);
    adopt(twin, KINDS);
    const double index_bytes = (double)statistics_of(settled(twin, OF_HASHES)).bytes;
    ck_assert_double_eq_tol((double)(store_slot_bytes(twin, slot) - plain_bytes) / index_bytes, 1,
                            0.15);
    adopt(twin, 0);
    store_bury_step(twin, SIZE_MAX);
    ck_assert_uint_eq(store_slot_bytes(twin, slot), plain_bytes);
    close_world();
}
END_TEST

/* ---- work and scores ---- */

static struct query *parse(struct span text) {
    struct buffer error = BUFFER_EMPTY;
    struct query *query = query_parse(&(struct query_source){.text = text, .dialect = 2},
                                      definitions[OF_HASHES], model.analyzer, &error);
    ck_assert_msg(query != NULL, "%.*s", (int)error.length, error.bytes);
    return query;
}

struct walk_totals {
    size_t rows;
    int64_t work;
};

/* Walks the first store in steps, none of which may exceed its work by much, except for the one
 * that finds the triggers. */
static struct walk_totals walk(struct span text) {
    enum { STEP_WORK = 2000 };
    struct query *query = parse(text);
    struct matcher *matcher = matcher_new(query, definitions[OF_HASHES]);
    struct walk_totals totals = {0};
    for (uint32_t cursor = 0; cursor != MATCHER_END;) {
        uint32_t rows[1024];
        int64_t work_left = STEP_WORK;
        const bool had_triggers = matcher->triggers != nullptr;
        matcher_attach(matcher, settled(store_at(0), OF_HASHES));
        totals.rows += matcher_next(matcher, &cursor, rows, UNIT_COUNT(rows), &work_left);
        totals.work += STEP_WORK - work_left;
        CHECK(work_left > -STEP_WORK || (!had_triggers && matcher->triggers != nullptr));
    }
    matcher_free(matcher);
    query_free(query);
    return totals;
}

START_TEST(selective_queries_are_cheap_and_wide_ones_are_complete) {
    enum { ROWS = 10000 };
    open_world(1);
    struct buffer alternatives = BUFFER_EMPTY;
    buffer_append_string(&alternatives, "@g:{none");
    for (unsigned i = 0; i < ROWS; i++) {
        run("HSET d:%u g all,tag%u n %u t \"every w%ux\"", i, i, i, i);
        buffer_format(&alternatives, "|tag%u", 2 * i);
    }
    buffer_append_byte(&alternatives, '}');
    static const char *const selective[] = {"@g:{all} @n:[17 17]", "@n:[0 inf] @g:{tag17} every",
                                            "@t:w* @g:{tag17} -@t:*0x", "\"every w17x\"", "w9999*"};
    for (size_t i = 0; i < UNIT_COUNT(selective); i++) {
        const struct walk_totals totals = walk(span_of_string(selective[i]));
        ck_assert_uint_eq(totals.rows, 1);
        ck_assert_int_lt(totals.work, 500);
    }
    ck_assert_uint_eq(walk(span_of_string("@g:{ta*}")).rows, ROWS);
    ck_assert_uint_eq(walk(span_of_string("*7x")).rows, ROWS / 10);
    ck_assert_uint_eq(walk(span_of_string("@g:{all} -@n:[1 inf]")).rows, 1);
    const struct walk_totals totals = walk(buffer_span(&alternatives));
    ck_assert_uint_eq(totals.rows, ROWS / 2);
    ck_assert_int_lt(totals.work, 50 * ROWS);
    buffer_free(&alternatives);
    close_world();
}
END_TEST

/* Returns the work of counting for a restricted user, and of scoring all rows that match. */
static int64_t scoring_work(struct span text) {
    struct query *query = parse(text);
    struct matcher *matcher = matcher_new(query, definitions[OF_HASHES]);
    uint64_t *counts = memory_alloc_zeroed((matcher_counts_length(matcher) + 1) * sizeof(*counts));
    int64_t work_left = SEARCH_WORK_UNLIMITED;
    matcher_attach(matcher, settled(store_at(0), OF_HASHES));
    matcher_hide(matcher, hides_nothing, nullptr);
    matcher_count(matcher, &(uint32_t){0}, counts, &work_left);
    for (uint32_t cursor = 0, row; cursor != MATCHER_END;) {
        if (matcher_next(matcher, &cursor, &row, 1, &(int64_t){SEARCH_WORK_UNLIMITED}) == 1) {
            work_left -= matcher_score_work(matcher, row);
            CHECK(matcher_score(matcher, row, SCORER_BM25, counts) >= 0);
        }
    }
    memory_free(counts);
    matcher_free(matcher);
    query_free(query);
    return SEARCH_WORK_UNLIMITED - work_left;
}

/* Each item of a list matches one even row. No posting list decides any of these queries. */
START_TEST(long_lists_cost_their_length_plus_the_rows) {
    enum { ROWS = 600, WORK_MAX = 250 * ROWS };
    static const char *const items[] = {
        "@g:{t#x}",      "@g:{t#x*}",           "@n:[# #]", "@t:w#x", "w#x*", "*w#x", "*w#x*",
        "\"every w#x\"", "(@g:{all} @n:[# #])",
    };
    static const struct {
        const char *front, *separator, *back;
        size_t rows;
    } shapes[] = {
        {"(", "|", "|(@g:{all} @n:[1 1]))", ROWS / 2 + 1},
        {"(every (", "|", "))|-@g:{all}", ROWS / 2},
        {"-(", "|", "|(@g:{all} @n:[1 1]))", ROWS / 2 - 1},
        {"(-", ") (-", ")", ROWS / 2},
    };
    open_world(1);
    for (unsigned i = 0; i < ROWS; i++) {
        run("HSET d:%u g all,t%ux n %u t \"every w%ux\"", i, i, i, i);
    }
    for (size_t i = 0; i < UNIT_COUNT(items) * UNIT_COUNT(shapes); i++) {
        const char *item = items[i / UNIT_COUNT(shapes)];
        auto shape = shapes[i % UNIT_COUNT(shapes)];
        struct buffer text = BUFFER_EMPTY;
        for (unsigned row = 0; row < ROWS; row += 2) {
            buffer_format(&text, "%s(", row == 0 ? shape.front : shape.separator);
            for (const char *at = item; *at != 0; at++) {
                *at == '#' ? buffer_format(&text, "%u", row) : buffer_append_byte(&text, *at);
            }
            buffer_append_byte(&text, ')');
        }
        buffer_append_string(&text, shape.back);
        const struct walk_totals totals = walk(buffer_span(&text));
        const int64_t scoring = scoring_work(buffer_span(&text));
        ck_assert_msg(totals.rows == shape.rows && totals.work < WORK_MAX && scoring < 2 * WORK_MAX,
                      "%.60s: %zu rows, work %lld and %lld", text.bytes, totals.rows,
                      (long long)totals.work, (long long)scoring);
        buffer_free(&text);
    }
    close_world();
}
END_TEST

/* Wherever the gathering is, some keys move from the lists that remain to those that are done. */
START_TEST(a_key_that_moves_between_alternatives_is_returned_once) {
    enum { ROWS = 300 };
    open_world(1);
    struct query *query = parse(span_of_string("@g:{t0|t1} | @n:[0 inf]"));
    for (unsigned moved_step = 1; moved_step < 16; moved_step++) {
        struct matcher *matcher = matcher_new(query, definitions[OF_HASHES]);
        size_t count = 0;
        for (uint32_t step = 0, cursor = 0; cursor != MATCHER_END; step++) {
            for (unsigned i = 0; (step == 0 || step == moved_step) && i < ROWS; i++) {
                const unsigned list = (i + (step != 0)) % 3;
                run("HSET d:%u g t%u n %d", i, list, list == 2 ? (int)i : -1);
            }
            uint32_t rows[ROWS];
            matcher_attach(matcher, settled(fixture.store, OF_HASHES));
            count += matcher_next(matcher, &cursor, rows, ROWS, &(int64_t){10});
        }
        ck_assert_uint_eq(count, ROWS);
        matcher_free(matcher);
    }
    query_free(query);
    close_world();
}
END_TEST

static bool is_key_e(void *context, struct span key) {
    (void)context;
    return span_equal(key, span_of_string("d:e"));
}

/* Returns the score of a key, with the counts of all stores. */
static double score_of(const char *text, const char *key, enum search_scorer scorer,
                       bool (*is_hidden)(void *context, struct span key)) {
    struct query *query = parse(span_of_string(text));
    struct matcher *matcher = matcher_new(query, definitions[OF_HASHES]);
    uint64_t counts[MODEL_NODES_MAX] = {0};
    matcher_hide(matcher, is_hidden, NULL);
    for (uint32_t i = 0; i < harness->keyspace->store_count; i++) {
        count_terms(matcher, settled(store_at(i), OF_HASHES), counts);
    }
    const struct search_index *index =
        settled(keyspace_store(harness->keyspace, slot_of_key(span_of_string(key))), OF_HASHES);
    uint32_t row;
    matcher_attach(matcher, index);
    ck_assert(search_index_find_row(index, span_of_string(key), &row));
    ck_assert(matcher_accepts(matcher, row));
    const double score = matcher_score(matcher, row, scorer, counts);
    matcher_free(matcher);
    query_free(query);
    return score;
}

/* The formula for one term. */
static double bm25(double documents_count, double having, double frequency, double length) {
    return log(1 + (documents_count - having + 0.5) / (having + 0.5)) * frequency * 2.2 /
           (frequency + 1.2 * (0.25 + 0.75 * length));
}

/* The TFIDF scores are those of RediSearch 2.10. The five documents have a weight of 17. */
START_TEST(scores_follow_their_formulas_with_any_number_of_stores) {
    for (uint32_t stores = 1; stores <= 4; stores += 3) {
        open_world(stores);
        run("HSET d:a t \"red fox\" g x");
        run("HSET d:b t \"red red red cat dog fox\"");
        run("HSET d:c t \"running dogs\" u red");
        run("HSET d:d t \"run the zoo red owl\"");
        run("HSET d:e t owl");
        const struct {
            const char *query;
            const char *key;
            double bm25;
            double tfidf;
        } cases[] = {
            {"red", "d:b", bm25(5, 4, 3, 6 / 3.4), 1},
            {"red", "d:c", bm25(5, 4, 2, 4 / 3.4), 1},
            {"red fox", "d:a", bm25(5, 4, 1, 2 / 3.4) + bm25(5, 2, 1, 2 / 3.4), 3},
            {"red|fox", "d:b", bm25(5, 4, 3, 6 / 3.4) + bm25(5, 2, 1, 6 / 3.4), 5.0 / 9},
            {"red|(fox owl)", "d:a", bm25(5, 4, 1, 2 / 3.4), 1},
            {"running", "d:c", 2 * bm25(5, 1, 1, 4 / 3.4), 2},
            {"running", "d:d", bm25(5, 1, 1, 4 / 3.4), 2},
            {"(fox owl)|(red fox)", "d:a", bm25(5, 4, 1, 2 / 3.4) + bm25(5, 2, 1, 2 / 3.4), 3},
            {"ant|bee|runs|elk", "d:c", bm25(5, 1, 1, 4 / 3.4), 1},
            {"ant|bee|runs|elk", "d:d", bm25(5, 1, 1, 4 / 3.4), 2},
            {"ant|bee|fox|elk", "d:a", bm25(5, 2, 1, 2 / 3.4), 2},
            {"do*", "d:b", bm25(5, 1, 1, 6 / 3.4), 2.0 / 3},
        };
        for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
            ck_assert_double_eq_tol(score_of(cases[i].query, cases[i].key, SCORER_BM25, NULL),
                                    cases[i].bm25, 1e-12);
            ck_assert_double_eq_tol(score_of(cases[i].query, cases[i].key, SCORER_TFIDF, NULL),
                                    cases[i].tfidf, 1e-12);
        }
        ck_assert_double_eq(score_of("@g:{x} -owl", "d:a", SCORER_BM25, NULL), 1);
        ck_assert_double_eq_tol(score_of("owl", "d:d", SCORER_BM25, is_key_e), bm25(4, 1, 1, 1),
                                1e-12);
        close_world();
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        an_index_equals_a_rebuild_and_the_model,
        writers_pay_for_indexing_and_deletions_free_rows_at_once,
        rows_of_deleted_keys_do_not_accumulate_under_churn,
        many_indexes_share_their_scans_and_cost_nothing_while_idle,
        the_prefix_map_finds_each_covering_index_once,
        an_edit_beside_the_indexed_paths_reads_no_document,
        an_edit_that_changes_the_matches_of_a_path_marks_its_row,
        values_on_disk_are_fetched_without_blocking_or_warming,
        a_value_that_is_replaced_during_its_fetch_is_fetched_again,
        an_index_follows_its_keys_into_a_hidden_database,
        showing_a_slot_reads_no_document,
        a_slot_is_charged_about_the_memory_of_its_rows,
        selective_queries_are_cheap_and_wide_ones_are_complete,
        long_lists_cost_their_length_plus_the_rows,
        a_key_that_moves_between_alternatives_is_returned_once,
        scores_follow_their_formulas_with_any_number_of_stores,
    };
    return unit_run(unit_suite("index", tests, UNIT_COUNT(tests)));
}
