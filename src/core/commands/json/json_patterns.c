/* The operator =~, by PCRE2. The library's own match limit begins anew at each position of each
 * subject. So a callout before each item of the pattern charges the command's work instead. */
#include "core/commands/json/json_compare.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#define CACHED_PATTERNS 8
#define BACKTRACKING_KIB_MAX (32 * 1024)
#define COMPILING_WORK_PER_BYTE 8
#define OPTIONS                                                                                    \
    (PCRE2_UTF | PCRE2_UCP | PCRE2_DOLLAR_ENDONLY | PCRE2_NEVER_BACKSLASH_C | PCRE2_AUTO_CALLOUT)

struct compiled {
    struct buffer source;
    pcre2_code *code; /* NULL: the pattern is invalid */
};

struct json_patterns {
    struct compiled cache[CACHED_PATTERNS];
    size_t compilations;
    pcre2_match_context *context;
    pcre2_match_data *match;
    struct buffer scratch;
    int64_t work_left;
    size_t position; /* in the subject, at the last callout */
};

/* Charges one item of the pattern, and the bytes that were passed since the last item. */
static int charge(pcre2_callout_block *block, void *context) {
    struct json_patterns *patterns = context;
    const size_t now = block->current_position;
    const size_t passed = now > patterns->position ? now - patterns->position : 0;
    patterns->position = now;
    patterns->work_left -= 1 + (int64_t)(passed / JSON_BYTES_PER_WORK);
    return patterns->work_left < 0 ? PCRE2_ERROR_CALLOUT : 0;
}

static struct json_patterns *patterns_new(void) {
    struct json_patterns *patterns = memory_alloc_zeroed(sizeof(*patterns));
    patterns->context = pcre2_match_context_create(NULL);
    patterns->match = pcre2_match_data_create(1, NULL);
    ASSERT(patterns->context != NULL && patterns->match != NULL);
    pcre2_set_callout(patterns->context, charge, patterns);
    pcre2_set_heap_limit(patterns->context, BACKTRACKING_KIB_MAX);
    return patterns;
}

static const pcre2_code *find_or_compile(struct json_patterns *patterns, struct span source) {
    for (size_t i = 0; i < patterns->compilations && i < CACHED_PATTERNS; i++) {
        if (span_equal(buffer_span(&patterns->cache[i].source), source)) {
            return patterns->cache[i].code;
        }
    }
    struct compiled *oldest = &patterns->cache[patterns->compilations++ % CACHED_PATTERNS];
    int error;
    size_t offset;
    size_t code_bytes = 0;
    buffer_clear(&oldest->source);
    buffer_append_span(&oldest->source, source);
    pcre2_code_free(oldest->code);
    oldest->code =
        pcre2_compile((PCRE2_SPTR)source.bytes, source.length, OPTIONS, &error, &offset, NULL);
    pcre2_pattern_info(oldest->code, PCRE2_INFO_SIZE, &code_bytes);
    patterns->work_left -=
        (int64_t)(source.length * COMPILING_WORK_PER_BYTE + code_bytes / JSON_BYTES_PER_WORK);
    if (oldest->code == NULL && error == PCRE2_ERROR_PATTERN_TOO_LARGE) {
        patterns->work_left = -1;
    }
    return oldest->code;
}

static bool run(struct json_patterns *patterns, const pcre2_code *code, struct span subject) {
    patterns->position = 0;
    const int outcome = pcre2_match(code, (PCRE2_SPTR)subject.bytes, subject.length, 0,
                                    PCRE2_NO_UTF_CHECK, patterns->match, patterns->context);
    if (outcome < 0 && outcome != PCRE2_ERROR_NOMATCH) {
        patterns->work_left = -1;
    }
    return outcome >= 0;
}

bool json_patterns_match(struct json_patterns **patterns, const struct json_value *subject,
                         const struct json_value *pattern, int64_t *work_left) {
    if (subject->kind != JSON_STRING || pattern->kind != JSON_STRING) {
        return false;
    }
    struct json_patterns *own = *patterns = *patterns != NULL ? *patterns : patterns_new();
    own->work_left = *work_left - (int64_t)((json_text_bytes(subject) + json_text_bytes(pattern)) /
                                            JSON_BYTES_PER_WORK);
    const pcre2_code *code = find_or_compile(own, json_string_bytes(pattern, &own->scratch));
    const bool matches = code != NULL && run(own, code, json_string_bytes(subject, &own->scratch));
    *work_left = own->work_left;
    return matches;
}

void json_patterns_free(struct json_patterns *patterns) {
    for (size_t i = 0; i < CACHED_PATTERNS; i++) {
        buffer_free(&patterns->cache[i].source);
        pcre2_code_free(patterns->cache[i].code);
    }
    pcre2_match_context_free(patterns->context);
    pcre2_match_data_free(patterns->match);
    buffer_free(&patterns->scratch);
    memory_free(patterns);
}
