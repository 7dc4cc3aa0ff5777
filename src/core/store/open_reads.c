#include "core/store/open_reads.h"

#include "core/store/image/cut.h"

/* Only the oldest reads take turns. A reply stays in memory until it is complete, so the replies of
 * many clients should not grow together. */
#define ACTIVE_READS_MAX 4

static struct open_read *read_at(struct list *link) {
    return LIST_ENTRY(link, struct open_read, link);
}

void open_read_add(struct open_read *read) {
    list_push_back(&read->store->reads, &read->link);
    read->store->reads_count++;
}

void open_read_remove(struct open_read *read) {
    ASSERT(list_is_linked(&read->link));
    list_remove(&read->link);
    read->store->reads_count--;
    if (read->barrier != NULL) {
        store_remove_barrier(read->barrier);
        read->barrier = NULL;
    }
}

void open_read_delay_burials(struct open_read *read) {
    if (read->barrier == NULL) {
        read->barrier = store_add_barrier(read->store, read);
    }
}

bool open_reads_step(struct store *store) {
    for (size_t left = store->reads_count; left > 0; left--) {
        struct list *link = list_pop_front(&store->reads);
        if (!read_at(link)->may_step(read_at(link))) {
            list_push_back(&store->reads, link);
            continue;
        }
        struct list *waiting = store->reads.next;
        for (int i = 1; i < ACTIVE_READS_MAX && waiting != &store->reads; i++) {
            waiting = waiting->next;
        }
        list_insert_before(waiting, link);
        read_at(link)->step(read_at(link), SIZE_MAX);
        return true;
    }
    return false;
}

bool open_reads_use(const struct store *store, const struct table *fields) {
    LIST_FOR_EACH(link, &store->reads) {
        if (read_at(link)->fields == fields) {
            return true;
        }
    }
    return false;
}

bool open_reads_use_database(const struct store *store, const struct database *database) {
    LIST_FOR_EACH(link, &store->reads) {
        if (read_at(link)->database == database) {
            return true;
        }
    }
    return false;
}

/* ---- what the store tells ---- */

static void before_bucket(const struct store *store, const struct table *table, uint32_t index) {
    LIST_FOR_EACH(link, &store->reads) {
        struct open_read *read = read_at(link);
        if (read->hooks->before_bucket != NULL) {
            read->hooks->before_bucket(read, table, index);
        }
    }
}

void open_reads_before_change(const struct store *store, const struct table *table, uint64_t hash) {
    if (table != NULL && table->bucket_count != 0) {
        before_bucket(store, table, table_bucket_index(table, hash));
    }
}

static void before_keys(const struct store *store, uint16_t slot, const struct table *table,
                        uint32_t index) {
    LIST_FOR_EACH(link, &store->reads) {
        struct open_read *read = read_at(link);
        if (read->hooks->before_keys != NULL) {
            read->hooks->before_keys(read, slot, table, index);
        }
    }
}

void open_reads_before_key(const struct store *store, uint32_t database, uint16_t slot,
                           uint64_t hash) {
    const struct table *table = store_table(store, database, slot);
    if (table != NULL && table->bucket_count != 0) {
        before_keys(store, slot, table, table_bucket_index(table, hash));
    }
}

void open_reads_before_step(const struct store *store, const struct table *table) {
    uint32_t indexes[2];
    table_step_buckets(table, indexes);
    before_bucket(store, table, indexes[0]);
    before_bucket(store, table, indexes[1]);
}

void open_reads_before_slot_step(const struct store *store, uint16_t slot,
                                 const struct table *table) {
    uint32_t indexes[2];
    table_step_buckets(table, indexes);
    before_keys(store, slot, table, indexes[0]);
    before_keys(store, slot, table, indexes[1]);
}

void open_reads_before_member(const struct store *store, const struct table *members,
                              const void *allocation) {
    LIST_FOR_EACH(link, &store->reads) {
        struct open_read *read = read_at(link);
        if (read->fields == members && read->hooks->before_member != NULL) {
            read->hooks->before_member(read, allocation);
        }
    }
}

void open_reads_before_slot(const struct store *store, uint16_t slot, const struct table *table,
                            bool is_dropped) {
    LIST_FOR_EACH(link, &store->reads) {
        struct open_read *read = read_at(link);
        if (read->hooks->before_slot != NULL) {
            read->hooks->before_slot(read, slot, table, is_dropped);
        }
    }
}

void open_reads_before_flush(const struct store *store, const struct database *database) {
    LIST_FOR_EACH(link, &store->reads) {
        if (read_at(link)->database == database) {
            open_read_delay_burials(read_at(link));
        }
    }
    /* A snapshot takes the table of its current slot out of the database, and buries it later. */
    uint16_t slot;
    if (store->open_cut != NULL && cut_is_inside(store->open_cut, &slot)) {
        const struct table *table = database_table(database, slot - store->slot_first);
        if (table != NULL) {
            open_reads_before_slot(store, slot, table, true);
        }
    }
}

bool open_reads_keep(const struct store *store, const struct table *fields) {
    bool is_needed = false;
    LIST_FOR_EACH(link, &store->reads) {
        if (fields != NULL && read_at(link)->fields == fields) {
            open_read_delay_burials(read_at(link));
            is_needed = true;
        }
    }
    return is_needed;
}
