/* The operator =~, which uses two matchers.
 *
 * 1. PCRE2 is the faster one for most input, so it runs first. It is stopped after a few steps for
 *    each byte of the subject.
 * 2. The memoizing matcher then decides in linear time (json_pattern_matcher.h).
 * 3. If it cannot, for example because of a backreference, PCRE2 gets the rest of the command's
 *    budget, without the steps that were granted for long paths.
 *
 * Step 2 and an abandoned step 1 have a separate budget. So they never make a command fail that
 * PCRE2 alone could complete.
 */
#ifndef TARN_COMMANDS_JSON_PATTERNS_H
#define TARN_COMMANDS_JSON_PATTERNS_H

#include "core/commands/json/json_selection.h"

/* Tells whether both values are strings, and the pattern matches somewhere in the subject. As in
 * Redis, an invalid pattern matches nothing. The result is meaningless once selection->work_left is
 * negative. Allocates selection->patterns on first use. */
bool json_patterns_match(struct json_selection *selection, const struct json_value *subject,
                         const struct json_value *pattern);
/* Frees the compiled patterns of a command. */
void json_patterns_free(struct json_patterns *patterns);

#endif
