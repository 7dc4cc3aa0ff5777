#include "node/server/metrics/metric_documents.h"

#include "core/health/health_rules.h"
#include "node/server/metrics/metric_table.h"

#define ORIGIN "from src/node/server/metrics/metric_table.c and src/core/health/health_rules.c"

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

/* ---- the list of alerts ---- */

#define GENERAL_ALERT "TarnHealthWarning"

typedef void (*alert_writer)(struct buffer *text, const struct metric_alert *alert);

/* Returns the name of the rule's alert, which is empty if it has none. */
static const char *alert_of(const struct health_rule *rule) {
    return rule->alert != NULL ? rule->alert : rule->severity == HEALTH_NOTE ? "" : GENERAL_ALERT;
}

/* Writes an alert that fires for each health rule that names it. Its condition is the end of the
 * expression. */
static void write_health_alert(struct buffer *text, struct metric_alert alert, alert_writer write) {
    struct buffer condition = BUFFER_EMPTY;
    for (size_t i = 0; i < health_rules_count; i++) {
        if (strcmp(alert_of(&health_rules[i]), alert.name) == 0) {
            buffer_format(&condition, "%s%s", condition.length == 0 ? "tarn_health{kind=~\"" : "|",
                          health_rules[i].code);
        }
    }
    buffer_format(&condition, "\"}%s", alert.condition);
    buffer_append_byte(&condition, '\0');
    alert.condition = condition.bytes;
    write(text, &alert);
    buffer_free(&condition);
}

/* Writes the alerts of the table of metrics, and those of the health rules. */
static void write_alerts(struct buffer *text, alert_writer write) {
    for (size_t i = 0; i < metric_table_count; i++) {
        if (metric_table[i].alert.name != NULL) {
            write(text, &metric_table[i].alert);
        }
    }
    for (size_t i = 0; i < health_rules_count; i++) {
        const struct health_rule *rule = &health_rules[i];
        if (rule->alert_duration != NULL) {
            struct buffer summary = BUFFER_EMPTY;
            buffer_format(&summary, "%s: %s.", rule->title, rule->explanation);
            buffer_append_byte(&summary, '\0');
            const char *severity = rule->severity == HEALTH_CRITICAL ? "critical" : "warning";
            write_health_alert(text,
                               (struct metric_alert){rule->alert, "", rule->alert_duration,
                                                     severity, summary.bytes},
                               write);
            buffer_free(&summary);
        }
    }
    write_health_alert(text,
                       (struct metric_alert){GENERAL_ALERT, METRIC_UNLESS_SPARE, "10m", "warning",
                                             "The node reports the health warning {{ $labels.kind "
                                             "}}. Run tarn-cluster check for the remedy."},
                       write);
}

/* ---- the manual ---- */

static void append_manual_rules(struct buffer *text) {
    buffer_append_string(text, "\n## Health rules\n\n"
                               "[Health rules](health.md#health-rules) explains the severities.\n\n"
                               "| code | severity | meaning | threshold | alert |\n"
                               "| --- | --- | --- | --- | --- |\n");
    for (size_t i = 0; i < health_rules_count; i++) {
        const struct health_rule *rule = &health_rules[i];
        buffer_format(text, "| `%s` | %s | %s | ", rule->code, health_severity_name(rule->severity),
                      rule->title);
        if (rule->unit != NULL) {
            buffer_format(text, "%g %s", rule->threshold, rule->unit);
        }
        buffer_format(text, " | %s |\n", alert_of(rule));
    }
}

static void append_manual_alert(struct buffer *text, const struct metric_alert *alert) {
    buffer_format(text, "| %s | %s | `%s` | %s |\n", alert->name, alert->severity, alert->condition,
                  alert->lasting);
}

static void append_manual_row(struct buffer *text, const struct metric *metric) {
    buffer_format(text, "| `%s` | %s | ", metric->name, metric_type_name(metric->type));
    for (size_t i = 0; i < metric_labels_count(metric); i++) {
        buffer_format(text, "%s`%s`", i == 0 ? "" : ", ", metric->labels[i].name);
    }
    buffer_format(text, " | %s |\n", metric->help);
}

/* Appends a Markdown table for each group of metrics, the health rules, and the alerts. */
void metrics_print_manual(struct buffer *text) {
    buffer_append_string(
        text,
        "<!-- Generated by `tarn-server --print-metrics` " ORIGIN ". -->\n"
        "# Metrics\n"
        "\n"
        "This page lists the Prometheus metrics. [Monitoring](monitoring.md) explains how to "
        "scrape them.\n"
        "Metrics that do not apply are omitted, such as cluster metrics on a standalone server.\n");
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
    append_manual_rules(text);
    buffer_append_string(text,
                         "\n"
                         "## Alerts\n"
                         "\n"
                         "[operations.md](operations.md) explains how to respond to each alert.\n"
                         "\n"
                         "| alert | severity | condition | for |\n"
                         "| --- | --- | --- | --- |\n");
    write_alerts(text, append_manual_alert);
}

/* ---- alerts ---- */

static void append_alert(struct buffer *text, const struct metric_alert *alert) {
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

void metrics_print_alerts(struct buffer *text) {
    buffer_append_string(text,
                         "# Alert rules for Tarn. Name this file in rule_files of Prometheus.\n"
                         "# Generated by `tarn-server --print-alerts` " ORIGIN ".\n"
                         "groups:\n  - name: tarn\n    rules:\n");
    write_alerts(text, append_alert);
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
        text, "{\n"
              "  \"title\": \"Tarn\",\n"
              "  \"uid\": \"tarn\",\n"
              "  \"description\": \"Generated by tarn-server --print-dashboard " ORIGIN ".\",\n"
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
