/* The operator =~ has the results of PCRE2's standard matcher, and needs only linear work.
 * TARN_PATTERN_SEEDS sets the number of random patterns. Each has its own seed. */
#include "core/commands/json/json_patterns.h"

#include "base/random.h"
#include "core/commands/json/json_pattern_matcher.h"
#include "core/store/json/json_parser.h"

#include "tests/unit/unit.h"

#include <stdlib.h>

/* The options with which all releases compile patterns. */
#define REFERENCE_OPTIONS                                                                          \
    (PCRE2_UTF | PCRE2_UCP | PCRE2_DOLLAR_ENDONLY | PCRE2_NEVER_BACKSLASH_C | PCRE2_AUTO_CALLOUT)
#define WORK_LIMIT 4000000
#define SEEDS 4000
#define SUBJECTS_PER_SEED 12
#define LONG_SUBJECTS_EVERY 25 /* seeds; these are slow */

/* Lists of pattern fragments and subject characters. A semicolon ends each element. */
static const char atoms[] =
    "a;a;a;b;b;A;k;1; ;.;.;é;É;\n;#;-;];{;};,;"
    "\\w;\\W;\\d;\\D;\\s;\\S;\\h;\\H;\\v;\\V;\\N;\\n;\\r;"
    "\\R;\\X;\\+;\\\\;\\$;\\(;\\ ;\\x61;\\xa;\\x{e9};\\012;\\0;\\o{141};\\cJ;\\pL;\\p{Lu};"
    "\\P{Ll};\\N{U+61};[ab];[^a];[^k];[]a];[^]b];[a-zé];[\\]+];[$(|];[[:alpha:]];[[:^digit:]+];"
    "[\\w\\s];[ "
    "#];[\\Q]\\E];[[:];[[:a];\\141;\\Qa+\\E;\\Q\\\\E;\\Q$\\E;\\1;(?1);\\g{-1};\xe2\x80\xa8;";
static const char marks[] =
    "^;^;$;$;$;|;|;|;\\b;\\B;\\A;\\z;\\Z;\\G;\\K;\\E;\\Q;(?i);(?m);(?s);(?x);(?xx);(?U);(?^);(?-m);"
    "(?m-x);(?#(+);(?<=a);(?<!b|é.);(?<=^|\\s);(?!);(*COMMIT);(*ACCEPT);(*SKIP);[[:<:]];(?C1);";
static const char openers[] =
    "(;(;(;(?:;(?:;(?>;(?=;(?!;(?|;(?i:;(?m:;(?x:;(?s-i:;(?<n>;(?P<o>;(?'p';(?(1);(*pla:;";
static const char quantifiers[] =
    ";;;;;;;;;*;*;+;+;+;?;?;*?;+?;??;*+;++;?+;{2};{0};{0,};{2,};{1,}?;{1,3};{0,2}+;{,2};{1, 2}; +;"
    "+ ?;(?#)+;\\E*;+\\Q+\\E;";
static const char characters[] = "a;a;a;a;b;b;A;1; ; ;\n;\n;\r;é;É;\xe2\x84\xaa;+;];\\;$;#;{;";

/* The fragments that one seed chooses from. */
struct alphabet {
    const char *atoms;
    const char *marks;
    const char *openers;
    const char *quantifiers;
    const char *characters;
    uint64_t length_max; /* of a pattern, in fragments */
    size_t subject_step; /* between the lengths of subjects */
};

/* The first alphabet covers the syntax. The second has few characters, so that the structure of a
 * pattern decides the result. The third has long subjects and high counts. */
static const struct alphabet alphabets[] = {
    {atoms, marks, openers, quantifiers, characters, 9, 1},
    {"a;a;a;a;a;a;b;b;b;b;.;.;.;.;[ab];[ab];ab;(?1);(?-1);(?&n);(?R);", "|;|;|;|;|;^;$;$;\\b;",
     "(;(;(;(?:;(?:;(?>;(?>;(?>;(?=;(?!;(?<=;(?<!;(?|;(?<n>;(?(1);(?(2);(?(<n>);(?(?=a);(?(?!.b);"
     "(?(?<=(b));(?(DEFINE);",
     ";;;;;;;*;*;+;+;?;?;*?;+?;??;*+;++;?+;{2};{0};{2,};{2,}?;{1,3};{0,2}?;{2,3}?;{1,2}+;{0,5};{2,"
     "5}?;",
     "a;a;a;b;b;é;", 14, 1},
    {"a;a;.;.;[ab];b;", "|;^;$;", "(?:;(?>;(?=;(?!;",
     ";;+;{1,70};{1,70}?;{60,130};{60,130}?;{64};{9,};{2,65}+;",
     "a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;a;b;é;", 5, 17},
};

/* Appends a random element of one of the lists above. */
static void append_any(struct random *random, const char *list, struct buffer *text) {
    struct span elements[128];
    struct span rest = span_of_string(list);
    size_t count = 0;
    while (span_take_until(&rest, ';', &elements[count])) {
        count++;
    }
    buffer_append_span(text, elements[random_below(random, count)]);
}

/* Appends a random pattern, which is usually valid. */
static void append_pattern(struct random *random, const struct alphabet *alphabet,
                           struct buffer *pattern) {
    size_t depth = 0;
    append_any(random, ";^;", pattern);
    for (int left = 1 + (int)random_below(random, alphabet->length_max); left > 0 || depth > 0;
         left--) {
        const uint64_t choice = left > 0 ? random_below(random, 10) : 0;
        if (choice >= 8) {
            append_any(random, alphabet->marks, pattern);
        } else if (choice >= 6) {
            append_any(random, alphabet->openers, pattern);
            depth++;
        } else {
            const bool closes = choice < 2 && depth > 0;
            append_any(random, closes ? ");" : alphabet->atoms, pattern);
            append_any(random, alphabet->quantifiers, pattern);
            depth -= closes;
        }
    }
    append_any(random, ";$;", pattern);
}

/* Returns the text as a JSON string, which is stored in `pack`. */
static struct json_value string_of(struct span text, struct buffer *pack) {
    struct buffer json = BUFFER_EMPTY;
    buffer_append_byte(&json, '"');
    for (size_t i = 0; i < text.length; i++) {
        const unsigned char byte = (unsigned char)text.bytes[i];
        if (byte < ' ' || byte == '"' || byte == '\\') {
            buffer_format(&json, "\\u%04x", byte);
        } else {
            buffer_append_byte(&json, (char)byte);
        }
    }
    buffer_append_byte(&json, '"');
    const struct json_parsed parsed = json_parse(buffer_span(&json), pack);
    ASSERT(parsed.error == NULL);
    buffer_free(&json);
    return json_pack_value(buffer_span(pack));
}

/* Evaluates `subject =~ pattern`. A negative `work` leaves the standard matcher no steps, so only
 * the memoizing matcher can decide. That requires the pattern to be cached. */
static bool matches(struct json_selection *selection, struct span subject, struct span pattern,
                    int64_t work) {
    struct buffer packs[] = {BUFFER_EMPTY, BUFFER_EMPTY};
    const struct json_value left = string_of(subject, &packs[0]);
    const struct json_value right = string_of(pattern, &packs[1]);
    const size_t reading = (json_text_bytes(&left) + json_text_bytes(&right)) / JSON_BYTES_PER_WORK;
    selection->work_left = work < 0 ? (int64_t)reading : work;
    const bool result = json_patterns_match(selection, &left, &right);
    buffer_free(&packs[0]);
    buffer_free(&packs[1]);
    return result;
}

/* Returns the standard matcher's return code. */
static int run_reference(const pcre2_code *reference, struct span subject) {
    pcre2_match_data *match = pcre2_match_data_create(1, NULL);
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    pcre2_set_match_limit(context, 10000);
    const int outcome =
        pcre2_match(reference, (PCRE2_SPTR)subject.bytes, subject.length, 0, 0, match, context);
    pcre2_match_context_free(context);
    pcre2_match_data_free(match);
    return outcome;
}

/* Tells whether the standard matcher finds a match once its optimizations are disabled. They lose a
 * few matches in PCRE2 10.42, such as \P{Ll}+\D in "++". The memoizing matcher need not copy that
 * bug. */
static bool matches_unoptimized(struct span subject, struct span pattern) {
    int error;
    size_t offset;
    pcre2_code *code = pcre2_compile(
        (PCRE2_SPTR)pattern.bytes, pattern.length,
        REFERENCE_OPTIONS | PCRE2_NO_AUTO_POSSESS | PCRE2_NO_START_OPTIMIZE, &error, &offset, NULL);
    const bool result = run_reference(code, subject) >= 0;
    pcre2_code_free(code);
    return result;
}

/* Compares the operator with the reference on one subject, both normally and with the memoizing
 * matcher forced. Returns true if the memoizing matcher decided. */
static bool compare(struct json_selection *selection, struct span subject, struct span pattern,
                    const pcre2_code *reference) {
    const int expected = run_reference(reference, subject);
    if (expected < PCRE2_ERROR_NOMATCH) {
        return false;
    }
    const bool agrees = matches(selection, subject, pattern, WORK_LIMIT) == (expected >= 0) &&
                        selection->work_left >= 0;
    const int64_t before = selection->extra.matcher_work_left;
    const bool memoized_agrees = matches(selection, subject, pattern, -1) == (expected >= 0) ||
                                 (expected < 0 && matches_unoptimized(subject, pattern));
    const bool memoized_decided =
        selection->work_left >= 0 && selection->extra.matcher_work_left < before;
    if (!agrees || (memoized_decided && !memoized_agrees)) {
        ck_abort_msg("/%.*s/ on \"%.*s\": the %s differs from result %d", (int)pattern.length,
                     pattern.bytes, (int)subject.length, subject.bytes,
                     agrees ? "memoizing matcher" : "operator", expected);
    }
    return memoized_decided;
}

/* Tests one random pattern. Returns the number of subjects that the memoizing matcher decided. */
static size_t compare_seed(uint64_t seed) {
    struct random random;
    struct buffer pattern = BUFFER_EMPTY;
    struct buffer subject = BUFFER_EMPTY;
    struct json_selection selection;
    int error;
    size_t offset;
    size_t decided = 0;
    random_seed(&random, seed);
    const struct alphabet *alphabet = &alphabets[seed % LONG_SUBJECTS_EVERY == 0 ? 2 : seed % 2];
    append_pattern(&random, alphabet, &pattern);
    buffer_reserve(&subject, 1);
    json_selection_init(&selection, false, WORK_LIMIT);
    pcre2_code *reference = pcre2_compile((PCRE2_SPTR)pattern.bytes, pattern.length,
                                          REFERENCE_OPTIONS, &error, &offset, NULL);
    for (size_t length = 0; reference != NULL && length < SUBJECTS_PER_SEED; length++) {
        buffer_clear(&subject);
        for (size_t i = 0; i < length * alphabet->subject_step; i++) {
            append_any(&random, alphabet->characters, &subject);
        }
        decided += compare(&selection, buffer_span(&subject), buffer_span(&pattern), reference);
    }
    pcre2_code_free(reference);
    json_selection_free(&selection);
    buffer_free(&pattern);
    buffer_free(&subject);
    return decided;
}

START_TEST(random_patterns_have_the_results_of_the_standard_matcher) {
    const char *setting = getenv("TARN_PATTERN_SEEDS");
    const uint64_t seeds = setting != NULL ? strtoull(setting, NULL, 10) : SEEDS;
    size_t decided = 0;
    for (uint64_t seed = 0; seed < seeds; seed++) {
        decided += compare_seed(seed);
    }
    ck_assert_uint_gt(decided, seeds * SUBJECTS_PER_SEED / 5);
}
END_TEST

/* Patterns that need quadratic or exponential backtracking on "@aaa...a!". */
static const struct {
    const char *pattern;
    bool matches;
} hard_cases[] = {
    {"^@([A-Za-z]+ ?)+$", false},
    {"(a+)+$", false},
    {"^@([\\w[:]+ ?)+$", false},
    {"(a|aa){2,}$", false},
    {"(a+)+(?=\\G)", false},
    {"(\\w{2,}\\s*)*\\d", false},
    {"\\w+[@.]\\w+", false},
    {".*.*.*\\d", false},
    {"(.*a){8}$", false},
    {"(a*)*b|!$", true},
    {"(?ix) ( A + ) + $ # end", false},
    {"^(?=.*!)@(a+)+\\K$", false},
    {"(?<!b)(a+)+\\d", false},
    {"(?>@)(a+ *+)+$", false},
    {"(?m)(\\Qa\\E+?)+$", false},
    {"(a{1,5})+$", false},
    {"(?=.*foo)(?=.*!)", false},
    {"(?=.*!)(?=.*?@)a", false},
    {"a(?!a*!)", false},
    {"(?=(a*)*!)b|(?<=a{3})!", true},
    {"(?>a+)\\d", false},
    {"(?>(a+)+b|a*!)$(?<!@)a", false},
    {"^@(?:(a+)+b|a++!)", true},
    {"^(@)?(?(1)(a+)+|b)$", false},
    {"^@(?(?=a)(a+)+|b)$", false},
    {"(?(DEFINE)(?<word>a+))(?&word)+$", false},
    {"@(?:[^@!]+|(?R))*!!", false},
    {"^(.{1,255})+\\d", false},
    {"\\w{1,1000}?\\d", false},
    {"(\\X+)+\\d", false},
};

/* Checks the result of a hard case, and returns the steps that it took. */
static int64_t work_of(size_t index, size_t length) {
    struct json_selection selection;
    char *subject = memset(memory_alloc(length), 'a', length);
    subject[0] = '@';
    subject[length - 1] = '!';
    json_selection_init(&selection, false, WORK_LIMIT);
    const int64_t before = WORK_LIMIT + selection.extra.matcher_work_left;
    const char *pattern = hard_cases[index].pattern;
    const bool result =
        matches(&selection, span_of(subject, length), span_of_string(pattern), WORK_LIMIT);
    ck_assert_msg(result == hard_cases[index].matches && selection.work_left >= 0, "%s", pattern);
    const int64_t work = before - selection.work_left - selection.extra.matcher_work_left;
    json_selection_free(&selection);
    memory_free(subject);
    return work;
}

START_TEST(work_is_linear_in_the_length_of_the_subject) {
    for (size_t i = 0; i < UNIT_COUNT(hard_cases); i++) {
        ck_assert_msg(work_of(i, 20000) <= 11 * work_of(i, 2000), "%s", hard_cases[i].pattern);
    }
}
END_TEST

START_TEST(the_standard_matcher_takes_over_when_the_separate_budget_is_spent) {
    const struct span subject = SPAN_LITERAL("aaaaaaaaaaaa!");
    const struct span pattern = SPAN_LITERAL("(a+)+b|!");
    struct json_selection selection;
    json_selection_init(&selection, false, 1);
    ck_assert(matches(&selection, subject, pattern, WORK_LIMIT));
    ck_assert_int_lt(selection.extra.matcher_work_left, 0);
    ck_assert_int_ge(selection.work_left, 0);
    matches(&selection, subject, pattern, 1000);
    ck_assert_int_lt(selection.work_left, 0);
    json_selection_free(&selection);
}
END_TEST

/* Each pattern is too expensive: one for each matcher, and an endless recursion. */
START_TEST(a_refusal_takes_few_multiples_of_the_work_limit) {
    static const char *const patterns[] = {"(a+)+\\1$", "((a?){30}){30}\\d", "(a+)+$|((?2))"};
    const int64_t limit = 10000;
    char subject[200];
    memset(subject, 'a', sizeof(subject));
    subject[sizeof(subject) - 1] = '!';
    for (size_t i = 0; i < UNIT_COUNT(patterns); i++) {
        struct json_selection selection;
        json_selection_init(&selection, false, limit);
        const int64_t before = selection.extra.matcher_work_left;
        ck_assert_int_le(before + selection.extra.reserve_left, 8 * limit);
        matches(&selection, span_of(subject, sizeof(subject)), span_of_string(patterns[i]), limit);
        ck_assert_int_lt(selection.work_left, 0);
        ck_assert_int_le(before - selection.extra.matcher_work_left, 4 * limit);
        json_selection_free(&selection);
    }
}
END_TEST

START_TEST(results_are_correct_after_the_cache_overflows) {
    struct json_selection selection;
    json_selection_init(&selection, false, WORK_LIMIT);
    for (int i = 0; i < 600; i++) {
        char pattern[32];
        snprintf(pattern, sizeof(pattern), "^(a+)+%d?$", i % 300);
        ck_assert(matches(&selection, span_of_string("aaaaaaaaaaaa77"), span_of_string(pattern),
                          WORK_LIMIT) == (i % 300 == 77));
    }
    json_selection_free(&selection);
}
END_TEST

/* Each pattern expands 95 calls of a long group, so its program takes about 3 MiB. */
START_TEST(cached_programs_have_a_memory_limit) {
    const struct memory_thread thread = memory_thread_find();
    const int64_t before = memory_thread_bytes(&thread);
    struct json_selection selection;
    json_selection_init(&selection, false, 0);
    for (int i = 0; i < 24; i++) {
        struct buffer pattern = BUFFER_EMPTY;
        buffer_format(&pattern, "(?(DEFINE)(%01000d))^(?:(a+)+b|", i);
        for (int call = 0; call < 95; call++) {
            buffer_append_string(&pattern, "(?1)|");
        }
        buffer_append_string(&pattern, "a+!)");
        ck_assert(matches(&selection, span_of_string("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!"),
                          buffer_span(&pattern), WORK_LIMIT));
        buffer_free(&pattern);
    }
    ck_assert_int_lt(memory_thread_bytes(&thread) - before, INT64_C(48) * 1024 * 1024);
    json_selection_free(&selection);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("json_patterns");
    TCase *patterns = tcase_create("patterns");
    tcase_set_timeout(patterns, 600);
    tcase_add_test(patterns, random_patterns_have_the_results_of_the_standard_matcher);
    tcase_add_test(patterns, work_is_linear_in_the_length_of_the_subject);
    tcase_add_test(patterns, the_standard_matcher_takes_over_when_the_separate_budget_is_spent);
    tcase_add_test(patterns, a_refusal_takes_few_multiples_of_the_work_limit);
    tcase_add_test(patterns, results_are_correct_after_the_cache_overflows);
    tcase_add_test(patterns, cached_programs_have_a_memory_limit);
    suite_add_tcase(suite, patterns);
    return unit_run(suite);
}
