/* What a start asks of the system, looked at without changing anything: --check-config refuses by
 * it what the start would refuse. Whether a port is in use is left out: the server that uses it is
 * most often the one whose configuration is checked.
 *
 * It goes to the folder `dir`, as the start does, so the process is of no other use afterwards.
 */
#ifndef TARN_SERVER_START_CHECK_H
#define TARN_SERVER_START_CHECK_H

#include "node/config/config.h"

/* False: each reason is a line of `error`. What a start would only complain of goes to `notes`. */
bool start_check(const struct config *config, const struct options *options, struct buffer *notes,
                 struct buffer *error);

#endif
