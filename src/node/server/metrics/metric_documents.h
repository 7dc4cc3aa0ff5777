/* Documents that are made from the table of metrics. utils/monitoring/generate writes them to their
 * files, and a test sees that those are current.
 */
#ifndef TARN_SERVER_METRIC_DOCUMENTS_H
#define TARN_SERVER_METRIC_DOCUMENTS_H

#include "base/buffer.h"

/* docs/metrics.md */
void metrics_print_manual(struct buffer *text);
/* Rules for Prometheus, in YAML. */
void metrics_print_alerts(struct buffer *text);
/* For Grafana, in JSON. */
void metrics_print_dashboard(struct buffer *text);

#endif
