#include "core/store/image/builder.h"

#include "base/memory.h"
#include "base/structures/listpack.h"
#include "base/structures/ziplist.h"
#include "core/store/entry_pack.h"

void builder_open(struct builder *builder, struct store *store, enum value_type type) {
    struct entry_plan plan = {.kind = entry_kind_of_pack(type),
                              .expiry_ms = ENTRY_NO_EXPIRY,
                              .key = span_of("", 0),
                              .value = value_types[type]->empty};
    *builder = (struct builder){.store = store, .type = value_types[type]};
    table_cell_move(&builder->cell, entry_new(&store->heap, &plan));
}

enum value_decode_status builder_add(struct builder *builder, struct span name, struct span value) {
    return builder->type->add(builder->store, &builder->cell, name, value) ? VALUE_DECODED
                                                                           : VALUE_DAMAGED;
}

void builder_set_pack(struct builder *builder, struct span pack) {
    const struct entry *entry = table_cell_element(builder->cell);
    ASSERT(!entry_kind_is_large(entry_kind(entry)));
    ASSERT(builder->type->count(entry) == 0);
    memcpy(entry_pack_resize(builder->store, &builder->cell, pack.length), pack.bytes, pack.length);
}

enum value_decode_status builder_finish(struct builder *builder, enum value_decode_status status,
                                        struct value_content *content) {
    struct entry *entry = table_cell_element(builder->cell);
    enum entry_kind kind = entry_kind(entry);
    if (status == VALUE_DECODED && builder->type->count(entry) == 0) {
        status = VALUE_EMPTY;
    }
    if (status == VALUE_DECODED) {
        content->kind = kind;
        if (entry_kind_is_large(kind)) {
            content->fixed = entry_fixed(entry);
        } else {
            struct span pack = entry_content(entry);
            content->owned = memory_alloc(pack.length);
            memcpy(content->owned, pack.bytes, pack.length);
            content->bytes = span_of(content->owned, pack.length);
        }
    } else if (entry_kind_is_large(kind)) {
        store_bury_large(builder->store, builder->type, entry_large(entry));
    }
    entry_free(&builder->store->heap, entry);
    return status;
}

/* ---- packs and ziplists ---- */

enum value_decode_status builder_decode_run(struct store *store, enum value_type type,
                                            struct span body, builder_add_run *add,
                                            struct value_content *content) {
    struct rdb_scratch scratch = RDB_SCRATCH_EMPTY;
    struct span run;
    enum rdb_status read = rdb_text_read(&body, &scratch, &run);
    enum value_decode_status status = VALUE_DAMAGED;
    if (read != RDB_DONE) {
        status = value_decode_failure(read);
    } else if (body.length == 0) {
        struct builder builder;
        builder_open(&builder, store, type);
        status = builder_finish(&builder, add(&builder, run), content);
    }
    rdb_scratch_free(&scratch);
    return status;
}

enum value_decode_status builder_add_listpack(struct builder *builder, struct span run,
                                              bool has_pairs, builder_take *take) {
    const unsigned char *pack = (const unsigned char *)run.bytes;
    if (!listpack_is_valid(pack, run.length) || (has_pairs && listpack_count(pack) % 2 != 0)) {
        return VALUE_DAMAGED;
    }
    enum value_decode_status status = VALUE_DECODED;
    for (size_t position = listpack_first(pack);
         position != LISTPACK_END && status == VALUE_DECODED;
         position = listpack_next(pack, position)) {
        char scratches[2][LISTPACK_NUMBER_TEXT_MAX];
        struct span first = listpack_text(pack, position, scratches[0]);
        struct span second = span_of(NULL, 0);
        if (has_pairs) {
            position = listpack_next(pack, position);
            second = listpack_text(pack, position, scratches[1]);
        }
        status = take(builder, first, second);
    }
    return status;
}

enum value_decode_status builder_add_ziplist(struct builder *builder, struct span run,
                                             bool has_pairs, builder_take *take) {
    const unsigned char *bytes = (const unsigned char *)run.bytes;
    if (!ziplist_is_valid(bytes, run.length)) {
        return VALUE_DAMAGED;
    }
    enum value_decode_status status = VALUE_DECODED;
    for (size_t position = ziplist_first(bytes); position != ZIPLIST_END && status == VALUE_DECODED;
         position = ziplist_next(bytes, position)) {
        char scratches[2][ZIPLIST_NUMBER_TEXT_MAX];
        struct span first = ziplist_text(bytes, position, scratches[0]);
        struct span second = span_of(NULL, 0);
        if (has_pairs) {
            position = ziplist_next(bytes, position);
            if (position == ZIPLIST_END) {
                return VALUE_DAMAGED;
            }
            second = ziplist_text(bytes, position, scratches[1]);
        }
        status = take(builder, first, second);
    }
    return status;
}
