/* Time wish: reads the TIME that a user gives a tool. Without a zone it is local time.
 *
 *   10:42   10:42:05   10:42:05.250   the latest such time that is not in the future
 *   2026-01-31 10:42:05               also with T; seconds and their fraction as above
 *   ...Z   ...+01:00   ... +0100   ... UTC
 *   @1769856125   @1769856125.250     Unix time
 *   90s ago   10m ago   2h ago   1d ago   now
 *
 * utils/tarn_cluster/model/times.py reads the same forms.
 */
#ifndef TARN_TOOLS_TIME_WISH_H
#define TARN_TOOLS_TIME_WISH_H

#include "base/span.h"

#include <stdint.h>

/* NULL: *time_ms is between 0 and now_ms. Else the text says what is wrong with the time. */
const char *time_wish_read(struct span text, int64_t now_ms, int64_t *time_ms);

#endif
