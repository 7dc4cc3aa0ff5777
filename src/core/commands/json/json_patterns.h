/* The operator =~, which uses both matchers of PCRE2.
 *
 * 1. The standard matcher is the faster one for most input, so it runs first. It is stopped after a
 *    number of steps that is proportional to the lengths of the pattern and the subject.
 * 2. The DFA matcher then decides without backtracking (json_pattern_rewrite.h).
 * 3. If it cannot, for example because of a backreference, the standard matcher gets the rest of
 *    the command's budget.
 *
 * Step 2 and an abandoned step 1 have a separate budget. So they never make a command fail that the
 * standard matcher alone could complete.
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
