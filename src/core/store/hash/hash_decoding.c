#include "core/store/hash/hash_decoding.h"

static enum value_decode_status read_field(struct decoding *decoding) {
    struct span field;
    struct span value;
    enum rdb_status read = rdb_text_read(&decoding->left, &decoding->scratches[0], &field);
    if (read == RDB_DONE) {
        read = rdb_text_read(&decoding->left, &decoding->scratches[1], &value);
    }
    return read == RDB_DONE ? builder_add(&decoding->builder, field, value)
                            : value_decode_failure(read);
}

void hash_decoding_begin(struct decoding *decoding) {
    struct builder *builder = &decoding->builder;
    decoding_count(decoding, read_field);
    /* A table from the start, if it will be one. */
    if (decoding->count > (uint64_t)builder->store->options->hash_max_listpack_entries) {
        builder->type->unpack(builder->store, &builder->cell);
    }
}
