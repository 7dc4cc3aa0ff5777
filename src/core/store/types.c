#include "core/store/bloom/bloom_type.h"
#include "core/store/json/json_type.h"
#include "core/store/stream/stream_type.h"
#include "core/store/type.h"

const struct type *const value_types[VALUE_TYPES] = {
    [VALUE_LIST] = &list_type,
    [VALUE_SET] = &set_type,
    [VALUE_SORTED_SET] = &sorted_type,
    [VALUE_HASH] = &hash_type,
    [VALUE_EXPIRING_HASH] = &expiring_type,
    [VALUE_STREAM] = &stream_type,
    [VALUE_JSON] = &json_type,
    [VALUE_BLOOM] = &bloom_type,
};
