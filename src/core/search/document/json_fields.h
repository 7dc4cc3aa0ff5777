/* JSON fields: converts the matches of a path to the values of a field, or to the text of a result.
 * document.h has the rules. Thread: the store's.
 */
#ifndef TARN_SEARCH_JSON_FIELDS_H
#define TARN_SEARCH_JSON_FIELDS_H

#include "core/search/syntax/index_definition.h"
#include "core/store/json/json_value.h"

/* The values of one field. Both buffers are reused from field to field. */
struct value_list {
    size_t count;
    struct span first_number; /* as the document has it */
    /* These explain why a value does not suit its field. */
    bool is_too_costly;    /* the path needs too much work */
    size_t wrong_elements; /* the length of a vector that is too short or too long, or 0 */
    struct buffer items;   /* spans, doubles or floats */
    struct buffer decoded; /* the strings that are not in the document as they are */
};

/* Fills an empty list. Returns false if a value does not suit the field. */
bool json_fields_read(const struct json_value *root, const struct index_field *field,
                      struct value_list *list);
/* See document_show(). */
bool json_fields_show(const struct json_value *root, const struct json_path *path,
                      bool shows_all_matches, struct buffer *text);

#endif
