/* Module form: how RDB files and DUMP payloads hold the value of a module's type.
 *
 * The type byte is 7. An id follows, written as a length: nine characters of six bits that name the
 * type, and ten bits of version. Then come items, each behind an opcode:
 *
 *   OPCODE  ITEM
 *   1, 2    signed, unsigned: written as a length (rdb_form.h)
 *   3, 4    float, double: binary, little endian
 *   5       string (rdb_form.h)
 *   0       none: the value ends
 *
 * No state, any thread.
 */
#ifndef TARN_STORE_MODULE_FORM_H
#define TARN_STORE_MODULE_FORM_H

#include "core/store/payload/rdb_form.h"

#define RDB_TYPE_MODULE 7
#define MODULE_VERSIONS 1024 /* an id modulo this number is its version */

enum module_opcode {
    MODULE_END,
    MODULE_SIGNED,
    MODULE_UNSIGNED,
    MODULE_FLOAT,
    MODULE_DOUBLE,
    MODULE_STRING,
};

/* ---- writing ---- */

/* Appends the type byte and the id. */
void module_append_id(struct buffer *payload, uint64_t id);
void module_append_unsigned(struct buffer *payload, uint64_t number);
void module_append_double(struct buffer *payload, double number);
void module_append_string(struct buffer *payload, struct span text, bool compresses);
/* Begins a string. The caller appends so many bytes. */
void module_append_string_head(struct buffer *payload, uint64_t length);
void module_append_end(struct buffer *payload);

/* ---- reading ---- */

/* After the first failure, reads return 0 or an empty span. So the caller tests `status` once. */
struct module_reader {
    struct span left;
    enum rdb_status status;
};

static inline bool module_next_is(const struct module_reader *reader, enum module_opcode opcode) {
    return reader->left.length > 0 && reader->left.bytes[0] == (char)opcode;
}

/* Reads the id, and returns its version. */
unsigned module_read_version(struct module_reader *reader);
uint64_t module_read_unsigned(struct module_reader *reader);
double module_read_double(struct module_reader *reader);
/* The text is in the payload or in the scratch. */
struct span module_read_string(struct module_reader *reader, struct rdb_scratch *scratch);
void module_read_end(struct module_reader *reader);

#endif
