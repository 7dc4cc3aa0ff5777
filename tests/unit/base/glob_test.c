#include "base/glob.h"

#include "base/block.h"
#include "base/buffer.h"
#include "base/random.h"

#include "tests/unit/unit.h"

#include <stdio.h>

struct example {
    const char *pattern;
    const char *text;
    bool matches;
};

static void examples_check(const struct example *examples, size_t count,
                           bool (*match)(struct span, struct span)) {
    for (size_t i = 0; i < count; i++) {
        const struct example *example = &examples[i];
        bool matches = match(span_of_string(example->pattern), span_of_string(example->text));
        ck_assert_msg(matches == example->matches, "pattern %s, text %s: %d", example->pattern,
                      example->text, matches);
    }
}

START_TEST(glob_matches_literals_marks_stars_and_classes) {
    static const struct example examples[] = {
        {"", "", true},
        {"a", "", false},
        {"", "a", false},
        {"abc", "abc", true},
        {"abc", "abd", false},
        {"abc", "abcd", false},
        {"?", "a", true},
        {"?", "ab", false},
        {"a?c", "abc", true},
        {"*", "abc", true},
        {"a*", "a", true},
        {"a*", "abc", true},
        {"*c", "abc", true},
        {"*c", "ab", false},
        {"a*c", "ac", true},
        {"a*b*c", "axxbxxc", true},
        {"a*b*c", "axxcxxb", false},
        {"a**c", "abc", true},
        {"h[ae]llo", "hello", true},
        {"h[ae]llo", "hillo", false},
        {"h[^e]llo", "hallo", true},
        {"h[^e]llo", "hello", false},
        {"h[a-b]llo", "hbllo", true},
        {"h[b-a]llo", "hallo", true},
        {"h[a-b]llo", "hcllo", false},
        {"\\*", "*", true},
        {"\\*", "a", false},
        {"[\\]]", "]", true},
        {"[a\\-c]", "-", true},
        {"[a\\-c]", "b", false},
        {"*aab", "aaaaab", true},
        {"Abc", "abc", false},
        {"[A-Z]", "m", false},
    };
    examples_check(examples, UNIT_COUNT(examples), glob_match);
}
END_TEST

/* Each answer is what redis-server's KEYS said. */
START_TEST(glob_answers_as_redis_for_patterns_that_are_odd) {
    static const struct example examples[] = {
        {"*", "", false},        {"**", "", false},           {"[", "[", false},
        {"[", "a", false},       {"[^", "a", true},           {"[^", "ab", false},
        {"[]", "]", false},      {"[]", "a", false},          {"[^]", "a", true},
        {"[^]", "]", true},      {"a[", "a[", false},         {"a[b", "ab", true},
        {"[a-", "a", true},      {"[a-", "-", true},          {"[a-", "b", false},
        {"[a-]", "a", true},     {"[a-]", "-", false},        {"[a-]", "]", true},
        {"[a-]", "`", true},     {"[a-]]", "^", true},        {"\\", "\\", true},
        {"a\\", "a\\", true},    {"\\\\", "\\", true},        {"\\a", "a", true},
        {"*[z", "az", true},     {"*[z", "zb", false},        {"[\\", "\\", true},
        {"[\\]", "]", true},     {"[\\]", "\\", false},       {"[a]]", "a]", true},
        {"[*]", "*", true},      {"[*]", "a", false},         {"[z-\xff]", "z", true},
        {"[\x80-a]", "A", true}, {"[\x80-\xff]", "A", false}, {"[a-\xff]", "b", false},
        {"[a-\xff]", "A", true},
    };
    examples_check(examples, UNIT_COUNT(examples), glob_match);
}
END_TEST

/* Each answer is what redis-server's CONFIG GET would say. */
START_TEST(glob_nocase_folds_letters_but_no_escaped_member_of_a_class) {
    static const struct example examples[] = {
        {"ABC*", "abcd", true},  {"maxMEMORY", "MAXmemory", true},
        {"[A-C]", "b", true},    {"[a-c]", "B", true},
        {"[\\B]", "b", false},   {"[\\b]", "b", true},
        {"\\B", "b", true},      {"[XYZ]", "y", true},
        {"[^B]", "b", false},    {"@", "`", false},
        {"[Z-^]", "a", false},   {"[\x80-e]", "a", false},
        {"\xc4", "\xe4", false}, {"[\xff]", "\xff", true},
    };
    examples_check(examples, UNIT_COUNT(examples), glob_match_nocase);
}
END_TEST

START_TEST(glob_takes_zero_bytes_as_any_other) {
    ck_assert(glob_match(span_of("a\0*", 3), span_of("a\0bc", 4)));
    ck_assert(!glob_match(span_of("a\0b", 3), span_of("a\0c", 3)));
    ck_assert(glob_match(span_of("[\0]", 3), span_of("\0", 1)));
}
END_TEST

START_TEST(glob_reads_nothing_behind_the_pattern_or_the_text) {
    /* Allocations of the exact size, for a sanitizer to guard. */
    static const char bytes[] = "[]^-\\*?ab";
    struct random random;
    random_seed(&random, 11);
    for (int round = 0; round < 50000; round++) {
        size_t pattern_length = random_below(&random, 7);
        size_t text_length = random_below(&random, 7);
        char *pattern = malloc(pattern_length + (pattern_length == 0));
        char *text = malloc(text_length + (text_length == 0));
        for (size_t i = 0; i < pattern_length; i++) {
            pattern[i] = bytes[random_below(&random, sizeof(bytes) - 1)];
        }
        for (size_t i = 0; i < text_length; i++) {
            text[i] = bytes[random_below(&random, sizeof(bytes) - 1)];
        }
        struct span whole = span_of(pattern, pattern_length);
        bool exact = glob_match(whole, span_of(text, text_length));
        /* No letter here has another case, so folding may add matches but for \a and \b. */
        if (exact) {
            ck_assert(glob_match_nocase(whole, span_of(text, text_length)));
        }
        free(pattern);
        free(text);
    }
}
END_TEST

START_TEST(glob_of_many_stars_ends_soon) {
    /* A matcher that tries every star again for every byte would not end in this life. */
    enum { STARS = 2000, BYTES = 20000 };
    static char pattern[2 * STARS + 1];
    static char text[BYTES];
    for (size_t i = 0; i < STARS; i++) {
        memcpy(pattern + 2 * i, "*a", 2);
    }
    pattern[2 * STARS] = 'b';
    memset(text, 'a', sizeof(text));
    ck_assert(!glob_match(span_of(pattern, sizeof(pattern)), span_of(text, sizeof(text))));
    ck_assert(glob_match(span_of(pattern, sizeof(pattern) - 1), span_of(text, sizeof(text))));
}
END_TEST

/* Appends up to `count_max` random bytes of the alphabet. */
static void append_any(struct buffer *text, struct random *random, const char *alphabet,
                       size_t count_max) {
    for (size_t left = random_below(random, count_max + 1); left > 0; left--) {
        buffer_append_byte(text, alphabet[random_below(random, strlen(alphabet))]);
    }
}

/* The definition of patterns that have only literals, marks and stars. */
static bool matches_by_definition(const char *pattern, const char *text) {
    if (*pattern == '*') {
        return matches_by_definition(pattern + 1, text) ||
               (*text != '\0' && matches_by_definition(pattern, text + 1));
    }
    return *pattern == '\0' || *text == '\0' ? *pattern == *text
                                             : (*pattern == '?' || *pattern == *text) &&
                                                   matches_by_definition(pattern + 1, text + 1);
}

START_TEST(glob_in_steps_and_at_once_follows_the_definition) {
    struct buffer pattern = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    struct random random;
    random_seed(&random, 12);
    for (int round = 0; round < 30000; round++) {
        pattern.length = text.length = 0;
        append_any(&pattern, &random, "ab*?", 7);
        buffer_append_byte(&text, "ab"[round % 2]);
        append_any(&text, &random, "abc", 8);
        *buffer_reserve(&pattern, 1) = *buffer_reserve(&text, 1) = '\0';
        struct glob_progress progress = {0};
        enum glob_result result = GLOB_UNDECIDED;
        while (result == GLOB_UNDECIDED) {
            int64_t work = 1 + round % 3;
            result = glob_match_step(buffer_span(&pattern), buffer_span(&text), &progress, &work);
        }
        const bool expected = matches_by_definition(pattern.bytes, text.bytes);
        ck_assert_msg((result == GLOB_MATCH) == expected &&
                          glob_match(buffer_span(&pattern), buffer_span(&text)) == expected,
                      "pattern %s, text %s", pattern.bytes, text.bytes);
    }
    buffer_free(&pattern);
    buffer_free(&text);
}
END_TEST

/* Only long patterns are matched by sections, and only outside of steps. */
START_TEST(glob_by_sections_agrees_with_steps) {
    struct buffer pattern = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    struct random random;
    random_seed(&random, 14);
    for (int round = 0; round < 60000; round++) {
        pattern.length = text.length = 0;
        append_any(&pattern, &random, "ab*?", 2);
        memset(buffer_reserve(&pattern, GLOB_SHORT_BYTES + 1), '*', GLOB_SHORT_BYTES + 1);
        buffer_commit(&pattern, GLOB_SHORT_BYTES + 1);
        append_any(&pattern, &random, round % 2 == 0 ? "aab*" : "aab**?[]^\\", 8);
        append_any(&text, &random, "aaab*", 10);
        const struct span whole = buffer_span(&pattern);
        const enum glob_result expected = glob_match_step(
            whole, buffer_span(&text), &(struct glob_progress){0}, &(int64_t){INT64_MAX});
        if (glob_match(whole, buffer_span(&text)) != (expected == GLOB_MATCH)) {
            ck_abort_msg("round %d", round);
        }
    }
    buffer_free(&pattern);
    buffer_free(&text);
}
END_TEST

/* A matcher that retries at each byte would make 10^12 comparisons for each pattern. */
START_TEST(glob_of_a_long_pattern_and_a_repetitive_text_ends_soon) {
    enum { RUN = 1 << 20 };
    static char pattern[1 + RUN + 2];
    static char text[2 * RUN + 1];
    memset(pattern, 'a', sizeof(pattern));
    memset(text, 'a', sizeof(text));
    pattern[0] = pattern[RUN + 2] = '*';
    pattern[RUN + 1] = text[2 * RUN] = 'b';
    for (size_t length = 2 * RUN; length <= sizeof(text); length++) {
        const bool has_end = length == sizeof(text);
        pattern[1] = 'a';
        ck_assert(glob_match(span_of(pattern, RUN + 3), span_of(text, length)) == has_end);
        pattern[1] = '?';
        ck_assert(glob_match(span_of(pattern, RUN + 2), span_of(text, length)) == has_end);
    }
}
END_TEST

START_TEST(glob_shortened_matches_the_same_texts_and_has_short_classes) {
    static const char *const alphabets[] = {"bd", "b-d^", "a\\-\x80", "^-\xff*", "[\x7f?-"};
    struct buffer pattern = BUFFER_EMPTY;
    struct random random;
    random_seed(&random, 13);
    for (int round = 0; round < 400; round++) {
        buffer_clear(&pattern);
        append_any(&pattern, &random, "**\\", 4);
        buffer_append_byte(&pattern, '[');
        append_any(&pattern, &random, alphabets[(size_t)round % UNIT_COUNT(alphabets)], 2000);
        append_any(&pattern, &random, "]]]*-\\", 4);
        struct block *shortened = glob_shorten(buffer_span(&pattern));
        if (pattern.bytes[0] == '[') {
            ck_assert_uint_lt(shortened->length, 530);
        }
        for (int i = 0; i < 512; i++) {
            const char bytes[] = {(char)i, ']'};
            const struct span text = span_of(bytes, i < 256 ? 1 : 2);
            if (glob_match(block_span(shortened), text) !=
                glob_match(buffer_span(&pattern), text)) {
                ck_abort_msg("round %d, text %d", round, i);
            }
        }
        block_release(shortened);
    }
    struct block *stars = glob_shorten(span_of_string("***a\\***[**]"));
    ck_assert(span_equal(block_span(stars), span_of_string("*a\\**[**]")));
    block_release(stars);
    buffer_free(&pattern);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        glob_matches_literals_marks_stars_and_classes,
        glob_answers_as_redis_for_patterns_that_are_odd,
        glob_nocase_folds_letters_but_no_escaped_member_of_a_class,
        glob_takes_zero_bytes_as_any_other,
        glob_reads_nothing_behind_the_pattern_or_the_text,
        glob_of_many_stars_ends_soon,
        glob_in_steps_and_at_once_follows_the_definition,
        glob_by_sections_agrees_with_steps,
        glob_of_a_long_pattern_and_a_repetitive_text_ends_soon,
        glob_shortened_matches_the_same_texts_and_has_short_classes,
    };
    return unit_run(unit_suite("glob", tests, UNIT_COUNT(tests)));
}
