/* Exposition: the metrics of a survey as text for Prometheus, in its format 0.0.4.
 *
 * A label's value is always valid UTF-8. A byte that is not, a control character and a backslash
 * reach Prometheus as the four characters \xHH. So two different values never look the same.
 */
#ifndef TARN_SERVER_EXPOSITION_H
#define TARN_SERVER_EXPOSITION_H

#include "base/io/disk_probe.h"
#include "node/server/info/survey.h"
#include "node/server/metrics/metric_table.h"

#define EXPOSITION_TYPE "text/plain; version=0.0.4; charset=utf-8"

struct disk_trend;

struct metric_input {
    struct node *node; /* only for what any thread may read */
    const struct survey *survey;
    const struct disk_trend *disk_trend;
    struct disk_space disk_space;
};

/* Appends all metrics that have samples. */
void exposition_write(const struct metric_input *input, struct buffer *text);

/* ---- for the functions of the table's rows ---- */

struct exposition {
    const struct metric_input *input;
    const struct metric *metric; /* that is being written */
    struct buffer *text;
    bool has_heading;
};

struct metric_sample {
    struct span labels[METRIC_LABELS_MAX]; /* the values, in the order of the row's labels */
    double value;
    /* In a histogram or a summary. */
    const char *suffix;     /* of the name, or NULL */
    const char *bound_name; /* "le", "quantile" or NULL */
    double bound;
};

void exposition_add(struct exposition *exposition, const struct metric_sample *sample);
/* Adds the only sample of a row without labels. */
void exposition_add_value(struct exposition *exposition, double value);

#endif
