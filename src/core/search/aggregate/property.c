#include "core/search/aggregate/property.h"

#include "base/bytes.h"
#include "base/compare.h"
#include "base/varint.h"
#include "core/search/document/stored_number.h"

#include <math.h>
#include <stdio.h>

/* In the written form, this takes the place of PROPERTY_NUMBER if a text follows the number. */
constexpr uint8_t NUMBER_WITH_TEXT = PROPERTY_TEXT + 1;

bool property_number(const struct property *property, double *number) {
    *number = property->number;
    return property->type == PROPERTY_NUMBER ||
           (property->type == PROPERTY_TEXT && number_parse_double(property->text, number));
}

int property_compare(const struct property *one, const struct property *other) {
    if (one->type != other->type || one->type == PROPERTY_NULL) {
        return COMPARE(one->type, other->type);
    }
    if (one->type == PROPERTY_TEXT) {
        const int order = span_compare(one->text, other->text);
        return COMPARE(order, 0);
    }
    if (isunordered(one->number, other->number)) {
        return COMPARE(isnan(one->number) == 0, isnan(other->number) == 0);
    }
    return COMPARE(one->number, other->number);
}

void property_write(struct buffer *bytes, const struct property *property) {
    const bool has_both = property->type == PROPERTY_NUMBER && property->text.length != 0;
    buffer_append_byte(bytes, (char)(has_both ? NUMBER_WITH_TEXT : property->type));
    if (property->type == PROPERTY_NUMBER) {
        /* Adding zero turns -0 into 0. */
        const double number = isnan(property->number) ? (double)NAN : property->number + 0.0;
        bytes_store_double(buffer_reserve(bytes, sizeof(number)), number);
        buffer_commit(bytes, sizeof(number));
    }
    if (property->type == PROPERTY_TEXT || has_both) {
        varint_append(bytes, property->text.length);
        buffer_append_span(bytes, property->text);
    }
}

bool property_read(struct span *rest, struct property *property) {
    uint64_t type;
    if (!varint_read(rest, &type) || type > NUMBER_WITH_TEXT) {
        return false;
    }
    const bool has_both = type == NUMBER_WITH_TEXT;
    *property = (struct property){.type = has_both ? PROPERTY_NUMBER : (enum property_type)type};
    if (property->type == PROPERTY_NUMBER) {
        if (rest->length < sizeof(double)) {
            return false;
        }
        property->number = bytes_load_double(rest->bytes);
        *rest = span_of(rest->bytes + sizeof(double), rest->length - sizeof(double));
    }
    return (type != PROPERTY_TEXT && !has_both) || varint_read_span(rest, &property->text);
}

void property_reply_exact(struct reply *reply, const struct property *property) {
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    if (property->type == PROPERTY_NULL) {
        reply_null(reply);
    } else if (property->type == PROPERTY_TEXT || property->text.length != 0) {
        reply_bulk(reply, property->text);
    } else {
        reply_bulk(reply, stored_number_spell(text, property->number));
    }
}

void property_reply(struct reply *reply, const struct property *property) {
    const double number = property->number;
    if (property->type != PROPERTY_NUMBER || isnan(number) ||
        (fabs(number) < 0x1p63 && number == trunc(number))) {
        property_reply_exact(reply, property);
        return;
    }
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    reply_bulk(reply, span_of(text, (size_t)snprintf(text, sizeof(text), "%.12g", number)));
}
