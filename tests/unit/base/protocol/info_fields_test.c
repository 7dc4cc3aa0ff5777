/* The fields of INFO are formatted without printf(), but must look the same. */
#include "base/protocol/info_fields.h"

#include "base/random.h"
#include "tests/unit/unit.h"

#include <math.h>
#include <stdio.h>

/* Compares the buffer with the text, and empties it. */
static void expect(struct buffer *info, const char *text) {
    buffer_append_byte(info, '\0');
    if (strcmp(info->bytes, text) != 0) {
        ck_abort_msg("expected %s, found %s", text, info->bytes);
    }
    buffer_clear(info);
}

static void check_double(struct buffer *info, double value) {
    char text[1024];
    snprintf(text, sizeof(text), "a:%.2f\r\nb:%.2f%%\r\nc:%.6f\r\n", value, value, value);
    info_ratio(info, "a", value);
    info_percent(info, "b", value);
    info_seconds(info, "c", value);
    expect(info, text);
}

START_TEST(fractions_are_rounded_as_by_printf) {
    static const double values[] = {0,     -0.0, -1.5, 0.125, 0.375,    1.005,
                                    9.999, 1e10, 1e19, 1e200, INFINITY, NAN};
    struct buffer info = BUFFER_EMPTY;
    struct random random;
    random_seed(&random, 5);
    for (size_t i = 0; i < UNIT_COUNT(values); i++) {
        check_double(&info, values[i]);
    }
    for (int i = 0; i < 20000; i++) {
        check_double(&info, i / 1000.0);
        check_double(&info, ldexp((double)random_below(&random, UINT64_C(1) << 53), -(i % 70)));
    }
    buffer_free(&info);
}
END_TEST

START_TEST(integers_and_sizes_keep_their_form) {
    struct buffer info = BUFFER_EMPTY;
    info_unsigned(&info, "a", UINT64_MAX);
    info_signed(&info, "b", INT64_MIN);
    info_bool(&info, "c", true);
    expect(&info, "a:18446744073709551615\r\nb:-9223372036854775808\r\nc:1\r\n");
    info_size(&info, "a", 1023);
    info_size(&info, "b", 1024);
    info_size(&info, "c", 1572864);
    expect(&info, "a:1023B\r\nb:1.00K\r\nc:1.50M\r\n");
    buffer_free(&info);
}
END_TEST

int main(void) {
    const TTest *tests[] = {fractions_are_rounded_as_by_printf, integers_and_sizes_keep_their_form};
    return unit_run(unit_suite("info_fields", tests, UNIT_COUNT(tests)));
}
