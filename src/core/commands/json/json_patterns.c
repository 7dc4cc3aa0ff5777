/* PCRE2's own match limit starts again at each position of each subject, so callouts charge the
 * command's budgets instead. */
#include "core/commands/json/json_patterns.h"

#include "base/hash/crc64.h"
#include "core/commands/json/json_pattern_matcher.h"

#define CACHED_PATTERNS 256
#define CACHED_PROGRAM_BYTES_MAX ((size_t)32 * 1024 * 1024)
#define BACKTRACKING_KIB_MAX (32 * 1024)
/* PCRE2's default limit on backtracking from one position. A higher work limit raises it. */
#define BACKTRACKING_POINTS_MIN 10000000
#define COMPILING_WORK_PER_BYTE 8
/* The steps that PCRE2 may take before the memoizing matcher runs. */
#define ATTEMPT_WORK_MIN 128
#define ATTEMPT_WORK_PER_BYTE 2

struct compiled {
    struct buffer source;
    uint64_t checksum;            /* of the source, to search the cache quickly */
    pcre2_code *code;             /* NULL: the pattern is invalid */
    struct json_program *program; /* NULL: not compiled yet, or unsupported */
    bool is_too_large;            /* for callouts in `code`, so PCRE2 must not run it */
    bool is_unsupported;          /* by the memoizing matcher */
};

/* Accounts for one run of PCRE2. */
struct meter {
    int64_t *work_left;
    size_t position; /* in the subject, at the last callout */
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
    *meter->work_left -= 1 + (int64_t)(passed / JSON_BYTES_PER_WORK);
    return *meter->work_left < 0 ? PCRE2_ERROR_CALLOUT : 0;
}

/* Allocates an empty cache and the matchers' state. */
static struct json_patterns *patterns_new(int64_t work_limit) {
    const int64_t points =
        2 * work_limit > BACKTRACKING_POINTS_MIN ? 2 * work_limit : BACKTRACKING_POINTS_MIN;
    struct json_patterns *patterns = memory_alloc_zeroed(sizeof(*patterns));
    patterns->context = pcre2_match_context_create(NULL);
    patterns->match = pcre2_match_data_create(1, NULL);
    ASSERT(patterns->context != NULL && patterns->match != NULL);
    pcre2_set_callout(patterns->context, charge, &patterns->meter);
    pcre2_set_heap_limit(patterns->context, BACKTRACKING_KIB_MAX);
    pcre2_set_match_limit(patterns->context, points < UINT32_MAX ? (uint32_t)points : UINT32_MAX);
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
    json_program_free(compiled->program);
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
    const uint64_t checksum = crc64_add(CRC64_EMPTY, source);
    for (size_t i = 0; i < count; i++) {
        struct compiled *cached = &patterns->cache[patterns->last_used];
        if (cached->checksum == checksum && span_equal(buffer_span(&cached->source), source)) {
            return cached;
        }
        patterns->last_used = patterns->last_used + 1 < count ? patterns->last_used + 1 : 0;
    }
    patterns->last_used = patterns->compilations++ % CACHED_PATTERNS;
    struct compiled *oldest = &patterns->cache[patterns->last_used];
    int error;
    clear_compiled(oldest);
    buffer_append_span(&oldest->source, source);
    oldest->checksum = checksum;
    oldest->code = compile(source, JSON_PATTERN_OPTIONS | PCRE2_AUTO_CALLOUT, work_left, &error);
    oldest->is_too_large = oldest->code == NULL && error == PCRE2_ERROR_PATTERN_TOO_LARGE;
    if (oldest->is_too_large) {
        oldest->code = compile(source, JSON_PATTERN_OPTIONS, work_left, &error);
        *work_left = oldest->code == NULL ? -1 : *work_left;
    }
    return oldest;
}

/* Frees the program of this entry if all cached programs together take too much memory. */
static void limit_programs(const struct json_patterns *patterns, struct compiled *compiled) {
    size_t bytes = 0;
    for (size_t i = 0; i < cached_count(patterns); i++) {
        bytes += json_program_bytes(patterns->cache[i].program);
    }
    if (bytes > CACHED_PROGRAM_BYTES_MAX) {
        json_program_free(compiled->program);
        compiled->program = NULL;
    }
}

/* ---- matching ---- */

/* Runs PCRE2 until it finishes or runs out of steps or memory. */
static enum json_verdict run_pcre2(struct json_patterns *patterns, const struct compiled *compiled,
                                   struct span subject, int64_t *work_left) {
    if (compiled->is_too_large || *work_left < 0) {
        return JSON_VERDICT_UNDECIDED;
    }
    patterns->meter = (struct meter){.position = 0};
    patterns->meter.work_left = work_left;
    const int outcome = pcre2_match(compiled->code, (PCRE2_SPTR)subject.bytes, subject.length, 0,
                                    PCRE2_NO_UTF_CHECK, patterns->match, patterns->context);
    patterns->meter.work_left = NULL;
    if (outcome == PCRE2_ERROR_NOMATCH) {
        return JSON_VERDICT_NO_MATCH;
    }
    return outcome >= 0 ? JSON_VERDICT_MATCH : JSON_VERDICT_UNDECIDED;
}

/* Runs PCRE2 for at most `allowance` steps. Only a completed run is charged to the command's main
 * budget. */
static enum json_verdict attempt(struct json_selection *selection, const struct compiled *compiled,
                                 struct span subject, int64_t allowance) {
    int64_t left = allowance;
    const enum json_verdict verdict = run_pcre2(selection->patterns, compiled, subject, &left);
    if (verdict == JSON_VERDICT_UNDECIDED) {
        selection->extra.matcher_work_left -= allowance - left;
    } else {
        selection->work_left -= allowance - left;
    }
    return verdict;
}

/* Decides in linear time, if the pattern and the separate budget allow it. */
static enum json_verdict run_linear(struct json_selection *selection, struct compiled *compiled,
                                    struct span subject) {
    int64_t *work_left = &selection->extra.matcher_work_left;
    if (compiled->is_unsupported || *work_left < 0) {
        return JSON_VERDICT_UNDECIDED;
    }
    const int64_t linear = ATTEMPT_WORK_MIN + ATTEMPT_WORK_PER_BYTE * (int64_t)subject.length;
    enum json_verdict verdict =
        attempt(selection, compiled, subject,
                linear < selection->work_left ? linear : selection->work_left);
    if (verdict != JSON_VERDICT_UNDECIDED) {
        return verdict;
    }
    const size_t bytes_before = json_program_bytes(compiled->program);
    if (compiled->program == NULL) {
        compiled->program =
            json_program_new(buffer_span(&compiled->source), compiled->code, work_left);
    }
    if (compiled->program == NULL) {
        compiled->is_unsupported = *work_left >= 0;
        return JSON_VERDICT_UNDECIDED;
    }
    verdict =
        json_matcher_search(compiled->program, subject, selection->patterns->match, work_left);
    if (json_program_bytes(compiled->program) > bytes_before) {
        limit_programs(selection->patterns, compiled);
    }
    return verdict;
}

bool json_patterns_match(struct json_selection *selection, const struct json_value *subject,
                         const struct json_value *pattern) {
    if (subject->kind != JSON_STRING || pattern->kind != JSON_STRING) {
        return false;
    }
    if (selection->patterns == NULL) {
        selection->patterns = patterns_new(selection->work_limit);
    }
    struct json_patterns *patterns = selection->patterns;
    struct compiled *compiled = find_or_compile(
        patterns, json_string_bytes(pattern, &patterns->scratch), &selection->work_left);
    const size_t bytes = json_text_bytes(subject) + json_text_bytes(pattern);
    if (!json_selection_spend(selection, bytes / JSON_BYTES_PER_WORK) || compiled->code == NULL) {
        return false;
    }
    const struct span text = json_string_bytes(subject, &patterns->scratch);
    enum json_verdict verdict = run_linear(selection, compiled, text);
    if (verdict == JSON_VERDICT_UNDECIDED) {
        verdict =
            attempt(selection, compiled, text, selection->work_left - selection->extra.granted);
    }
    if (verdict == JSON_VERDICT_UNDECIDED) {
        selection->work_left = -1;
    }
    return verdict == JSON_VERDICT_MATCH;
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
