#include "core/commands/collection.h"

#include "core/commands/arguments.h"
#include "core/commands/keyspace/preview.h"
#include "core/store/slot_memory.h"
#include "core/store/value.h"

/* The size of a whole value is estimated from this many elements. */
#define SAMPLED_ELEMENTS 64

void collection_build(const struct call *call, struct span key, enum value_type type,
                      struct builder *builder) {
    uint16_t slot = call->is_preview ? preview_slot(call) : slot_of_key(key);
    struct store *store = call_store(call, slot);
    store_charge(store, slot);
    builder_open(builder, store, type);
}

void collection_drop(struct builder *builder) {
    struct value_content content = VALUE_CONTENT_EMPTY;
    if (builder_finish(builder, VALUE_DECODED, &content) == VALUE_DECODED) {
        value_content_free(builder->store, &content);
    }
}

/* Makes the built collection the value of the key. The payload is written only for the log. */
static void put(struct call *call, struct place *place, struct builder *builder, enum event event) {
    const struct entry *built = table_cell_element(builder->cell);
    enum value_type type = value_type_of(built);
    bool is_large = entry_kind_is_large(entry_kind(built));
    struct buffer payload = BUFFER_EMPTY;
    if (call_is_observed(call)) {
        /* About what it takes here: a payload that grows is copied again and again. */
        buffer_reserve(&payload, value_memory_bytes(builder->store, built, SAMPLED_ELEMENTS));
        value_encode(built, false, &payload);
    }
    struct value_content content = VALUE_CONTENT_EMPTY;
    enum value_decode_status status = builder_finish(builder, VALUE_DECODED, &content);
    ASSERT(status == VALUE_DECODED);
    arguments_notify_put(call, place, type);
    call_emit(call, place,
              &(struct effect){
                  .kind = EFFECT_VALUE_RESTORE,
                  .event = event,
                  .is_table = is_large,
                  .value = buffer_span(&payload),
                  .content = &content,
                  .number = VALUE_ACCESS_NEW,
                  .expiry_ms = ENTRY_NO_EXPIRY,
              });
    buffer_free(&payload);
}

size_t collection_put(struct call *call, struct span key, struct builder *builder,
                      enum event event) {
    size_t count = builder->type->count(table_cell_element(builder->cell));
    if (UNLIKELY(call->is_preview)) {
        if (count != 0) {
            preview_keep(call, table_cell_element(builder->cell), event);
        }
        collection_drop(builder);
        return count;
    }
    struct place place;
    call_place(call, key, &place);
    if (count != 0) {
        put(call, &place, builder, event);
        return count;
    }
    collection_drop(builder);
    if (place.cell != NULL) {
        call_emit(call, &place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    }
    return 0;
}
