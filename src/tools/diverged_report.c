#include "tools/diverged_report.h"

#include "base/option.h"
#include "tools/diverged_parts.h"

#include <inttypes.h>
#include <stdio.h>
#include <sysexits.h>

#define RESTORABLE "goes: can be restored, because "
#define SKIPPED "stays: skipped, because "
#define MARK " (NOT RESTORED)"

static const struct choice_row {
    const char *text;
    int code;
} choice_rows[DIVERGED_CHOICES] = {
    [DIVERGED_UNWRITTEN] = {RESTORABLE "the primary has not written this key since the divergence",
                            EX_OK},
    [DIVERGED_NEWER] = {RESTORABLE "the primary's write is older", EX_OK},
    [DIVERGED_WRITTEN] = {SKIPPED "the primary has written this key since the divergence", EX_OK},
    [DIVERGED_OLDER] = {SKIPPED "the primary's write is newer", EX_OK},
    [DIVERGED_PARTIAL] =
        {SKIPPED "the saved write is a partial update of a value that the primary has replaced",
         EX_OK},
    [DIVERGED_PROMISED] =
        {SKIPPED "it was written by a cross-shard transaction that the cluster aborted or retried",
         EX_OK},
    [DIVERGED_EXPIRED] = {SKIPPED "it has expired", EX_OK},
    [DIVERGED_COPIED] = {SKIPPED "only a slot migration wrote it", EX_OK},
    [DIVERGED_UNKNOWN] =
        {SKIPPED "its slot has migrated, and the other primaries' WALs may lack newer writes",
         EX_DATAERR},
    [DIVERGED_UNORDERED] = {SKIPPED "another shard wrote it, either before or after the divergence",
                            EX_DATAERR},
    [DIVERGED_FOREIGN] = {SKIPPED "it took part in a slot migration that may have been lost too",
                          EX_DATAERR},
    [DIVERGED_LINKED] = {SKIPPED "it was moved from or to a key that has been written since",
                         EX_DATAERR},
    [DIVERGED_APART] = {SKIPPED "it was moved from or to a key that is now on another shard",
                        EX_DATAERR},
    [DIVERGED_IN_DOUBT] = {SKIPPED
                           "it depends on a cross-shard transaction without evidence of a commit",
                           EX_DATAERR},
    [DIVERGED_SWAPPED] = {SKIPPED "it was written after a SWAPDB of its database", EX_DATAERR},
    [DIVERGED_BASELESS] = {SKIPPED
                           "the saved write is a partial update of a value that has since expired, "
                           "been evicted or migrated, or been changed by a retried transaction",
                           EX_DATAERR},
    [DIVERGED_UNSERVED] = {SKIPPED "no reachable primary owns its slot", EX_UNAVAILABLE},
    [DIVERGED_REFUSED] = {SKIPPED "the primary refused it", EX_UNAVAILABLE},
    [DIVERGED_UNTRIED] = {SKIPPED "the replay stopped early", EX_UNAVAILABLE},
    [DIVERGED_UNCERTAIN] = {"failed: check this key, because the primary may have applied some or "
                            "all of its writes, and another replay would then skip it",
                            EX_UNAVAILABLE},
};

struct report {
    const struct diverged_replay_plan *plan;
    struct buffer line;
    uint64_t problems;
    int code;
};

/* Prints and clears the line. A code other than EX_OK marks it as a problem. */
static void end_line(struct report *report, int code) {
    printf("%.*s%s\n", (int)report->line.length, report->line.bytes, code == EX_OK ? "" : MARK);
    buffer_clear(&report->line);
    report->problems += code != EX_OK;
    report->code = code > report->code ? code : report->code;
}

/* Returns the number of restorable keys. */
static size_t print_keys(struct report *report) {
    const struct diverged_changes *changes = report->plan->changes;
    size_t count = 0;
    for (size_t i = 0; i < changes->keys_count; i++) {
        const struct diverged_entry *key = &changes->keys[i];
        buffer_format(&report->line, "database=%u key=", key->database);
        option_quote(key->key, &report->line);
        buffer_format(&report->line, " effects=%" PRIu64 " %s", key->effects,
                      choice_rows[key->choice].text);
        end_line(report, choice_rows[key->choice].code);
        count += diverged_is_restorable(key->choice);
    }
    return count;
}

static void print_libraries(struct report *report) {
    const struct diverged_replay_plan *plan = report->plan;
    for (size_t i = 0; i < plan->changes->libraries.count; i++) {
        const struct diverged_library *library = &plan->changes->libraries.items[i];
        const bool is_due = diverged_library_is_due(library, plan->by_time);
        const char *text = SKIPPED "the primary has changed it since the divergence";
        if (is_due && plan->writes) {
            text = SKIPPED "of an error";
        } else if (is_due || library->is_restored) {
            text = RESTORABLE "the primary has no newer change of it";
        }
        buffer_append_string(&report->line, "library=");
        option_quote(buffer_span(&library->name), &report->line);
        buffer_format(&report->line, " %s", text);
        end_line(report, is_due && plan->writes ? EX_UNAVAILABLE : EX_OK);
    }
}

/* Names the flushes, swaps and changes of search indexes. Repeating them would affect data that was
 * written since. */
static void print_database_changes(struct report *report) {
    const struct diverged_changes *changes = report->plan->changes;
    for (size_t i = 0; i < changes->changes_count; i++) {
        const struct effect effect = diverged_record(changes, i).effect;
        const uint64_t number = (uint64_t)effect.number;
        if (effect.kind == EFFECT_DATABASE_FLUSH) {
            buffer_format(&report->line,
                          "database=%" PRIu64
                          " was flushed: only keys named in the divergence files are deleted",
                          number);
        } else if (effect.kind == EFFECT_DATABASE_SWAP) {
            buffer_format(&report->line,
                          "SWAPDB %" PRIu64 " %" PRIu64
                          " is not replayed, because it would also swap newer keys",
                          number >> DIVERGED_SWAP_SHIFT, number & UINT32_MAX);
        } else if (effect.kind == EFFECT_LIBRARY_DELETE && effect.field.length == 0) {
            buffer_append_string(
                &report->line,
                "FUNCTION FLUSH: only libraries named in the divergence files are deleted");
        } else if (effect.kind == EFFECT_INDEX_CHANGE) {
            buffer_format(&report->line, "database=%" PRIu64 " index=", number);
            option_quote(effect.field, &report->line);
            buffer_format(&report->line, " was %s: this is not replayed; check FT._LIST",
                          effect.value.length > 0 ? "created" : "dropped");
        } else {
            continue;
        }
        end_line(report, EX_DATAERR);
    }
}

/* Names the unresolved transactions, and says what to do about transactions. */
static void print_transactions(struct report *report) {
    const struct diverged_transactions *transactions = &report->plan->changes->transactions;
    size_t counts[TRANSACTION_UNKNOWN + 1] = {0};
    for (size_t i = 0; i < transactions->count; i++) {
        const struct diverged_transaction *transaction = &transactions->items[i];
        const enum diverged_outcome outcome =
            diverged_transactions_outcome(transactions, transaction);
        struct promise_id id;
        counts[outcome]++;
        if ((outcome == TRANSACTION_UNKNOWN || outcome == TRANSACTION_UNAPPLIED) &&
            promise_id_read(span_of(transaction->id, PROMISE_ID_BYTES), &id)) {
            buffer_append_string(&report->line, "transaction=");
            promise_id_format(&id, &report->line);
            buffer_append_string(&report->line,
                                 outcome == TRANSACTION_UNKNOWN
                                     ? " has an unknown outcome"
                                     : " was committed, but this shard never applied its part");
            end_line(report, EX_DATAERR);
        }
    }
    if (counts[TRANSACTION_COMMITTED] > 0) {
        printf("%zu cross-shard transactions were committed. Replay the divergence files of the "
               "other shards too\n",
               counts[TRANSACTION_COMMITTED]);
    }
    if (counts[TRANSACTION_UNKNOWN] > 0) {
        printf("To resolve unknown outcomes, wait until CLUSTER TRANSACTIONS lists no prepared "
               "entries, and pass the other shards' divergence files with --evidence DIR\n");
    }
}

int diverged_report(const struct diverged_replay_plan *plan) {
    struct report report = {.plan = plan, .code = EX_OK};
    const size_t restored = print_keys(&report);
    print_libraries(&report);
    print_database_changes(&report);
    print_transactions(&report);
    buffer_free(&report.line);
    printf("%zu keys %s, %zu skipped\n", restored,
           plan->writes ? "restored" : "would be restored (use --write to apply)",
           plan->changes->keys_count - restored);
    if (report.code != EX_OK) {
        buffer_format(plan->client.report,
                      "the replay is incomplete: see the %" PRIu64 " lines marked" MARK ". %s",
                      report.problems,
                      report.code == EX_UNAVAILABLE
                          ? "Fix the cause, and run the command again"
                          : "The current values may be newer. Compare them with the output of "
                            "`tarn-log diverged dump` before you apply any write manually");
    }
    return report.code;
}
