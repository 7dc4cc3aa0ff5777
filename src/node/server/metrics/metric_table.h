/* The table of metrics. A row is the only place to edit: the text for Prometheus (exposition.h),
 * the manual's list, the alert rules and the dashboard (metric_documents.h) all come from it.
 *
 * Names that begin with "redis_" have the meaning and the labels that redis_exporter gives them.
 * Names that begin with "tarn_" are our own.
 */
#ifndef TARN_SERVER_METRIC_TABLE_H
#define TARN_SERVER_METRIC_TABLE_H

#include <stddef.h>

#define METRIC_LABELS_MAX 12

struct exposition;

enum metric_type { METRIC_GAUGE, METRIC_COUNTER, METRIC_HISTOGRAM, METRIC_SUMMARY };

struct metric_label {
    const char *name;
    /* The field from which the label takes its value. It is looked up in a line such as
     * "db0:keys=1" first, then in all of INFO. NULL: the field has the label's name. */
    const char *field;
};
/* Fields of each numbered line: "db0" has the name "db0" and the number "0". */
#define METRIC_LINE_NAME "(name)"
#define METRIC_LINE_NUMBER "(number)"

/* Ends a condition. A node that waits to be added, or has been removed, is no cluster in
 * trouble. */
#define METRIC_UNLESS_SPARE                                                                        \
    " unless on (job, instance) "                                                                  \
    "(redis_cluster_known_nodes == 1 and redis_cluster_slots_assigned == 0)"

/* An alert that needs the history of metrics, or watches a flag. The alerts with thresholds on a
 * node's present state come from core/health/health_rules.h. */
struct metric_alert {
    const char *name;      /* NULL: the row has no alert */
    const char *condition; /* PromQL */
    const char *lasting;   /* for how long it must hold */
    const char *severity;
    const char *summary; /* may have Prometheus' templates */
};

struct metric_panel {
    const char *title; /* NULL: the row has no panel */
    const char *unit;  /* as Grafana names it */
    /* PromQL, with "{}" for the chosen nodes. NULL: a gauge itself, or the rate of a counter. */
    const char *query;
};

/* A row without a name begins a section; its `help` is the title. */
struct metric {
    const char *name;
    enum metric_type type;
    const char *help;
    struct metric_label labels[METRIC_LABELS_MAX];

    /* The value is this field of INFO; "ok" and "up" are 1, and other words 0. A field that INFO
     * lacks gives no sample. Without `field` and `write`, the value is 1. */
    const char *field;
    /* Or it is a field of each line with this name and a number, such as "slave" for "slave0". */
    const char *lines;
    double units_per_value; /* of the field, such as 1000 for ms to seconds; 0 counts as 1 */
    /* Or this function writes the samples: metric_sources.h. */
    void (*write)(struct exposition *exposition);

    struct metric_alert alert;
    struct metric_panel panel;
};

extern const struct metric metric_table[];
extern const size_t metric_table_count;

static inline const char *metric_type_name(enum metric_type type) {
    static const char *const names[] = {"gauge", "counter", "histogram", "summary"};
    return names[type];
}

static inline size_t metric_labels_count(const struct metric *metric) {
    size_t count = 0;
    while (count < METRIC_LABELS_MAX && metric->labels[count].name != NULL) {
        count++;
    }
    return count;
}

#endif
