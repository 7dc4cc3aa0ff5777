/* Scans over the keys of a database: SCAN, and CLUSTERSCAN over a whole cluster.
 *
 * Both walk the slots in their order, and each slot's table in the order of table_scan(). A call
 * goes on into the next store until it has met COUNT keys. scan_stores() tells which stores the
 * caller must lock for that.
 *
 * The cursor of SCAN stays below 2^53 for tables of any size, since clients read it as a double:
 *
 *   bits 0-13   slot
 *   bits 14-61  place in the table's scan order, its bits reversed; 0: the slot's beginning
 *
 * The cursor is 0 behind the last slot.
 *
 * The cursor of CLUSTERSCAN is routed like a key, by its hash tag:
 *
 *   0-{Okhoh}-0            the beginning of the slot of this tag
 *   1a2b3c4d-{Okhoh}-96    a place in the node's table of this slot
 *   i0-{Okhoh}-0           the same two, in a slot that is on its way by the classic way, at the
 *   i1a2b3c4d-{Okhoh}-96   node that imports it
 *
 * The first number tells nodes apart, because each has tables in an order of its own. Another node
 * begins the slot anew, so that no key is missed when a slot has moved or a replica was promoted.
 *
 * Keys of a slot that is on its way are at two nodes. They are scanned at the owner first and then
 * at the importer, to which the owner redirects (node/worker/admission/slot_admission.c). A key
 * that moves meanwhile was at the owner all the time, or has reached the importer before its turn.
 *
 * For a client that sees one server, SCAN walks as CLUSTERSCAN does. Its cursor stays below 2^53
 * for tables of up to 2^24 buckets:
 *
 *   bits 0-13   slot
 *   bit  14     the scan is at the slot's importer
 *   bits 15-28  tell nodes apart
 *   bits 29-63  place, as above
 */
#ifndef TARN_COMMANDS_KEYSPACE_SCAN_H
#define TARN_COMMANDS_KEYSPACE_SCAN_H

#include "core/commands/command.h"

#define SCAN_SLOT_BITS 14
#define SCAN_COUNT_DEFAULT 10
/* Buckets that a call of SCAN, SSCAN, HSCAN or ZSCAN looks at for each element of its COUNT, as in
 * Redis, and those that it may look at whatever its COUNT. The first buckets are empty if a client
 * always removes what a scan finds first. Redis has no minimum and soon answers such a client with
 * empty arrays, which some take for the end. */
#define SCAN_BUCKETS_PER_COUNT 10
#define SCAN_BUCKETS_MIN 1000

/* How many buckets a call with this COUNT may look at. */
uint64_t scan_buckets_max(uint64_t count);

/* A cursor of SCAN from a client: decimal. False: it is none. */
bool scan_cursor_parse(struct span text, uint64_t *cursor);

struct cluster_cursor {
    uint64_t place;       /* as in a cursor of SCAN */
    uint32_t fingerprint; /* of the node whose tables `place` is about; 0: the slot's beginning */
    uint16_t slot;
    bool is_start; /* "0": no slot yet */
    bool is_at_importer;
};

/* A cursor of CLUSTERSCAN from a client. False: it is none. */
bool cluster_cursor_parse(struct span text, struct cluster_cursor *cursor);

/* The same for SCAN of a client that sees one server. */
bool scan_cursor_parse_spread(struct span text, struct cluster_cursor *cursor);

/* A request for SCAN or CLUSTERSCAN, whose arguments are not checked yet. */
struct scan_request {
    const struct span *args;
    uint32_t args_count;
    uint32_t database;
};

/* The stores (bits) that the request needs: the cursor's store, and the following ones until they
 * have COUNT keys. Keys are counted only in the `usable` stores. If the answer has another store,
 * the caller locks that one, too, and asks again. */
uint64_t scan_stores(const struct keyspace *keyspace, const struct scan_request *request,
                     uint64_t usable);

extern const struct command keyspace_scan_commands[];

#endif
