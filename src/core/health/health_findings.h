/* Findings: the health rules that apply to a node at one moment.
 *
 * Pure functions.
 */
#ifndef TARN_HEALTH_FINDINGS_H
#define TARN_HEALTH_FINDINGS_H

#include "core/health/health_rules.h"

/* The spans are valid during the call of health_found. */
struct health_finding {
    const char *code;
    enum health_severity severity;
    bool concerns_cluster; /* every node reports the same, and the texts name the nodes concerned */
    struct span title;
    struct span detail; /* a clause with measured values; may be empty */
    struct span advice; /* may be empty */
};

typedef void (*health_found)(void *context, const struct health_finding *finding);

/* Calls `found` for each rule that applies, in the order of the table. */
void health_find(const struct health_facts *facts, health_found found, void *context);

/* Appends the fields of INFO health. tarn_rules_checked is always present, so that tools can tell
 * a healthy node from a server without rules. Each finding adds a line, whose SCOPE is "node" or
 * "cluster":
 *
 *   tarn_health_CODE:SEVERITY | SCOPE | TITLE | DETAIL | ADVICE */
void health_append_info(const struct health_facts *facts, struct buffer *info);

#endif
