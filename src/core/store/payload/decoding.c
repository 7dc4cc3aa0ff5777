#include "core/store/payload/decoding.h"

#include "base/memory.h"

void decoding_count(struct decoding *decoding, decoding_read *read) {
    decoding->read = read;
    if (rdb_length_read(&decoding->left, &decoding->count) != RDB_DONE) {
        decoding->count = 0;
        decoding->status = VALUE_DAMAGED;
    }
}

static bool is_over(const struct decoding *decoding) {
    return decoding->count == 0 || decoding->status != VALUE_DECODED;
}

bool decoding_step(struct decoding *decoding) {
    const size_t length = decoding->left.length;
    for (size_t work = 0;
         !is_over(decoding) && work + (length - decoding->left.length) < DECODING_STEP_WORK;
         work += DECODING_ELEMENT_WORK) {
        decoding->count--;
        decoding->status = decoding->read(decoding);
    }
    return is_over(decoding);
}

enum value_decode_status decoding_finish(struct decoding *decoding, struct value_content *content) {
    while (!decoding_step(decoding)) {
    }
    if (decoding->status == VALUE_DECODED && decoding->left.length != 0) {
        decoding->status = VALUE_DAMAGED;
    }
    rdb_scratch_free(&decoding->scratches[0]);
    rdb_scratch_free(&decoding->scratches[1]);
    buffer_free(&decoding->joined);
    memory_free(decoding->own);
    content->is_rounded = decoding->is_rounded;
    return builder_finish(&decoding->builder, decoding->status, content);
}

void decoding_drop(struct decoding *decoding) {
    struct value_content nothing = VALUE_CONTENT_EMPTY;
    decoding->status = VALUE_DAMAGED;
    decoding_finish(decoding, &nothing);
}
