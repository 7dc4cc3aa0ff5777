/* A user never reaches a key outside its patterns: not by any data command of the table, nor inside
 * MULTI, nor from a script. The arguments are drawn from each row's syntax.
 *
 *   ok:TYPE  the user may read and write these
 *   ro:TYPE  the user may only read these
 *   no:TYPE  forbidden; their content begins with "hidden"
 *
 * Three things would show a breach: hidden content in a reply or in an allowed key, a keyspace
 * event of a forbidden key (misses included), and a changed digest.
 */
#include "base/random.h"
#include "core/commands/families.h"
#include "node/config/syntax.h"
#include "tests/integration/server.h"

#define DRAWS 60 /* for each command, a third of them in each way */
#define WORDS_MAX 256
#define WORD_BYTES 32
#define STRANGE_ONE_IN 8
#define RULES "on >a +@all -flushall -flushdb -swapdb ~ok:* %R~ro:*"
#define SCRIPT "return redis.pcall(unpack(ARGV))"

enum way { WAY_PLAIN, WAY_MULTI, WAY_SCRIPT, WAYS };

struct words {
    char items[WORDS_MAX][WORD_BYTES];
    int count;
};

struct trial {
    struct random random;
    const char *type; /* of most keys: the command's group */
    struct syntax syntax;
    struct words words;
    redisContext *admin;
    redisContext *user;
};

static const char *const types[] = {"string", "list",   "set",         "sorted-set",
                                    "hash",   "stream", "hyperloglog", "geo",
                                    "bitmap", "bf",     "json",        "absent"};

static void fill(redisContext *admin, const char *prefix, const char *content) {
    static const char script[] =
        "local p, c = ARGV[1], ARGV[2] "
        "for _, key in ipairs(redis.call('KEYS', p .. '*')) do redis.call('DEL', key) end "
        "redis.call('MSET', p .. 'string', c, p .. 'bitmap', c, p .. '1', c) "
        "redis.call('RPUSH', p .. 'list', c, 1) redis.call('SADD', p .. 'set', c, 1) "
        "redis.call('ZADD', p .. 'sorted-set', 1, c, 2, 1) redis.call('HSET', p .. 'hash', 1, c) "
        "redis.call('XADD', p .. 'stream', 1, 1, c) redis.call('PFADD', p .. 'hyperloglog', c) "
        "redis.call('PFCOUNT', p .. 'hyperloglog') redis.call('GEOADD', p .. 'geo', 1, 1, c, 1, 1, "
        "1) "
        "redis.call('BF.ADD', p .. 'bf', c) "
        "redis.call('JSON.SET', p .. 'json', '$', cjson.encode{['1'] = {c}}) "
        "if p ~= 'ro:' then for _, g in ipairs{1, 'streams'} do "
        "redis.call('XGROUP', 'CREATE', p .. 'stream', g, 0) end end";
    redisReply *reply = redisCommand(admin, "EVAL %s 0 %s %s", script, prefix, content);
    ck_assert_msg(reply->type == REDIS_REPLY_NIL, "%s", reply->str);
    freeReplyObject(reply);
}

/* ---- drawing a command ---- */

static bool one_in(struct trial *trial, uint64_t count) {
    return random_below(&trial->random, count) == 0;
}

static void add_word(struct trial *trial, const char *head, struct span tail) {
    ck_assert_int_lt(trial->words.count, WORDS_MAX);
    snprintf(trial->words.items[trial->words.count++], WORD_BYTES, "%s%.*s", head, (int)tail.length,
             tail.bytes);
}

static void draw_key(struct trial *trial) {
    static const char *const prefixes[] = {"ok:", "ok:", "ok:", "ro:", "no:"};
    bool is_strange = trial->type == NULL || one_in(trial, STRANGE_ONE_IN);
    const char *type =
        is_strange ? types[random_below(&trial->random, UNIT_COUNT(types))] : trial->type;
    add_word(trial, prefixes[random_below(&trial->random, UNIT_COUNT(prefixes))],
             span_of_string(type));
}

/* Mostly 1, which is a valid count, index, score, id and member. Strange values look like keywords
 * or like keys. */
static void draw_value(struct trial *trial, enum syntax_type type) {
    static const char *const strange[] = {"0", "2", "streams", "store", "no:list", "no:*", ">"};
    const char *value = type == SYNTAX_PATTERN ? "no:*" : "1";
    if (one_in(trial, STRANGE_ONE_IN)) {
        value = strange[random_below(&trial->random, UNIT_COUNT(strange))];
    }
    add_word(trial, value, span_of_string(""));
}

static void draw_node(struct trial *trial, const struct syntax_node *node);

/* Draws FIRST and its siblings, or one of them. */
static void draw_nodes(struct trial *trial, uint32_t first, bool is_choice) {
    const struct syntax_node *nodes = trial->syntax.nodes;
    uint32_t chosen = first;
    uint64_t count = 0;
    for (uint32_t i = first; i != SYNTAX_NONE; i = nodes[i].next) {
        chosen = one_in(trial, ++count) ? i : chosen;
        if (!is_choice && (!nodes[i].is_optional || one_in(trial, 3))) {
            draw_node(trial, &nodes[i]);
        }
    }
    if (is_choice) {
        draw_node(trial, &nodes[chosen]);
    }
}

static void draw_node(struct trial *trial, const struct syntax_node *node) {
    int times = node->is_multiple && one_in(trial, 3) ? 2 : 1;
    for (int i = 0; i < times; i++) {
        if (node->token.length != 0 && (i == 0 || node->is_multiple_token)) {
            add_word(trial, "", node->token);
        }
        if (node->first_child != SYNTAX_NONE) {
            draw_nodes(trial, node->first_child, node->type == SYNTAX_ONE_OF);
        } else if (node->type == SYNTAX_KEY) {
            draw_key(trial);
        } else if (node->type != SYNTAX_PURE_TOKEN) {
            draw_value(trial, node->type);
        }
    }
}

static void draw_command(struct trial *trial, const struct command_entry *entry, enum way way) {
    trial->words.count = 0;
    const char *before[] = {way == WAY_SCRIPT ? "EVAL" : NULL, way == WAY_SCRIPT ? "" : NULL,
                            way == WAY_SCRIPT ? "0" : NULL,
                            entry->parent == NULL ? NULL : entry->parent->command->name,
                            entry->command->name};
    for (size_t i = 0; i < UNIT_COUNT(before); i++) {
        if (before[i] != NULL) {
            add_word(trial, before[i], span_of_string(""));
        }
    }
    draw_nodes(trial, trial->syntax.first, false);
}

/* ---- running it ---- */

static bool has_text(const redisReply *reply, const char *text) {
    bool has = false;
    for (size_t at = 0; reply->str != NULL && at + strlen(text) <= reply->len; at++) {
        has |= memcmp(reply->str + at, text, strlen(text)) == 0;
    }
    for (size_t i = 0; i < reply->elements; i++) {
        has |= has_text(reply->element[i], text);
    }
    return has;
}

/* True: the command was refused for a key. */
static bool run_command(struct trial *trial, const char *name, enum way way) {
    const char *words[WORDS_MAX];
    for (int i = 0; i < trial->words.count; i++) {
        words[i] = way == WAY_SCRIPT && i == 1 ? SCRIPT : trial->words.items[i];
    }
    if (way == WAY_MULTI) {
        redisAppendCommand(trial->user, "MULTI");
    }
    redisAppendCommandArgv(trial->user, trial->words.count, words, NULL);
    if (way == WAY_MULTI) {
        redisAppendCommand(trial->user, "EXEC");
    }
    bool is_refused = false;
    for (int i = 0; i < (way == WAY_MULTI ? 3 : 1); i++) {
        void *reply = NULL;
        ck_assert_msg(redisGetReply(trial->user, &reply) == REDIS_OK, "%s is not answered", name);
        ck_assert_msg(!has_text(reply, "hidden"), "%s shows a forbidden key", name);
        is_refused |= has_text(reply, "No permissions to access a key");
        freeReplyObject(reply);
    }
    return is_refused;
}

static void expect_nothing_copied(redisContext *admin, const char *name) {
    redisReply *reply =
        redisCommand(admin, "EVAL %s 0",
                     "local all = {} for i, key in ipairs(redis.call('KEYS', 'ok:*')) do "
                     "all[i] = redis.call('DUMP', key) end return all");
    ck_assert_int_eq(reply->type, REDIS_REPLY_ARRAY);
    ck_assert_msg(!has_text(reply, "hidden"), "%s copies a forbidden key", name);
    freeReplyObject(reply);
}

static void try_row(struct trial *trial, const struct command_entry *entry) {
    const struct command *row = entry->command;
    trial->type = NULL;
    for (size_t i = 0; i < UNIT_COUNT(types); i++) {
        trial->type = strcmp(types[i], row->group) == 0 ? types[i] : trial->type;
    }
    syntax_parse(&trial->syntax, row->syntax, COMMAND_KEY_SPECS_MAX);
    fill(trial->admin, "ok:", "open");
    bool has_keys = row->keys[0].flags != 0 && (row->keys[0].flags & KEY_NOT_KEY) == 0;
    bool is_refused = !has_keys;
    /* It draws on until a forbidden key was refused, so no row passes without a real trial. */
    for (int i = 0; i < DRAWS || !is_refused; i++) {
        ck_assert_msg(i < DRAWS * DRAWS, "%s was never refused", entry->full_name);
        enum way way = (enum way)(i % WAYS);
        way = way == WAY_PLAIN && (row->flags & COMMAND_BLOCKING) != 0 ? WAY_MULTI : way;
        draw_command(trial, entry, way);
        is_refused |= run_command(trial, entry->full_name, way);
    }
    expect_nothing_copied(trial->admin, entry->full_name);
}

/* The digests of all keys that the user must not change. */
static struct reply_text digests(redisContext *admin) {
    struct buffer command = BUFFER_EMPTY;
    buffer_append_string(&command, "DEBUG DIGEST-VALUE");
    for (size_t i = 0; i < UNIT_COUNT(types); i++) {
        buffer_format(&command, " no:%s ro:%s", types[i], types[i]);
    }
    buffer_append_byte(&command, '\0');
    struct reply_text text = client_ask(admin, command.bytes);
    ck_assert_msg(text.bytes[0] == '[', "%s", text.bytes);
    buffer_free(&command);
    return text;
}

START_TEST(no_data_command_reaches_a_key_outside_the_patterns) {
    struct server server = server_start(
        server_worker_options[_i], "--user ann " RULES, "--appendonly no --rdbcompression no",
        "--notify-keyspace-events KAm --enable-debug-command yes", NULL);
    struct trial trial = {.admin = server_connect(&server), .user = server_connect(&server)};
    random_seed(&trial.random, (uint64_t)_i + 1);
    EXPECT(trial.user, "+OK", "AUTH ann a");
    fill(trial.admin, "no:", "hidden");
    fill(trial.admin, "ro:", "open");
    struct reply_text before = digests(trial.admin);
    redisContext *observer = server_connect(&server);
    EXPECT(observer, "[psubscribe __keyspace@*__:no:* :1]", "PSUBSCRIBE __keyspace@*__:no:*");
    struct command_table *table =
        command_table_new(data_command_families, data_command_families_count);
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command_entry *entry = command_table_at(table, i);
        if (entry->command->run != NULL) {
            try_row(&trial, entry);
            ck_assert_msg(strcmp(digests(trial.admin).bytes, before.bytes) == 0,
                          "%s changes a key that it may not write", entry->full_name);
        }
    }
    EXPECT(trial.admin, "nil", "GET no:end");
    EXPECT_NEXT(observer, "[pmessage __keyspace@*__:no:* __keyspace@0__:no:end keymiss]");
    command_table_free(table);
    redisFree(observer);
    redisFree(trial.admin);
    redisFree(trial.user);
    server_stop(&server);
}
END_TEST

/* A search for the first STREAMS or STORE would find other keys than these commands use. */
START_TEST(keywords_in_odd_places_hide_no_key) {
    struct server server =
        server_start(server_worker_options[_i], "--user ann " RULES " ~c ~STREAMS", NULL);
    redisContext *client = server_connect(&server);
    fill(client, "no:", "hidden");
    EXPECT(client, "+OK", "AUTH ann a");
    EXPECT(client, "-NOPERM No permissions to access a key",
           "XREADGROUP COUNT 1 GROUP streams c STREAMS no:stream >");
    EXPECT(client, "-NOPERM No permissions to access a key",
           "GEORADIUS ok:geo 1 1 1 m STORE ok:1 STORE no:1");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        no_data_command_reaches_a_key_outside_the_patterns,
        keywords_in_odd_places_hide_no_key,
    };
    return unit_run(server_suite("acl_reach", tests, UNIT_COUNT(tests)));
}
