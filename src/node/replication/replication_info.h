/* INFO's section "replication". */
#ifndef TARN_REPLICATOR_REPLICATION_INFO_H
#define TARN_REPLICATOR_REPLICATION_INFO_H

#include "node/config/parts.h"

/* On any worker. The errors of links omit the names of keys. */
void info_replication(struct buffer *info, struct server *server);
/* The same section with those names. */
void info_replication_with_keys(struct buffer *info, struct server *server);

#endif
