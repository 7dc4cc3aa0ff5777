/* Write pause: the server itself holds its clients' writes, as CLIENT PAUSE WRITE does: nothing is
 * changed, nor does anything expire, until the last holder lets go. CLIENT PAUSE and UNPAUSE are
 * independent of it. A failover or shutdown waits until replicas have acknowledged the earlier
 * writes, so their acknowledgments are read without delay during the pause.
 *
 * Thread: all functions under a stop of all workers.
 */
#ifndef TARN_SAVING_WRITE_PAUSE_H
#define TARN_SAVING_WRITE_PAUSE_H

#include <stdint.h>

struct node;

struct write_pause {
    struct node *node;
    uint32_t holders;
};

void write_pause_begin(struct write_pause *pause);
void write_pause_end(struct write_pause *pause);

#endif
