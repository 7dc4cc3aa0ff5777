#include "core/store/libraries.h"

#include "base/memory.h"
#include "core/store/head_line.h"

void libraries_init(struct libraries *libraries) {
    *libraries = (struct libraries){0};
    list_init(&libraries->list);
}

static void drop(struct libraries *libraries, struct library *library) {
    list_remove(&library->link);
    libraries->count--;
    libraries->bytes -=
        memory_class_bytes(sizeof(*library) + library->name.length + library->source.length);
    memory_free(library);
}

void libraries_clear(struct libraries *libraries) {
    while (!list_is_empty(&libraries->list)) {
        drop(libraries, LIST_ENTRY(libraries->list.next, struct library, link));
    }
    libraries->version++;
}

const struct library *libraries_find(const struct libraries *libraries, struct span name) {
    LIST_FOR_EACH(link, &libraries->list) {
        const struct library *library = LIST_ENTRY(link, struct library, link);
        if (span_equal(library->name, name)) {
            return library;
        }
    }
    return NULL;
}

bool libraries_remove(struct libraries *libraries, struct span name) {
    struct library *library = (struct library *)(uintptr_t)libraries_find(libraries, name);
    if (library == NULL) {
        return false;
    }
    drop(libraries, library);
    libraries->version++;
    return true;
}

void libraries_put(struct libraries *libraries, struct span name, struct span source) {
    size_t bytes = sizeof(struct library) + name.length + source.length;
    struct library *library = memory_alloc(bytes);
    char *place = library->bytes;
    list_init(&library->link);
    memcpy(place, name.bytes, name.length);
    library->name = span_of(place, name.length);
    memcpy(place + name.length, source.bytes, source.length);
    library->source = span_of(place + name.length, source.length);
    libraries_remove(libraries, library->name);
    struct list *behind = libraries->list.next;
    while (behind != &libraries->list &&
           span_compare(LIST_ENTRY(behind, struct library, link)->name, library->name) < 0) {
        behind = behind->next;
    }
    list_insert_before(behind, &library->link);
    libraries->count++;
    libraries->bytes += memory_class_bytes(bytes);
    libraries->version++;
}

void libraries_change(struct libraries *libraries, struct span name, const struct span *source) {
    if (source != NULL) {
        libraries_put(libraries, name, *source);
    } else if (name.length == 0) {
        libraries_clear(libraries);
    } else {
        libraries_remove(libraries, name);
    }
}

void libraries_take(struct libraries *libraries, struct libraries *other) {
    libraries_clear(libraries);
    for (struct list *link; (link = list_pop_front(&other->list)) != NULL;) {
        list_push_back(&libraries->list, link);
    }
    libraries->count = other->count;
    libraries->bytes = other->bytes;
    other->count = 0;
    other->bytes = 0;
}

bool library_is_name(struct span name) {
    for (size_t i = 0; i < name.length; i++) {
        char c = name.bytes[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
              c == '_')) {
            return false;
        }
    }
    return name.length > 0;
}

/* Reads the name from the first line of a library. "name=" must be its only property. */
static bool read_properties(const struct head_line *head, struct span *name, struct buffer *error) {
    static const char property[] = "name=";
    const size_t length = sizeof(property) - 1;
    *name = span_of(NULL, 0);
    for (uint32_t i = 1; i < head->words_count; i++) {
        struct span word = head->words[i];
        if (word.length < length || !span_is(span_of(word.bytes, length), property)) {
            struct span shown = head_line_shown(word);
            buffer_format(error, "ERR Invalid metadata value given: %.*s", (int)shown.length,
                          shown.bytes);
            return false;
        }
        if (name->bytes != NULL) {
            buffer_append_string(error, "ERR Invalid metadata value, name argument was given "
                                        "multiple times");
            return false;
        }
        *name = span_of(word.bytes + length, word.length - length);
    }
    return true;
}

static bool check_head(const struct head_line *head, struct span *name, struct buffer *error) {
    struct span engine = span_of(head->words[0].bytes + 2, head->words[0].length - 2);
    if (!read_properties(head, name, error)) {
        return false;
    }
    if (name->bytes == NULL) {
        buffer_append_string(error, "ERR Library name was not given");
    } else if (!library_is_name(*name)) {
        buffer_append_string(error, "ERR Library names can only contain letters, numbers, or "
                                    "underscores(_) and must be at least one character long");
    } else if (!span_is(engine, "lua")) {
        struct span shown = head_line_shown(engine);
        buffer_format(error, "ERR Engine '%.*s' not found", (int)shown.length, shown.bytes);
    } else {
        return true;
    }
    return false;
}

bool library_read_name(struct span source, struct buffer *name, struct buffer *error) {
    if (source.length < 2 || memcmp(source.bytes, "#!", 2) != 0) {
        buffer_append_string(error, "ERR Missing library metadata");
        return false;
    }
    struct head_line head;
    struct span found;
    bool is_right = false;
    if (!head_line_read(&head, source)) {
        buffer_append_string(error, "ERR Invalid library metadata");
    } else if (check_head(&head, &found, error)) {
        buffer_append_span(name, found);
        is_right = true;
    }
    head_line_free(&head);
    return is_right;
}

void library_dump_append(struct buffer *payload, struct span source) {
    buffer_append_byte(payload, (char)LIBRARY_OPCODE);
    rdb_string_append(payload, source, true);
}

bool library_dump_next(struct span *payload, struct rdb_scratch *scratch, struct span *source) {
    if (payload->length == 0 || (unsigned char)payload->bytes[0] != LIBRARY_OPCODE) {
        return false;
    }
    *payload = span_of(payload->bytes + 1, payload->length - 1);
    return rdb_text_read(payload, scratch, source) == RDB_DONE;
}
