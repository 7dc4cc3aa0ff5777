#include "base/io/background.h"

#include "base/assertion.h"
#include "base/io/mailbox.h"
#include "base/io/thread.h"
#include "base/memory.h"
#include "base/units.h"

#include <errno.h>
#include <semaphore.h>
#include <stdatomic.h>

struct background_job {
    struct mailbox_node node;
    background_function function;
    void *context;
};

struct background {
    struct mailbox jobs;
    atomic_size_t pending;
    atomic_bool is_stopping;
    sem_t arrived; /* one post each time that the mailbox ceased to be empty */
    struct thread thread;
};

static void wait_for(sem_t *semaphore) {
    while (sem_wait(semaphore) == -1) {
        ASSERT(errno == EINTR);
    }
}

static void run_jobs(struct background *background) {
    struct mailbox_node *node;
    while ((node = mailbox_take_all(&background->jobs)) != NULL) {
        while (node != NULL) {
            struct background_job *job = MAILBOX_ENTRY(node, struct background_job, node);
            node = node->next;
            job->function(job->context);
            atomic_fetch_sub(&background->pending, 1);
            memory_free(job);
        }
    }
}

static void background_main(void *argument) {
    struct background *background = argument;
    bool is_stopping;
    do {
        wait_for(&background->arrived);
        /* Read before the queue is: whoever stops has submitted everything before. */
        is_stopping = atomic_load(&background->is_stopping);
        run_jobs(background);
    } while (!is_stopping);
}

struct background *background_new(void) {
    struct background *background = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*background));
    mailbox_init(&background->jobs);
    atomic_init(&background->pending, 0);
    atomic_init(&background->is_stopping, false);
    int result = sem_init(&background->arrived, 0, 0);
    ASSERT(result == 0);
    int error = thread_start(&background->thread, THREAD_BACKGROUND, background_main, background);
    if (error != 0) {
        sem_destroy(&background->arrived);
        memory_free(background);
        errno = error;
        return NULL;
    }
    return background;
}

void background_free(struct background *background) {
    atomic_store(&background->is_stopping, true);
    sem_post(&background->arrived);
    thread_join(&background->thread);
    ASSERT(mailbox_is_empty(&background->jobs));
    sem_destroy(&background->arrived);
    memory_free(background);
}

void background_submit(struct background *background, background_function function, void *context) {
    struct background_job *job = memory_alloc(sizeof(*job));
    job->function = function;
    job->context = context;
    atomic_fetch_add(&background->pending, 1);
    if (mailbox_push(&background->jobs, &job->node)) {
        sem_post(&background->arrived);
    }
}

size_t background_pending(const struct background *background) {
    return atomic_load(&background->pending);
}
