#include "core/execute/rdb_output.h"

#include "base/paging.h"

#include <unistd.h>

/* A pause reads the clock, which costs as much as a small key. */
#define ITEMS_PER_PAUSE 16

/* Its size is said once. */
static void begin_database(struct rdb_output *output, uint32_t number) {
    struct rdb_database database = {.number = number};
    struct rdb_database *sizes = (struct rdb_database *)(void *)output->sizes.bytes;
    size_t count = output->sizes.length / sizeof(database);
    for (size_t i = 0; i < count; i++) {
        if (sizes[i].number == number) {
            database = sizes[i];
            sizes[i] = sizes[count - 1];
            output->sizes.length -= sizeof(database);
            break;
        }
    }
    rdb_writer_database(output->writer, &database);
}

static bool is_wanted(const struct rdb_output *output) {
    const atomic_bool *gives_up = output->plan->gives_up;
    return (gives_up == NULL || !atomic_load_explicit(gives_up, memory_order_relaxed)) &&
           rdb_writer_error(output->writer) == 0;
}

static void allow_pause(const struct conversion_plan *plan) {
    if (plan->pause != NULL) {
        (void)plan->pause(plan->pause_context);
    }
}

void rdb_output_count_item(struct rdb_output *output) {
    if (++output->items % ITEMS_PER_PAUSE == 0) {
        allow_pause(output->plan);
    }
}

bool rdb_output_goes_on(struct rdb_output *output) {
    const struct conversion_plan *plan = output->plan;
    allow_pause(plan);
    output->lacks_room = plan->has_room != NULL && !plan->has_room(plan->context);
    if (output->error == 0 && plan->paging_directory != NULL) {
        output->error = paging_error();
    }
    return !output->lacks_room && output->error == 0 && is_wanted(output);
}

bool rdb_output_key(struct rdb_output *output, uint32_t database) {
    const struct conversion_plan *plan = output->plan;
    if (!is_wanted(output)) {
        return false;
    }
    if (output->keys == 0 || database != output->database) {
        begin_database(output, database);
    }
    if (UNLIKELY(plan->key_delay_us > 0)) {
        usleep((useconds_t)plan->key_delay_us);
    }
    output->database = database;
    output->keys++;
    rdb_output_count_item(output);
    return true;
}

bool rdb_output_elements(struct rdb_output *output, uint32_t database,
                         struct rdb_elements *elements) {
    if (!rdb_output_key(output, database)) {
        return false;
    }
    output->error = rdb_elements_write(elements, output->writer, output->clock);
    return output->error == 0;
}
