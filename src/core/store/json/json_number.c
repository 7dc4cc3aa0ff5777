#include "core/store/json/json_number.h"

#include "base/buffer.h"
#include "base/decimal.h"
#include "base/numbers.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* Doubles from 1e-5 to below 1e16 are printed without an exponent. */
#define PLAIN_POINT_MIN (-4)
#define PLAIN_POINT_MAX 16
/* Every integer of so many characters fits 64 bits. */
#define SAFE_INTEGER_BYTES 18

/* ---- writing ---- */

/* Writes the digits from index `first` to before `end`, with zeros where the number has none. */
static char *write_digits(char *place, const struct decimal *decimal, int first, int end) {
    for (int i = first; i < end; i++) {
        *place++ = i >= 0 && i < decimal->count ? decimal->digits[i] : '0';
    }
    return place;
}

static size_t write_decimal(char *place, const struct decimal *decimal, bool is_negative) {
    const int point = decimal->count + decimal->exponent;
    char *at = place;
    if (is_negative) {
        *at++ = '-';
    }
    if (point >= PLAIN_POINT_MIN && point <= PLAIN_POINT_MAX) {
        at = write_digits(at, decimal, point > 0 ? 0 : point - 1, point);
        *at++ = '.';
        at = write_digits(at, decimal, point, decimal->count > point ? decimal->count : point + 1);
        return (size_t)(at - place);
    }
    *at++ = decimal->digits[0];
    if (decimal->count > 1) {
        *at++ = '.';
        at = write_digits(at, decimal, 1, decimal->count);
    }
    *at++ = 'e';
    char exponent[NUMBER_TEXT_BYTES_MAX];
    const size_t length = number_format(exponent, point - 1);
    memcpy(at, exponent, length);
    return (size_t)(at - place) + length;
}

/* Finds the shortest digits by trying. Slow, but exact where decimal_from_double() is not. */
static void find_shortest(struct decimal *decimal, double number) {
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    int count = DBL_DIG - 1;
    do {
        snprintf(text, sizeof(text), "%.*e", count++, number);
    } while (count < DECIMAL_DIGITS_MAX && strtod(text, NULL) != number);
    const int point = (int)strtol(text + count + 2, NULL, 10) + 1;
    decimal->digits[0] = text[0];
    memcpy(decimal->digits + 1, text + 2, (size_t)count - 1);
    while (decimal->digits[count - 1] == '0') {
        count--;
    }
    decimal->count = count;
    decimal->exponent = point - count;
}

/* `given` is the client's text, if any. Clients print the shortest digits, too, so the slow search
 * is left out if the quick one agrees with the client. */
static size_t write_real(char *place, double number, struct span given) {
    struct decimal decimal = {.count = 0};
    if (!isfinite(number)) {
        return 0;
    }
    if (number != 0) {
        decimal_from_double(&decimal, fabs(number));
    }
    const size_t length = write_decimal(place, &decimal, signbit(number) != 0);
    if (decimal.count <= DBL_DIG || span_equal(given, span_of(place, length))) {
        return length;
    }
    find_shortest(&decimal, fabs(number));
    return write_decimal(place, &decimal, number < 0);
}

size_t json_number_write(char *place, const struct json_number *number) {
    if (!number->is_integer) {
        return write_real(place, number->real, span_of("", 0));
    }
    if (number->integer < INT64_MIN || number->integer > UINT64_MAX) {
        return 0;
    }
    return number->integer < 0 ? number_format(place, (int64_t)number->integer)
                               : number_format_unsigned(place, (uint64_t)number->integer);
}

/* ---- reading ---- */

/* strtod() needs a terminated copy. Only an unusually long number needs an allocation for it. */
static double read_real(struct span text) {
    char few[NUMBER_DOUBLE_TEXT_BYTES_MAX] = {0};
    if (text.length < sizeof(few)) {
        return strtod(memcpy(few, text.bytes, text.length), NULL);
    }
    struct buffer terminated = BUFFER_EMPTY;
    buffer_append_span(&terminated, text);
    buffer_append_byte(&terminated, '\0');
    const double number = strtod(terminated.bytes, NULL);
    buffer_free(&terminated);
    return number;
}

struct json_number json_number_read(struct span stored) {
    int64_t small;
    uint64_t large;
    if (number_parse(stored, &small)) {
        return (struct json_number){.is_integer = true, .integer = small, .real = (double)small};
    }
    if (number_parse_unsigned(stored, &large)) {
        return (struct json_number){.is_integer = true, .integer = large, .real = (double)large};
    }
    return (struct json_number){.real = read_real(stored)};
}

bool json_number_is_integer(struct span stored) {
    return memchr(stored.bytes, '.', stored.length) == NULL &&
           memchr(stored.bytes, 'e', stored.length) == NULL;
}

static inline bool take_byte(struct span *text, char byte) {
    if (text->length == 0 || text->bytes[0] != byte) {
        return false;
    }
    *text = span_of(text->bytes + 1, text->length - 1);
    return true;
}

static inline struct span take_digits(struct span *text) {
    struct span digits = span_of(text->bytes, 0);
    while (digits.length < text->length &&
           (unsigned char)(digits.bytes[digits.length] - '0') < 10) {
        digits.length++;
    }
    *text = span_of(text->bytes + digits.length, text->length - digits.length);
    return digits;
}

/* The parts of a number's text. */
struct spelling {
    bool is_negative;
    bool has_exponent;
    struct span whole;
    struct span fraction;
};

/* Returns false if the text breaks the grammar of RFC 8259. */
static bool take_spelling(struct span *text, struct spelling *spelling) {
    spelling->is_negative = take_byte(text, '-');
    spelling->whole = take_digits(text);
    if (spelling->whole.length == 0 ||
        (spelling->whole.length > 1 && spelling->whole.bytes[0] == '0')) {
        return false;
    }
    if (take_byte(text, '.')) {
        spelling->fraction = take_digits(text);
        if (spelling->fraction.length == 0) {
            return false;
        }
    }
    spelling->has_exponent = take_byte(text, 'e') || take_byte(text, 'E');
    if (spelling->has_exponent && !take_byte(text, '+')) {
        take_byte(text, '-');
    }
    return !spelling->has_exponent || take_digits(text).length > 0;
}

/* Recognises most stored forms without arithmetic: a double keeps any DBL_DIG digits. */
static bool is_stored_form(const struct spelling *spelling) {
    const struct span fraction = spelling->fraction;
    const bool is_below_one = spelling->whole.bytes[0] == '0';
    if (spelling->has_exponent) {
        return false;
    }
    if (fraction.length == 0) {
        return spelling->whole.length <= SAFE_INTEGER_BYTES &&
               !(spelling->is_negative && is_below_one);
    }
    return spelling->whole.length + fraction.length <= DBL_DIG &&
           (fraction.length == 1 || fraction.bytes[fraction.length - 1] != '0') &&
           !(is_below_one && span_starts_with(fraction, span_of_string("00000")));
}

/* Returns a number's text from its first nonzero digit to its last, without the exponent. */
static struct span significant_part(struct span number) {
    size_t start = 0;
    size_t end = 0;
    for (size_t i = 0; i < number.length && number.bytes[i] != 'e' && number.bytes[i] != 'E'; i++) {
        if (number.bytes[i] >= '1' && number.bytes[i] <= '9') {
            start = end == 0 ? i : start;
            end = i + 1;
        }
    }
    return span_of(number.bytes + start, end - start);
}

/* Tells whether a number and its stored form have the same decimal value. Their magnitudes are
 * known to agree, so comparing the significant digits is enough. */
static bool has_same_value(struct span given, struct span stored) {
    if (span_equal(given, stored)) {
        return true;
    }
    given = significant_part(given);
    stored = significant_part(stored);
    for (size_t i = 0; i < given.length; i++) {
        take_byte(&stored, '.');
        if (given.bytes[i] != '.' && !take_byte(&stored, given.bytes[i])) {
            return false;
        }
    }
    return stored.length == 0;
}

const char *json_number_take(struct span *text, char **out, bool *is_rounded) {
    struct spelling spelling = {.is_negative = false};
    struct span rest = *text;
    const bool is_valid = take_spelling(&rest, &spelling);
    const struct span given = span_of(text->bytes, text->length - rest.length);
    *text = rest;
    if (!is_valid) {
        return "invalid number";
    }
    size_t length = given.length;
    if (is_stored_form(&spelling)) {
        memcpy(*out, given.bytes, length);
    } else {
        const struct json_number number = json_number_read(given);
        length = number.is_integer ? json_number_write(*out, &number)
                                   : write_real(*out, number.real, given);
        *is_rounded = *is_rounded || !has_same_value(given, span_of(*out, length));
    }
    *out += length;
    return length == 0 ? "number out of range" : NULL;
}
