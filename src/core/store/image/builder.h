/* Builder: a collection in the making that no key has yet: what decodes a payload fills one.
 *
 *     builder_open(&builder, store, VALUE_LIST)
 *     status = builder_add(), or the same for all elements of a pack
 *     return builder_finish(&builder, status, content)
 *
 * It grows as the collection of a key does, from a pack to a large one by the limits of now.
 * One thread: the store's.
 */
#ifndef TARN_STORE_BUILDER_H
#define TARN_STORE_BUILDER_H

#include "core/store/payload/value_codec.h"
#include "core/store/type.h"

struct builder {
    struct store *store;
    const struct type *type;
    struct table_cell cell; /* of an entry without a key, which no table holds */
};

void builder_open(struct builder *builder, struct store *store, enum value_type type);
/* DAMAGED: there is one of that name. */
enum value_decode_status builder_add(struct builder *builder, struct span name, struct span value);
/* Gives an empty builder all its elements. The caller has checked that the pack is valid for the
 * type, and within the current limits. */
void builder_set_pack(struct builder *builder, struct span pack);
/* What was built becomes the content, if all went well. EMPTY: there are no elements. */
enum value_decode_status builder_finish(struct builder *builder, enum value_decode_status status,
                                        struct value_content *content);

/* ---- what payloads consist of ---- */

/* Takes an element, or the two strings that are one, from a pack or ziplist. */
typedef enum value_decode_status builder_take(struct builder *builder, struct span first,
                                              struct span second);

/* Decodes a body that is one string, a run of bytes, and nothing else. */
typedef enum value_decode_status builder_add_run(struct builder *builder, struct span run);
enum value_decode_status builder_decode_run(struct store *store, enum value_type type,
                                            struct span body, builder_add_run *add,
                                            struct value_content *content);
/* All elements of a list pack or a ziplist, which may be damaged; in pairs, or each alone. */
enum value_decode_status builder_add_listpack(struct builder *builder, struct span run,
                                              bool has_pairs, builder_take *take);
enum value_decode_status builder_add_ziplist(struct builder *builder, struct span run,
                                             bool has_pairs, builder_take *take);

#endif
