#include "node/server/page/page_edits.h"

#include "base/io/clock.h"
#include "base/io/offload.h"
#include "base/memory.h"
#include "node/config/config_edits.h"
#include "node/config/parts.h"
#include "node/server/overrides/user_overrides.h"
#include "node/server/page/json.h"
#include "node/worker/state/stop.h"

/* The main thread waits this long for the files' metadata, because it must also handle signals. */
#define STAMPS_WAIT_MS 100
/* After the workers have waited for the disk in vain, they are not stopped again for this long. */
#define RETRY_US ((int64_t)10 * 60 * 1000 * 1000)

struct row {
    const char *kind; /* a literal, as is the state */
    const char *state;
    char *name;
};

struct edit_list {
    struct buffer rows;
};

struct page_edits {
    atomic_bool is_requested;
    atomic_bool is_valid;
    _Atomic(struct edit_list *) offered; /* passes to the thread that exchanges it */
    struct edit_list *shown;             /* the listener's; NULL until the first list arrives */
    /* The main thread's. */
    bool has_files;
    int64_t retry_us; /* no renewal begins earlier */
    struct offload *thread;
    /* That thread's, while it runs compare_stamps(). */
    struct file_stamps stamps;
    bool are_stamps_current;
};

/* The arguments and the result of one visit to the workers. */
struct renewal {
    struct page_edits *edits;
    struct server *server;
    struct edit_list *list;
    bool is_listed; /* false: the disk did not respond */
};

/* Returns the rows of a list, which may be NULL. */
static struct row *rows_of(const struct edit_list *list, size_t *count) {
    *count = list == NULL ? 0 : list->rows.length / sizeof(struct row);
    return list == NULL ? NULL : (void *)list->rows.bytes;
}

/* Frees a list, which may be NULL. */
static void list_free(struct edit_list *list) {
    size_t count = 0;
    struct row *rows = rows_of(list, &count);
    for (size_t i = 0; i < count; i++) {
        memory_free(rows[i].name);
    }
    if (list != NULL) {
        buffer_free(&list->rows);
        memory_free(list);
    }
}

struct page_edits *page_edits_new(void) {
    struct page_edits *edits = memory_alloc_zeroed(sizeof(*edits));
    edits->thread = offload_new(THREAD_BACKGROUND);
    return edits;
}

void page_edits_free(struct page_edits *edits) {
    offload_free(edits->thread);
    list_free(atomic_load(&edits->offered));
    list_free(edits->shown);
    file_stamps_free(&edits->stamps);
    memory_free(edits);
}

void page_edits_invalidate(struct page_edits *edits) {
    atomic_store(&edits->is_valid, false);
}

void page_edits_request(struct page_edits *edits) {
    atomic_store(&edits->is_requested, true);
}

/* Adds an edit to the list, unless the list is full. */
static void edit_found(void *context, const struct pending_edit *edit) {
    struct edit_list *list = context;
    if (list->rows.length / sizeof(struct row) < PAGE_EDITS_MAX ||
        strcmp(edit->kind, "file") == 0) {
        const struct row row = {
            .kind = edit->kind, .state = edit->state, .name = memory_copy_string(edit->name)};
        buffer_append(&list->rows, &row, sizeof(row));
    }
}

/* Lists the edits while the workers are stopped. The config reader's thread reads the files. */
static void renewal_run(void *context) {
    struct renewal *renewal = context;
    struct page_edits *edits = renewal->edits;
    renewal->is_listed = user_overrides_list_edits(renewal->server, edit_found, renewal->list);
    edits->has_files = config_edits_copy_stamps(renewal->server->config, &edits->stamps);
}

/* Compares the files' metadata with the stamps, on the helper thread. */
static void compare_stamps(void *argument) {
    struct page_edits *edits = argument;
    edits->are_stamps_current = file_stamps_are_current(&edits->stamps);
}

void page_edits_watch(struct page_edits *edits, struct server *server) {
    if (!atomic_exchange(&edits->is_requested, false) || clock_monotonic_us() < edits->retry_us ||
        !offload_wait(edits->thread, 0)) {
        return;
    }
    if (edits->has_files) {
        offload_start(edits->thread, compare_stamps, edits);
        if (!offload_wait(edits->thread, STAMPS_WAIT_MS)) {
            return;
        }
    }
    const bool was_valid = atomic_exchange(&edits->is_valid, true);
    if (was_valid && (!edits->has_files || edits->are_stamps_current)) {
        return;
    }
    struct renewal renewal = {
        .edits = edits, .server = server, .list = memory_alloc_zeroed(sizeof(struct edit_list))};
    stop_visit(&server->node, renewal_run, &renewal);
    if (renewal.is_listed) {
        list_free(atomic_exchange(&edits->offered, renewal.list));
    } else {
        list_free(renewal.list);
        page_edits_invalidate(edits);
        edits->retry_us = clock_monotonic_us() + RETRY_US;
    }
}

void page_edits_write(struct page_edits *edits, bool shows_names, struct buffer *out) {
    struct edit_list *offered = atomic_exchange(&edits->offered, NULL);
    if (offered != NULL) {
        list_free(edits->shown);
        edits->shown = offered;
    }
    size_t count = 0;
    const struct row *rows = rows_of(edits->shown, &count);
    json_open(out, "edits", '[');
    for (size_t i = 0; i < count; i++) {
        json_open(out, NULL, '{');
        json_text(out, "kind", rows[i].kind);
        json_text(out, "state", rows[i].state);
        if (shows_names) {
            json_text(out, "name", rows[i].name);
        }
        json_close(out, '}');
    }
    json_close(out, ']');
}
