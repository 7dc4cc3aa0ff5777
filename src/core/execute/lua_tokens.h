/* Splits Lua 5.1 source into tokens, for script_traits.h. Any bytes are accepted. The tokens are
 * meaningful only if the source compiles.
 *
 * No state, any thread.
 */
#ifndef TARN_EXECUTE_LUA_TOKENS_H
#define TARN_EXECUTE_LUA_TOKENS_H

#include "base/span.h"

enum token_kind {
    TOKEN_END,
    TOKEN_WORD,   /* a name, a keyword, or a piece of a number */
    TOKEN_STRING, /* the text excludes the delimiters, and escapes are not decoded */
    TOKEN_SYMBOL,
};

/* Removes the next token from `rest`, skipping white space and comments. */
enum token_kind lua_tokens_take(struct span *rest, struct span *text);

#endif
