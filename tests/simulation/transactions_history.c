/* The checks of transactions_simulation.c on the lists at rest, and on what clients were told. */
#include "tests/simulation/transactions_world.h"

#include <stdlib.h>

struct vertex {
    unsigned written;            /* the slots whose lists have the try */
    uint32_t behind[USED_SLOTS]; /* the next try in each of these lists, or 0 */
    uint32_t waits;              /* tries that must come earlier, and are not ordered yet */
};

/* Notes where each try stands in the lists. */
static void read_lists(struct world *world, struct vertex *vertices) {
    vertices[0].written = ~0U;
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        uint32_t behind = 0;
        for (uint32_t at = state_of(&world->shards[world->owners[slot]])->last[slot]; at != 0;
             at = world->versions[at].before) {
            const uint32_t try = world->versions[at].try;
            expect(world, !has_bit(vertices[try].written, slot), "a part has run twice");
            vertices[try].written |= 1U << slot;
            vertices[try].behind[slot] = behind;
            behind = try;
        }
        vertices[0].behind[slot] = behind;
    }
}

/* Checks that each try has written all or nothing, as its front was told. */
static void check_tries(struct world *world, const struct vertex *vertices) {
    bool *has_run = calloc(world->requests_count + 1, sizeof(*has_run));
    for (uint32_t i = 1; i < world->tries_count; i++) {
        const struct try *try = &world->tries[i];
        const bool has_written = vertices[i].written != 0;
        expect(world, !has_written || vertices[i].written == try->writes || try->may_split,
               "a transaction is split");
        expect(world, !has_written || !has_run[try->request], "a request has run twice");
        expect(world, !has_written || !try->has_failed, "a try that has failed has written");
        expect(world, has_written || !try->has_decision || try->end == NEVER || try->may_split,
               "an answered transaction is lost");
        has_run[try->request] |= has_written;
        for (uint32_t slot = 0; try->end != NEVER && slot < USED_SLOTS; slot++) {
            const struct try *seen = &world->tries[try->seen[slot]];
            expect(world,
                   !has_bit(try->reads, slot) || !seen->has_decision || seen->is_shown_early ||
                       seen->may_split || vertices[try->seen[slot]].written != 0,
                   "a client has seen a part of an aborted transaction");
        }
    }
    free(has_run);
}

/* Whether one server would have had to run the first try before the second one. A failover may
 * lose a write of one shard, and a read of such a write says nothing. */
static bool precedes(const struct world *world, const struct vertex *vertices, uint32_t first,
                     uint32_t second) {
    const struct try *one = &world->tries[first];
    const struct try *other = &world->tries[second];
    if (one->end < other->begin) {
        return true;
    }
    const unsigned first_reads = one->end == NEVER ? 0 : one->reads;
    const unsigned second_reads = other->end == NEVER ? 0 : other->reads;
    unsigned shared = (vertices[first].written & (vertices[second].written | second_reads)) |
                      (first_reads & vertices[second].written);
    for (uint32_t slot = 0; shared != 0; slot++, shared >>= 1) {
        if ((shared & 1U) != 0 &&
            (vertices[first].behind[slot] == second ||
             (has_bit(second_reads, slot) && other->seen[slot] == first) ||
             (has_bit(first_reads, slot) && vertices[one->seen[slot]].behind[slot] == second))) {
            return true;
        }
    }
    return false;
}

/* Checks that the tries which count have a serial order, by sorting them topologically. */
static void check_order(struct world *world, struct vertex *vertices) {
    uint32_t *left = calloc(world->tries_count, sizeof(*left));
    uint32_t count = 0;
    for (uint32_t i = 1; i < world->tries_count; i++) {
        const struct try *try = &world->tries[i];
        if (vertices[i].written != 0 || (try->writes == 0 && try->end != NEVER)) {
            left[count++] = i;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t j = 0; j < count; j++) {
            vertices[left[j]].waits += i != j && precedes(world, vertices, left[i], left[j]);
        }
    }
    while (count > 0) {
        uint32_t next = 0;
        while (next < count && vertices[left[next]].waits != 0) {
            next++;
        }
        if (next == count) {
            break;
        }
        const uint32_t first = left[next];
        left[next] = left[--count];
        for (uint32_t i = 0; i < count; i++) {
            vertices[left[i]].waits -= precedes(world, vertices, first, left[i]);
        }
    }
    expect(world, count == 0, "no serial order agrees with the replies and with real time");
    free(left);
}

void history_check(struct world *world) {
    struct vertex *vertices = calloc(world->tries_count, sizeof(*vertices));
    read_lists(world, vertices);
    check_tries(world, vertices);
    check_order(world, vertices);
    free(vertices);
}
