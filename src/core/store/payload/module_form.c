#include "core/store/payload/module_form.h"

#include "base/bytes.h"

/* ---- writing ---- */

void module_append_id(struct buffer *payload, uint64_t id) {
    buffer_append_byte(payload, RDB_TYPE_MODULE);
    rdb_length_append(payload, id);
}

void module_append_unsigned(struct buffer *payload, uint64_t number) {
    buffer_append_byte(payload, MODULE_UNSIGNED);
    rdb_length_append(payload, number);
}

void module_append_double(struct buffer *payload, double number) {
    buffer_append_byte(payload, MODULE_DOUBLE);
    bytes_store_double(buffer_reserve(payload, sizeof(number)), number);
    buffer_commit(payload, sizeof(number));
}

void module_append_string(struct buffer *payload, struct span text, bool compresses) {
    buffer_append_byte(payload, MODULE_STRING);
    rdb_string_append(payload, text, compresses);
}

void module_append_string_head(struct buffer *payload, uint64_t length) {
    buffer_append_byte(payload, MODULE_STRING);
    rdb_length_append(payload, length);
}

void module_append_end(struct buffer *payload) {
    buffer_append_byte(payload, MODULE_END);
}

/* ---- reading ---- */

/* Takes the opcode and `more` bytes behind it. Returns false if the reader has failed. */
static bool take(struct module_reader *reader, enum module_opcode opcode, size_t more) {
    if (reader->status != RDB_DONE) {
        return false;
    }
    if (!module_next_is(reader, opcode) || reader->left.length <= more) {
        reader->status = RDB_DAMAGED;
        return false;
    }
    reader->left = span_of(reader->left.bytes + 1 + more, reader->left.length - 1 - more);
    return true;
}

static uint64_t read_number(struct module_reader *reader) {
    uint64_t number = 0;
    reader->status = rdb_number_read(&reader->left, &number);
    return reader->status == RDB_DONE ? number : 0;
}

unsigned module_read_version(struct module_reader *reader) {
    return (unsigned)(read_number(reader) % MODULE_VERSIONS);
}

uint64_t module_read_unsigned(struct module_reader *reader) {
    return take(reader, MODULE_UNSIGNED, 0) ? read_number(reader) : 0;
}

double module_read_double(struct module_reader *reader) {
    double number = 0;
    if (take(reader, MODULE_DOUBLE, sizeof(number))) {
        number = bytes_load_double(reader->left.bytes - sizeof(number));
    }
    return number;
}

struct span module_read_string(struct module_reader *reader, struct rdb_scratch *scratch) {
    struct span text = span_of("", 0);
    if (take(reader, MODULE_STRING, 0)) {
        reader->status = rdb_text_read(&reader->left, scratch, &text);
    }
    return reader->status == RDB_DONE ? text : span_of("", 0);
}

void module_read_end(struct module_reader *reader) {
    take(reader, MODULE_END, 0);
}
