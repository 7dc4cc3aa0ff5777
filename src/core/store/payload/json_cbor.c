#include "core/store/payload/json_cbor.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum major { UNSIGNED, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAG, SIMPLE };
enum minor {
    MINOR_FALSE = 20,
    MINOR_TRUE,
    MINOR_NULL,
    MINOR_1_BYTE = 24,
    MINOR_2_BYTES,
    MINOR_4_BYTES,
    MINOR_8_BYTES,
    MINORS = 32,
};

struct head {
    enum major major;
    unsigned minor;
    uint64_t argument;
};

/* A binary format of IEEE 754: a sign, an exponent, a fraction. */
struct real_format {
    int exponent_bits;
    int fraction_bits;
    int safe_digits; /* so many decimal digits survive the format */
};

static const struct real_format binary16 = {5, 10, 3};
static const struct real_format bfloat16 = {8, 7, 2};
static const struct real_format binary32 = {8, 23, FLT_DIG};
static const struct real_format binary64 = {11, 52, DBL_DIG};

static const struct typed_array {
    uint64_t tag;
    size_t element_bytes;
    bool is_signed;
    const struct real_format *format; /* NULL: integers */
} typed_arrays[] = {
    {64, 1, false, NULL},     {69, 2, false, NULL},     {70, 4, false, NULL},
    {71, 8, false, NULL},     {72, 1, true, NULL},      {77, 2, true, NULL},
    {78, 4, true, NULL},      {79, 8, true, NULL},      {84, 2, true, &binary16},
    {85, 4, true, &binary32}, {86, 8, true, &binary64}, {0x10000, 2, true, &bfloat16},
};

/* ---- numbers ---- */

/* A real number as `steps` times 2 to the power of `scale`. Its neighbours are one step away. */
struct real {
    double steps;
    int scale;
};

static struct real real_of(const struct real_format *format, uint64_t bits) {
    const uint64_t hidden_bit = UINT64_C(1) << format->fraction_bits;
    const int exponent_max = (1 << format->exponent_bits) - 1;
    const int exponent = (int)(bits >> format->fraction_bits) & exponent_max;
    const bool is_negative = bits >> (format->fraction_bits + format->exponent_bits) != 0;
    if (exponent == exponent_max) {
        return (struct real){.steps = NAN};
    }
    const double steps = (double)(bits % hidden_bit + (exponent == 0 ? 0 : hidden_bit));
    return (struct real){.steps = is_negative ? -steps : steps,
                         .scale = (exponent == 0 ? 1 : exponent) - exponent_max / 2 -
                                  format->fraction_bits};
}

static double exact_value(const struct real_format *format, uint64_t bits) {
    const struct real real = real_of(format, bits);
    return ldexp(real.steps, real.scale);
}

/* Redis shows an element of a typed array with the fewest digits that tell it from its neighbours:
 * 0.1, not 0.10000000149011612. Clients must see the same number here. */
static double shown_value(const struct real_format *format, uint64_t bits) {
    const struct real real = real_of(format, bits);
    const double exact = ldexp(real.steps, real.scale);
    const double normal_steps_min = ldexp(1, format->fraction_bits);
    const bool is_normal = fabs(real.steps) >= normal_steps_min;
    if (format == &binary64 || isnan(exact)) {
        return exact;
    }
    for (int digits = is_normal ? format->safe_digits : 1; digits <= FLT_DECIMAL_DIG; digits++) {
        char decimal[JSON_NUMBER_BYTES_MAX];
        snprintf(decimal, sizeof(decimal), "%.*g", digits, exact);
        const double shown = strtod(decimal, NULL);
        const double steps = ldexp(shown, -real.scale);
        /* Below a power of two the steps are half as wide. */
        const double fineness = is_normal && fabs(steps) < normal_steps_min ? 2 : 1;
        if (nearbyint(steps * fineness) == real.steps * fineness) {
            return shown;
        }
    }
    return exact;
}

static bool translate_element(const struct typed_array *array, const char *bytes,
                              struct json_text *text) {
    uint64_t bits = 0;
    for (size_t i = array->element_bytes; i > 0; i--) {
        bits = bits << 8 | (unsigned char)bytes[i - 1];
    }
    if (array->format != NULL) {
        return json_text_real(text, shown_value(array->format, bits));
    }
    const json_integer range = (json_integer)1 << 8 * array->element_bytes;
    return json_text_integer(text, array->is_signed && bits >= range / 2 ? bits - range : bits);
}

/* ---- items ---- */

static bool take_bytes(struct span *left, uint64_t count, struct span *taken) {
    if (count > left->length) {
        return false;
    }
    *taken = span_of(left->bytes, count);
    *left = span_of(left->bytes + count, left->length - count);
    return true;
}

static bool take_head(struct span *left, struct head *head) {
    struct span taken;
    if (!take_bytes(left, 1, &taken)) {
        return false;
    }
    const unsigned first = (unsigned char)taken.bytes[0];
    *head = (struct head){.major = (enum major)(first / MINORS), .minor = first % MINORS};
    if (head->minor < MINOR_1_BYTE) {
        head->argument = head->minor;
        return true;
    }
    if (head->minor > MINOR_8_BYTES ||
        !take_bytes(left, 1U << (head->minor - MINOR_1_BYTE), &taken)) {
        return false;
    }
    for (size_t i = 0; i < taken.length; i++) {
        head->argument = head->argument << 8 | (unsigned char)taken.bytes[i];
    }
    return true;
}

static const struct typed_array *find_typed_array(uint64_t tag) {
    for (size_t i = 0; i < sizeof(typed_arrays) / sizeof(typed_arrays[0]); i++) {
        if (typed_arrays[i].tag == tag) {
            return &typed_arrays[i];
        }
    }
    return NULL;
}

static bool translate_typed_array(struct span *left, uint64_t tag, struct json_text *text) {
    const struct typed_array *array = find_typed_array(tag);
    struct head head;
    struct span elements;
    if (array == NULL || !take_head(left, &head) || head.major != BYTES ||
        !take_bytes(left, head.argument, &elements) ||
        elements.length % array->element_bytes != 0) {
        return false;
    }
    bool is_valid = json_text_open(text, false, elements.length / array->element_bytes);
    for (size_t at = 0; is_valid && at < elements.length; at += array->element_bytes) {
        is_valid = translate_element(array, elements.bytes + at, text);
    }
    return is_valid;
}

/* A single real is a double in Redis. It has a narrow form only if that loses nothing. */
static bool translate_simple(const struct head *head, struct json_text *text) {
    switch (head->minor) {
    case MINOR_FALSE:
        return json_text_word(text, "false");
    case MINOR_TRUE:
        return json_text_word(text, "true");
    case MINOR_NULL:
        return json_text_word(text, "null");
    case MINOR_2_BYTES:
        return json_text_real(text, exact_value(&binary16, head->argument));
    case MINOR_4_BYTES:
        return json_text_real(text, exact_value(&binary32, head->argument));
    case MINOR_8_BYTES:
        return json_text_real(text, exact_value(&binary64, head->argument));
    default:
        return false;
    }
}

/* Writes a scalar, a typed array, or the start of an array or map. */
static bool translate_item(struct span *left, struct json_text *text) {
    struct head head;
    struct span string;
    if (!take_head(left, &head)) {
        return false;
    }
    switch (head.major) {
    case UNSIGNED:
        return json_text_integer(text, head.argument);
    case NEGATIVE:
        return json_text_integer(text, -1 - (json_integer)head.argument);
    case TEXT:
        return take_bytes(left, head.argument, &string) && json_text_string(text, string);
    case ARRAY:
    case MAP:
        return json_text_open(text, head.major == MAP, head.argument);
    case TAG:
        return translate_typed_array(left, head.argument, text);
    case SIMPLE:
        return translate_simple(&head, text);
    default:
        return false;
    }
}

bool json_cbor_translate(struct span cbor, struct json_text *text) {
    while (translate_item(&cbor, text)) {
        if (json_text_is_whole(text)) {
            return cbor.length == 0;
        }
    }
    return false;
}
