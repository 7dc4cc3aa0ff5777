/* Head line: the first line of a library or of a script with flags, such as "#!lua name=mylib".
 * Redis splits it like an inline command: at blanks, and a word may have a quoted part with
 * escapes. So `name='mylib'` is the same as `name=mylib`.
 *
 * Lifecycle: head_line_read(), the words, head_line_free().
 */
#ifndef TARN_STORE_HEAD_LINE_H
#define TARN_STORE_HEAD_LINE_H

#include "base/protocol/parser.h"

struct head_line {
    struct parser parser;
    const struct span *words; /* the first one is the engine with its "#!" */
    uint32_t words_count;
    struct span body; /* of the source: what follows, with the line break */
};

/* False: the line has no end, quotes do not balance, or there is a zero byte. Free it all the
 * same. */
bool head_line_read(struct head_line *head, struct span source);
void head_line_free(struct head_line *head);

/* A word as an error shows it: up to a zero byte. */
struct span head_line_shown(struct span word);

#endif
