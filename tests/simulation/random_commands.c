#include "tests/simulation/random_commands.h"

#include "base/memory.h"

#include <stdio.h>
#include <string.h>

#define KEYS_OF_EACH_KIND 12
#define FIELDS_MAX 900
#define VALUE_BYTES_MAX ((size_t)300 * 1024)

struct maker {
    struct dataset_command *command;
    struct random *random;
    int64_t now_ms;
};

static uint64_t below(const struct maker *maker, uint64_t bound) {
    return random_below(maker->random, bound);
}

static bool one_in(const struct maker *maker, uint64_t count) {
    return below(maker, count) == 0;
}

/* ---- arguments ---- */

static void add(const struct maker *maker, const char *text) {
    dataset_command_add(maker->command, span_of_string(text));
}

static void add_number(const struct maker *maker, int64_t number) {
    char text[32];
    snprintf(text, sizeof(text), "%lld", (long long)number);
    add(maker, text);
}

static void add_key(const struct maker *maker, char kind) {
    char text[32];
    snprintf(text, sizeof(text), "%s%c%u", one_in(maker, 3) ? "{tag}" : "", kind,
             (unsigned)below(maker, KEYS_OF_EACH_KIND));
    add(maker, text);
}

/* JSON documents, strings, hashes, lists, sets, sorted sets, streams, Bloom filters. */
static void add_any_key(const struct maker *maker) {
    static const char kinds[] = "jshlezxb";
    add_key(maker, kinds[below(maker, sizeof(kinds) - 1)]);
}

static void add_bytes(const struct maker *maker, size_t length) {
    char *bytes = memory_alloc(length + sizeof(uint64_t));
    for (size_t i = 0; i < length; i += sizeof(uint64_t)) {
        uint64_t word = random_next(maker->random);
        memcpy(bytes + i, &word, sizeof(word));
    }
    dataset_command_add(maker->command, span_of(bytes, length));
    memory_free(bytes);
}

static void add_value(const struct maker *maker) {
    uint64_t kind = below(maker, 60);
    if (kind == 0) {
        add_bytes(maker, below(maker, VALUE_BYTES_MAX));
    } else if (kind < 4) {
        add_bytes(maker, below(maker, 2 * BLOCK_BYTES_MIN));
    } else if (kind < 20) {
        add_number(maker, (int64_t)random_next(maker->random) >> below(maker, 63));
    } else {
        add_bytes(maker, below(maker, kind < 40 ? 20 : 400));
    }
}

static void add_field(const struct maker *maker) {
    char text[32];
    snprintf(text, sizeof(text), "field:%u",
             (unsigned)below(maker, one_in(maker, 2) ? FIELDS_MAX : 12));
    add(maker, text);
}

/* ---- families ---- */

static void make_string(const struct maker *maker) {
    static const char *const numbers[] = {"incrby", "decrby"};
    switch (below(maker, 8)) {
    case 0:
    case 1:
    case 2:
        add(maker, "set");
        add_key(maker, 's');
        add_value(maker);
        if (one_in(maker, 3)) {
            add(maker, "px");
            add_number(maker, 1 + (int64_t)below(maker, 3000));
        } else if (one_in(maker, 4)) {
            add(maker, "keepttl");
        }
        break;
    case 3:
        add(maker, numbers[below(maker, 2)]);
        add_key(maker, 's');
        add_number(maker, (int64_t)below(maker, 1000));
        break;
    case 4:
        add(maker, "getdel");
        add_key(maker, 's');
        break;
    default:
        add(maker, "mset");
        for (uint64_t i = 1 + below(maker, 4); i > 0; i--) {
            add_key(maker, 's');
            add_value(maker);
        }
        break;
    }
}

static void make_patch(const struct maker *maker) {
    switch (below(maker, 3)) {
    case 0:
        add(maker, "setrange");
        add_key(maker, 's');
        add_number(maker, (int64_t)below(maker, one_in(maker, 6) ? VALUE_BYTES_MAX : 500));
        add_bytes(maker, below(maker, one_in(maker, 6) ? BLOCK_BYTES_MIN + 100 : 50));
        break;
    case 1:
        add(maker, "setbit");
        add_key(maker, 's');
        add_number(maker, (int64_t)below(maker, one_in(maker, 6) ? 8 * VALUE_BYTES_MAX : 4000));
        add_number(maker, (int64_t)below(maker, 2));
        break;
    default:
        add(maker, "append");
        add_key(maker, 's');
        add_value(maker);
        break;
    }
}

static void make_hash(const struct maker *maker) {
    switch (below(maker, 6)) {
    case 0:
        add(maker, "hdel");
        add_key(maker, 'h');
        for (uint64_t i = 1 + below(maker, 5); i > 0; i--) {
            add_field(maker);
        }
        break;
    case 1:
        add(maker, "hincrby");
        add_key(maker, 'h');
        add_field(maker);
        add_number(maker, (int64_t)below(maker, 50));
        break;
    default:
        add(maker, "hset");
        add_key(maker, 'h');
        for (uint64_t i = 1 + below(maker, one_in(maker, 4) ? 60 : 4); i > 0; i--) {
            add_field(maker);
            add_value(maker);
        }
        break;
    }
}

/* A few elements, or as many as a command may have. */
static uint64_t elements_count(const struct maker *maker, uint64_t most) {
    return one_in(maker, 2) ? most : 1 + below(maker, 4);
}

/* Mostly the same key, which so becomes large enough to be cut in pieces. */
static void add_busy_key(const struct maker *maker, char kind) {
    if (one_in(maker, 3)) {
        add_key(maker, kind);
    } else {
        const char text[] = {'{', 't', 'a', 'g', '}', kind, '\0'};
        add(maker, text);
    }
}

static void make_list(const struct maker *maker) {
    static const char *const ends[] = {"left", "right"};
    static const char *const pushes[] = {"lpush", "rpush"};
    static const char *const pops[] = {"lpop", "rpop"};
    switch (below(maker, 12)) {
    case 0:
    case 1:
        add(maker, pops[below(maker, 2)]);
        add_busy_key(maker, 'l');
        add_number(maker, (int64_t)below(maker, one_in(maker, 30) ? 400 : 4));
        break;
    case 2:
        add(maker, "lmovem");
        add_busy_key(maker, 'l');
        add_busy_key(maker, 'l');
        add(maker, ends[below(maker, 2)]);
        add(maker, ends[below(maker, 2)]);
        add(maker, "count");
        add_number(maker, 1 + (int64_t)below(maker, 5));
        add(maker, one_in(maker, 2) ? "obo" : "bulk");
        break;
    case 3:
        add(maker, "linsert");
        add_busy_key(maker, 'l');
        add(maker, one_in(maker, 2) ? "before" : "after");
        add_field(maker);
        add_value(maker);
        break;
    case 4:
        add(maker, "lrem");
        add_busy_key(maker, 'l');
        add_number(maker, (int64_t)below(maker, 7) - 3);
        add_field(maker);
        break;
    case 5:
        add(maker, "ltrim");
        add_busy_key(maker, 'l');
        add_number(maker, (int64_t)below(maker, 20));
        add_number(maker, -1 - (int64_t)below(maker, 20));
        break;
    default:
        add(maker, pushes[below(maker, 2)]);
        add_busy_key(maker, 'l');
        for (uint64_t i = elements_count(maker, 120); i > 0; i--) {
            add_field(maker);
        }
        add_value(maker);
        break;
    }
}

/* Integers and others. */
static void add_member(const struct maker *maker) {
    if (one_in(maker, 2)) {
        add_number(maker, (int64_t)below(maker, FIELDS_MAX) * 1000);
    } else {
        add_field(maker);
    }
}

static void make_set(const struct maker *maker) {
    static const char *const stores[] = {"sinterstore", "sunionstore", "sdiffstore"};
    uint64_t kind = below(maker, 10);
    if (kind == 0) {
        add(maker, stores[below(maker, 3)]);
        for (uint64_t i = 2 + below(maker, 2); i > 0; i--) {
            add_busy_key(maker, 'e');
        }
    } else if (kind == 1) {
        add(maker, "spop");
        add_busy_key(maker, 'e');
        add_number(maker, (int64_t)below(maker, 20));
    } else if (kind == 2) {
        add(maker, "smove");
        add_busy_key(maker, 'e');
        add_busy_key(maker, 'e');
        add_member(maker);
    } else {
        add(maker, kind < 5 ? "srem" : "sadd");
        add_busy_key(maker, 'e');
        for (uint64_t i = elements_count(maker, 120); i > 0; i--) {
            add_member(maker);
        }
    }
}

/* A JSON string, now and then one of several pieces. */
static void add_json_string(const struct maker *maker) {
    const size_t length = 2 + below(maker, one_in(maker, 8) ? VALUE_BYTES_MAX / 4 : 200);
    char *text = memset(memory_alloc(length), 'a' + (int)below(maker, 26), length);
    text[0] = text[length - 1] = '"';
    dataset_command_add(maker->command, span_of(text, length));
    memory_free(text);
}

/* Each kind of edit. A row without a last argument gets a random string. */
static void make_json(const struct maker *maker) {
    static const char *const rows[][4] = {
        {"json.set", "$", "{\"n\":1,\"rows\":[\"\"]}", "nx"},
        {"json.set", "$", "{\"rows\":[{\"n\":0.5}]}", "nx"},
        {"json.merge", "$", NULL, "{\"text\":null,\"inner\":{\"n\":2}}"},
        {"json.set", "$.text"},
        {"json.arrappend", "$.rows"},
        {"json.arrinsert", "$.rows", "0"},
        {"json.strappend", "$.rows[0]"},
        {"json.numincrby", "$..n", NULL, "7"},
        {"json.arrpop", "$.rows", NULL, "1"},
    };
    const char *const *row = rows[below(maker, sizeof(rows) / sizeof(rows[0]))];
    add(maker, row[0]);
    add_busy_key(maker, 'j');
    for (size_t i = 1; i < 4; i++) {
        if (row[i] != NULL) {
            add(maker, row[i]);
        }
    }
    if (row[3] == NULL) {
        add_json_string(maker);
    }
}

static void make_sorted_set(const struct maker *maker) {
    uint64_t kind = below(maker, 10);
    if (kind == 0) {
        add(maker, one_in(maker, 2) ? "zunionstore" : "zinterstore");
        add_busy_key(maker, 'z');
        add(maker, "2");
        add_busy_key(maker, 'z');
        add_key(maker, one_in(maker, 3) ? 'e' : 'z');
    } else if (kind == 1) {
        add(maker, one_in(maker, 2) ? "zpopmin" : "zpopmax");
        add_busy_key(maker, 'z');
        add_number(maker, (int64_t)below(maker, 20));
    } else if (kind == 2) {
        add(maker, "zremrangebyrank");
        add_busy_key(maker, 'z');
        add_number(maker, (int64_t)below(maker, 50));
        add_number(maker, (int64_t)below(maker, 70));
    } else if (kind < 5) {
        add(maker, "zrem");
        add_busy_key(maker, 'z');
        add_field(maker);
    } else {
        add(maker, "zadd");
        add_busy_key(maker, 'z');
        for (uint64_t i = elements_count(maker, 60); i > 0; i--) {
            char score[32];
            snprintf(score, sizeof(score), "%g", (double)below(maker, 400) / 4 - 50);
            add(maker, score);
            add_field(maker);
        }
    }
}

static void add_group(const struct maker *maker) {
    add(maker, one_in(maker, 3) ? "other-group" : "group");
}

static void add_consumer(const struct maker *maker) {
    add(maker, one_in(maker, 3) ? "two" : "one");
}

static void make_stream_group(const struct maker *maker) {
    switch (below(maker, 12)) {
    case 0:
        add(maker, "xgroup");
        add(maker, "destroy");
        add_busy_key(maker, 'x');
        add_group(maker);
        break;
    case 1:
    case 2:
    case 3:
        add(maker, "xgroup");
        add(maker, "create");
        add_busy_key(maker, 'x');
        add_group(maker);
        add(maker, "0");
        break;
    case 4:
        add(maker, "xautoclaim");
        add_busy_key(maker, 'x');
        add_group(maker);
        add_consumer(maker);
        add_number(maker, (int64_t)below(maker, 100));
        add(maker, "0");
        break;
    case 5:
        add(maker, "xgroup");
        add(maker, "delconsumer");
        add_busy_key(maker, 'x');
        add_group(maker);
        add_consumer(maker);
        break;
    case 6:
        add(maker, "xnack");
        add_busy_key(maker, 'x');
        add_group(maker);
        add(maker, one_in(maker, 2) ? "silent" : "fatal");
        add(maker, "force");
        add(maker, "ids");
        add_number(maker, 50);
        for (int i = 0; i < 50; i++) {
            add_number(maker, maker->now_ms - (int64_t)below(maker, 500));
        }
        break;
    default:
        add(maker, "xreadgroup");
        add(maker, "group");
        add_group(maker);
        add_consumer(maker);
        add(maker, "count");
        add_number(maker, 1 + (int64_t)below(maker, 30));
        add(maker, "streams");
        add_busy_key(maker, 'x');
        add(maker, one_in(maker, 4) ? "0" : ">");
        break;
    }
}

static void make_stream(const struct maker *maker) {
    uint64_t kind = below(maker, 20);
    if (kind == 0) {
        add(maker, "xtrim");
        add_busy_key(maker, 'x');
        add(maker, "maxlen");
        add_number(maker, (int64_t)below(maker, 300));
    } else if (kind < 3) {
        add(maker, "xdel");
        add_busy_key(maker, 'x');
        add_number(maker, maker->now_ms - (int64_t)below(maker, 100));
    } else if (kind < 10) {
        make_stream_group(maker);
    } else if (kind == 10) {
        add(maker, "xcfgset");
        add_busy_key(maker, 'x');
        add(maker, one_in(maker, 2) ? "idmp-duration" : "idmp-maxsize");
        add_number(maker, 1 + (int64_t)below(maker, 2));
    } else {
        add(maker, "xadd");
        add_busy_key(maker, 'x');
        if (one_in(maker, 3)) {
            add(maker, "idmp");
            add_number(maker, (int64_t)below(maker, 3));
            add_number(maker, (int64_t)below(maker, 10));
        }
        add(maker, "*");
        for (uint64_t i = one_in(maker, 3) ? 1 + below(maker, 20) : 1; i > 0; i--) {
            add_field(maker);
            add_value(maker);
        }
    }
}

/* Filters of both forms: small ones that grow, and large ones that are cut in pieces. */
static void make_bloom(const struct maker *maker) {
    add(maker, "bf.insert");
    add_busy_key(maker, 'b');
    add(maker, "capacity");
    add_number(maker, one_in(maker, 3) ? 100000 : 3);
    if (one_in(maker, 3)) {
        add(maker, "seed");
        add_bytes(maker, 32);
    }
    add(maker, "items");
    for (uint64_t i = elements_count(maker, 30); i > 0; i--) {
        add_field(maker);
    }
}

static void make_key(const struct maker *maker) {
    static const char *const removals[] = {"del", "unlink"};
    switch (below(maker, 5)) {
    case 0:
        add(maker, removals[below(maker, 2)]);
        for (uint64_t i = 1 + below(maker, 3); i > 0; i--) {
            add_any_key(maker);
        }
        break;
    case 1:
        add(maker, one_in(maker, 3) ? "renamenx" : "rename");
        add_any_key(maker);
        add_any_key(maker);
        break;
    case 2:
        add(maker, "copy");
        add_any_key(maker);
        add_any_key(maker);
        add(maker, "db");
        add_number(maker, (int64_t)below(maker, RANDOM_COMMANDS_DATABASES));
        add(maker, "replace");
        break;
    case 3:
        add(maker, "move");
        add_any_key(maker);
        add_number(maker, (int64_t)below(maker, RANDOM_COMMANDS_DATABASES));
        break;
    default:
        add(maker, "exists");
        add_any_key(maker);
        break;
    }
}

static void make_expiry(const struct maker *maker) {
    switch (below(maker, 4)) {
    case 0:
        add(maker, "persist");
        add_any_key(maker);
        break;
    case 1:
        add(maker, "pexpireat");
        add_any_key(maker);
        add_number(maker, maker->now_ms - 20 + (int64_t)below(maker, 2000));
        break;
    default:
        add(maker, "pexpire");
        add_any_key(maker);
        add_number(maker, (int64_t)below(maker, 3000));
        break;
    }
}

static void make_database(const struct maker *maker) {
    switch (below(maker, 8)) {
    case 0:
        add(maker, "flushall");
        break;
    case 1:
    case 2:
        add(maker, "flushdb");
        break;
    default:
        add(maker, "swapdb");
        add_number(maker, (int64_t)below(maker, RANDOM_COMMANDS_DATABASES));
        add_number(maker, (int64_t)below(maker, RANDOM_COMMANDS_DATABASES));
        break;
    }
}

void random_command_make(struct dataset_command *command, struct random *random, int64_t now_ms) {
    struct maker maker = {.command = command, .random = random, .now_ms = now_ms};
    /* Mostly one database, so that there is much in it. */
    command->database = random_below(random, 3) == 0
                            ? (uint32_t)random_below(random, RANDOM_COMMANDS_DATABASES)
                            : 0;
    uint64_t kind = random_below(random, 100);
    if (kind < 16) {
        make_string(&maker);
    } else if (kind < 26) {
        make_patch(&maker);
    } else if (kind < 30) {
        make_bloom(&maker);
    } else if (kind < 42) {
        make_hash(&maker);
    } else if (kind < 52) {
        make_list(&maker);
    } else if (kind < 60) {
        make_set(&maker);
    } else if (kind < 65) {
        make_json(&maker);
    } else if (kind < 72) {
        make_sorted_set(&maker);
    } else if (kind < 80) {
        make_stream(&maker);
    } else if (kind < 90) {
        make_key(&maker);
    } else if (kind < 97) {
        make_expiry(&maker);
    } else {
        make_database(&maker);
    }
}
