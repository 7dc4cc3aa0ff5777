/* Notes: when a node writes the notes of commands/note.h into its log. */
#ifndef TARN_WORKER_NOTES_H
#define TARN_WORKER_NOTES_H

#include "commands/note.h"
#include "worker/worker.h"

/* Adds a change note as a group of its own, if the node writes a kept log. The worker has its
 * store, and appends afterwards. */
void notes_write_change(struct worker *worker, const struct note_change *change);
/* Fills in client, name and user of a connection. The text is appended to `room`, which must not
 * grow while the change is used. */
void notes_describe_client(const struct connection *connection, struct note_change *change,
                           struct buffer *room);

/* The slots that the node's shard has whole now; all without a cluster. On a worker, or under a
 * stop. */
void notes_whole_slots(const struct node *node, struct slot_set *slots);
bool notes_is_whole_slot(const struct node *node, uint16_t slot);

#endif
