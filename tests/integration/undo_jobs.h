/* Jobs of the command UNDO, as the checker begins them and reads their ends. */
#ifndef TARN_TESTS_INTEGRATION_UNDO_JOBS_H
#define TARN_TESTS_INTEGRATION_UNDO_JOBS_H

#include "tests/integration/server.h"

#include "base/buffer.h"

#define JOB_WORDS_MAX 128
#define JOB_POLLS (SERVER_PATIENCE_SECONDS * 500)

/* Sends UNDO with these words, which have blanks between them. Answers the job's id. */
static inline long long job_begin(redisContext *client, const char *format, ...) {
    struct buffer text = BUFFER_EMPTY;
    va_list more;
    va_start(more, format);
    buffer_format_arguments(&text, format, more);
    va_end(more);
    buffer_append_byte(&text, '\0');
    const char *words[JOB_WORDS_MAX] = {"UNDO"};
    int count = 1;
    char *save = NULL;
    for (char *word = strtok_r(text.bytes, " ", &save); word != NULL;
         word = strtok_r(NULL, " ", &save)) {
        ck_assert_int_lt(count, JOB_WORDS_MAX);
        words[count++] = word;
    }
    redisReply *reply = redisCommandArgv(client, count, words, NULL);
    ck_assert_msg(reply != NULL, "UNDO %s: %s", words[1], client->errstr);
    ck_assert_msg(reply->type == REDIS_REPLY_INTEGER, "UNDO %s: %s", words[1], reply->str);
    long long id = reply->integer;
    freeReplyObject(reply);
    buffer_free(&text);
    return id;
}

/* The caller frees it. */
static inline redisReply *job_status(redisContext *client, long long id) {
    redisReply *status = redisCommand(client, "UNDO STATUS %lld", id);
    ck_assert_msg(status != NULL, "UNDO STATUS: %s", client->errstr);
    ck_assert_msg(status->type == REDIS_REPLY_ARRAY, "UNDO STATUS: %s", status->str);
    return status;
}

static inline const redisReply *job_field(const redisReply *status, const char *name) {
    size_t i = 0;
    while (i < status->elements && strcmp(status->element[i]->str, name) != 0) {
        i += 2;
    }
    ck_assert_msg(i < status->elements, "UNDO STATUS has no %s", name);
    return status->element[i + 1];
}

static inline bool job_is(const redisReply *status, const char *state) {
    return strcmp(job_field(status, "state")->str, state) == 0;
}

/* The first status in which the job has ended, or has done so many slots. The caller frees it. */
static inline redisReply *job_await_slots(redisContext *client, long long id, long long slots) {
    for (int i = 0;; i++) {
        redisReply *status = job_status(client, id);
        if (job_is(status, "done") || job_is(status, "failed") ||
            job_field(status, "slots_done")->integer >= slots) {
            return status;
        }
        ck_assert_msg(i < JOB_POLLS, "undo job %lld does not end", id);
        freeReplyObject(status);
        server_sleep_ms(2);
    }
}

static inline redisReply *job_await(redisContext *client, long long id) {
    return job_await_slots(client, id, INT64_MAX);
}

/* Appends the file of an export. False: the job has failed. */
static inline bool job_read(redisContext *client, long long id, struct buffer *file) {
    for (int i = 0;; i++) {
        redisReply *piece = redisCommand(client, "UNDO READ %lld", id);
        ck_assert_msg(piece != NULL && i < JOB_POLLS, "the export %lld does not end", id);
        int type = piece->type;
        size_t length = piece->len;
        buffer_append(file, piece->str, length);
        freeReplyObject(piece);
        if (type == REDIS_REPLY_NIL) {
            server_sleep_ms(2);
        } else if (type == REDIS_REPLY_ERROR || length == 0) {
            return type != REDIS_REPLY_ERROR;
        }
    }
}

/* Gives a SUPPLIED job its file. */
static inline void job_write(redisContext *client, long long id, struct span file) {
    const size_t piece_bytes = 30000;
    for (int i = 0;; i++) {
        size_t length = file.length < piece_bytes ? file.length : piece_bytes;
        redisReply *reply = redisCommand(client, "UNDO WRITE %lld %b", id, file.bytes, length);
        ck_assert_msg(reply != NULL && i < JOB_POLLS, "the job %lld takes no file", id);
        ck_assert_msg(reply->type == REDIS_REPLY_INTEGER, "UNDO WRITE: %s", reply->str);
        bool is_taken = reply->integer == 1;
        freeReplyObject(reply);
        if (!is_taken) {
            server_sleep_ms(2);
        } else if (length == 0) {
            return;
        } else {
            file = span_of(file.bytes + length, file.length - length);
        }
    }
}

#endif
