/* The journal of a soak: what the test did to the cluster, and when. Any thread writes a line. The
 * journal is a file, so the program can print it after the process of a failed test has ended.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_JOURNAL_H
#define TARN_TESTS_INTEGRATION_SOAK_JOURNAL_H

#include "tests/integration/server.h"

#define SOAK_TEXT_BYTES 512
#define SOAK_NS_PER_MS 1000000LL
#define SOAK_PATIENCE_MS (SERVER_PATIENCE_SECONDS * 1000L)
/* Lines begin with these texts. */
#define SOAK_ROUND "ROUND "
#define SOAK_DETAIL "  | "

struct soak_journal {
    FILE *file;
    int64_t began_ns;
};

struct soak_text {
    char text[SOAK_TEXT_BYTES];
};

__attribute__((format(printf, 1, 2))) static inline struct soak_text soak_format(const char *format,
                                                                                 ...) {
    struct soak_text made;
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(made.text, sizeof(made.text), format, arguments);
    va_end(arguments);
    ck_assert_int_lt(length, SOAK_TEXT_BYTES);
    return made;
}

static inline bool soak_begins(const char *text, const char *start) {
    return strncmp(text, start, strlen(start)) == 0;
}

/* The one clock of all records. */
static inline int64_t soak_now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 * SOAK_NS_PER_MS + now.tv_nsec;
}

/* A moment as the journal shows it: seconds since the soak began. */
static inline double soak_seconds(const struct soak_journal *journal, int64_t moment_ns) {
    return (double)(moment_ns - journal->began_ns) / 1e9;
}

__attribute__((format(printf, 2, 3))) static inline void
soak_note(const struct soak_journal *journal, const char *format, ...) {
    char line[SOAK_TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    dprintf(fileno(journal->file), "%9.3f %s\n", soak_seconds(journal, soak_now_ns()), line);
}

/* The first line has the time of day, to find a moment in the servers' logs. */
static inline struct soak_journal soak_journal_open(FILE *file) {
    struct soak_journal journal = {.file = file, .began_ns = soak_now_ns()};
    struct timespec now;
    struct tm day;
    ck_assert_ptr_nonnull(file);
    clock_gettime(CLOCK_REALTIME, &now);
    localtime_r(&now.tv_sec, &day);
    soak_note(&journal, "the time of day is %02d:%02d:%02d.%03lld", day.tm_hour, day.tm_min,
              day.tm_sec, now.tv_nsec / SOAK_NS_PER_MS);
    return journal;
}

/* Prints the last round whole, and the earlier rounds without their details. */
static inline void soak_journal_print(FILE *file) {
    char line[2 * SOAK_TEXT_BYTES];
    long last_round = 0;
    for (rewind(file); fgets(line, sizeof(line), file) != NULL;) {
        last_round = strstr(line, SOAK_ROUND) != NULL ? ftell(file) : last_round;
    }
    for (rewind(file); fgets(line, sizeof(line), file) != NULL;) {
        if (ftell(file) > last_round || strstr(line, SOAK_DETAIL) == NULL) {
            fputs(line, stdout);
        }
    }
}

#endif
