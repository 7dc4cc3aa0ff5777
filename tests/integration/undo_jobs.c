#include "tests/integration/undo_jobs.h"

long long job_begin(redisContext *client, const char *format, ...) {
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

redisReply *job_status(redisContext *client, long long id) {
    redisReply *status = redisCommand(client, "UNDO STATUS %lld", id);
    ck_assert_msg(status != NULL, "UNDO STATUS: %s", client->errstr);
    ck_assert_msg(status->type == REDIS_REPLY_ARRAY, "UNDO STATUS: %s", status->str);
    return status;
}

const redisReply *job_field(const redisReply *status, const char *name) {
    size_t i = 0;
    while (i < status->elements && strcmp(status->element[i]->str, name) != 0) {
        i += 2;
    }
    ck_assert_msg(i < status->elements, "UNDO STATUS has no %s", name);
    return status->element[i + 1];
}

bool job_is(const redisReply *status, const char *state) {
    return strcmp(job_field(status, "state")->str, state) == 0;
}

redisReply *job_await_slots(redisContext *client, long long id, long long slots) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 2);;) {
        redisReply *status = job_status(client, id);
        if (job_is(status, "done") || job_is(status, "failed") ||
            job_field(status, "slots_done")->integer >= slots) {
            return status;
        }
        freeReplyObject(status);
        patience_wait(&patience, "undo job %lld does not end", id);
    }
}

redisReply *job_await(redisContext *client, long long id) {
    return job_await_slots(client, id, INT64_MAX);
}

bool job_read(redisContext *client, long long id, struct buffer *file) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 2);;) {
        redisReply *piece = redisCommand(client, "UNDO READ %lld", id);
        ck_assert_ptr_nonnull(piece);
        int type = piece->type;
        size_t length = piece->len;
        buffer_append(file, piece->str, length);
        freeReplyObject(piece);
        if (type == REDIS_REPLY_NIL) {
            patience_wait(&patience, "the export %lld does not end", id);
        } else if (type == REDIS_REPLY_ERROR || length == 0) {
            return type != REDIS_REPLY_ERROR;
        }
    }
}

void job_write(redisContext *client, long long id, struct span file) {
    const size_t piece_bytes = 30000;
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 2);;) {
        size_t length = file.length < piece_bytes ? file.length : piece_bytes;
        redisReply *reply = redisCommand(client, "UNDO WRITE %lld %b", id, file.bytes, length);
        ck_assert_ptr_nonnull(reply);
        ck_assert_msg(reply->type == REDIS_REPLY_INTEGER, "UNDO WRITE: %s", reply->str);
        bool is_taken = reply->integer == 1;
        freeReplyObject(reply);
        if (!is_taken) {
            patience_wait(&patience, "the job %lld takes no file", id);
        } else if (length == 0) {
            return;
        } else {
            file = span_of(file.bytes + length, file.length - length);
        }
    }
}
