#include "core/forwarding/info_saves.h"

#include "base/numbers.h"
#include "core/forwarding/info_sums.h"

#include <stdckdint.h>

enum rule {
    RULE_BUSY,     /* 1 if any primary has 1 */
    RULE_STATUS,   /* "err", stored as 1, if any node has it */
    RULE_FAILURES, /* the largest value of any node */
    RULE_LONGEST,  /* the largest value of any primary */
    RULE_EARLIEST, /* the smallest value of any primary */
    RULE_TOTAL,    /* the sum over the primaries */
    RULE_PROGRESS, /* the percentage of the keys that have been processed */
};

enum { FIELD_KEYS_PROCESSED, FIELD_KEYS_TOTAL, FIELD_LAST_SAVE_TIME };

static const struct {
    const char *name;
    enum rule rule;
} fields[] = {
    [FIELD_KEYS_PROCESSED] = {"current_save_keys_processed", RULE_TOTAL},
    [FIELD_KEYS_TOTAL] = {"current_save_keys_total", RULE_TOTAL},
    [FIELD_LAST_SAVE_TIME] = {"rdb_last_save_time", RULE_EARLIEST},
    {"current_fork_perc", RULE_PROGRESS},
    {"rdb_changes_since_last_save", RULE_TOTAL},
    {"rdb_bgsave_in_progress", RULE_BUSY},
    {"rdb_last_bgsave_status", RULE_STATUS},
    {"rdb_last_bgsave_time_sec", RULE_LONGEST},
    {"rdb_current_bgsave_time_sec", RULE_LONGEST},
    {"rdb_saves", RULE_TOTAL},
    {"rdb_saves_consecutive_failures", RULE_FAILURES},
    {"aof_rewrite_in_progress", RULE_BUSY},
    {"aof_rewrite_scheduled", RULE_LONGEST},
    {"aof_last_rewrite_time_sec", RULE_LONGEST},
    {"aof_current_rewrite_time_sec", RULE_LONGEST},
    {"aof_last_bgrewrite_status", RULE_STATUS},
    {"aof_rewrites", RULE_TOTAL},
    {"aof_rewrites_consecutive_failures", RULE_FAILURES},
};

static_assert(sizeof(fields) / sizeof(fields[0]) == INFO_SAVES_FIELDS, "one value for each field");

/* Returns the index of a field, or INFO_SAVES_FIELDS if it is not merged. */
static size_t find_field(struct span name) {
    size_t index = 0;
    while (index < INFO_SAVES_FIELDS && !span_is(name, fields[index].name)) {
        index++;
    }
    return index;
}

/* Merges one node's value into a field. A sum saturates. */
static void merge_value(struct info_saves *saves, size_t index, int64_t value) {
    int64_t *merged = &saves->values[index];
    const enum rule rule = fields[index].rule;
    if (!saves->is_known[index]) {
        *merged = value;
    } else if (rule == RULE_TOTAL) {
        *merged = ckd_add(merged, *merged, value) ? INT64_MAX : *merged;
    } else if (rule == RULE_EARLIEST ? value < *merged : value > *merged) {
        *merged = value;
    }
    saves->is_known[index] = true;
}

#define RULES_OF_ANY_NODE (1U << RULE_STATUS | 1U << RULE_FAILURES)
/* A second report of the same primary does not distort these. */
#define RULES_OF_MAXIMA (RULES_OF_ANY_NODE | 1U << RULE_BUSY | 1U << RULE_LONGEST)
#define RULES_OF_PRIMARY (RULES_OF_MAXIMA | 1U << RULE_EARLIEST | 1U << RULE_TOTAL)

/* Merges the fields of a reply whose rule has its bit in `rules`. */
static void merge_fields(struct info_saves *saves, struct span text, unsigned rules) {
    struct span lines;
    info_find_section(text, "persistence", &lines);
    for (struct span name, value; info_take_field(&lines, &name, &value);) {
        const size_t index = find_field(name);
        int64_t number = 0;
        if (index == INFO_SAVES_FIELDS || (rules & 1U << fields[index].rule) == 0) {
            continue;
        }
        if (fields[index].rule == RULE_STATUS) {
            merge_value(saves, index, !span_is(value, "ok"));
        } else if (number_parse(value, &number)) {
            merge_value(saves, index, number);
        }
    }
}

void info_saves_add(struct info_saves *saves, struct span text, bool is_primary) {
    saves->primaries_count += is_primary;
    merge_fields(saves, text, is_primary ? RULES_OF_PRIMARY : RULES_OF_ANY_NODE);
}

void info_saves_add_missing(struct info_saves *saves, bool may_answer) {
    saves->primaries_count++;
    saves->missing_count++;
    for (size_t i = 0; i < INFO_SAVES_FIELDS; i++) {
        if (fields[i].rule == RULE_STATUS) {
            merge_value(saves, i, 1);
        } else if (fields[i].rule == RULE_BUSY) {
            merge_value(saves, i, may_answer);
        } else if (fields[i].rule == RULE_EARLIEST) {
            merge_value(saves, i, 0);
        }
    }
}

/* Appends a field's merged value. Returns false if the field has none. */
static bool append_value(const struct info_saves *saves, size_t index, struct buffer *out) {
    if (index < INFO_SAVES_FIELDS && fields[index].rule == RULE_PROGRESS) {
        const double processed = (double)saves->values[FIELD_KEYS_PROCESSED];
        const double total = (double)saves->values[FIELD_KEYS_TOTAL];
        buffer_format(out, "%.2f", total > 0 ? 100 * processed / total : 0);
        return true;
    }
    if (index == INFO_SAVES_FIELDS || !saves->is_known[index]) {
        return false;
    }
    if (fields[index].rule == RULE_STATUS) {
        buffer_append_string(out, saves->values[index] != 0 ? "err" : "ok");
    } else {
        buffer_format(out, "%lld", (long long)saves->values[index]);
    }
    return true;
}

void info_saves_write(const struct info_saves *saves, struct span text, struct buffer *out) {
    struct span lines;
    if (!info_find_section(text, "persistence", &lines)) {
        buffer_append_span(out, text);
        return;
    }
    const size_t section_end = (size_t)(lines.bytes - text.bytes) + lines.length;
    const char *copied = text.bytes;
    for (struct span name, value; info_take_field(&lines, &name, &value);) {
        buffer_append(out, copied, (size_t)(value.bytes - copied));
        copied = value.bytes + (append_value(saves, find_field(name), out) ? value.length : 0);
    }
    buffer_append(out, copied, (size_t)(text.bytes + section_end - copied));
    if (saves->missing_count > 0) {
        buffer_format(out, "# The save status of %u of %u primaries is missing\r\n",
                      saves->missing_count, saves->primaries_count);
    }
    buffer_append(out, text.bytes + section_end, text.length - section_end);
}

/* Returns the text of a string that begins at the mark and ends the reply. */
static struct span last_text(const struct reply *reply, struct reply_mark mark) {
    struct span text = span_of(reply->buffer.bytes + mark.at, reply->buffer.length - mark.at);
    const size_t prefix = text.bytes[0] == '=' ? strlen("txt:") : 0;
    if (reply->blocks_count > mark.blocks_count) {
        const struct reply_block *large = &reply->blocks[mark.blocks_count];
        text = span_of(large->block->bytes + large->offset, large->length);
    } else {
        struct span header;
        span_take_line(&text, &header);
        text.length -= text.length < strlen("\r\n") ? text.length : strlen("\r\n");
    }
    return text.length < prefix ? text : span_of(text.bytes + prefix, text.length - prefix);
}

/* Rewrites the reply to INFO. */
static void correct_info(const struct info_saves *saves, const struct info_saves_command *command,
                         struct reply *reply) {
    const struct span text = last_text(reply, command->mark);
    struct info_saves current = *saves;
    struct buffer corrected = BUFFER_EMPTY;
    merge_fields(&current, text, command->ran_on_primary ? RULES_OF_MAXIMA : RULES_OF_ANY_NODE);
    info_saves_write(&current, text, &corrected);
    reply_rewind(reply, command->mark);
    reply_verbatim(reply, "txt", buffer_span(&corrected));
    buffer_free(&corrected);
}

void info_saves_correct(const struct info_saves *saves, const struct info_saves_command *command,
                        struct reply *reply) {
    if (reply->is_cut || command->mark.at >= reply->buffer.length) {
        return;
    }
    const char type = reply->buffer.bytes[command->mark.at];
    if ((type == '$' || type == '=') && strcmp(command->name, "info") == 0) {
        correct_info(saves, command, reply);
    } else if (type == ':' && strcmp(command->name, "lastsave") == 0) {
        reply_rewind(reply, command->mark);
        if (saves->missing_count > 0) {
            reply_error(reply, "CLUSTERDOWN LASTSAVE needs a reply from every primary");
        } else {
            reply_integer(reply, saves->values[FIELD_LAST_SAVE_TIME]);
        }
    }
}
