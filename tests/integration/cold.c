#include "tests/integration/cold.h"

#include "tests/integration/injection.h"

const char *cold_prefix(struct cold_keys keys) {
    return keys.prefix == NULL ? "key:" : keys.prefix;
}

char *cold_value(struct cold_keys keys, int number) {
    uint64_t state = (uint64_t)keys.version << 32 | (uint32_t)number;
    char *value = malloc(keys.value_bytes + sizeof(state));
    for (size_t at = 0; at < keys.value_bytes; at += sizeof(state)) {
        state = (state ^ state >> 29) * 6364136223846793005U + 1442695040888963407U;
        const uint64_t letters = (state & 0x0f0f0f0f0f0f0f0f) + 0x6161616161616161;
        memcpy(value + at, &letters, sizeof(letters));
    }
    value[keys.value_bytes] = '\0';
    return value;
}

/* The keys of one pipeline, after `done` keys. */
static struct cold_keys cold_pipeline(struct cold_keys keys, int done) {
    const int count_max = 1 + (int)(COLD_PIPELINE_BYTES / (keys.value_bytes + 64));
    keys.first += done;
    keys.count = keys.count - done < count_max ? keys.count - done : count_max;
    return keys;
}

redisReply *cold_reply(redisContext *client) {
    void *reply = NULL;
    ck_assert_msg(redisGetReply(client, &reply) == REDIS_OK, "no reply: %s", client->errstr);
    return reply;
}

int cold_try_fill(redisContext *client, struct cold_keys keys) {
    int done = 0;
    bool is_refused = false;
    while (done < keys.count && !is_refused) {
        const struct cold_keys part = cold_pipeline(keys, done);
        for (int i = part.first; i < part.first + part.count; i++) {
            char *value = cold_value(keys, i);
            redisAppendCommand(client, "SET %s%d %b", cold_prefix(keys), i, value,
                               keys.value_bytes);
            free(value);
        }
        for (int i = 0; i < part.count; i++) {
            redisReply *reply = cold_reply(client);
            if (reply->type != REDIS_REPLY_STATUS) {
                ck_assert_msg(strncmp(reply->str, "OOM ", 4) == 0, "SET: %s", reply->str);
                is_refused = true;
            }
            done += !is_refused;
            freeReplyObject(reply);
        }
    }
    return done;
}

void cold_fill(redisContext *client, struct cold_keys keys) {
    const int done = cold_try_fill(client, keys);
    ck_assert_msg(done == keys.count, "OOM after %d of %d keys: %s", done, keys.count,
                  client_ask(client, "INFO cold").bytes);
}

void cold_expect_value(const redisReply *reply, struct cold_keys keys, int number) {
    char *value = cold_value(keys, number);
    ck_assert_msg(reply->type == REDIS_REPLY_STRING && (size_t)reply->len == keys.value_bytes &&
                      memcmp(reply->str, value, keys.value_bytes) == 0,
                  "%s%d has a wrong value: %.80s", cold_prefix(keys), number,
                  reply->str == NULL ? "no string" : reply->str);
    free(value);
}

int cold_check(redisContext *client, struct cold_keys keys) {
    int found = 0;
    for (int done = 0; done < keys.count;) {
        const struct cold_keys part = cold_pipeline(keys, done);
        for (int i = 0; i < part.count; i++) {
            redisAppendCommand(client, "GET %s%d", cold_prefix(keys), part.first + i);
        }
        for (int i = 0; i < part.count; i++) {
            redisReply *reply = cold_reply(client);
            if (reply->type != REDIS_REPLY_NIL) {
                cold_expect_value(reply, keys, part.first + i);
                found++;
            }
            freeReplyObject(reply);
        }
        done += part.count;
    }
    return found;
}

void cold_expect(redisContext *client, struct cold_keys keys) {
    ck_assert_int_eq(cold_check(client, keys), keys.count);
}

long long cold_memory_bytes(const struct server *server, const char *name) {
    char text[8192];
    snprintf(text, sizeof(text), "/proc/%d/status", (int)server->pid);
    FILE *file = fopen(text, "r");
    ck_assert_ptr_nonnull(file);
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    (void)fclose(file);
    const char *found = strstr(text, name);
    ck_assert_ptr_nonnull(found);
    return strtoll(found + strlen(name) + 1, NULL, 10) * 1024;
}

glob_t cold_files(const struct server *server) {
    char pattern[2 * UNIT_FOLDER_BYTES];
    glob_t found = {0};
    snprintf(pattern, sizeof(pattern), "%s/cold/*.cold", server->folder);
    (void)glob(pattern, 0, NULL, &found);
    return found;
}

long long cold_files_bytes(const struct server *server) {
    glob_t found = cold_files(server);
    long long bytes = 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct stat status;
        bytes += stat(found.gl_pathv[i], &status) == 0 ? status.st_size : 0;
    }
    globfree(&found);
    return bytes;
}

struct cold_disk *cold_disk_begin(void) {
    return injection_preload(COLD_DISK_LIBRARY, sizeof(struct cold_disk), COLD_DISK_VARIABLE);
}

void cold_disk_end(void) {
    unsetenv("LD_PRELOAD");
}

void cold_expect_stalled(const struct cold_disk_calls *calls, int count) {
    eventually_int(calls->waiting, >=, count);
}
