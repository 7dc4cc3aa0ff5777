/* Check, with string assertions that accept temporaries. Include this in place of <check.h>.
 *
 * Check's own macros store each operand in a pointer, and compare them in a later statement. An
 * operand such as reply().bytes no longer exists by then. A function call keeps it alive.
 */
#ifndef TARN_TESTS_UNIT_ASSERTIONS_H
#define TARN_TESTS_UNIT_ASSERTIONS_H

#include <check.h>
#include <string.h>

struct string_assertion {
    const char *file;
    int line;
    const char *expression;
    bool expects_equal;
};

/* Fails the test at the caller's line unless the strings compare as expected. NULL always fails. */
static inline void string_assertion_check(struct string_assertion assertion, const char *left,
                                          const char *right) {
    if (left == NULL || right == NULL || (strcmp(left, right) == 0) != assertion.expects_equal) {
        _ck_assert_failed(assertion.file, assertion.line, assertion.expression,
                          "Assertion '%s' failed: left is \"%s\", right is \"%s\"",
                          assertion.expression, left != NULL ? left : "(null)",
                          right != NULL ? right : "(null)");
    }
}

#undef ck_assert_str_eq
#define ck_assert_str_eq(left, right)                                                              \
    string_assertion_check(                                                                        \
        (struct string_assertion){__FILE__, __LINE__, #left " == " #right, true}, (left), (right))
#undef ck_assert_str_ne
#define ck_assert_str_ne(left, right)                                                              \
    string_assertion_check(                                                                        \
        (struct string_assertion){__FILE__, __LINE__, #left " != " #right, false}, (left),         \
        (right))

#endif
