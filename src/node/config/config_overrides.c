#include "node/config/config_overrides.h"

#include "base/memory.h"
#include "base/numbers.h"
#include "node/config/config_entries.h"

const struct option *config_row(const struct config *config, struct span name) {
    const struct config_entry *entry = config_find(config, name);
    return entry == NULL ? NULL : entry->row;
}

unsigned config_option_flags(struct span name) {
    for (size_t i = 0; i < CONFIG_TABLE_COUNT; i++) {
        const struct option_table *table = config_tables[i];
        for (const struct option *row = table->rows; row < table->rows + table->count; row++) {
            if (!option_is_title(row) && option_is_named(row, name)) {
                return row->flags;
            }
        }
    }
    return 0;
}

const struct option *config_row_at(const struct config *config, size_t index) {
    return index < config->count ? config->entries[index].row : NULL;
}

struct span config_own_value(const struct config *config, const struct option *row) {
    const struct buffer *text = &config_find(config, span_of_string(row->name))->source_text;
    return text->length == 0 ? span_of_string("") : buffer_span(text);
}

void config_mark_overridden(struct config *config, const struct option *row, bool is_overridden) {
    config_find(config, span_of_string(row->name))->is_overridden = is_overridden;
}

bool config_keep_for_lack_of_unit(struct config *config, const char *name, int64_t previous) {
    struct config_entry *entry = config_find(config, span_of_string(name));
    if (!entry->lacks_unit || entry->is_overridden || *(const int64_t *)entry->place >= previous) {
        return false;
    }
    char number[NUMBER_TEXT_BYTES_MAX];
    const struct span pair[] = {span_of_string(name),
                                span_of(number, number_format(number, previous))};
    struct buffer ignored = BUFFER_EMPTY;
    const bool is_kept = config_set_by_override(config, pair, 1, &ignored);
    buffer_free(&ignored);
    if (is_kept) {
        /* A reload then sees a new value, even if only the unit s was added. */
        buffer_clear(&entry->source_text);
        buffer_append_span(&entry->source_text, pair[1]);
    }
    return is_kept;
}

void config_complete_value(const struct config *config, const struct option *row,
                           const struct span *base, struct span text, struct buffer *value) {
    /* This value is always complete, and formatting it would turn "An" into "A". */
    if (strcmp(row->name, "notify-keyspace-events") == 0) {
        buffer_append_span(value, text);
        return;
    }
    struct buffer ignored = BUFFER_EMPTY;
    void *place = memory_alloc_zeroed(option_place_bytes(row));
    if (row->type == OPTION_CUSTOM) {
        memcpy(place, config_find(config, span_of_string(row->name))->place,
               option_place_bytes(row));
    }
    if (base != NULL) {
        (void)option_parse_text(row, place, *base, &ignored);
    }
    const bool is_valid = option_parse_text(row, place, text, &ignored);
    ASSERT(is_valid);
    option_format(row, place, value);
    option_clear(row, place);
    memory_free(place);
    buffer_free(&ignored);
}
