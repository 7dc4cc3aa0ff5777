#include "node/server/start_step.h"

bool start_may_lack_log(const struct start_found *found) {
    return found->is_replica || found->is_clustered;
}

bool start_goes_on(const struct start_found *found) {
    return found->is_replica || (found->is_clustered && found->has_history);
}

bool start_may_import(const struct start_found *found) {
    return !start_goes_on(found) && !found->lacks_log;
}

enum start_log start_log(const struct start_found *found) {
    bool goes_on = start_goes_on(found);
    if (goes_on && !found->has_history) {
        return START_NO_LOG;
    }
    if (found->has_log) {
        return found->is_imported ? START_LOG_BEHIND_IMPORT : START_LOG_ON_DISK;
    }
    return goes_on || found->is_shared ? START_LOG_IN_MEMORY : START_NO_LOG;
}

enum start_role start_role(const struct start_found *found) {
    if (found->is_clustered) {
        return found->lacks_log ? START_AND_WAIT_LACKING : START_AND_WAIT;
    }
    return found->is_replica ? START_AS_REPLICA : START_AS_PRIMARY;
}
