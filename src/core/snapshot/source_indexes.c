#include "core/snapshot/source_indexes.h"

#include "base/buffer.h"
#include "base/logger.h"
#include "base/logger_style.h"
#include "base/option.h"

#include <string.h>

static struct span stored_name(const struct source_index *index) {
    return span_of(index->bytes,
                   index->length < sizeof(index->bytes) ? index->length : sizeof(index->bytes));
}

struct source_index source_index_named(struct span name) {
    struct source_index index = {.length = name.length};
    if (name.length > 0) {
        memcpy(index.bytes, name.bytes, stored_name(&index).length);
    }
    return index;
}

/* Returns the position of the index, or the list's count. */
static size_t find(const struct source_indexes *list, const struct source_index *index) {
    size_t at = 0;
    while (at < list->count && (list->names[at].length != index->length ||
                                !span_equal(stored_name(&list->names[at]), stored_name(index)))) {
        at++;
    }
    return at;
}

void source_indexes_add(struct source_indexes *list, const struct source_index *index) {
    const size_t at = find(list, index);
    if (at == SOURCE_INDEXES_MAX) {
        list->has_unnamed = true;
    } else if (at == list->count) {
        list->names[list->count++] = *index;
    }
}

void source_indexes_remove(struct source_indexes *list, const struct source_index *index) {
    const size_t at = find(list, index);
    if (at < list->count) {
        list->names[at] = list->names[--list->count];
    }
}

/* Calls `print` with each line of the report. */
static void report(const struct source_indexes *list,
                   void (*print)(void *context, struct span line), void *context) {
    if (source_indexes_are_empty(list)) {
        return;
    }
    print(context, span_of_string(
                       "Skipped search indexes of Redis or Valkey, but not their keys. Create them "
                       "with FT.CREATE, or copy them from a running server with move-from-redis "
                       "--indexes-only:"));
    struct buffer line = BUFFER_EMPTY;
    for (size_t i = 0; i < list->count; i++) {
        const struct source_index *index = &list->names[i];
        buffer_clear(&line);
        buffer_append_string(&line, "    index ");
        option_quote(log_user_data(stored_name(index)), &line);
        buffer_append_string(&line, index->length > sizeof(index->bytes) ? "..." : "");
        print(context, buffer_span(&line));
    }
    if (list->has_unnamed) {
        print(context, span_of_string("    FT._LIST at the source lists all indexes"));
    }
    buffer_free(&line);
}

static void print_line(void *context, struct span line) {
    fprintf(context, "%.*s\n", (int)line.length, line.bytes);
}

void source_indexes_print(const struct source_indexes *list, FILE *file) {
    report(list, print_line, file);
}

static void log_line(void *context, struct span line) {
    (void)context;
    log_warning("%.*s", (int)line.length, line.bytes);
}

void source_indexes_log(const struct source_indexes *list) {
    report(list, log_line, NULL);
}
