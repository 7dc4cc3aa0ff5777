/* Record: every key of a fleet as clients read it, with a fingerprint of its value and its expiry.
 * Only ordinary commands are used, so a record shares no code with the undo.
 *
 * A fingerprint has the expiries of a hash's fields, and the groups, consumers and pending
 * entries of a stream. It leaves out fields that expire within RECORD_BRIEF_MS: they are gone
 * before any undo.
 */
#ifndef TARN_TESTS_INTEGRATION_UNDO_RECORD_H
#define TARN_TESTS_INTEGRATION_UNDO_RECORD_H

#include "tests/integration/undo_fleet.h"

#include "base/io/clock.h"

#define RECORD_NAME_BYTES 32
#define RECORD_NO_EXPIRY (-1)
#define RECORD_BRIEF_MS 300
/* The only fields that are given expiries. */
#define RECORD_BRIEF_FIELD "brief"
#define RECORD_LASTING_FIELD "lasting"

struct recorded {
    uint32_t database;
    char name[RECORD_NAME_BYTES];
    uint64_t value;
    int64_t expiry_ms;
};

struct record {
    struct recorded *keys; /* sorted */
    size_t count;
};

/* ---- fingerprints ---- */

static inline uint64_t print_mix(uint64_t print, uint64_t part) {
    print = (print ^ part) * UINT64_C(0x9e3779b97f4a7c15);
    return print ^ (print >> 29);
}

/* Whether the word names a figure of XINFO that may differ between equal streams. */
static inline bool names_local_figure(const redisReply *word) {
    return word->type == REDIS_REPLY_STRING &&
           (strncmp(word->str, "radix-tree-", 11) == 0 || strcmp(word->str, "seen-time") == 0 ||
            strcmp(word->str, "active-time") == 0);
}

/* Of a reply with all its elements, in their order. */
static inline uint64_t print_reply(const redisReply *reply) {
    uint64_t print = print_mix((uint64_t)reply->type, (uint64_t)reply->integer);
    for (size_t i = 0; i < reply->len; i += sizeof(uint64_t)) {
        uint64_t word = 0;
        memcpy(&word, reply->str + i,
               reply->len - i < sizeof(word) ? reply->len - i : sizeof(word));
        print = print_mix(print, word);
    }
    for (size_t i = 0; i < reply->elements; i++) {
        print = print_mix(print, print_reply(reply->element[i]));
        i += names_local_figure(reply->element[i]) ? 1 : 0;
    }
    return print_mix(print, reply->len);
}

static inline uint64_t print_set(const redisReply *members) {
    uint64_t print = 0;
    for (size_t i = 0; i < members->elements; i++) {
        print += print_reply(members->element[i]);
    }
    return print;
}

/* The replies of HGETALL, and of HPEXPIRETIME for the two fields that may expire. */
static inline uint64_t print_hash(const redisReply *pairs, const redisReply *expiries) {
    bool skips_brief = expiries->element[0]->integer != RECORD_NO_EXPIRY;
    uint64_t print = (uint64_t)expiries->element[1]->integer;
    for (size_t i = 0; i < pairs->elements; i += 2) {
        if (!skips_brief || strcmp(pairs->element[i]->str, RECORD_BRIEF_FIELD) != 0) {
            print += print_mix(print_reply(pairs->element[i]), print_reply(pairs->element[i + 1]));
        }
    }
    return print;
}

/* ---- reading ---- */

/* False: the server answered with an error. A key may have expired between two commands, and a
 * cluster on a slow machine may be down for a moment. */
static inline bool record_reply(redisContext *client, redisReply **reply) {
    ck_assert_msg(redisGetReply(client, (void **)reply) == REDIS_OK, "%s", client->errstr);
    return (*reply)->type != REDIS_REPLY_ERROR;
}

static const struct record_reading {
    const char *type;
    const char *commands[3];
} record_readings[] = {
    {"string", {"GET %s"}},
    {"list", {"LRANGE %s 0 -1"}},
    {"set", {"SMEMBERS %s"}},
    {"MBbloom--", {"DUMP %s"}},
    {"zset", {"ZRANGE %s 0 -1 WITHSCORES"}},
    {"hash",
     {"HGETALL %s", "HPEXPIRETIME %s FIELDS 2 " RECORD_BRIEF_FIELD " " RECORD_LASTING_FIELD}},
    {"stream", {"XINFO STREAM %s FULL COUNT 0"}},
    {"ReJSON-RL", {"JSON.GET %s"}},
    {"none", {NULL}},
};

static inline const struct record_reading *record_reading_of(const char *type) {
    size_t i = 0;
    while (i + 1 < UNIT_COUNT(record_readings) && strcmp(record_readings[i].type, type) != 0) {
        i++;
    }
    return &record_readings[i];
}

/* Reads the replies to the reading's commands. */
static inline bool record_value(redisContext *client, const struct record_reading *reading,
                                struct recorded *key) {
    redisReply *replies[UNIT_COUNT(reading->commands)] = {NULL};
    bool is_read = reading->commands[0] != NULL;
    size_t count = 0;
    for (; reading->commands[count] != NULL; count++) {
        is_read = record_reply(client, &replies[count]) && is_read;
    }
    key->value = (uint64_t)(reading - record_readings);
    if (is_read && strcmp(reading->type, "hash") == 0) {
        key->value = print_mix(key->value, print_hash(replies[0], replies[1]));
    } else if (is_read && strcmp(reading->type, "set") == 0) {
        key->value = print_mix(key->value, print_set(replies[0]));
    } else {
        for (size_t i = 0; i < count; i++) {
            key->value = print_mix(key->value, print_reply(replies[i]));
        }
    }
    for (size_t i = 0; i < count; i++) {
        freeReplyObject(replies[i]);
    }
    return is_read;
}

/* Fills in the keys, which have their names. Two pipelines do it. */
static inline bool record_values(redisContext *client, struct recorded *keys, size_t count) {
    const struct record_reading **readings = calloc(count + 1, sizeof(void *));
    redisReply *reply = NULL;
    bool is_read = true;
    for (size_t i = 0; i < count; i++) {
        redisAppendCommand(client, "TYPE %s", keys[i].name);
    }
    for (size_t i = 0; i < count; i++) {
        readings[i] = record_reading_of(record_reply(client, &reply) ? reply->str : "none");
        freeReplyObject(reply);
    }
    for (size_t i = 0; i < count; i++) {
        for (const char *const *command = readings[i]->commands; *command != NULL; command++) {
            redisAppendCommand(client, *command, keys[i].name);
        }
        redisAppendCommand(client, "PEXPIRETIME %s", keys[i].name);
    }
    for (size_t i = 0; i < count; i++) {
        is_read = record_value(client, readings[i], &keys[i]) && is_read;
        is_read = record_reply(client, &reply) && reply->integer >= RECORD_NO_EXPIRY && is_read;
        keys[i].expiry_ms = reply->integer;
        freeReplyObject(reply);
    }
    free((void *)readings);
    return is_read;
}

/* Appends the keys of one database of one primary. */
static inline bool record_database(struct record *record, redisContext *client, uint32_t database) {
    redisReply *names = NULL;
    freeReplyObject(redisCommand(client, "SELECT %u", database));
    redisAppendCommand(client, "KEYS *");
    bool is_read = record_reply(client, &names);
    size_t count = names->elements;
    void *grown = realloc(record->keys, (record->count + count + 1) * sizeof(record->keys[0]));
    ck_assert_ptr_nonnull(grown);
    record->keys = grown;
    struct recorded *keys = &record->keys[record->count];
    for (size_t i = 0; i < count; i++) {
        keys[i] = (struct recorded){.database = database};
        ck_assert_uint_lt(names->element[i]->len, RECORD_NAME_BYTES);
        memcpy(keys[i].name, names->element[i]->str, names->element[i]->len);
    }
    freeReplyObject(names);
    record->count += count;
    return record_values(client, keys, count) && is_read;
}

static inline int recorded_compare(const void *one, const void *other) {
    const struct recorded *a = one;
    const struct recorded *b = other;
    return a->database != b->database ? (a->database < b->database ? -1 : 1)
                                      : strcmp(a->name, b->name);
}

/* Nobody writes meanwhile. The caller frees `keys`. */
static inline struct record record_take(const struct fleet *fleet) {
    struct record record = {.keys = NULL};
    bool is_read = false;
    for (struct patience patience = PATIENCE; !is_read;) {
        record.count = 0;
        is_read = true;
        for (size_t shard = 0; shard < fleet->shards; shard++) {
            /* Downwards, so that the client ends in database 0. */
            for (uint32_t database = fleet->databases; database-- > 0;) {
                is_read = record_database(&record, fleet->clients[shard], database) && is_read;
            }
        }
        if (!is_read) {
            patience_wait(&patience, "the keys cannot be read");
        }
    }
    qsort(record.keys, record.count, sizeof(record.keys[0]), recorded_compare);
    return record;
}

/* The record's key of that name and database, or NULL. */
static inline const struct recorded *record_find(const struct record *record,
                                                 const struct recorded *key) {
    return bsearch(key, record->keys, record->count, sizeof(*key), recorded_compare);
}

/* NULL stands for a key that is not there. */
static inline bool recorded_equal(const struct recorded *one, const struct recorded *other) {
    if (one == NULL || other == NULL) {
        return one == other;
    }
    return one->value == other->value && one->expiry_ms == other->expiry_ms;
}

static inline bool recorded_lives_at(const struct recorded *key, int64_t time_ms) {
    return key != NULL && (key->expiry_ms == RECORD_NO_EXPIRY || key->expiry_ms > time_ms);
}

#endif
