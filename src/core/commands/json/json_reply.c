#include "core/commands/json/json_request.h"

#include "base/headroom.h"
#include "core/store/json/json_number.h"

/* ---- the limit ---- */

bool json_reply_grant(struct json_request *request, const struct json_value *value) {
    const struct json_style *style = &request->style;
    const size_t steps_before = request->text_bytes / HEADROOM_SMALL_BYTES;
    if (value->tree == NULL && json_style_is_plain(style)) {
        request->text_bytes += value->content.length; /* A cheap estimate of the text's length. */
    } else {
        request->text_bytes += json_styled_bytes(value, style, JSON_REPLY_BYTES_MAX) +
                               style->newline.length + style->level * style->indent.length;
    }
    if (request->text_bytes > JSON_REPLY_BYTES_MAX) {
        return json_request_fail(request, "ERR JSON reply is larger than the limit of 1 GiB");
    }
    return request->text_bytes / HEADROOM_SMALL_BYTES == steps_before ||
           request->call->is_of_primary || headroom_fits(request->text_bytes) ||
           json_request_fail(request, "OOM JSON reply is too large for the available memory");
}

bool json_reply_grant_matches(struct json_request *request) {
    for (size_t i = 0; i < json_request_count(request); i++) {
        if (!json_reply_grant(request, json_request_value(request, i))) {
            return false;
        }
    }
    return true;
}

/* ---- text ---- */

static size_t header_bytes(size_t length) {
    size_t bytes = sizeof("$0\r\n") - 1;
    for (; length >= 10; length /= 10) {
        bytes++;
    }
    return bytes;
}

struct json_bulk json_bulk_begin(struct reply *reply, size_t likely_bytes) {
    const size_t header = reply->buffer.length;
    buffer_reserve(&reply->buffer, REPLY_HEADER_BYTES_MAX);
    buffer_commit(&reply->buffer, header_bytes(likely_bytes));
    return (struct json_bulk){.header = header, .text = reply->buffer.length};
}

void json_bulk_end(struct reply *reply, struct json_bulk bulk) {
    struct buffer *buffer = &reply->buffer;
    const size_t length = buffer->length - bulk.text;
    const size_t text = bulk.header + header_bytes(length);
    buffer_reserve(buffer, REPLY_HEADER_BYTES_MAX);
    if (text != bulk.text) {
        memmove(buffer->bytes + text, buffer->bytes + bulk.text, length);
    }
    reply_write_header(buffer->bytes + bulk.header, '$', (int64_t)length);
    buffer->length = text + length;
    buffer_append(buffer, "\r\n", 2);
}

/* ---- types of RESP ---- */

static void reply_string(struct reply *reply, const struct json_value *string) {
    struct buffer scratch = BUFFER_EMPTY;
    reply_bulk(reply, json_string_bytes(string, &scratch));
    buffer_free(&scratch);
}

void json_reply_name(struct reply *reply, struct span stored) {
    reply_string(reply, &(struct json_value){.kind = JSON_STRING, .content = stored});
}

void json_reply_number(struct reply *reply, struct span stored) {
    const struct json_number number = json_number_read(stored);
    if (number.is_integer && number.integer <= INT64_MAX) {
        reply_integer(reply, (int64_t)number.integer);
    } else {
        reply_double(reply, number.real);
    }
}

static void reply_scalar(struct reply *reply, const struct json_value *value,
                         enum json_format format) {
    if (value->kind == JSON_STRING) {
        reply_string(reply, value);
    } else if (value->kind == JSON_NUMBER) {
        json_reply_number(reply, value->content);
    } else if (value->kind == JSON_NULL) {
        reply_null(reply);
    } else if (format == JSON_FORMAT_RESP) {
        reply_status(reply, json_word(value->kind).bytes);
    } else {
        reply_boolean(reply, value->kind == JSON_TRUE);
    }
}

static void begin_container(struct reply *reply, const struct json_value *value,
                            enum json_format format) {
    const size_t count = json_length(value);
    const bool is_object = value->kind == JSON_OBJECT;
    if (format == JSON_FORMAT_RESP) {
        reply_array(reply, 1 + (is_object ? 2 * count : count));
        reply_status(reply, is_object ? "{" : "[");
    } else if (is_object) {
        reply_map(reply, count);
    } else {
        reply_array(reply, count);
    }
}

static void reply_expanded(struct reply *reply, const struct json_value *value,
                           enum json_format format) {
    struct json_tour tour;
    json_tour_begin(&tour, value);
    do {
        if (json_step_is_name(&tour.step)) {
            json_reply_name(reply, tour.step.name);
        }
        if (!json_is_container(tour.value.kind)) {
            reply_scalar(reply, &tour.value, format);
        } else if (!tour.is_end) {
            begin_container(reply, &tour.value, format);
            json_tour_enter(&tour);
        }
    } while (json_tour_next(&tour) && !reply_is_full(reply));
}

void json_reply_value(const struct json_request *request, const struct json_value *value) {
    struct reply *reply = request->call->reply;
    if (reply_is_full(reply)) {
        return;
    }
    if (request->format >= JSON_FORMAT_EXPAND ||
        (request->format == JSON_FORMAT_EXPAND1 && value->kind < JSON_STRING)) {
        reply_expanded(reply, value, request->format);
        return;
    }
    const struct json_bulk bulk = json_bulk_begin(reply, json_memory_bytes(value));
    json_print_styled(value, &request->style, &reply->buffer);
    json_bulk_end(reply, bulk);
}
