#include "core/commands/stream/stream_limits.h"

#include "core/store/features.h"
#include "core/store/stream/stream_index.h"
#include "core/store/stream/stream_type.h"

const struct stream_limit stream_groups_limit = {
    .legacy_max = STREAM_LEGACY_GROUPS_MAX,
    .error = "ERR the stream has too many consumer groups",
};
const struct stream_limit stream_consumers_limit = {
    .legacy_max = STREAM_LEGACY_CONSUMERS_MAX,
    .error = "ERR the consumer group has too many consumers",
};
const struct stream_limit stream_producers_limit = {
    .legacy_max = STREAM_LEGACY_PRODUCERS_MAX,
    .error = "ERR the stream has too many producers",
};

/* A running command cannot wait for the cluster. So the level is requested from half of the legacy
 * limit on, and is enabled by the time that it is needed. */
bool stream_limit_admit(struct call *call, const struct stream_limit *limit, uint32_t count) {
    const struct call_environment *environment = call->environment;
    if (count == STREAM_NAMES_MAX) {
        reply_error(call->reply, limit->error);
        return false;
    }
    if (LIKELY(count < limit->legacy_max / 2) || environment->request_level == NULL) {
        return true;
    }
    if (count != limit->legacy_max || call->is_of_primary) {
        environment->request_level(environment->level_context, FEATURES_AGING, NULL);
        return true;
    }
    return stream_limit_admit_extended(call);
}

bool stream_limit_admit_extended(struct call *call) {
    const struct call_environment *environment = call->environment;
    if (environment->request_level == NULL || call->is_of_primary) {
        return true;
    }
    struct buffer error = BUFFER_EMPTY;
    const bool is_granted =
        environment->request_level(environment->level_context, FEATURES_AGING, &error);
    if (!is_granted) {
        buffer_append_byte(&error, '\0');
        reply_error(call->reply, error.bytes);
    }
    buffer_free(&error);
    return is_granted;
}

void stream_limit_mark(struct call *call, struct place *place, const struct stream_limit *limit,
                       uint32_t count) {
    static const char marker = STREAM_ELEMENT_EXTENDED;
    if (UNLIKELY(count == limit->legacy_max)) {
        call_emit(call, place,
                  &(struct effect){.kind = EFFECT_STREAM_ELEMENT,
                                   .field = span_of(&marker, 1),
                                   .value = span_of("", 0)});
    }
}
