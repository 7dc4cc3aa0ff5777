/* INFO's section "replication". */
#ifndef TARN_REPLICATOR_REPLICATION_INFO_H
#define TARN_REPLICATOR_REPLICATION_INFO_H

#include "node/config/parts.h"

/* On any worker. */
void info_replication(struct buffer *info, struct server *server);

#endif
