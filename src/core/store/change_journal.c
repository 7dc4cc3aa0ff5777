#include "core/store/change_journal.h"

#include "base/memory.h"

struct change_journal *change_journal_new(uint32_t entries) {
    size_t capacity = 1;
    while (capacity < entries) {
        capacity *= 2;
    }
    struct change_journal *journal =
        memory_alloc_zeroed(sizeof(*journal) + capacity * sizeof(journal->keys[0]));
    journal->mask = capacity - 1;
    return journal;
}

void change_journal_add(struct change_journal *journal, uint64_t key) {
    if (key == journal->last_key) {
        return;
    }
    const uint64_t end = atomic_load_explicit(&journal->end, memory_order_relaxed);
    journal->last_key = key;
    atomic_store_explicit(&journal->keys[end & journal->mask], key, memory_order_release);
    atomic_store_explicit(&journal->end, end + 1, memory_order_release);
}

void change_journal_add_all(struct change_journal *journal) {
    if (journal != NULL) {
        atomic_fetch_add(&journal->end, journal->mask + 1);
    }
}

bool change_journal_scan(const struct change_journal *journal, uint64_t since,
                         change_journal_visit *visit, void *context) {
    const uint64_t end = atomic_load(&journal->end);
    for (uint64_t at = since; at < end && end - since <= journal->mask; at++) {
        visit(context,
              atomic_load_explicit(&journal->keys[at & journal->mask], memory_order_acquire), at);
    }
    /* A writer may have overtaken the scan. It overwrites an entry before it advances the end. */
    return atomic_load(&journal->end) - since <= journal->mask;
}
