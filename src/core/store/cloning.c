#include "core/store/cloning.h"

void cloning_begin(struct cloning *cloning, struct store *store, const struct entry *source) {
    ASSERT(entry_kind_is_large(entry_kind(source)));
    *cloning = (struct cloning){.position = 0};
    builder_open(&cloning->builder, store, value_type_of(source));
    cloning->builder.type->unpack(store, &cloning->builder.cell);
}

static void add_element(struct span name, struct span value, void *context) {
    struct cloning *cloning = context;
    const enum value_decode_status status = builder_add(&cloning->builder, name, value);
    ASSERT(status == VALUE_DECODED);
    cloning->work += CLONING_ELEMENT_WORK + name.length + value.length;
}

void cloning_add_piece(struct cloning *cloning, const struct entry *source) {
    cloning->position = type_of(source)->walk(source, cloning->position, add_element, cloning);
}

bool cloning_step(struct cloning *cloning, const struct entry *source) {
    const struct type *type = cloning->builder.type;
    ASSERT(type == type_of(source));
    cloning->work = 0;
    do {
        (type->clone != NULL ? type->clone : cloning_add_piece)(cloning, source);
        cloning->work += CLONING_ELEMENT_WORK;
    } while (cloning->position != 0 && cloning->work < CLONING_STEP_WORK);
    return cloning->position == 0;
}

void cloning_finish(struct cloning *cloning, struct value_content *content) {
    ASSERT(cloning->position == 0);
    const enum value_decode_status status =
        builder_finish(&cloning->builder, VALUE_DECODED, content);
    ASSERT(status == VALUE_DECODED);
}

void cloning_drop(struct cloning *cloning) {
    struct value_content nothing = VALUE_CONTENT_EMPTY;
    builder_finish(&cloning->builder, VALUE_DAMAGED, &nothing);
}
