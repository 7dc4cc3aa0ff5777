/* Two processes with one node ID, after a running node's disk was cloned. A node that is linked
 * with one of them keeps that link. It answers the other with BUS_DUPLICATE, which ends its link.
 *
 * A restarted node looks the same until its old link has ended. So the first notices only keep a
 * process from serving while no member accepts it. A notice is certain once the linked process has
 * outlived the other's arrival. See member_duplicate_told() for the receiver.
 *
 * Pure.
 */
#ifndef TARN_IDENTITY_DUPLICATE_H
#define TARN_IDENTITY_DUPLICATE_H

#include <stdint.h>

/* Permanent. */
enum duplicate_flag {
    DUPLICATE_REFUSED = 1,
    DUPLICATE_IS_CERTAIN = 2,
    DUPLICATE_IS_YOUNGER = 4, /* the receiver started after the linked process */
};

/* The state of one link. It begins with only `process` set. */
struct duplicate_watch {
    uint64_t process;  /* bus_link_peer_process() */
    uint64_t rival;    /* another process that has claimed its ID ... */
    uint64_t rival_ms; /* ... and when it first did */
};

/* A new link with the same node ID. */
struct duplicate_claim {
    uint64_t process;
    uint64_t now_ms;
    uint64_t heard_ms; /* when the old link last brought bytes */
    uint64_t drain_ms; /* the bytes of a process that has ended arrive within this time */
};

/* Returns the flags with which the new link must be refused, or 0 if it is no rival. */
unsigned duplicate_judge(struct duplicate_watch *watch, const struct duplicate_claim *claim);

#endif
