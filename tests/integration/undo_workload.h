/* Workload: the writes of the undo checker. Random commands meet on a few keys of each type, and
 * BULK_KEYS small strings make changes large.
 *
 * A command may fail, for example on a key that a damage gave another type. Records tell what has
 * become of the keys.
 */
#ifndef TARN_TESTS_INTEGRATION_UNDO_WORKLOAD_H
#define TARN_TESTS_INTEGRATION_UNDO_WORKLOAD_H

#include "tests/integration/undo_record.h"

#include "base/buffer.h"

#define WORKLOAD_NOTE_KEYS 1000 /* a script that changes more keys leaves a note */
#define BULK_KEYS (WORKLOAD_NOTE_KEYS + 100)
#define WORKLOAD_TAGS 6
#define WORKLOAD_KEYS_OF_TAG 2 /* of each type */
#define WORKLOAD_MANY 300      /* elements: more than a pack takes */
#define WORKLOAD_LARGE_BYTES 100000
#define WORKLOAD_WORDS_MAX (2 * WORKLOAD_MANY + 16)
#define WORKLOAD_HOUR_MS INT64_C(3600000)

#define WORKLOAD_SCRIPT                                                                            \
    "redis.call('SET',KEYS[1],ARGV[1]);redis.call('DEL',KEYS[2]);"                                 \
    "redis.call('RPUSH',KEYS[2],ARGV[1],'last')"

/* Commands are separated by " ; ". Words of one letter are replaced:
 *
 *   K  a key of the row's type        V  a short value       F  a time in some hours
 *   O  another key of that type       L  a large value       B  a time that passes soon
 *   T  a list                         N  a small number      D  a database
 *   U  one of the bulk keys           M  many numbers        P  many pairs of numbers
 *
 * A hash has a field that stays beside its brief one, so that the key does not expire with it. */
static const struct workload_row {
    const char *type; /* NULL: any */
    const char *commands;
} workload_rows[] = {
    {"text", "SET K V"},
    {"text", "SET K L"},
    {"text", "SET K V PXAT F"},
    {"text", "SET K V PXAT B"},
    {"text", "APPEND K V"},
    {"text", "SETRANGE K N V"},
    {"text", "SET K N KEEPTTL ; INCRBY K N"},
    {"text", "MSET K V O V"},
    {"text", "MULTI ; SET K V ; DEL O ; RPUSH T V ; EXEC"},
    {"text", "EVAL " WORKLOAD_SCRIPT " 2 K T V"},
    {"text", "SET U V"},
    {"text", "DEL U"},
    {"hash", "HSET K N V"},
    {"hash", "HSET K P"},
    {"hash", "HSET K N L"},
    {"hash", "HDEL K N N N"},
    {"hash", "HSET K stays V brief V ; HPEXPIREAT K B FIELDS 1 brief"},
    {"hash", "HSET K lasting V ; HPEXPIREAT K F FIELDS 1 lasting"},
    {"hash", "HPERSIST K FIELDS 2 brief lasting"},
    {"list", "RPUSH K V V"},
    {"list", "LPUSH K M"},
    {"list", "LPOP K N"},
    {"list", "LSET K 0 L"},
    {"list", "LMOVE K O LEFT RIGHT"},
    {"set", "SADD K N V"},
    {"set", "SADD K M"},
    {"set", "SREM K N N N"},
    {"set", "SUNIONSTORE K K O"},
    {"filter", "BF.ADD K V"},
    {"filter", "BF.INSERT K EXPANSION 600 ITEMS M"},
    {"filter", "BF.INSERT K CAPACITY 2 TIGHTENING 0.5 ITEMS V V V"},
    {"scores", "ZADD K N V"},
    {"scores", "ZADD K P"},
    {"scores", "ZINCRBY K 0.1 N"},
    {"scores", "ZPOPMIN K N"},
    {"stream", "XADD K * field V"},
    {"stream", "XADD K MAXLEN 3 * field V other L"},
    {"stream", "XGROUP CREATE K group 0 MKSTREAM ; XREADGROUP GROUP group N COUNT 1 STREAMS K >"},
    {"json", "JSON.SET K $ {\"n\":0.5,\"rows\":[]} NX ; JSON.NUMINCRBY K $.n N"},
    {"json",
     "JSON.MERGE K $ {\"rows\":[]} ; JSON.ARRAPPEND K $.rows P ; JSON.ARRINSERT K $.rows N P"},
    {"json", "JSON.SET K $.rows[*] {\"text\":\"enough-for-several-pieces\"} XX"},
    {"json", "JSON.ARRPOP K $.rows N"},
    {NULL, "DEL K"},
    {NULL, "RENAME K O"},
    {NULL, "COPY K O REPLACE"},
    {NULL, "PEXPIREAT K F"},
    {NULL, "PEXPIREAT K B"},
    {NULL, "PERSIST K"},
    /* The last two need databases. */
    {NULL, "MOVE K D"},
    {NULL, "COPY K O DB D REPLACE"},
};

static const char *const workload_types[] = {"text", "filter", "hash",   "list",
                                             "set",  "scores", "stream", "json"};

struct workload {
    struct fleet *fleet;
    int64_t brief_end_ms; /* all brief expiries have passed by then */
    uint64_t errors;
    struct buffer *names; /* unless NULL, gets each name that a command has, between blanks */
};

struct workload_keys {
    char key[RECORD_NAME_BYTES];
    char other[RECORD_NAME_BYTES];
    char list[RECORD_NAME_BYTES];
    char bulk[RECORD_NAME_BYTES];
};

static inline void workload_name(const struct fleet *fleet, const char *type, uint64_t tag,
                                 char name[RECORD_NAME_BYTES]) {
    snprintf(name, RECORD_NAME_BYTES, "%s:%d{%d}", type,
             (int)fleet_below(fleet, WORKLOAD_KEYS_OF_TAG), (int)tag);
}

/* Outside a cluster, the keys of one command are in any slots. */
static inline struct workload_keys workload_keys(const struct fleet *fleet, const char *type) {
    struct workload_keys keys;
    bool is_cluster = fleet->kind == FLEET_CLUSTER;
    uint64_t tag = fleet_below(fleet, WORKLOAD_TAGS);
    if (type == NULL) {
        type = workload_types[fleet_below(fleet, UNIT_COUNT(workload_types))];
    }
    workload_name(fleet, type, tag, keys.key);
    workload_name(fleet, type, is_cluster ? tag : fleet_below(fleet, WORKLOAD_TAGS), keys.other);
    workload_name(fleet, "list", is_cluster ? tag : fleet_below(fleet, WORKLOAD_TAGS), keys.list);
    snprintf(keys.bulk, sizeof(keys.bulk), "bulk:%d", (int)fleet_below(fleet, BULK_KEYS));
    return keys;
}

static inline int64_t workload_number(struct workload *workload, char letter) {
    const struct fleet *fleet = workload->fleet;
    int64_t now_ms = clock_wall_ms();
    switch (letter) {
    case 'F':
        return now_ms + WORKLOAD_HOUR_MS * (int64_t)(24 + fleet_below(fleet, 1000));
    case 'B':
        workload->brief_end_ms = now_ms + RECORD_BRIEF_MS;
        return now_ms + (int64_t)fleet_below(fleet, RECORD_BRIEF_MS);
    case 'D':
        return (int64_t)fleet_below(fleet, fleet->databases);
    default:
        return (int64_t)fleet_below(fleet, 20);
    }
}

/* Appends what the letter stands for. */
static inline void workload_replace(struct workload *workload, const struct workload_keys *keys,
                                    char letter, struct buffer *text) {
    const struct fleet *fleet = workload->fleet;
    const char *names[] = {keys->key, keys->other, keys->list, keys->bulk};
    static const char name_letters[] = "KOTU";
    const char *name = strchr(name_letters, letter);
    if (name != NULL) {
        buffer_append_string(text, names[name - name_letters]);
        if (workload->names != NULL) {
            buffer_format(workload->names, " %s ", names[name - name_letters]);
        }
    } else if (letter == 'V' || letter == 'L') {
        size_t length = letter == 'L' ? fleet_below(fleet, WORKLOAD_LARGE_BYTES) : 0;
        memset(buffer_reserve(text, length + 1), 'a' + (int)fleet_below(fleet, 26), length);
        buffer_commit(text, length);
        buffer_format(text, "v%d", (int)fleet_below(fleet, 1000000));
    } else if (letter == 'M' || letter == 'P') {
        for (int i = 0; i < (letter == 'M' ? WORKLOAD_MANY : 2 * WORKLOAD_MANY); i++) {
            buffer_format(text, " %d", (int)fleet_below(fleet, 1000));
        }
    } else {
        buffer_format(text, "%lld", (long long)workload_number(workload, letter));
    }
}

/* Sends the commands of the text, which is changed, in one pipeline. */
static inline void workload_send(struct workload *workload, redisContext *client, char *text) {
    const char *words[WORKLOAD_WORDS_MAX];
    int count = 0;
    int commands = 0;
    char *save = NULL;
    for (char *word = strtok_r(text, " ", &save); word != NULL; word = strtok_r(NULL, " ", &save)) {
        if (strcmp(word, ";") != 0) {
            words[count++] = word;
            continue;
        }
        redisAppendCommandArgv(client, count, words, NULL);
        count = 0;
        commands++;
    }
    for (; commands > 0; commands--) {
        redisReply *reply = NULL;
        workload->errors += record_reply(client, &reply) ? 0 : 1;
        freeReplyObject(reply);
    }
}

static inline void workload_write_one(struct workload *workload) {
    const struct fleet *fleet = workload->fleet;
    size_t rows = UNIT_COUNT(workload_rows) - (fleet->databases == 1 ? 2 : 0);
    const struct workload_row *row = &workload_rows[fleet_below(fleet, rows)];
    struct workload_keys keys = workload_keys(fleet, row->type);
    struct buffer text = BUFFER_EMPTY;
    bool is_elsewhere = fleet->databases > 1 && fleet_below(fleet, 4) == 0;
    if (is_elsewhere) {
        buffer_format(&text, "SELECT %d ; ", (int)workload_number(workload, 'D'));
    }
    for (const char *rest = row->commands; *rest != '\0'; rest += strspn(rest, " ")) {
        struct span word = span_of(rest, strcspn(rest, " "));
        rest += word.length;
        if (word.length == 1 && word.bytes[0] >= 'A' && word.bytes[0] <= 'Z') {
            workload_replace(workload, &keys, word.bytes[0], &text);
        } else {
            buffer_append_span(&text, word);
        }
        buffer_append_byte(&text, ' ');
    }
    buffer_append_string(&text, is_elsewhere ? "; SELECT 0 ;" : ";");
    buffer_append_byte(&text, '\0');
    const char *key = strstr(row->commands, " U") != NULL ? keys.bulk : keys.key;
    workload_send(workload, fleet->clients[shard_of_key(fleet->split, key)], text.bytes);
    buffer_free(&text);
}

static inline void workload_write(struct workload *workload, uint64_t count) {
    for (uint64_t i = 0; i < count; i++) {
        workload_write_one(workload);
    }
}

/* Gives each bulk key a new value. With `overwrites_types`, keys of other types become strings. */
static inline void workload_write_bulk(struct workload *workload, bool overwrites_types) {
    const struct fleet *fleet = workload->fleet;
    struct buffer texts[FLEET_SHARDS_MAX] = {BUFFER_EMPTY, BUFFER_EMPTY};
    int value = (int)fleet_below(fleet, 1000000);
    for (int i = 0; i < BULK_KEYS; i++) {
        struct workload_keys keys = workload_keys(fleet, NULL);
        snprintf(keys.bulk, sizeof(keys.bulk), "bulk:%d", i);
        const char *key = overwrites_types && i % 100 == 0 ? keys.key : keys.bulk;
        buffer_format(&texts[shard_of_key(fleet->split, key)], "SET %s %d ; ", key, value);
    }
    for (size_t shard = 0; shard < fleet->shards; shard++) {
        buffer_append_byte(&texts[shard], '\0');
        workload_send(workload, fleet->clients[shard], texts[shard].bytes);
        buffer_free(&texts[shard]);
    }
}

/* Returns once the clock, which the servers share, is past that time. */
static inline void wait_past(int64_t time_ms) {
    eventually_int(clock_wall_ms(), >, time_ms);
}

#endif
