/* Feature levels: they number what a node writes or sends that earlier versions cannot read. A node
 * that knows a level knows all below it. The numbers are permanent. "Feature levels" in README.md
 * explains how to add one.
 *
 *   LEVEL  FROM   WHAT
 *   0-13   0.1.0  the parts of a cluster's stored state, which are listed below
 *   14     0.5.0  everything that 0.5.0 knows. Nodes below this level are refused
 *   15     0.6.0  the override write-quorum auto. For cross-shard searches: stored numbers in rows,
 *                 the rounds for pages, and turns with slot migrations
 */
#ifndef TARN_STORE_FEATURES_H
#define TARN_STORE_FEATURES_H

enum {
    /* The levels from which a cluster's state has a part (member_state.h). */
    FEATURES_MOVES = 4,
    FEATURES_ONE_SERVER = 6,
    FEATURES_OVERRIDES = 8,
    FEATURES_PEERS = 9,
    FEATURES_SHARDING = 10,
    FEATURES_SITES = 11,
    FEATURES_REPAIRS = 13,

    FEATURES_OLDEST = 14,
    FEATURES_DEFAULTS = 15,
    FEATURES_SEARCH = 15,
    FEATURES_KNOWN = FEATURES_DEFAULTS, /* by this version */
};

/* Completes a sentence about a node below the oldest level. */
#define OUTDATED_VERSION_TEXT "runs a version of Tarn before 0.5.0"
#define OUTDATED_VERSION_ADVICE "Upgrade all nodes to 0.5.0 first, or stop and upgrade all at once"

#endif
