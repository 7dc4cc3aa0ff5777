/* Limits on the names in a stream. A name beyond a legacy limit (core/store/stream/stream_index.h)
 * needs FEATURES_AGING. A command calls stream_limit_admit() before it changes anything, and
 * stream_limit_mark() just before it adds the name.
 */
#ifndef TARN_COMMANDS_STREAM_LIMITS_H
#define TARN_COMMANDS_STREAM_LIMITS_H

#include "core/commands/call.h"

struct stream_limit {
    uint32_t legacy_max;
    const char *error;
};

extern const struct stream_limit stream_groups_limit;
extern const struct stream_limit stream_consumers_limit;
extern const struct stream_limit stream_producers_limit;

/* Returns whether a name can be added to `count` existing ones. If not, replies with an error. */
bool stream_limit_admit(struct call *call, const struct stream_limit *limit, uint32_t count);

/* Returns whether a stream may exceed a legacy limit. If not, replies with an error. */
bool stream_limit_admit_extended(struct call *call);

/* Logs the marker of an extended stream if the next name crosses the legacy limit. A replica of an
 * earlier version is then told to upgrade, and never gets a record that it cannot apply. */
void stream_limit_mark(struct call *call, struct place *place, const struct stream_limit *limit,
                       uint32_t count);

#endif
