#include "core/transactions/step.h"

#include "base/bytes.h"

struct tenure tenure_of(const unsigned char group[STEP_GROUP_BYTES], uint64_t epoch) {
    struct tenure tenure = {{0}};
    ASSERT(epoch != 0);
    memcpy(tenure.bytes, group, STEP_GROUP_BYTES);
    bytes_store_u64(tenure.bytes + STEP_GROUP_BYTES, epoch);
    return tenure;
}

bool tenure_equal(const struct tenure *one, const struct tenure *other) {
    return memcmp(one->bytes, other->bytes, STEP_TENURE_BYTES) == 0;
}

bool step_needs_admission(enum step step) {
    return step == STEP_PIN || step == STEP_READ || step == STEP_CHECK;
}

bool step_runs_queue(enum step step) {
    return step == STEP_READ || step == STEP_LOOK || step == STEP_RUN || step == STEP_DECIDE ||
           step == STEP_COMMIT;
}

bool step_writes_records(enum step step) {
    return step == STEP_PREPARE || step == STEP_DECIDE || step == STEP_COMMIT ||
           step == STEP_ABORT || step == STEP_FORGET;
}
