/* Read lease: the time for which a replica may answer reads that are as fresh as its primary's. Two
 * pure steps, the primary's grantor and the replica's holder. Times are of the machine clock.
 *
 *   holder --ask (its time, its map)--> grantor --grant (that time, from, watermark)--> holder
 *
 * The watermark is a position of the log. A reply that shows the log up to a position before the
 * watermark may leave, at the primary and at each holder. Other replies wait.
 *
 * Invariants
 *  1. While a lease lasts, the primary's watermark is not beyond what its holder has applied. So a
 *     holder has every write that any client has heard of. The holder counts the lease from its
 *     ask. The grantor counts from the ask's arrival, and adds a margin for clocks that drift.
 *  2. A new holder serves once it has applied the log up to `from`, the log's end at its grant.
 *  3. A holder's own replies wait for the watermark that the primary tells. So no client sees a
 *     write at one copy, and then misses it at another.
 *  4. A primary grants only under its own lease (node/worker/state/lease.h). With its first lease
 *     it keeps the watermark at 0 for the length of a read lease, because its predecessor may have
 *     granted one.
 *  5. A slot leaves the shard only when each holder's map shows the move: lease_limits.map_index.
 *  6. A holder that falls behind gets no renewal. So it holds up replies for about one lease.
 *
 * Source: Gray and Cheriton, "Leases", 1989; Moraru et al., "Paxos Quorum Leases", 2014.
 * A struct of zeros is a new grantor or holder. One owner, one thread at a time.
 */
#ifndef TARN_REPLICATION_READ_LEASE_H
#define TARN_REPLICATION_READ_LEASE_H

#include "core/replication/message.h"
#include "core/replication/quorum.h"

/* The length of a lease. Never change it: a new primary waits this long for leases that its
 * predecessor granted, and that node may run another version. */
#define READ_LEASE_MS 250
/* As the grantor counts it. Clocks may run apart by a part in 16. */
#define READ_LEASE_GRANTED_MS (READ_LEASE_MS + READ_LEASE_MS / 16 + 2)
/* A holder asks again after so long. */
#define READ_LEASE_RENEWAL_MS 40

/* ---- the primary ---- */

/* The limits that leases put on the primary until `until_ms`. */
struct lease_limits {
    uint64_t until_ms;
    uint64_t watermark;
    uint64_t map_index; /* every holder has the map of this index, or a later one */
};

/* One link to a replica. */
struct lease_link {
    struct lease_limits limits;
    struct message_ask ask; /* the last one */
    uint64_t granted_ms;    /* the time of the last ask that was granted */
    uint64_t from;
    bool needs_from;
    /* For a renewal, the replica must have caught up with the primary of `mark_ms`. */
    uint64_t mark_ms;
    uint64_t mark_position;
    uint64_t mark_index;
    bool needs_mark;
};

struct lease_grantor {
    struct lease_link links[QUORUM_MEMBERS_MAX];
    struct lease_limits former; /* of leases whose links or whose grantor have gone */
    uint64_t map_index;         /* of the primary's map */
    uint64_t highest_index;     /* above map_index only after the indexes have restarted */
    uint64_t leads_until_ms;    /* the primary's own lease */
    uint64_t led_number;        /* of the last such lease that was valid, plus 1 */
};

/* The primary's own lease: its end, 0 if there is none, and its number. Call it before workers see
 * that lease. */
void lease_grantor_lead(struct lease_grantor *grantor, uint64_t until_ms, uint64_t number,
                        uint64_t now_ms);
/* Notes the index of the primary's map. CLUSTER OVERRIDE or a merge may lower the index, and an ask
 * does not say which numbering it uses. Until the index has regained its former value, a replica
 * that reports a higher index than the primary's is assumed to have an outdated map. */
void lease_grantor_follow_map(struct lease_grantor *grantor, uint64_t map_index);
/* The log is another one, so positions of holders mean nothing. The watermark is 0 until their
 * leases have ended. */
void lease_grantor_void(struct lease_grantor *grantor, uint64_t now_ms);
/* The link has ended. Its lease runs on. */
void lease_grantor_leave(struct lease_grantor *grantor, uint32_t link, uint64_t now_ms);

/* The last words of a replica. */
struct lease_news {
    uint64_t applied;
    struct message_ask ask;
};
/* Takes a replica's news, and decides on a new ask. Then show lease_grantor_limits() to the
 * workers, and only then read the log's end for lease_grantor_grant(). */
void lease_grantor_hear(struct lease_grantor *grantor, uint32_t link, const struct lease_news *news,
                        uint64_t now_ms);
/* Returns the grant to send to the replica. The caller adds the watermark. */
struct message_grant lease_grantor_grant(struct lease_grantor *grantor, uint32_t link,
                                         uint64_t log_end);
/* The strictest limits of all leases that last, and the time at which the first of them ends. All
 * are UINT64_MAX if there is no lease. */
struct lease_limits lease_grantor_limits(const struct lease_grantor *grantor, uint64_t now_ms);

/* ---- the replica: one holder for each link ---- */

struct lease_holder {
    struct message_ask ask; /* the last one */
    struct message_grant grant;
};

/* True: holder->ask is new, and is to be sent. map_index: of the map that its workers see. */
bool lease_holder_ask(struct lease_holder *holder, uint64_t map_index, uint64_t now_ms);
void lease_holder_take(struct lease_holder *holder, const struct message_grant *grant);
/* A read may run before this time, if its request had arrived by then. 0: none may. */
uint64_t lease_holder_until(const struct lease_holder *holder, uint64_t applied);

#endif
