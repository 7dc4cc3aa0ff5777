/* Key template: how a script builds the name of a key, as far as its source shows. Together with
 * the arguments of one run, a template can show whether the key is in the slot of the declared
 * keys.
 *
 *   source                   template
 *   KEYS[1] .. ':lock'       KEYS[1] ":lock"
 *   ARGV[2] .. id .. ':a'    ARGV[2], and an unknown rest
 *
 * script_traits.h finds the templates. Pure functions.
 */
#ifndef TARN_EXECUTE_KEY_TEMPLATE_H
#define TARN_EXECUTE_KEY_TEMPLATE_H

#include "base/span.h"

#include <stdint.h>

/* Whatever does not fit counts as unknown. */
constexpr size_t KEY_TEMPLATE_BYTES = 46;

/* All zeros is an empty template. */
struct key_template {
    bool has_unknown_rest;
    uint8_t length;
    char bytes[KEY_TEMPLATE_BYTES]; /* printable text, or an enum script_table and an index */
};

enum script_table : char { SCRIPT_TABLE_KEYS = 1, SCRIPT_TABLE_ARGV };

/* The tables KEYS and ARGV of one run. */
struct script_arguments {
    const struct span *keys;
    uint32_t keys_count;
    const struct span *args;
    uint32_t args_count;
};

/* Appends a Lua string literal, whose escapes are not decoded. */
void key_template_add_text(struct key_template *template, struct span text);
/* Appends an element of KEYS or ARGV. The first element has index 1. */
void key_template_add_element(struct key_template *template, enum script_table table,
                              uint64_t index);
/* Appends another template. */
void key_template_add(struct key_template *template, const struct key_template *other);

enum key_place { KEY_PLACE_UNKNOWN, KEY_PLACE_INSIDE, KEY_PLACE_OUTSIDE };

/* Returns where the key is in relation to the slot of the first declared key. builds_tags: the
 * script's source can put a hash tag into the unknown rest. */
enum key_place key_template_place(const struct key_template *template,
                                  const struct script_arguments *arguments, bool builds_tags);

#endif
