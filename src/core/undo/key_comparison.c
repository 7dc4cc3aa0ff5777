#include "core/undo/key_comparison.h"

#include "core/store/cold/cold.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/image/digest.h"

/* An element costs so much work beyond its bytes. */
#define ELEMENT_WORK 64

/* A hash is a hash, whether or not fields of it expire. */
static enum value_type visible_type(const struct entry *entry) {
    return entry_is_expiring_hash(entry) ? VALUE_HASH : value_type_of(entry);
}

/* Differences that show without a look at the content. */
static bool differs_outside(const struct entry *past, const struct entry *live) {
    if (visible_type(past) != visible_type(live) || entry_expiry(past) != entry_expiry(live)) {
        return true;
    }
    if (value_type_of(past) == VALUE_STRING) {
        return value_string_length(past) != value_string_length(live);
    }
    return !entry_is_expiring_hash(past) && !entry_is_expiring_hash(live) && !entry_is_cold(live) &&
           value_elements(past) != value_elements(live);
}

bool key_comparison_reads(const struct entry *past, const struct entry *live) {
    return entry_is_on_disk(live) && !differs_outside(past, live);
}

/* Compares the next bytes of two strings of equal length. */
static enum key_comparison_answer compare_strings(struct key_comparison *comparison,
                                                  const struct entry *live, int64_t *work_left) {
    char digits[2][NUMBER_TEXT_BYTES_MAX];
    const struct span one = value_string(comparison->past, digits[0]);
    const struct span other = entry_is_cold(live)
                                  ? span_of(comparison->cold_value, value_string_length(live))
                                  : value_string(live, digits[1]);
    ASSERT(one.length == other.length);
    const size_t offset = comparison->offset;
    const size_t most =
        *work_left > (int64_t)BLOCK_BYTES_MIN ? (size_t)*work_left : BLOCK_BYTES_MIN;
    const size_t length = one.length - offset < most ? one.length - offset : most;
    *work_left -= (int64_t)length;
    comparison->offset += length;
    if (memcmp(one.bytes + offset, other.bytes + offset, length) != 0) {
        return KEY_DIFFERS;
    }
    return comparison->offset == one.length ? KEY_IS_SAME : KEY_COMPARISON_GOES_ON;
}

struct summing {
    enum value_type type;
    int64_t now_ms;
    uint64_t seed;
    uint64_t sum;
    int64_t work;
};

static void sum_element(struct span name, struct span value, void *context) {
    struct summing *summing = context;
    summing->work += (int64_t)(name.length + value.length) + ELEMENT_WORK;
    if (summing->type == VALUE_EXPIRING_HASH) {
        const struct timed_value timed = stamp_read(value);
        if (timed_value_is_past(&timed, summing->now_ms)) {
            return;
        }
    }
    summing->sum += digest_element(summing->type, name, value, summing->seed);
}

/* Adds one piece of the collection to its digest. Answers the work that it took. */
static int64_t sum_piece(struct key_comparison_side *side, const struct entry *entry,
                         struct summing summing) {
    summing.type = value_type_of(entry);
    side->position = type_of(entry)->walk(entry, side->position, sum_element, &summing);
    side->is_done = side->position == 0;
    side->sum += summing.sum;
    return summing.work + ELEMENT_WORK;
}

/* The seed is the store's secret, so no client can make two values look equal. */
static enum key_comparison_answer compare_collections(struct key_comparison *comparison,
                                                      const struct entry *live, uint64_t seed,
                                                      int64_t *work_left) {
    const struct entry *entries[] = {comparison->past, live};
    const struct summing summing = {.now_ms = comparison->now_ms, .seed = seed};
    struct key_comparison_side *sides = comparison->sides;
    do {
        for (size_t i = 0; i < 2; i++) {
            *work_left -= sides[i].is_done ? 0 : sum_piece(&sides[i], entries[i], summing);
        }
        if (sides[0].is_done && sides[1].is_done) {
            return sides[0].sum == sides[1].sum ? KEY_IS_SAME : KEY_DIFFERS;
        }
    } while (*work_left > 0);
    return KEY_COMPARISON_GOES_ON;
}

/* Notes how often the key has been written, so that the next step sees a write. False: no
 * memory. */
static bool watch(struct key_comparison *comparison, const struct place *live) {
    struct store *store = live->store;
    if (!comparison->is_watching &&
        watch_add(&store->watches, &store->heap, live->database, live->key) == WATCH_NO_MEMORY) {
        return false;
    }
    watch_keep_warm(&store->watches, live->database, live->key);
    comparison->is_watching = true;
    comparison->writes = watch_writes(&store->watches, live->database, live->key);
    return true;
}

/* The live entry, or a warm copy for cold_give_back(). A string that was read needs no copy. */
static const struct entry *borrow(const struct key_comparison *comparison, struct store *store,
                                  const struct entry *live) {
    if (!entry_is_on_disk(live) || comparison->cold_value == NULL) {
        return cold_borrow(store, live);
    }
    const struct span value = span_of(comparison->cold_value, entry_locator(live).length);
    return value_type_of(live) == VALUE_STRING ? live : cold_codec_decode(store, live, value);
}

/* A copy does not outlast the step, and so is compared whole. */
enum key_comparison_answer key_comparison_step(struct key_comparison *comparison,
                                               struct place *live, int64_t *work_left) {
    const struct entry *entry = place_entry(live);
    if (comparison->is_watching &&
        comparison->writes != watch_writes(&live->store->watches, live->database, live->key)) {
        comparison->tries++;
        comparison->offset = 0;
        memset(comparison->sides, 0, sizeof(comparison->sides));
    }
    if (comparison->tries == KEY_COMPARISON_TRIES || differs_outside(comparison->past, entry)) {
        return KEY_DIFFERS;
    }
    const struct entry *warm = borrow(comparison, live->store, entry);
    enum key_comparison_answer answer;
    do {
        answer = value_type_of(warm) == VALUE_STRING
                     ? compare_strings(comparison, warm, work_left)
                     : compare_collections(comparison, warm, live->store->secret, work_left);
    } while (warm != entry && answer == KEY_COMPARISON_GOES_ON);
    cold_give_back(live->store, entry, warm);
    return answer == KEY_COMPARISON_GOES_ON && !watch(comparison, live) ? KEY_DIFFERS : answer;
}

void key_comparison_end(struct key_comparison *comparison, const struct place *live) {
    if (comparison->is_watching) {
        watch_drop(&live->store->watches, &live->store->heap, live->database, live->key);
        comparison->is_watching = false;
    }
}
