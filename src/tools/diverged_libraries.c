#include "tools/diverged_libraries.h"

#include "base/memory.h"

void diverged_libraries_free(struct diverged_libraries *libraries) {
    for (size_t i = 0; i < libraries->count; i++) {
        buffer_free(&libraries->items[i].name);
        buffer_free(&libraries->items[i].source);
    }
    memory_free(libraries->items);
}

static bool concerns(const struct effect *effect, const struct diverged_library *library) {
    return effect->field.length == 0 || span_equal(effect->field, buffer_span(&library->name));
}

static void change(struct diverged_library *library, const struct effect *effect, int64_t time_ms) {
    buffer_clear(&library->source);
    buffer_append_span(&library->source, effect->value);
    library->time_ms = time_ms;
}

void diverged_libraries_add(struct diverged_libraries *libraries, const struct effect *effect,
                            int64_t time_ms) {
    bool is_new = effect->field.length != 0;
    for (size_t i = 0; i < libraries->count; i++) {
        if (concerns(effect, &libraries->items[i])) {
            change(&libraries->items[i], effect, time_ms);
            is_new = false;
        }
    }
    if (is_new) {
        libraries->items =
            memory_realloc(libraries->items, (libraries->count + 1) * sizeof(*libraries->items));
        struct diverged_library *library = &libraries->items[libraries->count++];
        *library = (struct diverged_library){.name = BUFFER_EMPTY};
        buffer_append_span(&library->name, effect->field);
        change(library, effect, time_ms);
    }
}

void diverged_libraries_seen(struct diverged_libraries *libraries, const struct effect *effect,
                             int64_t time_ms) {
    for (size_t i = 0; i < libraries->count; i++) {
        if (concerns(effect, &libraries->items[i])) {
            libraries->items[i].written_ms = time_ms;
        }
    }
}

bool diverged_library_is_due(const struct diverged_library *library, bool by_time) {
    return !library->is_restored &&
           (library->written_ms == 0 || (by_time && library->time_ms > library->written_ms));
}
