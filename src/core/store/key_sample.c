#include "core/store/key_sample.h"

#include "base/assertion.h"

#define TAG_FRACTION_BITS 26
#define TAG_FRACTION_MASK ((UINT32_C(1) << TAG_FRACTION_BITS) - 1)

/* Shortens an identity as a floating-point number does. Tags keep the order of identities, and
 * remain distinct however low the threshold is. */
static uint32_t tag_of(uint64_t identity) {
    const int zeros = __builtin_clzll(identity | 1);
    const uint32_t fraction = (uint32_t)(identity << zeros >> (63 - TAG_FRACTION_BITS));
    return (uint32_t)(63 - zeros) << TAG_FRACTION_BITS | (fraction & TAG_FRACTION_MASK);
}

bool key_sample_covers_record(const struct key_sample *sample, uint32_t index, uint32_t threshold) {
    return sample->tags[index] <= tag_of((uint64_t)threshold << 32 | UINT32_MAX);
}

uint32_t key_sample_find(const struct key_sample *sample, uint64_t identity) {
    const uint32_t tag = tag_of(identity);
    uint32_t link = sample->heads[tag % KEY_SAMPLE_CHAINS];
    while (link != 0 && sample->tags[link - 1] != tag) {
        link = sample->links[link - 1];
    }
    return link == 0 ? KEY_SAMPLE_NONE : link - 1;
}

uint32_t key_sample_add(struct key_sample *sample, uint64_t identity) {
    ASSERT(sample->count < KEY_SAMPLE_RECORDS_MAX);
    const uint32_t index = sample->count++;
    sample->tags[index] = tag_of(identity);
    uint16_t *head = &sample->heads[sample->tags[index] % KEY_SAMPLE_CHAINS];
    sample->links[index] = *head;
    *head = (uint16_t)(index + 1);
    return index;
}

/* Returns the link that points to a record. */
static uint16_t *link_to(struct key_sample *sample, uint32_t index) {
    uint16_t *link = &sample->heads[sample->tags[index] % KEY_SAMPLE_CHAINS];
    while (*link != index + 1) {
        link = &sample->links[*link - 1];
    }
    return link;
}

void key_sample_remove(struct key_sample *sample, uint32_t index) {
    ASSERT(index < sample->count);
    *link_to(sample, index) = sample->links[index];
    const uint32_t last = --sample->count;
    if (index != last) {
        *link_to(sample, last) = (uint16_t)(index + 1);
        sample->tags[index] = sample->tags[last];
        sample->links[index] = sample->links[last];
    }
}
