/* Cold setup: gives the node a cold space when cold-size-max is first set. The space stays until
 * the server ends, because values may remain on disk after the option is switched off.
 */
#ifndef TARN_SERVER_COLD_SETUP_H
#define TARN_SERVER_COLD_SETUP_H

#include "node/config/parts.h"

/* Puts cold-size-max into effect, at the start and under a stop. False: `error` says why not. */
bool cold_setup_apply(struct server *server, struct buffer *error);

#endif
