/* A member of a consensus group: the pure step (raft.h) with its disk (raft_store.h), in the order
 * that the proof needs. What a node runs, and what the simulation runs.
 *
 *   member = raft_member_open(&plan, now_ms, ...)
 *   raft_member_tick() / raft_member_receive() / raft_member_propose() / ...
 *   raft_member_close()
 *
 * Each event is carried through: made durable, sent, applied, before the call returns; but what a
 * leader appends is sent first, so that all disks are busy with it at once. From within a callback
 * the member must not be called.
 *
 * When the disk fails, or the machine cannot take a snapshot in, the member is broken: it promises
 * nothing more, sends nothing, and answers RAFT_NOT_LEADER; its owner closes it and opens it again,
 * with a machine that is empty again, after a while. Reads that waited then are never answered.
 *
 * With machine.offload, a save may outlast the call. Until raft_member_resume() has completed it,
 * the member ignores events and answers RAFT_NOT_LEADER. Nothing that depends on the save is sent
 * or applied before then.
 *
 * Otherwise blocks on the disk. One owner, one thread.
 */
#ifndef TARN_RAFT_RAFT_MEMBER_H
#define TARN_RAFT_RAFT_MEMBER_H

#include "core/cluster/raft/raft_store.h"

struct raft_member;

/* An entry that is committed. */
struct raft_committed {
    struct raft_position position;
    enum raft_entry_kind kind;
    struct span bytes;
};

/* The state machine, and the way out. */
struct raft_machine {
    void *context;
    /* In order, each index once since the machine was empty or restored. Entries of all kinds. */
    void (*apply)(void *context, const struct raft_committed *entry);
    /* Appends what the machine is; what it restores from, on any node. */
    void (*save)(void *context, struct buffer *state);
    /* It becomes what was saved at that index. False: it cannot read that. */
    bool (*restore)(void *context, uint64_t index, struct span state);
    /* May be lost. The message is valid during the call. */
    void (*send)(void *context, const struct raft_message *message);
    /* What was sent is to leave now: the disk is waited for next. NULL: it has left already. */
    void (*flush)(void *context);
    /* All that was committed when the read was asked for is applied; or nobody could tell. */
    void (*read)(void *context, uint64_t id, bool is_confirmed);
    /* Whether the commit index must be synced before entries are applied. NULL: never. */
    bool (*syncs_commit)(void *context);
    /* Starts a save on another thread. Returns true if it has already finished. NULL: saves run on
     * the calling thread. */
    bool (*offload)(void *context, void (*run)(void *argument), void *argument);
    /* Whether that save has finished. With must_wait, blocks until it has. */
    bool (*has_saved)(void *context, bool must_wait);
};

struct raft_member_plan {
    struct raft_plan raft; /* the group is the store's */
    struct raft_store_plan store;
    struct raft_machine machine;
};

/* Opens what raft_store_create() made; the machine, which is empty, becomes what was committed as
 * far as the disk knows. *member is NULL unless DONE. Sentences for the user are appended to
 * report. */
enum raft_store_status raft_member_open(const struct raft_member_plan *plan, uint64_t now_ms,
                                        struct raft_member **member, struct buffer *report);
void raft_member_close(struct raft_member *member);

/* ---- events: as those of raft.h ---- */

void raft_member_tick(struct raft_member *member, uint64_t now_ms);
uint64_t raft_member_tick_ms(const struct raft_member *member);
void raft_member_receive(struct raft_member *member, const struct raft_message *message,
                         uint64_t now_ms);
enum raft_answer raft_member_propose(struct raft_member *member, const struct span *contents,
                                     size_t count, struct raft_position *first);
enum raft_answer raft_member_change(struct raft_member *member, const struct raft_change *change,
                                    struct raft_position *position);
enum raft_answer raft_member_transfer(struct raft_member *member, const struct raft_id *target);
/* machine.read tells when what is applied may be read. */
enum raft_answer raft_member_read(struct raft_member *member, uint64_t id);

/* See raft_set_floor(). Also works during a save. */
void raft_member_set_floor(struct raft_member *member, uint64_t index);
/* See raft_set_heartbeat(). Also works during a save. */
void raft_member_set_heartbeat(struct raft_member *member, uint64_t heartbeat_ms);

/* Continues the interrupted event if its save has finished. That may start another save. */
void raft_member_resume(struct raft_member *member);

/* ---- state ---- */

/* Whether a save is pending. */
bool raft_member_is_saving(const struct raft_member *member);
/* NULL, or why it is broken: a sentence. */
const char *raft_member_problem(const struct raft_member *member);
const struct raft *raft_member_raft(const struct raft_member *member);

#endif
