/* The table of health rules. INFO health, the web UI, tarn-cluster check, the alerts and the
 * manual all take a rule's code, severity, threshold and text from its row.
 *
 * The first rows concern the cluster topology. Each node follows them over time, in
 * core/cluster/member/safety/weakness.h. The member also reports why it takes no part in its
 * cluster. The other rows are conditions on one node's INFO.
 *
 * Invariants
 *  1. A code never changes. The codes of the first rows are also fields of INFO cluster.
 *  2. A text has no "=", because clients split an INFO value that has both "," and "=".
 *  3. A rule that is critical or a warning has an alert.
 */
#ifndef TARN_HEALTH_RULES_H
#define TARN_HEALTH_RULES_H

#include "base/buffer.h"
#include "core/cluster/map/map.h"

/* The first rows, in the order in which they are reported. Failures come first, except those of
 * sites. */
enum weakness_kind {
    WEAKNESS_NO_MAP,
    WEAKNESS_TWO_CLUSTERS,
    WEAKNESS_NO_MAJORITY,
    WEAKNESS_SHARD_DOWN,
    WEAKNESS_NO_QUORUM,
    WEAKNESS_DISK_FULL,
    WEAKNESS_DISK_FAILS,
    WEAKNESS_DISK_LOW,
    WEAKNESS_HALF_MOVED,
    WEAKNESS_FEW_VOTERS,
    WEAKNESS_VOTERS_TOGETHER,
    WEAKNESS_SINGLE_COPY,
    WEAKNESS_ONE_ZONE,
    WEAKNESS_ONE_HOST,
    WEAKNESS_USERS_DIFFER,
    WEAKNESS_OPTIONS_DIFFER,
    WEAKNESS_HOME_UNREACHABLE,
    WEAKNESS_AWAITS_CONTACT,
    WEAKNESS_SWITCHOVER,
    WEAKNESS_NO_STANDBY_COPY,
    WEAKNESS_FEW_STANDBY_NODES,
    WEAKNESS_KINDS,
};

/* Stands between two sentences or parts of a finding, and in none of them. */
#define WEAKNESS_SEPARATOR " | "

enum health_severity {
    HEALTH_CRITICAL, /* clients are affected, or will be at any moment */
    HEALTH_WARNING,  /* one more failure or further growth would affect them */
    HEALTH_NOTE,     /* the state is past, temporary or possibly intended */
};

/* The input of the rules. */
struct health_facts {
    struct span info;      /* the lines of INFO and CLUSTER INFO */
    const struct map *map; /* nullptr outside a cluster */
    uint16_t myself;
    int64_t stuck_ms;         /* for how long the slowest worker has not responded */
    uint64_t disk_size_bytes; /* of the data directory's file system; 0: unknown */
    uint64_t disk_free_bytes;
};

struct health_rule;

/* Returns whether the rule applies. If it does, the function may append a clause with the measured
 * values to `detail`. */
typedef bool health_condition(const struct health_rule *rule, const struct health_facts *facts,
                              struct buffer *detail);

struct health_rule {
    const char *code;
    enum health_severity severity;
    const char *title;
    const char *explanation; /* the consequence and the remedy, as a continuation of the title */
    /* The rule concerns this node, unless it is one of the first rows or has this flag. */
    bool concerns_cluster;

    health_condition *applies; /* nullptr: only the cluster member reports the rule */
    const char *field;         /* of INFO, for the conditions that serve several rules */
    const char *value;
    double threshold;
    const char *unit;        /* of the threshold; nullptr: the rule has none */
    bool is_note_if_applies; /* the severity holds only for the reports of the cluster member */

    /* The Prometheus alert. With a duration, the alert is generated from this row. Without one, it
     * is that of another row, or is in the table of metrics. nullptr:
     * the alert is TarnHealthWarning, unless the rule is a note. */
    const char *alert;
    const char *alert_duration;
};

extern const struct health_rule health_rules[];
extern const size_t health_rules_count;

/* Returns "critical", "warning" or "note". */
const char *health_severity_name(enum health_severity severity);

#endif
