/* What the clients of one round asked and were told, and the checks of it. Nothing here speaks to a
 * server. Each write has a value that no other write has.
 *
 *   register  a string. Its reads and writes must be linearizable (tests/history/history.h)
 *   ledger    a list that only grows. At the end it must have each confirmed value at the place
 *             that RPUSH answered, no refused value, and no value twice
 *
 * A failed check writes the operations that it is about into the journal.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_RECORD_H
#define TARN_TESTS_INTEGRATION_SOAK_RECORD_H

#include "tests/history/history.h"
#include "tests/integration/soak_journal.h"

#include <inttypes.h>
#include <pthread.h>

#define SOAK_REPLY_KEPT_BYTES 40

enum soak_verb { SOAK_GET, SOAK_SET, SOAK_RPUSH };

enum soak_outcome {
    SOAK_CONFIRMED,
    SOAK_REFUSED, /* the reply says that the command has not run */
    SOAK_UNKNOWN,
};

struct soak_operation {
    enum soak_verb verb;
    enum soak_outcome outcome;
    int key; /* the number of a register, or with SOAK_RPUSH of a ledger */
    int node;
    uint64_t value;  /* written or read; HISTORY_NOTHING is nil */
    uint64_t length; /* of the ledger, as RPUSH answered */
    int64_t began_ns;
    int64_t ended_ns;
    char reply[SOAK_REPLY_KEPT_BYTES];
};

struct soak_record {
    const struct soak_journal *journal;
    pthread_mutex_t lock; /* for adding. The checks run after all clients have ended */
    struct soak_operation *operations;
    size_t count;
    size_t capacity;
};

static inline void soak_record_add(struct soak_record *record,
                                   const struct soak_operation *operation) {
    pthread_mutex_lock(&record->lock);
    if (record->count == record->capacity) {
        record->capacity = 2 * record->capacity + 1024;
        struct soak_operation *more = realloc(record->operations, record->capacity * sizeof(*more));
        ck_assert_ptr_nonnull(more);
        record->operations = more;
    }
    record->operations[record->count++] = *operation;
    pthread_mutex_unlock(&record->lock);
}

static inline size_t soak_record_count(const struct soak_record *record,
                                       enum soak_outcome outcome) {
    size_t count = 0;
    for (size_t i = 0; i < record->count; i++) {
        count += record->operations[i].outcome == outcome;
    }
    return count;
}

/* Writes each operation that wrote or read the value into the journal. */
static inline void soak_record_show(const struct soak_record *record, uint64_t value) {
    static const char *const verbs[] = {"GET register", "SET register", "RPUSH ledger"};
    for (size_t i = 0; i < record->count; i++) {
        const struct soak_operation *one = &record->operations[i];
        if (one->value == value && (one->verb != SOAK_GET || one->outcome == SOAK_CONFIRMED)) {
            soak_note(record->journal, "  %.4f to %.4f, node %d: %s %d, value %" PRId64 ": %s",
                      soak_seconds(record->journal, one->began_ns),
                      soak_seconds(record->journal, one->ended_ns), one->node, verbs[one->verb],
                      one->key, (int64_t)value, one->reply[0] != '\0' ? one->reply : "no reply");
        }
    }
}

/* Answers the problem, or an empty text. */
static inline struct soak_text soak_check_register(const struct soak_record *record, int key) {
    struct history_operation *history = calloc(record->count + 1, sizeof(*history));
    size_t count = 0;
    for (size_t i = 0; i < record->count; i++) {
        const struct soak_operation *one = &record->operations[i];
        const bool counts = one->verb == SOAK_SET
                                ? one->outcome != SOAK_REFUSED
                                : one->verb == SOAK_GET && one->outcome == SOAK_CONFIRMED;
        if (counts && one->key == key) {
            history[count++] = (struct history_operation){
                .value = one->value,
                .began = one->began_ns,
                .ended = one->ended_ns,
                .is_write = one->verb == SOAK_SET,
                .is_unknown = one->outcome == SOAK_UNKNOWN,
            };
        }
    }
    const struct history_verdict verdict = history_check(history, count);
    free(history);
    if (verdict.problem == NULL) {
        return (struct soak_text){""};
    }
    soak_record_show(record, verdict.value);
    soak_record_show(record, verdict.other);
    return soak_format("register %d is not linearizable: value %" PRId64 " %s", key,
                       (int64_t)verdict.value, verdict.problem);
}

/* A ledger as it is at the end. */
struct soak_ledger {
    int key;
    const uint64_t *values;
    size_t count;
};

/* The problem with one RPUSH, or NULL. *FOUND grows by the places that have its value. */
static inline const char *soak_check_push(const struct soak_operation *push,
                                          const struct soak_ledger *ledger, size_t *found) {
    size_t places = 0;
    for (size_t i = 0; i < ledger->count; i++) {
        places += ledger->values[i] == push->value;
    }
    *found += places;
    if (places > 1) {
        return "was applied twice";
    }
    if (push->outcome != SOAK_CONFIRMED) {
        return push->outcome == SOAK_REFUSED && places != 0 ? "was refused, but applied" : NULL;
    }
    if (places == 0) {
        return "was confirmed, and is lost";
    }
    const bool is_in_place =
        push->length - 1 < ledger->count && ledger->values[push->length - 1] == push->value;
    return is_in_place ? NULL : "is not at the place that was confirmed";
}

/* Answers the problem, or an empty text. */
static inline struct soak_text soak_check_ledger(const struct soak_record *record,
                                                 const struct soak_ledger *ledger) {
    size_t found = 0;
    for (size_t i = 0; i < record->count; i++) {
        const struct soak_operation *one = &record->operations[i];
        const char *problem = one->verb == SOAK_RPUSH && one->key == ledger->key
                                  ? soak_check_push(one, ledger, &found)
                                  : NULL;
        if (problem != NULL) {
            soak_record_show(record, one->value);
            return soak_format("ledger %d: value %" PRIu64 " %s", ledger->key, one->value, problem);
        }
    }
    return found == ledger->count
               ? (struct soak_text){""}
               : soak_format("ledger %d has values that nobody has written", ledger->key);
}

/* Returns the value's position in the ledger, counting from 1, or 0 if it is absent. */
static inline size_t soak_ledger_find(const struct soak_ledger *ledger, uint64_t value) {
    size_t position = ledger->count;
    while (position > 0 && ledger->values[position - 1] != value) {
        position--;
    }
    return position;
}

/* Checks that each transfer in one account's ledger is in exactly one other ledger, and that both
 * ledgers have the same order. Returns the problem, or an empty string. */
static inline struct soak_text soak_check_transfers(const struct soak_record *record,
                                                    const struct soak_ledger *own,
                                                    const struct soak_ledger *ledgers,
                                                    size_t count) {
    size_t *previous = calloc(count, sizeof(*previous));
    ck_assert_ptr_nonnull(previous);
    struct soak_text problem = {""};
    for (size_t i = 0; i < own->count && problem.text[0] == '\0'; i++) {
        size_t copies = 0;
        bool is_ordered = true;
        for (size_t other = 0; other < count; other++) {
            const size_t position = soak_ledger_find(&ledgers[other], own->values[i]);
            if (position != 0) {
                copies++;
                is_ordered &= position > previous[other];
                previous[other] = position;
            }
        }
        if (copies != 2 || !is_ordered) {
            soak_record_show(record, own->values[i]);
            problem = soak_format("transfer %" PRIu64 " %s", own->values[i],
                                  copies != 2 ? "is not atomic" : "is repeated or out of order");
        }
    }
    free(previous);
    return problem;
}

#endif
