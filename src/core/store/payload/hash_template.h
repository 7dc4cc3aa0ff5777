/* Hash templates: Redis 8.10 stores the field names of similar hashes only once. Tarn converts
 * these hashes to plain ones while reading, so templates never reach the WAL or another node.
 *
 *   BYTE  USED IN  FOLLOWED BY
 *   0xF2  files    a template: ID, count, and that many names
 *   29    DUMP     NAMES, PACKED VALUES (whose ID is meaningless)
 *   30    files    PACKED VALUES
 *   31    DUMP     NAMES, and one string for each name
 *   32    files    ID, and one string for each name of that template
 *
 *   NAMES          0 and a string that holds a listpack; or 1, a count, and that many strings
 *   PACKED VALUES  a string that holds a listpack: a template ID, and one value for each name
 *
 * Numbers and strings are those of rdb_form.h. All input is untrusted. One thread at a time.
 * Source: redis/redis#15364, redis/librdb#107, and public readers of the format.
 */
#ifndef TARN_STORE_HASH_TEMPLATE_H
#define TARN_STORE_HASH_TEMPLATE_H

#include "core/store/payload/value_codec.h"

enum {
    RDB_TYPE_TEMPLATE_PACK = 29,
    RDB_TYPE_TEMPLATE_PACK_BY_ID = 30,
    RDB_TYPE_TEMPLATE_ARRAY = 31,
    RDB_TYPE_TEMPLATE_ARRAY_BY_ID = 32,
};

/* The layout of a template record, for struct value_extent. */
#define HASH_TEMPLATE_ITEMS "n(s)"

/* The templates of one RDB file. A zeroed struct is empty. */
struct hash_templates {
    struct hash_template *root;
    struct hash_template *newest;
};

/* Tells whether the type byte is one of the four above. */
static inline bool rdb_type_has_template(uint8_t type) {
    return type >= RDB_TYPE_TEMPLATE_PACK && type <= RDB_TYPE_TEMPLATE_ARRAY_BY_ID;
}

/* Copies a complete template record, without its opcode. Returns DAMAGED if the template has no
 * names, or if its ID is in use. */
enum rdb_status hash_templates_add(struct hash_templates *templates, struct span record);
/* Frees all templates. */
void hash_templates_free(struct hash_templates *templates);

/* Replaces value_extent_begin() for these types, whose length depends on the number of names.
 * Returns INCOMPLETE until `body` includes the ID, the packed names or the count of names. */
enum rdb_status hash_template_extent_begin(const struct hash_templates *templates, uint8_t type,
                                           struct span body, struct value_extent *extent);
/* Appends the equivalent plain hash to `target`, and points *payload at it. Returns DECODED,
 * DAMAGED or NO_MEMORY. Duplicate names are left for value_decode() to detect. */
enum value_decode_status hash_template_translate(const struct hash_templates *templates,
                                                 struct span *payload, struct buffer *target);

#endif
