/* Rewrites a regular expression so that pcre2_dfa_match() decides in one pass over the subject
 * whether pcre2_match() would find a match.
 *
 *   FROM            TO              BECAUSE THE DFA MATCHER
 *   P, unanchored   (?s:.)*(?:P)    would start again at each position
 *   x+, x{n,}       xx*, x{n}x*     would keep one state for each repetition count
 *   $               \z              applies PCRE2_DOLLAR_ENDONLY in multiline mode too
 *   \G              \A              matches it at the start of each lookaround
 *   \K              nothing         does not support it
 *   (?>P), x*+, \R  non-atomic      commits to the longest match, not to the first
 *
 * The last row matches more subjects than the original, so it only proves that there is no match.
 * A callout follows each repetition and each character of a lookaround, to report progress.
 * No state, any thread.
 */
#ifndef TARN_COMMANDS_JSON_PATTERN_REWRITE_H
#define TARN_COMMANDS_JSON_PATTERN_REWRITE_H

#include "base/buffer.h"

struct json_rewritten {
    bool is_supported; /* false for backreferences, recursion, conditions, verbs and rare syntax */
    bool is_superset;  /* may match subjects that the original does not match */
    bool has_lookaround;
};

/* Appends the rewritten form of a valid pattern. Compile the result with PCRE2_ANCHORED and
 * without PCRE2_DOLLAR_ENDONLY. */
struct json_rewritten json_pattern_rewrite(struct span pattern, bool is_anchored,
                                           struct buffer *target);

#endif
