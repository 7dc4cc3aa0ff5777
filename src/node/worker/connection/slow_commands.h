/* The entries of the slow log (slow_log.h), for the web UI and for forwarding. Thread: any. */
#ifndef TARN_WORKER_SLOW_COMMANDS_H
#define TARN_WORKER_SLOW_COMMANDS_H

#include "node/worker/connection/slow_log.h"

constexpr uint32_t SLOW_LOG_SEARCHED_MAX = 10000;
constexpr uint32_t SLOW_LOG_RANKED_MAX = 16;

/* An entry as SLOWLOG GET shows it. */
struct slow_command {
    int64_t time_s;
    int64_t duration_us;
    struct span args[SLOW_LOG_ARGUMENTS_MAX];
    uint32_t args_count;
    struct span client;
    struct span client_name;
};

/* Visits the newest entries, the newest first. `visit` runs with the log's mutex, so it must be
 * quick, and must not keep the spans. */
void slow_log_visit(struct slow_log *log, uint32_t count_max,
                    void (*visit)(void *context, const struct slow_command *command),
                    void *context);
/* The same for the slowest entries, the slowest first. To keep the mutex only briefly, it searches
 * just the newest SLOW_LOG_SEARCHED_MAX. `count_max` is at most SLOW_LOG_RANKED_MAX. */
void slow_log_visit_slowest(struct slow_log *log, uint32_t count_max,
                            void (*visit)(void *context, const struct slow_command *command),
                            void *context);

/* Logs a client's current request, which has run on several nodes, if it was slow or large. Its
 * reply begins at the mark. The request must have no secret arguments. */
void slow_log_note_remote(const struct connection *connection, struct reply_mark mark,
                          int64_t duration_us);

#endif
