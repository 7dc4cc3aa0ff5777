#include "node/server/metrics/metric_documents.h"

#include "node/server/metrics/metric_table.h"

#define ORIGIN "from the table in src/node/server/metrics/metric_table.c"

/* Grafana's grid. */
#define GRID_COLUMNS 24
#define PANEL_COLUMNS 8
#define PANEL_ROWS 7
#define DATA_SOURCE "\"datasource\": {\"type\": \"prometheus\", \"uid\": \"${source}\"}"

/* Appends a string of JSON, which is one of YAML, too. The table has only printable ASCII. */
static void append_quoted(struct buffer *text, struct span string) {
    buffer_append_byte(text, '"');
    for (size_t i = 0; i < string.length; i++) {
        buffer_append_string(text, string.bytes[i] == '"' || string.bytes[i] == '\\' ? "\\" : "");
        buffer_append_byte(text, string.bytes[i]);
    }
    buffer_append_byte(text, '"');
}

static void append_member(struct buffer *text, const char *before, struct span value) {
    buffer_append_string(text, before);
    append_quoted(text, value);
}

/* ---- the manual ---- */

static void append_manual_row(struct buffer *text, const struct metric *metric) {
    buffer_format(text, "| `%s` | %s | ", metric->name, metric_type_name(metric->type));
    for (size_t i = 0; i < metric_labels_count(metric); i++) {
        buffer_format(text, "%s`%s`", i == 0 ? "" : ", ", metric->labels[i].name);
    }
    buffer_format(text, " | %s |\n", metric->help);
}

/* Appends a Markdown table for each group of metrics, and one with the conditions of the alerts. */
void metrics_print_manual(struct buffer *text) {
    buffer_append_string(text, "<!-- Made by `tarn-server --print-metrics` " ORIGIN ". -->\n"
                               "# Metrics\n\n"
                               "[monitoring.md](monitoring.md) tells how to scrape them. A metric "
                               "is absent where it has no meaning, such as\n"
                               "those of a cluster on a single node.\n");
    for (size_t i = 0; i < metric_table_count; i++) {
        if (metric_table[i].name == NULL) {
            buffer_format(text,
                          "\n## %s\n\n| metric | type | labels | meaning |\n"
                          "| --- | --- | --- | --- |\n",
                          metric_table[i].help);
        } else {
            append_manual_row(text, &metric_table[i]);
        }
    }
    buffer_append_string(text, "\n## Alerts\n\n"
                               "[operations.md](operations.md) tells what to do about each.\n\n"
                               "| alert | severity | condition | for |\n"
                               "| --- | --- | --- | --- |\n");
    for (size_t i = 0; i < metric_table_count; i++) {
        const struct metric_alert *alert = &metric_table[i].alert;
        if (alert->name != NULL) {
            buffer_format(text, "| %s | %s | `%s` | %s |\n", alert->name, alert->severity,
                          alert->condition, alert->lasting);
        }
    }
}

/* ---- alerts ---- */

void metrics_print_alerts(struct buffer *text) {
    buffer_append_string(text,
                         "# Alert rules for Tarn. Name this file in rule_files of Prometheus.\n"
                         "# Made by `tarn-server --print-alerts` " ORIGIN ".\n"
                         "groups:\n  - name: tarn\n    rules:\n");
    for (size_t i = 0; i < metric_table_count; i++) {
        const struct metric_alert *alert = &metric_table[i].alert;
        if (alert->name == NULL) {
            continue;
        }
        buffer_format(text, "      - alert: %s\n", alert->name);
        append_member(text, "        expr: ", span_of_string(alert->condition));
        buffer_format(text,
                      "\n        for: %s\n        labels:\n          severity: %s\n"
                      "        annotations:\n",
                      alert->lasting, alert->severity);
        append_member(text, "          summary: ", span_of_string(alert->summary));
        buffer_format(text,
                      "\n          description: \"On {{ $labels.instance }}. See %s in "
                      "docs/operations.md.\"\n",
                      alert->name);
    }
}

/* ---- the dashboard ---- */

static void append_query(struct buffer *text, const struct metric *metric) {
    struct buffer pattern = BUFFER_EMPTY;
    if (metric->panel.query != NULL) {
        buffer_append_string(&pattern, metric->panel.query);
    } else {
        buffer_format(&pattern,
                      metric->type == METRIC_COUNTER ? "rate(%s{}[$__rate_interval])" : "%s{}",
                      metric->name);
    }
    struct buffer query = BUFFER_EMPTY;
    for (size_t i = 0; i < pattern.length; i++) {
        buffer_append_byte(&query, pattern.bytes[i]);
        if (pattern.bytes[i] == '{') {
            buffer_append_string(&query, "job=~\"$job\",instance=~\"$instance\"");
        }
    }
    append_quoted(text, buffer_span(&query));
    buffer_free(&query);
    buffer_free(&pattern);
}

struct place {
    unsigned id;
    unsigned x;
    unsigned y;
};

static void begin_panel(struct buffer *text, struct place *place, const char *title, bool is_row) {
    const unsigned width = is_row ? GRID_COLUMNS : PANEL_COLUMNS;
    if (place->x + width > GRID_COLUMNS) {
        place->x = 0;
        place->y += PANEL_ROWS;
    }
    place->id++;
    buffer_format(text, "%s\n    {\n      \"id\": %u, \"type\": \"%s\", ",
                  place->id == 1 ? "" : ",", place->id, is_row ? "row" : "timeseries");
    append_member(text, "\"title\": ", span_of_string(title));
    buffer_format(text, ",\n      \"gridPos\": {\"x\": %u, \"y\": %u, \"w\": %u, \"h\": %d}",
                  place->x, place->y, width, is_row ? 1 : PANEL_ROWS);
    if (is_row) {
        place->y++;
    } else {
        place->x += width;
    }
}

static void append_graph(struct buffer *text, const struct metric *metric) {
    append_member(text, ",\n      \"description\": ", span_of_string(metric->help));
    buffer_format(text,
                  ",\n      " DATA_SOURCE ",\n"
                  "      \"fieldConfig\": {\"defaults\": {\"unit\": \"%s\"}, \"overrides\": []},\n"
                  "      \"targets\": [{\"refId\": \"A\", \"legendFormat\": \"{{instance}}",
                  metric->panel.unit);
    for (size_t i = 0; i < metric_labels_count(metric); i++) {
        buffer_format(text, " {{%s}}", metric->labels[i].name);
    }
    buffer_append_string(text, "\",\n        \"expr\": ");
    append_query(text, metric);
    buffer_append_string(text, "}]");
}

static void append_variable(struct buffer *text, const char *name, struct span query) {
    buffer_format(text,
                  ",\n    {\"name\": \"%s\", \"type\": \"query\", " DATA_SOURCE ",\n"
                  "     \"multi\": true, \"includeAll\": true, \"refresh\": 2,\n"
                  "     \"current\": {\"text\": \"All\", \"value\": \"$__all\"},\n",
                  name);
    append_member(text, "     \"query\": ", query);
    buffer_append_byte(text, '}');
}

void metrics_print_dashboard(struct buffer *text) {
    buffer_append_string(
        text, "{\n  \"title\": \"Tarn\",\n  \"uid\": \"tarn\",\n"
              "  \"description\": \"Made by tarn-server --print-dashboard " ORIGIN ".\",\n"
              "  \"schemaVersion\": 36,\n  \"refresh\": \"30s\",\n  \"graphTooltip\": 1,\n"
              "  \"time\": {\"from\": \"now-3h\", \"to\": \"now\"},\n"
              "  \"templating\": {\"list\": [\n"
              "    {\"name\": \"source\", \"type\": \"datasource\", \"query\": \"prometheus\"}");
    append_variable(text, "job", span_of_string("label_values(tarn_workers, job)"));
    append_variable(text, "instance",
                    span_of_string("label_values(tarn_workers{job=~\"$job\"}, instance)"));
    buffer_append_string(text, "\n  ]},\n  \"panels\": [");
    struct place place = {.id = 0};
    for (size_t i = 0; i < metric_table_count; i++) {
        const struct metric *metric = &metric_table[i];
        if (metric->name == NULL) {
            begin_panel(text, &place, metric->help, true);
        } else if (metric->panel.title != NULL) {
            begin_panel(text, &place, metric->panel.title, false);
            append_graph(text, metric);
        } else {
            continue;
        }
        buffer_append_string(text, "\n    }");
    }
    buffer_append_string(text, "\n  ]\n}\n");
}
