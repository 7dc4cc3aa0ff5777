/* The memoizing matcher decides whether a pattern matches, in time proportional to the length of
 * the program times the length of the subject.
 *
 * It tries alternatives in the same order as PCRE2, so atomic groups and possessive quantifiers
 * keep their meaning. Unlike PCRE2, it records the outcome of each choice at each position, and
 * never evaluates one twice. PCRE2's own DFA matcher is no substitute: it rescans the subject for
 * each lookahead, changes the meaning of atomic groups, and is quadratic in its active states.
 *
 * Source: Fujinami and Hasuo, "Efficient Matching with Memoization for Regexes with Look-around and
 * Atomic Grouping", 2024. One thread at a time for each program.
 */
#ifndef TARN_COMMANDS_JSON_PATTERN_MATCHER_H
#define TARN_COMMANDS_JSON_PATTERN_MATCHER_H

#include "core/commands/json/json_pattern_program.h"

#define JSON_MATCHER_BYTES_MAX ((size_t)256 * 1024 * 1024)

enum json_verdict { JSON_VERDICT_UNDECIDED, JSON_VERDICT_MATCH, JSON_VERDICT_NO_MATCH };

/* Searches valid UTF-8 text. Returns UNDECIDED if *work_left becomes negative, or if the search
 * needs too much memory. `match` is scratch space. */
enum json_verdict json_matcher_search(struct json_program *program, struct span text,
                                      pcre2_match_data *match, int64_t *work_left);

#endif
