/* Connects the workers to the layers above them: forwarding and cross-shard transactions. */
#ifndef TARN_SERVER_REMOTE_SETUP_H
#define TARN_SERVER_REMOTE_SETUP_H

struct node;

/* Sets node.remote and node.cross_shard. Call this before the workers start. */
void remote_setup(struct node *node);

#endif
