/* tarn-log in integration tests. */
#ifndef TARN_TESTS_INTEGRATION_TARN_LOG_H
#define TARN_TESTS_INTEGRATION_TARN_LOG_H

#include "tests/integration/server.h"

#define OUTPUT_BYTES ((size_t)64 * 1024)

/* Runs `tarn-log diverged` with these words, beside the program that TARN_SERVER names. Answers its
 * exit code; output holds what it said. */
int tarn_log_run(char output[OUTPUT_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

void tarn_log_expect(const char *output, const char *text);

#endif
