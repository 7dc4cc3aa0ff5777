/* Undo transfer: passes a file between the job's thread and a client, one piece at a time. Only the
 * thread uses the disk. A worker copies a piece, or answers that the client must ask again.
 */
#ifndef TARN_UNDO_UNDO_TRANSFER_H
#define TARN_UNDO_UNDO_TRANSFER_H

#include "node/undo/undo_job.h"

#define UNDO_PIECE_BYTES_MAX ((size_t)1024 * 1024)
/* The job fails if its client takes or brings no piece for so long. */
#define UNDO_CLIENT_SECONDS 60

/* By the job's thread. The caller keeps the file. False: the job has failed. */
bool undo_transfer_send(struct undo_job *job, const struct disk *disk, struct disk_file *file);
bool undo_transfer_receive(struct undo_job *job, const struct disk *disk, struct disk_file *file,
                           const struct past_pace *pace);
/* Waits until the client has taken the last piece, and offers this one. An empty piece is the end.
 * `piece` gets the last piece's memory. */
bool undo_transfer_send_piece(struct undo_job *job, struct buffer *piece);

/* UNDO READ and UNDO WRITE. The caller has the job's mutex. */
void undo_transfer_read(struct undo_job *job, struct reply *reply);
void undo_transfer_write(struct undo_job *job, struct span bytes, struct reply *reply);

#endif
