/* Jobs of the command UNDO, as the checker begins them and reads their ends. */
#ifndef TARN_TESTS_INTEGRATION_UNDO_JOBS_H
#define TARN_TESTS_INTEGRATION_UNDO_JOBS_H

#include "tests/integration/server.h"

#include "base/buffer.h"

#define JOB_WORDS_MAX 128

/* Sends UNDO with these words, which have blanks between them. Answers the job's id. */
long long job_begin(redisContext *client, const char *format, ...);

/* The caller frees it. */
redisReply *job_status(redisContext *client, long long id);

const redisReply *job_field(const redisReply *status, const char *name);

bool job_is(const redisReply *status, const char *state);

/* The first status in which the job has ended, or has done so many slots. The caller frees it. */
redisReply *job_await_slots(redisContext *client, long long id, long long slots);

redisReply *job_await(redisContext *client, long long id);

/* Appends the file of an export. False: the job has failed. */
bool job_read(redisContext *client, long long id, struct buffer *file);

/* Gives a SUPPLIED job its file. */
void job_write(redisContext *client, long long id, struct span file);

#endif
