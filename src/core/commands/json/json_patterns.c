/* PCRE2's own match limit starts again at each position of each subject, so callouts charge the
 * command's budgets instead. */
#include "core/commands/json/json_patterns.h"

#include "core/commands/json/json_pattern_rewrite.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#define CACHED_PATTERNS 256
#define BACKTRACKING_KIB_MAX (32 * 1024)
#define COMPILING_WORK_PER_BYTE 8
/* The first attempt gets at least these steps, which cost less than compiling for the DFA. */
#define ATTEMPT_WORK_MIN 256
#define ATTEMPT_WORK_PER_BYTE_MIN 4

/* The workspace size limits the DFA matcher's active states, and thus its time per character. */
#define DFA_STATES_MIN 16
#define DFA_STATES_MAX 4096
#define DFA_INTS_PER_STATE 6
#define DFA_HEADER_INTS 2
/* Lookarounds use an internal workspace of PCRE2, which is charged as this many states. */
#define DFA_LOOKAROUND_STATES 64

#define COMMON_OPTIONS (PCRE2_UTF | PCRE2_UCP | PCRE2_NEVER_BACKSLASH_C)
#define STANDARD_OPTIONS (COMMON_OPTIONS | PCRE2_DOLLAR_ENDONLY)
#define DFA_OPTIONS                                                                                \
    (COMMON_OPTIONS | PCRE2_ANCHORED | PCRE2_NO_AUTO_POSSESS | PCRE2_NO_START_OPTIMIZE)

enum verdict { VERDICT_UNDECIDED, VERDICT_MATCH, VERDICT_NO_MATCH };

struct compiled {
    struct buffer source;
    pcre2_code *code;     /* NULL: the pattern is invalid */
    pcre2_code *dfa_code; /* NULL: not rewritten yet, or unsupported */
    bool is_too_large;    /* for callouts in `code`, so only the DFA matcher may run */
    bool is_rewritten;
    struct json_rewritten rewritten;
};

/* Accounts for one run of a matcher. */
struct meter {
    int64_t *work_left;
    size_t byte_weight; /* the steps that JSON_BYTES_PER_WORK bytes of the subject cost */
    size_t position;    /* in the subject, at the last callout */
};

struct json_patterns {
    struct compiled cache[CACHED_PATTERNS];
    size_t compilations;
    size_t last_used; /* index in the cache */
    pcre2_match_context *context;
    pcre2_match_data *match;
    struct buffer scratch;
    struct meter meter;
};

/* Charges one item of the pattern, and the bytes that were passed since the last item. */
static int charge(pcre2_callout_block *block, void *context) {
    struct meter *meter = context;
    const size_t now = block->current_position;
    const size_t passed = now > meter->position ? now - meter->position : 0;
    meter->position = now;
    *meter->work_left -= 1 + (int64_t)(passed * meter->byte_weight / JSON_BYTES_PER_WORK);
    return *meter->work_left < 0 ? PCRE2_ERROR_CALLOUT : 0;
}

/* Allocates an empty cache and the matchers' state. */
static struct json_patterns *patterns_new(void) {
    struct json_patterns *patterns = memory_alloc_zeroed(sizeof(*patterns));
    patterns->context = pcre2_match_context_create(NULL);
    patterns->match = pcre2_match_data_create(1, NULL);
    ASSERT(patterns->context != NULL && patterns->match != NULL);
    pcre2_set_callout(patterns->context, charge, &patterns->meter);
    pcre2_set_heap_limit(patterns->context, BACKTRACKING_KIB_MAX);
    pcre2_set_match_limit(patterns->context, UINT32_MAX);
    return patterns;
}

/* ---- compiling ---- */

/* Compiles a pattern and charges the work. On failure, returns NULL and sets *error. */
static pcre2_code *compile(struct span source, uint32_t options, int64_t *work_left, int *error) {
    size_t offset;
    size_t code_bytes = 0;
    pcre2_code *code =
        pcre2_compile((PCRE2_SPTR)source.bytes, source.length, options, error, &offset, NULL);
    pcre2_pattern_info(code, PCRE2_INFO_SIZE, &code_bytes);
    *work_left -=
        (int64_t)(source.length * COMPILING_WORK_PER_BYTE + code_bytes / JSON_BYTES_PER_WORK);
    return code;
}

/* Frees a cache entry and leaves it empty. */
static void clear_compiled(struct compiled *compiled) {
    buffer_free(&compiled->source);
    pcre2_code_free(compiled->code);
    pcre2_code_free(compiled->dfa_code);
    *compiled = (struct compiled){.code = NULL};
}

/* Returns the number of cache entries in use. */
static size_t cached_count(const struct json_patterns *patterns) {
    return patterns->compilations < CACHED_PATTERNS ? patterns->compilations : CACHED_PATTERNS;
}

/* Returns the cache entry of a pattern. A filter uses its patterns in the same order for each
 * value, so the search starts at the last one used. */
static struct compiled *find_or_compile(struct json_patterns *patterns, struct span source,
                                        int64_t *work_left) {
    const size_t count = cached_count(patterns);
    for (size_t i = 0; i < count; i++) {
        struct compiled *cached = &patterns->cache[patterns->last_used];
        if (span_equal(buffer_span(&cached->source), source)) {
            return cached;
        }
        patterns->last_used = patterns->last_used + 1 < count ? patterns->last_used + 1 : 0;
    }
    patterns->last_used = patterns->compilations++ % CACHED_PATTERNS;
    struct compiled *oldest = &patterns->cache[patterns->last_used];
    int error;
    clear_compiled(oldest);
    buffer_append_span(&oldest->source, source);
    oldest->code = compile(source, STANDARD_OPTIONS | PCRE2_AUTO_CALLOUT, work_left, &error);
    oldest->is_too_large = oldest->code == NULL && error == PCRE2_ERROR_PATTERN_TOO_LARGE;
    if (oldest->is_too_large) {
        oldest->code = compile(source, STANDARD_OPTIONS, work_left, &error);
        *work_left = oldest->code == NULL ? -1 : *work_left;
    }
    return oldest;
}

/* Compiles the pattern for the DFA matcher, if that supports it. */
static void compile_for_dfa(struct compiled *compiled, int64_t *work_left) {
    struct buffer text = BUFFER_EMPTY;
    uint32_t options = 0;
    int error;
    pcre2_pattern_info(compiled->code, PCRE2_INFO_ALLOPTIONS, &options);
    compiled->is_rewritten = true;
    compiled->rewritten = json_pattern_rewrite(buffer_span(&compiled->source),
                                               (options & PCRE2_ANCHORED) != 0, &text);
    if (compiled->rewritten.is_supported) {
        compiled->dfa_code = compile(buffer_span(&text), DFA_OPTIONS, work_left, &error);
    }
    buffer_free(&text);
}

/* ---- matching ---- */

/* Interprets the return code of either matcher. */
static enum verdict verdict_of(int outcome) {
    if (outcome == PCRE2_ERROR_NOMATCH) {
        return VERDICT_NO_MATCH;
    }
    return outcome >= 0 ? VERDICT_MATCH : VERDICT_UNDECIDED;
}

/* Runs the backtracking matcher until it finishes or runs out of steps or memory. */
static enum verdict run_standard(struct json_patterns *patterns, const struct compiled *compiled,
                                 struct span subject, int64_t *work_left) {
    if (compiled->is_too_large) {
        return VERDICT_UNDECIDED;
    }
    patterns->meter = (struct meter){.byte_weight = 1};
    patterns->meter.work_left = work_left;
    const int outcome = pcre2_match(compiled->code, (PCRE2_SPTR)subject.bytes, subject.length, 0,
                                    PCRE2_NO_UTF_CHECK, patterns->match, patterns->context);
    patterns->meter.work_left = NULL;
    return verdict_of(outcome);
}

/* Runs the standard matcher with a linear allowance. Only a completed attempt is charged to the
 * command's main budget. */
static enum verdict attempt_standard(struct json_selection *selection,
                                     const struct compiled *compiled, struct span subject) {
    const size_t per_byte = ATTEMPT_WORK_PER_BYTE_MIN + compiled->source.length / 2;
    const int64_t linear = ATTEMPT_WORK_MIN + (int64_t)((subject.length + 1) * per_byte);
    const int64_t allowance = linear < selection->work_left ? linear : selection->work_left;
    int64_t left = allowance;
    const enum verdict verdict = run_standard(selection->patterns, compiled, subject, &left);
    if (verdict == VERDICT_UNDECIDED) {
        selection->dfa_work_left -= allowance - left;
    } else {
        selection->work_left -= allowance - left;
    }
    return verdict;
}

/* Returns the steps that the DFA matcher needs for one character. It advances each state, and
 * compares it with all earlier states to drop duplicates. A comparison is much cheaper. */
static size_t dfa_work_per_character(size_t states) {
    return (states + states * states / JSON_BYTES_PER_WORK) / 2;
}

/* Runs the DFA matcher, and doubles its workspace until all active states fit. */
static enum verdict run_dfa(struct json_patterns *patterns, struct compiled *compiled,
                            struct span subject, int64_t *work_left) {
    if (!compiled->is_rewritten) {
        compile_for_dfa(compiled, work_left);
    }
    if (compiled->dfa_code == NULL) {
        return VERDICT_UNDECIDED;
    }
    int outcome = PCRE2_ERROR_DFA_WSSIZE;
    size_t states = compiled->rewritten.has_lookaround ? DFA_LOOKAROUND_STATES : DFA_STATES_MIN;
    while (outcome == PCRE2_ERROR_DFA_WSSIZE && states <= DFA_STATES_MAX && *work_left >= 0) {
        const size_t work = dfa_work_per_character(states);
        const size_t ints = DFA_HEADER_INTS + states * DFA_INTS_PER_STATE;
        int *workspace = memory_alloc(ints * sizeof(*workspace));
        *work_left -= (int64_t)work;
        patterns->meter =
            (struct meter){.work_left = work_left, .byte_weight = work * JSON_BYTES_PER_WORK};
        outcome = pcre2_dfa_match(compiled->dfa_code, (PCRE2_SPTR)subject.bytes, subject.length, 0,
                                  PCRE2_NO_UTF_CHECK | PCRE2_DFA_SHORTEST, patterns->match,
                                  patterns->context, workspace, ints);
        memory_free(workspace);
        states *= 2;
    }
    return outcome >= 0 && compiled->rewritten.is_superset ? VERDICT_UNDECIDED
                                                           : verdict_of(outcome);
}

bool json_patterns_match(struct json_selection *selection, const struct json_value *subject,
                         const struct json_value *pattern) {
    if (subject->kind != JSON_STRING || pattern->kind != JSON_STRING) {
        return false;
    }
    if (selection->patterns == NULL) {
        selection->patterns = patterns_new();
    }
    struct json_patterns *patterns = selection->patterns;
    struct compiled *compiled = find_or_compile(
        patterns, json_string_bytes(pattern, &patterns->scratch), &selection->work_left);
    const size_t bytes = json_text_bytes(subject) + json_text_bytes(pattern);
    if (!json_selection_spend(selection, bytes / JSON_BYTES_PER_WORK) || compiled->code == NULL) {
        return false;
    }
    const struct span text = json_string_bytes(subject, &patterns->scratch);
    enum verdict verdict = attempt_standard(selection, compiled, text);
    if (verdict == VERDICT_UNDECIDED) {
        verdict = run_dfa(patterns, compiled, text, &selection->dfa_work_left);
    }
    if (verdict == VERDICT_UNDECIDED) {
        verdict = run_standard(patterns, compiled, text, &selection->work_left);
    }
    if (verdict == VERDICT_UNDECIDED) {
        selection->work_left = -1;
    }
    return verdict == VERDICT_MATCH;
}

void json_patterns_free(struct json_patterns *patterns) {
    for (size_t i = 0; i < cached_count(patterns); i++) {
        clear_compiled(&patterns->cache[i]);
    }
    pcre2_match_context_free(patterns->context);
    pcre2_match_data_free(patterns->match);
    buffer_free(&patterns->scratch);
    memory_free(patterns);
}
