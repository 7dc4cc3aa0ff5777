/* The defaults of `appendonly` and `save`, which depend on each other.
 *
 *   no line for   default                    when
 *   appendonly    no                         save is "", on a single server without tiered storage
 *                                            and without an existing WAL
 *                 yes                        otherwise
 *   save          3600 1                     the WAL is on, and tiered storage is off
 *                 3600 1 300 100 60 10000    otherwise; tiered storage suspends these rules
 *
 * 1. Only the files and the command line imply `appendonly no`. CONFIG SET save "" does not.
 * 2. A reload turns the WAL off only for an `appendonly no` line.
 * 3. CONFIG REWRITE writes a file that keeps the WAL on in an empty directory, too.
 * 4. The built-in save rules follow changes at run time, and CONFIG REWRITE never writes them.
 *
 * Thread: as for config.h.
 */
#ifndef TARN_CONFIG_CONFIG_PERSISTENCE_H
#define TARN_CONFIG_CONFIG_PERSISTENCE_H

#include "node/config/config.h"

/* Whether the WAL is off only because of save "". Call it at startup. */
bool config_persistence_is_implied_off(const struct config *config);
/* Turns the WAL on after all, because the directory has one. Call it before the server starts. */
void config_persistence_keep_wal(struct config *config);

/* The remaining functions are for the files config*.c. */

/* Sets both defaults, after all sources are loaded. */
void config_persistence_imply(struct config *config);
/* Adapts the save rules to the other options, after a change at run time. */
void config_persistence_follow(struct config *config);
/* Records whether the sources now turn the WAL on, for the next time that they are loaded. */
void config_persistence_remember(struct config *config);

#endif
