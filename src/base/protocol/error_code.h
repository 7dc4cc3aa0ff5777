/* Error code: the word under which an error reply is counted.
 *
 * Codes appear in INFO and in metric labels, so they must not carry user data. Redis takes any
 * first word, which can be the name of a key or of an index. Thread: any.
 */
#ifndef TARN_PROTOCOL_ERROR_CODE_H
#define TARN_PROTOCOL_ERROR_CODE_H

#include "base/span.h"

/* The code of an error that has no other. */
#define ERROR_CODE_GENERIC "ERR"
/* The end of the error for an unknown search index, which begins with the name of the index. */
#define ERROR_NO_SUCH_INDEX ": no such index"

/* An upper bound on the number of codes for which error_code_is_builtin() is true. */
constexpr size_t ERROR_CODES_BUILTIN_MAX = 40;

/* Whether the word has the form of a code: only capital letters and underscores. */
bool error_code_is_valid(struct span word);
/* Whether the server itself uses the code. Scripts can return others. */
bool error_code_is_builtin(struct span code);
/* Returns the code of an error's text, which has no leading dash. That is its first word if the
 * word is a valid code of at most `length_max` bytes, and otherwise ERROR_CODE_GENERIC. */
struct span error_code_of(struct span text, size_t length_max);

#endif
