/* Waiting for a condition that another thread or process makes true.
 *
 *     eventually(server_has(&server, "log.old"));
 *     eventually_int(info(client, "rdb_saves"), >=, 1);
 *     eventually_part(client_ask(client, "ROLE").bytes, "[master");
 *
 * The arguments are evaluated again for each attempt. An attempt of several statements is a loop:
 *
 *     for (struct patience patience = PATIENCE;;) {
 *         const struct reply_text reply = ...;
 *         if (...) {
 *             break;
 *         }
 *         patience_wait(&patience, "the last reply was '%s'", reply.bytes);
 *     }
 *
 * Each wait has one deadline on the monotonic clock. The test fails only if an attempt that began
 * after the deadline fails. The message has the caller's file and line, and the last value seen.
 *
 * Wait only for what the server does not promise to have done when it replies. Any other wait hides
 * a race that users can meet.
 */
#ifndef TARN_TESTS_INTEGRATION_EVENTUALLY_H
#define TARN_TESTS_INTEGRATION_EVENTUALLY_H

#include <stdint.h>

#define PATIENCE_TIMEOUT_MS 60000
#define PATIENCE_INTERVAL_MS_MAX 10

/* The state of one wait. The timeout runs from the end of the first attempt. */
struct patience {
    const char *file;
    int line;
    int64_t timeout_ms;  /* 0: PATIENCE_TIMEOUT_MS */
    int64_t interval_ms; /* 0: grows from 1 to PATIENCE_INTERVAL_MS_MAX; negative: none */
    unsigned attempts;   /* failed attempts so far */
    int64_t began_ms;
    bool is_over;
};

#define PATIENCE ((struct patience){.file = __FILE__, .line = __LINE__})
/* Overrides defaults: PATIENCE_WITH(.interval_ms = 100). A fixed interval suits an attempt that is
 * expensive, has side effects, or must catch a short-lived state. */
#define PATIENCE_WITH(...) ((struct patience){.file = __FILE__, .line = __LINE__, __VA_ARGS__})

/* Does not sleep. For attempts that block by themselves, or that must follow without a gap. */
#define PATIENCE_BUSY PATIENCE_WITH(.interval_ms = -1)

/* Sleeps until the next attempt is due. Returns false instead if the wait has timed out. */
bool patience_pause(struct patience *patience);

/* Fails the test at the place where the wait was declared. */
[[noreturn]] void patience_fail(const struct patience *patience, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Ends a failed attempt. The printf arguments are evaluated only on timeout. */
#define patience_wait(patience, ...)                                                               \
    (patience_pause(patience) ? (void)0 : patience_fail((patience), __VA_ARGS__))

/* Waits until the condition is true. The printf arguments describe the failure. */
#define eventually_msg(condition, ...)                                                             \
    do {                                                                                           \
        for (struct patience patience_ = PATIENCE; !(condition);) {                                \
            patience_wait(&patience_, __VA_ARGS__);                                                \
        }                                                                                          \
    } while (0)

/* Waits until the condition is true. Prefer the forms below, which can report a value. */
#define eventually(condition) eventually_msg(condition, "'%s' is false", #condition)

/* Waits until two integers are in the relation, which is a comparison operator. */
#define eventually_int(left, relation, right)                                                      \
    do {                                                                                           \
        long long left_ = 0;                                                                       \
        long long right_ = 0;                                                                      \
        eventually_msg(                                                                            \
            (left_ = (long long)(left), right_ = (long long)(right), left_ relation right_),       \
            "%s is %lld, expected %s %lld", #left, left_, #relation, right_);                      \
    } while (0)

enum text_relation { TEXT_EQUALS, TEXT_DIFFERS, TEXT_CONTAINS, TEXT_LACKS };

/* Makes one attempt. Returns true if the strings are in the relation, and else waits. */
bool patience_try_text(struct patience *patience, const char *text, enum text_relation relation,
                       const char *other);

/* Waits until two strings are in the relation. They may be members of temporary objects. */
#define eventually_text(text, relation, other)                                                     \
    do {                                                                                           \
        struct patience patience_ = PATIENCE;                                                      \
        while (!patience_try_text(&patience_, (text), (relation), (other))) {                      \
        }                                                                                          \
    } while (0)

#define eventually_part(text, part) eventually_text(text, TEXT_CONTAINS, part)

#endif
