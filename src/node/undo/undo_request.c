#include "node/undo/undo_request.h"

#include "base/numbers.h"

#define SYNTAX_ERROR "ERR syntax error"
#define WRONG_TIME "ERR The time must be a Unix timestamp in milliseconds"

#define COMPARISONS (1U << UNDO_DIFF | 1U << UNDO_APPLY)
#define CHOICES (COMPARISONS | 1U << UNDO_HISTORY | 1U << UNDO_MARKS)
#define MOMENTS (COMPARISONS | 1U << UNDO_EXPORT | 1U << UNDO_FIND | 1U << UNDO_MARKS)

enum word {
    WORD_SINCE,
    WORD_AT,
    WORD_POSITION,
    WORD_SLOTS,
    WORD_DB,
    WORD_MATCH,
    WORD_KEYS,
    WORD_SUPPLIED,
    WORD_RDB,
    WORD_TO,
    WORD_EVENT,
    WORD_FUNCTIONS,
    WORD_FORMER,
    WORD_KEEPNEWER,
    WORD_DAMAGED,
    WORD_UNTIL,
    WORD_MARKS,
    WORD_PARTS,
    WORD_ADVANCE,
    WORD_STEPS,
    WORDS,
};

static const struct word_row {
    const char *name;
    unsigned kinds; /* that take it, as bits */
    bool has_value;
} word_rows[WORDS] = {
    [WORD_SINCE] = {"since", 1U << UNDO_HISTORY, true},
    [WORD_AT] = {"at", MOMENTS, true},
    [WORD_POSITION] = {"position", MOMENTS, true},
    [WORD_SLOTS] = {"slots", COMPARISONS | 1U << UNDO_EXPORT | 1U << UNDO_MARKS, true},
    [WORD_DB] = {"db", CHOICES, true},
    [WORD_MATCH] = {"match", CHOICES, true},
    [WORD_KEYS] = {"keys", CHOICES, true},
    [WORD_SUPPLIED] = {"supplied", COMPARISONS, false},
    [WORD_RDB] = {"rdb", 1U << UNDO_EXPORT, false},
    [WORD_TO] = {"to", 1U << UNDO_HISTORY, true},
    [WORD_EVENT] = {"event", 1U << UNDO_HISTORY, true},
    [WORD_FUNCTIONS] = {"functions", 1U << UNDO_FIND, false},
    [WORD_FORMER] = {"former", ~COMPARISONS, true},
    [WORD_KEEPNEWER] = {"keepnewer", COMPARISONS, false},
    [WORD_DAMAGED] = {"damaged", COMPARISONS, false},
    [WORD_UNTIL] = {"until", COMPARISONS | 1U << UNDO_MARKS, true},
    [WORD_MARKS] = {"marks", COMPARISONS, true},
    [WORD_PARTS] = {"parts", 1U << UNDO_HISTORY, true},
    [WORD_ADVANCE] = {"advance", 1U << UNDO_FIND, false},
    [WORD_STEPS] = {"steps", 1U << UNDO_FIND, false},
};

static bool parse_up_to(struct span text, int64_t most, int64_t *number) {
    return number_parse(text, number) && *number >= 0 && *number <= most;
}

/* Parses a time that may have WAL offsets. Returns an error, or NULL. */
static const char *parse_point(struct span text, int64_t *time_ms, struct span *offsets) {
    if (!log_offsets_split(&text, offsets)) {
        return "ERR Invalid WAL offsets: expected time/id:offset[,id:offset ...]";
    }
    return parse_up_to(text, INT64_MAX, time_ms) ? NULL : WRONG_TIME;
}

/* Ranges must not overlap, which bounds the work by the number of slots. */
static bool add_range(struct span range, struct slot_set *slots) {
    struct span first_text = range;
    int64_t first;
    int64_t last;
    (void)span_take_until(&range, '-', &first_text);
    if (!parse_up_to(first_text, SLOTS - 1, &first) || !parse_up_to(range, SLOTS - 1, &last)) {
        return false;
    }
    for (int64_t slot = first; slot <= last; slot++) {
        if (slot_set_has(slots, (uint16_t)slot)) {
            return false;
        }
        slot_set_add(slots, (uint16_t)slot);
    }
    return first <= last;
}

static bool parse_slots(struct span text, struct slot_set *slots) {
    for (struct span range; span_take_until(&text, ',', &range);) {
        if (!add_range(range, slots)) {
            return false;
        }
    }
    return add_range(text, slots);
}

/* Finds the keyspace event of this name. Returns an error, or NULL. */
static const char *parse_event(struct span name, enum event *event) {
    for (unsigned number = EVENT_NONE + 1; number <= UINT8_MAX; number++) {
        if (event_is_known(number) && span_is(name, event_name((enum event)number))) {
            *event = (enum event)number;
            return NULL;
        }
    }
    return "ERR EVENT needs the name of a keyspace event, such as del, expired or hset";
}

/* Returns an error, or NULL. */
static const char *add_pattern(struct key_choice *choice, struct span pattern) {
    static_assert(KEY_CHOICE_PATTERNS_MAX == 64, "the error below names the limit");
    if (choice->patterns_count == KEY_CHOICE_PATTERNS_MAX) {
        return "ERR MATCH can be given at most 64 times";
    }
    choice->patterns[choice->patterns_count++] = pattern;
    return NULL;
}

/* Drops all patterns if one of them is "*". As in SCAN, that selects the empty name, too. */
static void simplify_patterns(struct key_choice *choice) {
    for (uint32_t i = 0; i < choice->patterns_count; i++) {
        if (glob_is_any(choice->patterns[i])) {
            choice->patterns_count = 0;
        }
    }
}

/* `values` are the arguments behind the word. Answers an error, or NULL. */
static const char *take_word(struct undo_request *request, enum word word,
                             const struct span *values, uint32_t values_count) {
    int64_t number = 0;
    const char *error = NULL;
    switch (word) {
    case WORD_AT:
        return parse_point(values[0], &request->wish.time_ms, &request->wish.offsets);
    case WORD_ADVANCE:
        request->wish.advances = true;
        return NULL;
    case WORD_STEPS:
        request->wants_steps = true;
        return NULL;
    case WORD_SINCE:
        return parse_up_to(values[0], INT64_MAX, &request->wish.time_ms) ? NULL : WRONG_TIME;
    case WORD_POSITION:
        error = parse_up_to(values[0], INT64_MAX, &number) ? NULL : "ERR Invalid position";
        request->wish.position = (uint64_t)number;
        return error;
    case WORD_SLOTS:
        request->has_slots = true;
        return parse_slots(values[0], &request->choice.slots)
                   ? NULL
                   : "ERR SLOTS needs non-overlapping slots or ranges from 0 to 16383, such as "
                     "0-100,200";
    case WORD_DB:
        error = parse_up_to(values[0], STORE_DATABASES_MAX, &number) ? NULL : UNDO_WRONG_DATABASE;
        request->choice.database = (uint32_t)number;
        return error;
    case WORD_MATCH:
        return add_pattern(&request->choice, values[0]);
    case WORD_KEYS:
        if (!parse_up_to(values[0], values_count - 1, &number) || number == 0) {
            return "ERR KEYS needs a count of at least 1, followed by that many keys";
        }
        request->keys = values + 1;
        request->keys_count = (uint32_t)number;
        return NULL;
    case WORD_TO:
        return parse_up_to(values[0], INT64_MAX, &request->key_changes.last_ms) ? NULL : WRONG_TIME;
    case WORD_EVENT:
        return parse_event(values[0], &request->key_changes.event);
    case WORD_FUNCTIONS:
        request->wants_libraries = true;
        return NULL;
    case WORD_FORMER:
        return parse_up_to(values[0], INT64_MAX, &request->former_id) && request->former_id > 0
                   ? NULL
                   : "ERR FORMER needs the ID of an archived append-only log, as listed in INFO "
                     "persistence";
    case WORD_KEEPNEWER:
        request->keeps_newer = true;
        return NULL;
    case WORD_DAMAGED:
        request->is_only_damaged = true;
        return NULL;
    case WORD_UNTIL:
        return parse_point(values[0], &request->until_ms, &request->until_offsets);
    case WORD_MARKS:
        request->has_marks = true;
        request->marks = values[0];
        return NULL;
    case WORD_PARTS:
        request->transactions = values[0];
        return NULL;
    case WORD_SUPPLIED:
        request->is_supplied = true;
        return NULL;
    default:
        request->is_rdb = true;
        return NULL;
    }
}

/* WORDS: the subcommand has no such word. */
static enum word find_word(enum undo_kind kind, struct span text) {
    enum word word = WORD_SINCE;
    while (word < WORDS &&
           ((word_rows[word].kinds >> kind & 1) == 0 || !span_is(text, word_rows[word].name))) {
        word++;
    }
    return word;
}

/* Returns an error if a word lacks another one that it needs, or else NULL. */
static const char *check_words(const struct undo_request *request, const bool is_given[WORDS]) {
    if (request->kind != UNDO_HISTORY && !is_given[WORD_AT]) {
        return "ERR The point in time is missing: specify AT unix-time-milliseconds";
    }
    if (request->is_only_damaged && !request->keeps_newer) {
        return "ERR The DAMAGED option requires KEEPNEWER";
    }
    if (!request->keeps_newer && request->kind != UNDO_MARKS) {
        return is_given[WORD_UNTIL] || request->has_marks
                   ? "ERR The UNTIL and MARKS options require KEEPNEWER"
                   : NULL;
    }
    if (request->is_supplied && !request->has_marks) {
        return "ERR The MARKS option is required when KEEPNEWER is combined with SUPPLIED";
    }
    if (!is_given[WORD_UNTIL]) {
        return is_given[WORD_POSITION] && !request->has_marks
                   ? NULL
                   : "ERR The end of the time range to undo is missing: specify UNTIL "
                     "unix-time-milliseconds";
    }
    return request->until_ms < request->wish.time_ms && request->until_offsets.length == 0
               ? "ERR The UNTIL time must not be earlier than the AT time"
               : NULL;
}

/* The words may come in any order, and only MATCH may be repeated. */
const char *undo_request_parse(struct undo_request *request, enum undo_kind kind,
                               const struct span *args, uint32_t args_count) {
    *request = (struct undo_request){.kind = kind,
                                     .wish = {.position = MOMENT_BY_TIME},
                                     .key_changes = {.last_ms = INT64_MAX},
                                     .choice = {.database = KEY_CHOICE_ANY_DATABASE}};
    bool is_given[WORDS] = {false};
    for (uint32_t i = 0; i < args_count;) {
        const enum word word = find_word(kind, args[i++]);
        if (word == WORDS || (is_given[word] && word != WORD_MATCH) ||
            (word_rows[word].has_value && i == args_count)) {
            return SYNTAX_ERROR;
        }
        is_given[word] = true;
        const char *error = take_word(request, word, args + i, args_count - i);
        if (error != NULL) {
            return error;
        }
        i += (word_rows[word].has_value ? 1 : 0) + (word == WORD_KEYS ? request->keys_count : 0);
    }
    simplify_patterns(&request->choice);
    request->wants_key_changes = is_given[WORD_MATCH] || is_given[WORD_KEYS] || is_given[WORD_DB] ||
                                 is_given[WORD_EVENT] || is_given[WORD_TO];
    return check_words(request, is_given);
}
