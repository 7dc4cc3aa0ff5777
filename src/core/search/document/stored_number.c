#include "core/search/document/stored_number.h"

#include "core/store/json/json_number.h"

#include <float.h>

struct span stored_number_spell(char place[static NUMBER_DOUBLE_TEXT_BYTES_MAX], double number) {
    if (!isfinite(number)) {
        return span_of_string(isnan(number) ? "nan" : number < 0 ? "-inf" : "inf");
    }
    if (fabs(number) < 0x1p63 && number == trunc(number)) {
        return span_of(place, number_format(place, (int64_t)number));
    }
    return span_of(place, json_number_write(place, &(struct json_number){.real = number}));
}

bool stored_number_is_plain(struct span text) {
    char place[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    int64_t integer;
    double number;
    if (number_parse(text, &integer)) {
        return !stored_number_is_ambiguous((double)integer);
    }
    /* Spelling more digits costs more than reading them from the document. */
    return text.length <= DBL_DIG + 1 && number_parse_double(text, &number) &&
           span_equal(text, stored_number_spell(place, number));
}

bool stored_number_is_rounded(struct span text, double number) {
    char place[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    for (size_t i = number < 0; i < text.length; i++) {
        if (text.bytes[i] < '0' || text.bytes[i] > '9') {
            return false;
        }
    }
    return !span_equal(text, stored_number_spell(place, number));
}
