#include "tools/diverged_transactions.h"

#include "base/memory.h"

#include <stdlib.h>

enum fact {
    FILES_PREPARED = 1 << 0,
    FILES_DECIDED = 1 << 1,
    FILES_APPLIED = 1 << 2,
    FILES_ENDED = 1 << 3, /* without changing data */
    SUCCESSOR_APPLIED = 1 << 4,
    SUCCESSOR_ENDED = 1 << 5,
    OTHER_HAS_PART = 1 << 6,
    OTHER_PREPARED = 1 << 7, /* prepared_slot is set */
    OTHER_ABORTED = 1 << 8,
    OTHER_COMMITTED = 1 << 9,
    DECISION_DELETED = 1 << 10,
    OTHER_FILES_DECIDED = 1 << 11,
};

void diverged_transactions_free(struct diverged_transactions *transactions) {
    memory_free(transactions->items);
}

static_assert(offsetof(struct diverged_transaction, id) == 0, "an item compares like its ID");

static int compare_ids(const void *one, const void *other) {
    return memcmp(one, other, PROMISE_ID_BYTES);
}

struct diverged_transaction *
diverged_transactions_find(const struct diverged_transactions *transactions, struct span id) {
    if (id.length != PROMISE_ID_BYTES || transactions->count == 0) {
        return NULL;
    }
    return bsearch(id.bytes, transactions->items, transactions->count, sizeof(*transactions->items),
                   compare_ids);
}

/* Appends an item. diverged_transactions_finish() merges those with the same ID. */
static struct diverged_transaction *add(struct diverged_transactions *transactions,
                                        struct span id) {
    if (transactions->count == transactions->capacity) {
        transactions->capacity = 2 * transactions->capacity + 1;
        transactions->items = memory_realloc(transactions->items,
                                             transactions->capacity * sizeof(*transactions->items));
    }
    struct diverged_transaction *added = &transactions->items[transactions->count++];
    *added = (struct diverged_transaction){.facts = 0};
    memcpy(added->id, id.bytes, PROMISE_ID_BYTES);
    return added;
}

void diverged_transactions_finish(struct diverged_transactions *transactions) {
    struct diverged_transaction *items = transactions->items;
    if (transactions->count == 0) {
        return;
    }
    qsort(items, transactions->count, sizeof(*items), compare_ids);
    size_t last = 0;
    for (size_t i = 1; i < transactions->count; i++) {
        if (compare_ids(&items[last], &items[i]) == 0) {
            items[last].facts |= items[i].facts;
        } else {
            items[++last] = items[i];
        }
    }
    transactions->count = last + 1;
}

static bool has(const struct diverged_transaction *transaction, unsigned facts) {
    return (transaction->facts & facts) != 0;
}

/* The facts that a record proves, by origin. */
static const struct fact_row {
    unsigned decided;
    unsigned prepared;
    unsigned applied;
    unsigned ended;
} fact_rows[] = {
    [ORIGIN_FILES] = {FILES_DECIDED, FILES_PREPARED, FILES_APPLIED, FILES_ENDED},
    [ORIGIN_OTHER_FILES] = {OTHER_FILES_DECIDED, 0, OTHER_COMMITTED, 0},
    [ORIGIN_SUCCESSOR] = {0, 0, SUCCESSOR_APPLIED, SUCCESSOR_ENDED},
    [ORIGIN_OTHER_EARLIER] = {OTHER_COMMITTED, OTHER_HAS_PART, OTHER_COMMITTED, OTHER_HAS_PART},
    [ORIGIN_OTHER_CURRENT] = {OTHER_COMMITTED, OTHER_HAS_PART | OTHER_PREPARED, OTHER_COMMITTED,
                              OTHER_HAS_PART},
};

/* Notes a record that prepares or ends a part. */
static void observe_part(struct diverged_transaction *transaction,
                         const struct effect_record *record, bool changes_data,
                         enum diverged_origin origin) {
    const bool is_current = origin == ORIGIN_OTHER_CURRENT;
    if (record->effect.kind == EFFECT_RECORD_PUT) {
        transaction->facts |= fact_rows[origin].prepared;
        transaction->prepared_slot = is_current ? record->slot : transaction->prepared_slot;
    } else if (changes_data) {
        transaction->facts |= fact_rows[origin].applied;
    } else if (is_current && has(transaction, OTHER_PREPARED) &&
               transaction->prepared_slot == record->slot) {
        transaction->facts |= OTHER_ABORTED;
    } else {
        transaction->facts |= fact_rows[origin].ended;
    }
}

void diverged_transactions_observe(struct diverged_transactions *transactions,
                                   const struct diverged_group *group,
                                   enum diverged_origin origin) {
    struct span rest = group->records;
    struct effect_record record;
    while (group->transaction.length != 0 && effect_read(&rest, &record) == EFFECT_READ_DONE) {
        enum record_kind kind;
        struct promise_id parsed;
        if (!effect_is_of_record(record.effect.kind) ||
            !promise_name_read(record.effect.field, &kind, &parsed) || kind == RECORD_PIN) {
            continue;
        }
        const struct span id = span_of(record.effect.field.bytes + 1, PROMISE_ID_BYTES);
        struct diverged_transaction *transaction =
            origin == ORIGIN_FILES ? add(transactions, id)
                                   : diverged_transactions_find(transactions, id);
        if (transaction != NULL && kind == RECORD_PART) {
            observe_part(transaction, &record, group->changes_data, origin);
        } else if (transaction != NULL) {
            transaction->facts |= record.effect.kind == EFFECT_RECORD_PUT
                                      ? fact_rows[origin].decided
                                      : DECISION_DELETED;
        }
    }
}

/* Returns the outcome of a transaction whose decision is in the files. */
static enum diverged_outcome outcome_of_decision(const struct diverged_transactions *transactions,
                                                 const struct diverged_transaction *transaction) {
    if (has(transaction, OTHER_COMMITTED)) {
        return TRANSACTION_COMMITTED;
    }
    if (has(transaction, OTHER_ABORTED)) {
        return has(transaction, DECISION_DELETED) ? TRANSACTION_UNKNOWN : TRANSACTION_ABORTED;
    }
    const bool is_lost_everywhere = transactions->knows_other_shards &&
                                    transactions->has_other_failover &&
                                    !has(transaction, OTHER_HAS_PART);
    return has(transaction, DECISION_DELETED) || is_lost_everywhere ? TRANSACTION_COMMITTED
                                                                    : TRANSACTION_UNKNOWN;
}

enum diverged_outcome
diverged_transactions_outcome(const struct diverged_transactions *transactions,
                              const struct diverged_transaction *transaction) {
    if (transaction == NULL) {
        return TRANSACTION_COMMITTED;
    }
    if (has(transaction, FILES_APPLIED)) {
        if (has(transaction, SUCCESSOR_APPLIED)) {
            return TRANSACTION_REPEATED;
        }
        return has(transaction, FILES_PREPARED | SUCCESSOR_ENDED) ? TRANSACTION_COMMITTED
                                                                  : TRANSACTION_UNKNOWN;
    }
    if (has(transaction, FILES_DECIDED)) {
        return outcome_of_decision(transactions, transaction);
    }
    if (has(transaction, FILES_ENDED) || !has(transaction, FILES_PREPARED)) {
        return TRANSACTION_ABORTED; /* The files have no write of it to restore. */
    }
    if (has(transaction, OTHER_COMMITTED | OTHER_FILES_DECIDED | DECISION_DELETED)) {
        return TRANSACTION_UNAPPLIED;
    }
    return transactions->knows_other_shards && !transactions->has_other_failover
               ? TRANSACTION_ABORTED
               : TRANSACTION_UNKNOWN;
}
