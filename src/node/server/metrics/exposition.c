#include "node/server/metrics/exposition.h"

#include "base/numbers.h"
#include "base/protocol/info_fields.h"
#include "base/utf8.h"

#include <math.h>

/* ---- text ---- */

/* Returns the length of the printable character with which the text begins, or 0. */
static size_t character_bytes(const unsigned char *text, size_t length) {
    return text[0] < ' ' || text[0] == 0x7f
               ? 0
               : utf8_character_length(span_of((const char *)text, length));
}

static void append_label_value(struct buffer *text, struct span value) {
    const unsigned char *bytes = (const unsigned char *)value.bytes;
    for (size_t at = 0; at < value.length;) {
        const size_t count = character_bytes(bytes + at, value.length - at);
        if (count == 0 || bytes[at] == '\\') {
            buffer_format(text, "\\\\x%02x", bytes[at++]);
            continue;
        }
        buffer_append_string(text, bytes[at] == '"' ? "\\" : "");
        buffer_append(text, bytes + at, count);
        at += count;
    }
}

static void append_number(struct buffer *text, double number) {
    if (isinf(number)) {
        buffer_append_string(text, number > 0 ? "+Inf" : "-Inf");
    } else {
        buffer_format(text, number == floor(number) ? "%.0f" : "%.15g", number);
    }
}

void exposition_add(struct exposition *exposition, const struct metric_sample *sample) {
    const struct metric *metric = exposition->metric;
    struct buffer *text = exposition->text;
    if (!exposition->has_heading) {
        exposition->has_heading = true;
        buffer_format(text, "# HELP %s %s\n# TYPE %s %s\n", metric->name, metric->help,
                      metric->name, metric_type_name(metric->type));
    }
    buffer_format(text, "%s%s", metric->name, sample->suffix == NULL ? "" : sample->suffix);
    char separator = '{';
    for (size_t i = 0; i < metric_labels_count(metric); i++, separator = ',') {
        buffer_format(text, "%c%s=\"", separator, metric->labels[i].name);
        append_label_value(text, sample->labels[i]);
        buffer_append_byte(text, '"');
    }
    if (sample->bound_name != NULL) {
        buffer_format(text, "%c%s=\"", separator, sample->bound_name);
        append_number(text, sample->bound);
        buffer_append_byte(text, '"');
        separator = ',';
    }
    buffer_append_string(text, separator == ',' ? "} " : " ");
    append_number(text, sample->value);
    buffer_append_byte(text, '\n');
}

void exposition_add_value(struct exposition *exposition, double value) {
    exposition_add(exposition, &(struct metric_sample){.value = value});
}

/* ---- samples from INFO ---- */

/* A numbered line of INFO, such as "db0:keys=1,expires=0". Zeroed, it stands for no line. */
struct line {
    struct span name;
    struct span number;
    struct span pairs;
};

/* The value of a field of the line, or else of INFO. Its bytes are NULL if there is none. */
static struct span find_field(const struct survey *survey, const struct line *line,
                              const char *field) {
    if (strcmp(field, METRIC_LINE_NAME) == 0) {
        return line->name;
    }
    if (strcmp(field, METRIC_LINE_NUMBER) == 0) {
        return line->number;
    }
    const struct span value = info_find_pair(line->pairs, field);
    return value.bytes != NULL ? value : survey_field(survey, field);
}

static void add_from_info(struct exposition *exposition, const struct line *line) {
    const struct metric *metric = exposition->metric;
    const struct survey *survey = exposition->input->survey;
    struct metric_sample sample = {.value = 1};
    if (metric->field != NULL) {
        const struct span text = find_field(survey, line, metric->field);
        if (text.bytes == NULL) {
            return;
        }
        if (!number_parse_double(text, &sample.value)) {
            sample.value = span_is(text, "ok") || span_is(text, "up");
        }
        sample.value /= metric->units_per_value == 0 ? 1 : metric->units_per_value;
    }
    for (size_t i = 0; i < metric_labels_count(metric); i++) {
        const struct metric_label *label = &metric->labels[i];
        sample.labels[i] =
            find_field(survey, line, label->field == NULL ? label->name : label->field);
        if (sample.labels[i].bytes == NULL) {
            return;
        }
    }
    exposition_add(exposition, &sample);
}

static void add_from_lines(struct exposition *exposition) {
    const struct span prefix = span_of_string(exposition->metric->lines);
    struct span rest = buffer_span(&exposition->input->survey->info);
    for (struct line line; info_take_line(&rest, &line.name, &line.pairs);) {
        uint64_t number = 0;
        if (span_starts_with(line.name, prefix)) {
            line.number =
                span_of(line.name.bytes + prefix.length, line.name.length - prefix.length);
            if (number_parse_unsigned(line.number, &number)) {
                add_from_info(exposition, &line);
            }
        }
    }
}

void exposition_write(const struct metric_input *input, struct buffer *text) {
    for (size_t i = 0; i < metric_table_count; i++) {
        const struct metric *metric = &metric_table[i];
        struct exposition exposition = {.input = input, .metric = metric, .text = text};
        if (metric->write != NULL) {
            metric->write(&exposition);
        } else if (metric->lines != NULL) {
            add_from_lines(&exposition);
        } else if (metric->name != NULL) {
            add_from_info(&exposition, &(struct line){.name = {.bytes = NULL}});
        }
    }
}
