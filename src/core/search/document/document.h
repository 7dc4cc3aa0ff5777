/* Document: reads a hash or a JSON value for indexing and for results. Reading neither counts as an
 * access nor warms a value, and omits hash fields that have expired.
 *
 *   FIELD       IN A HASH                        IN JSON, FOR EACH MATCH OF THE PATH
 *   TAG         any string                       a string or a boolean, or an array of those
 *   TEXT        any string                       a string, or an array of strings
 *   NUMERIC     a number, which may be infinite  a number, or an array of numbers
 *   VECTOR      finite floats, little endian     an array of numbers that are finite as floats
 *
 * JSON's null is skipped, except inside a vector. Any other value does not suit its field, and
 * neither does a path that needs too much work.
 *
 * Lifecycle: document_new(); any number of document_open() and document_close(); document_free().
 * The store must not change while a document is open. Thread: the store's.
 */
#ifndef TARN_SEARCH_DOCUMENT_H
#define TARN_SEARCH_DOCUMENT_H

#include "core/search/syntax/index_definition.h"
#include "core/store/store.h"

struct document;

/* The values of one field. Only the array for the field's type is set. */
struct field_values {
    size_t count;             /* 0: the document lacks the field */
    const struct span *texts; /* TAG and TEXT */
    const double *numbers;
    struct span first_number; /* the stored text of numbers[0] */
    const float *vectors;     /* count times the field's dimensions */
};

struct document *document_new(void);
void document_free(struct document *document);

/* Whether the entry has the definition's type. A cold value is not read. */
bool document_has_type(const struct index_definition *definition, const struct entry *entry);
/* Whether the entry has a type that some definition could have. */
bool document_has_any_type(const struct entry *entry);
/* Opens a hash or a JSON value as it is at `now_ms`. A value on disk is read at once. Returns false
 * if the key has expired, or all of its fields have. */
bool document_open(struct document *document, struct store *store, const struct entry *entry,
                   int64_t now_ms);
/* The same for a cold entry whose value has been fetched. `value` is not needed afterwards. */
bool document_open_fetched(struct document *document, struct store *store,
                           const struct entry *entry, struct span value, int64_t now_ms);
/* Does nothing if the document is not open, such as after a failed document_open(). */
void document_close(struct document *document);

/* Reads a field. The values are valid until the next call. Returns false if a value does not suit
 * the field's type, which keeps the whole document out of the index. */
bool document_read(struct document *document, const struct index_field *field,
                   struct field_values *values);
/* Appends why document_read() has just returned false for the field. The text has no line break. */
void document_explain(struct document *document, const struct index_field *field,
                      struct buffer *text);
/* Returns the earliest time at which the expiration of a hash field changes what the index has for
 * this document, or ENTRY_NO_EXPIRY. The key's own expiration time is not included. */
int64_t document_fields_due_ms(struct document *document,
                               const struct index_definition *definition);

/* Whether all NUMERIC fields of a hash are plain (stored_number.h). False for a JSON value. */
bool document_has_plain_numbers(struct document *document,
                                const struct index_definition *definition);

/* Appends a hash field, or the first match of `path` in a JSON value, as results show it. With
 * `shows_all_matches`, appends a JSON array of all matches. Returns false if there is none.
 * A single match shows a string without quotes, a boolean as 1 or 0, and null as no match. */
bool document_show(struct document *document, struct span identifier, const struct json_path *path,
                   bool shows_all_matches, struct buffer *text);
/* Visits all fields of a hash. A JSON value is one field with the name "$". */
void document_visit(struct document *document, bool shows_all_matches,
                    void (*visit)(void *context, struct span name, struct span value),
                    void *context);

#endif
