#include "core/undo/open_parts.h"

#include "base/memory.h"
#include "core/store/slot_text.h"
#include "core/transactions/promise.h"

#include <stdlib.h>

/* The values in the own store. A record of the base that the log deletes stays as ENDED, so that
 * its image does not open it again. */
#define OPEN span_of_string("")
#define ENDED span_of_string("ended")

void open_parts_free(struct open_parts *parts) {
    if (parts->store != NULL) {
        store_free(parts->store);
        parts->store = NULL;
    }
}

/* Whether the name is that of a part, or of one of its further pins. */
static bool is_of_part(struct span name) {
    enum record_kind kind;
    struct promise_id id;
    return promise_name_read(name, &kind, &id) && kind != RECORD_DECISION;
}

/* The store for the records, which is made at its first use. */
static struct store *store_of(struct open_parts *parts) {
    if (parts->store == NULL) {
        parts->store = store_new(&(struct store_plan){
            .options = &parts->options, .slot_count = SLOTS, .database_count = 1});
    }
    return parts->store;
}

/* Whether the record of the own store stands for a pin that has not ended. */
static bool is_open(const struct record *record) {
    return record != NULL && span_equal(record->value, OPEN);
}

void open_parts_take_effect(struct open_parts *parts, const struct effect_record *record) {
    const struct span name = record->effect.field;
    if (!is_of_part(name)) {
        return;
    }
    struct store *store = store_of(parts);
    const struct span value = record->effect.kind == EFFECT_RECORD_PUT ? OPEN : ENDED;
    const bool ends_put = record->effect.kind == EFFECT_RECORD_DELETE &&
                          is_open(records_find(store, record->slot, name));
    records_change(store, record->slot, name, ends_put ? NULL : &value);
}

void open_parts_take_image(struct open_parts *parts, uint16_t slot, struct span name) {
    const struct span value = OPEN;
    if (is_of_part(name) && records_find(store_of(parts), slot, name) == NULL) {
        records_change(parts->store, slot, name, &value);
    }
}

/* A slot that a transaction has pinned. */
struct pinned {
    char id[PROMISE_ID_BYTES];
    uint16_t slot;
};

/* Orders pinned slots by their transactions. */
static int compare_ids(const void *one, const void *other) {
    return memcmp(((const struct pinned *)one)->id, ((const struct pinned *)other)->id,
                  PROMISE_ID_BYTES);
}

/* Appends the line of the first transaction in the sorted list. Returns how many rows it has. */
static size_t format_first(const struct pinned *list, size_t count, struct buffer *lines) {
    struct slot_set slots = {{0}};
    struct promise_id id;
    size_t used = 0;
    for (; used < count && compare_ids(&list[0], &list[used]) == 0; used++) {
        slot_set_add(&slots, list[used].slot);
    }
    const bool is_id = promise_id_read(span_of(list->id, PROMISE_ID_BYTES), &id);
    ASSERT(is_id);
    promise_id_format(&id, lines);
    buffer_append_byte(lines, ' ');
    slot_text_append(lines, &slots);
    buffer_append_byte(lines, '\n');
    return used;
}

void open_parts_format(const struct open_parts *parts, struct buffer *lines) {
    if (parts->store == NULL) {
        return;
    }
    size_t count = 0;
    LIST_FOR_EACH(link, records_all(parts->store)) {
        count++;
    }
    struct pinned *list = memory_alloc((count + 1) * sizeof(*list));
    count = 0;
    LIST_FOR_EACH(link, records_all(parts->store)) {
        const struct record *record = LIST_ENTRY(link, struct record, link);
        if (is_open(record)) {
            memcpy(list[count].id, record->name.bytes + 1, PROMISE_ID_BYTES);
            list[count++].slot = record->slot;
        }
    }
    qsort(list, count, sizeof(*list), compare_ids);
    for (size_t done = 0; done < count;) {
        done += format_first(&list[done], count - done, lines);
    }
    memory_free(list);
}

/* Takes the bytes before the separator from the front of the text, and the separator. */
static struct span take_until(struct span *text, char separator) {
    const char *end = memchr(text->bytes, separator, text->length);
    ASSERT(end != NULL);
    const struct span taken = span_of(text->bytes, (size_t)(end - text->bytes));
    *text = span_of(end + 1, text->length - taken.length - 1);
    return taken;
}

bool open_parts_next(struct span *lines, struct span *id, struct span *slots) {
    if (lines->length == 0) {
        return false;
    }
    *id = take_until(lines, ' ');
    *slots = take_until(lines, '\n');
    return true;
}
