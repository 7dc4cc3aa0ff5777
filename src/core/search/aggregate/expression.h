/* Expression: the condition of a FILTER step, compiled to postfix instructions.
 *
 * Operands are numbers, quoted strings, NULL, @names and exists(@name). The operators, from the
 * lowest precedence to the highest, are:  ||  &&  !  == != < <= > >=  + -  * / %  ^  unary minus.
 * A text that spells a number is compared with a number as that number. Arithmetic on other values
 * gives null. As in SQL, a condition on a missing value is unknown, which is null too, and so is
 * its negation. A row passes only if the result is true. Only exists() and a test for equality with
 * the literal NULL can tell that a value is missing.
 */
#ifndef TARN_SEARCH_EXPRESSION_H
#define TARN_SEARCH_EXPRESSION_H

#include "core/search/aggregate/property.h"

/* The most operators that may wait for their operands at once. */
#define EXPRESSION_NESTING_MAX 128

struct expression;

/* Finds the position of a name in the rows. Returns false after it has appended an error. */
struct column_finder {
    bool (*find)(void *context, struct span name, uint32_t *column, struct buffer *error);
    void *context;
};

/* On failure, returns NULL and appends the text of an error reply. */
struct expression *expression_parse(struct span text, struct column_finder finder,
                                    struct buffer *error);
void expression_free(struct expression *expression);

bool expression_accepts(const struct expression *expression, const struct property *row);
/* Whether the result can depend on a column. */
bool expression_uses(const struct expression *expression, uint32_t column);
/* Returns the number of instructions. */
size_t expression_length(const struct expression *expression);

#endif
