/* Comparison of numbers. */
#ifndef TARN_BASE_COMPARE_H
#define TARN_BASE_COMPARE_H

/* Returns -1, 0 or 1 if `one` is less than, equal to or greater than `other`. This is a macro so
 * that it accepts every arithmetic type. It may evaluate its arguments twice.
 *
 * Do not subtract the results of > and < instead. When such a difference is compared with 0, GCC 12
 * for arm64 can generate a signed comparison of unsigned operands. tests/build-checks rejects that
 * form. */
#define COMPARE(one, other) ((one) < (other) ? -1 : (one) > (other))

/* Return the smaller and the larger of two numbers. They may evaluate their arguments twice. */
#define SMALLER(one, other) ((one) < (other) ? (one) : (other))
#define LARGER(one, other) ((one) > (other) ? (one) : (other))

#endif
