#include "core/execute/handed_on.h"

#include "base/assertion.h"
#include "base/numbers.h"
#include "core/store/slot.h"

#include <string.h>

static const struct {
    const char *name;
    const char *subcommand; /* NULL: all of them */
    enum handed_on kind;
    unsigned left_out;
} rows[] = {
    {"pfcount", NULL, HANDED_ON_READ, 0},
    {"eval", NULL, HANDED_ON_SCRIPT, 0},
    {"evalsha", NULL, HANDED_ON_SCRIPT, 0},
    {"script", NULL, HANDED_ON_SCRIPT, 0},
    {"function", NULL, HANDED_ON_LIBRARY, 0},
    {"trimslots", NULL, HANDED_ON_TRIMMED_SLOTS, 0},
    {"cluster", "flushslot", HANDED_ON_TRIMMED_SLOTS, 0},
    {"cluster", "syncslots", HANDED_ON_LEFT_OUT, LEFT_OUT_SLOT_MOVES},
};

enum handed_on handed_on_kind(const struct span *args, uint32_t args_count, unsigned *left_out) {
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (span_is(args[0], rows[i].name) &&
            (rows[i].subcommand == NULL ||
             (args_count > 1 && span_is(args[1], rows[i].subcommand)))) {
            *left_out |= rows[i].left_out;
            return rows[i].kind;
        }
    }
    return HANDED_ON_WRITE;
}

/* ---- search indexes ---- */

/* The commands of search modules, without "FT." or the "_FT." of RediSearch in a cluster. */
static const struct {
    const char *verb;
    enum handed_on kind;
    bool deletes_by_default; /* the documents */
} index_rows[] = {
    {"create", HANDED_ON_INDEX_CREATED, false},
    {"_createifnx", HANDED_ON_INDEX_CREATED, false},
    {"dropindex", HANDED_ON_INDEX_DROPPED, false},
    {"_dropindexifx", HANDED_ON_INDEX_DROPPED, false},
    {"drop", HANDED_ON_INDEX_DROPPED, true},
    {"_dropifx", HANDED_ON_INDEX_DROPPED, true},
    {"internal_update", HANDED_ON_INDEX_UNNAMED, false},
    {"alter", HANDED_ON_LEFT_OUT, false},
    {"_alterifnx", HANDED_ON_LEFT_OUT, false},
    {"aliasadd", HANDED_ON_LEFT_OUT, false},
    {"_aliasaddifnx", HANDED_ON_LEFT_OUT, false},
    {"aliasdel", HANDED_ON_LEFT_OUT, false},
    {"_aliasdelifx", HANDED_ON_LEFT_OUT, false},
    {"aliasupdate", HANDED_ON_LEFT_OUT, false},
    {"synupdate", HANDED_ON_LEFT_OUT, false},
};

enum handed_on handed_on_index_kind(const struct span *args, uint32_t args_count) {
    struct span verb = args[0];
    struct span module;
    if (args_count < 2 || !span_take_until(&verb, '.', &module) ||
        (!span_is(module, "ft") && !span_is(module, "_ft"))) {
        return HANDED_ON_WRITE;
    }
    for (size_t i = 0; i < sizeof(index_rows) / sizeof(index_rows[0]); i++) {
        if (!span_is(verb, index_rows[i].verb)) {
            continue;
        }
        /* RediSearch 2.10 replicates a DEL for each document, and then _FORCEKEEPDOCS. */
        const struct span last = args[args_count - 1];
        const bool deletes = args_count == 2
                                 ? index_rows[i].deletes_by_default
                                 : !span_is(last, "_forcekeepdocs") && !span_is(last, "keepdocs");
        return index_rows[i].kind == HANDED_ON_INDEX_DROPPED && deletes ? HANDED_ON_SKIPPED
                                                                        : index_rows[i].kind;
    }
    return HANDED_ON_WRITE;
}

/* ---- unsupported commands ---- */

bool handed_on_may_be_skipped(struct span name) {
    static const char *const names[] = {
        "vadd",   "vrem",   "vsetattr", "ardel", "ardelrange", "arinsert",     "armset",
        "arring", "arseek", "arset",    "bless", "gcra",       "gcrasetvalue",
    };
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (span_is(name, names[i])) {
            return true;
        }
    }
    /* By convention, a module's commands have a prefix with a dot. KeyDB's own commands have one
     * too, but they write ordinary keys. */
    const char *dot = name.length == 0 ? NULL : memchr(name.bytes, '.', name.length);
    if (dot != NULL) {
        const struct span module = span_of(name.bytes, (size_t)(dot - name.bytes));
        return !span_is(module, "json") && !span_is(module, "bf") && !span_is(module, "keydb");
    }
    return name.length > 2 && span_is(span_of(name.bytes, 2), "ph"); /* Valkey's path hashes */
}

const char *left_out_text(unsigned bit) {
    if (bit == LEFT_OUT_MODULE_RECORDS) {
        return "Skipped module records that contain no data.";
    }
    ASSERT(bit == LEFT_OUT_SLOT_MOVES);
    return "Skipped slot migration metadata (CLUSTER SYNCSLOTS). The keys themselves are imported.";
}

/* ---- slots ---- */

static bool read_slot(struct span text, uint16_t *slot) {
    uint64_t number;
    if (!number_parse_unsigned(text, &number) || number >= SLOTS) {
        return false;
    }
    *slot = (uint16_t)number;
    return true;
}

bool trimmed_slots_range(const struct span *args, uint32_t args_count, uint32_t number,
                         uint16_t range[2]) {
    if (span_is(args[0], "cluster")) {
        bool is_there = number == 0 && args_count > 2 && read_slot(args[2], &range[0]);
        range[1] = range[0];
        return is_there;
    }
    uint32_t at = 3 + 2 * number;
    return at + 1 < args_count && read_slot(args[at], &range[0]) &&
           read_slot(args[at + 1], &range[1]);
}
