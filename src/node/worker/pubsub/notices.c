#include "node/worker/pubsub/notices.h"

#include "base/buffer.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/state/worker.h"
#include "node/worker/tracking/broadcast.h"
#include "node/worker/tracking/invalidation.h"

#include <string.h>

/* A post is closed at this size. The target can then free a burst in parts as it delivers it. */
#define POST_BYTES ((size_t)32 * 1024)
/* Changed keys may fill this fraction of the limit on a burst, because each target copies them. */
#define BROADCAST_BURST_PART 2

/* In the buffer: this, then the channel, then the text. */
struct notice_header {
    enum notice kind;
    size_t channel_length;
    size_t text_length;
};

struct notices_post {
    struct mailbox_node mail;
    struct buffer bytes;
    struct block *block;       /* replaces `bytes` in a closed post; other targets may share it */
    struct notices_post *next; /* of a chain, which begins with the newest post until it is sent */
};

struct notices *notices_new(void) {
    struct notices *notices = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*notices));
    memset(notices, 0, sizeof(*notices));
    mailbox_init(&notices->arrivals);
    return notices;
}

/* Frees a chain of posts. */
static void post_free(struct notices_post *post) {
    for (struct notices_post *next; post != NULL; post = next) {
        next = post->next;
        buffer_free(&post->bytes);
        block_release(post->block);
        memory_free(post);
    }
}

void notices_free(struct notices *notices) {
    for (uint32_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        post_free(notices->posts[i]);
    }
    for (struct mailbox_node *node = mailbox_take_all(&notices->arrivals); node != NULL;) {
        struct notices_post *post = MAILBOX_ENTRY(node, struct notices_post, mail);
        node = node->next;
        post_free(post);
    }
    memory_free(notices);
}

/* Delivers the notices of a post, and frees it. */
static void arrived(struct worker *worker, struct notices_post *arrival) {
    const struct span bytes =
        arrival->block != NULL ? block_span(arrival->block) : buffer_span(&arrival->bytes);
    const char *at = bytes.bytes;
    const char *end = at + bytes.length;
    while (at != end) {
        struct notice_header header;
        memcpy(&header, at, sizeof(header));
        at += sizeof(header);
        struct span channel = span_of(at, header.channel_length);
        struct span text = span_of(at + header.channel_length, header.text_length);
        at += header.channel_length + header.text_length;
        switch (header.kind) {
        case NOTICE_MESSAGE:
        case NOTICE_LOGGED_EVENT:
            pubsub_deliver_event(worker, channel, text, header.kind == NOTICE_LOGGED_EVENT);
            break;
        case NOTICE_PUBLISH:
            pubsub_deliver(worker, PUBSUB_CHANNEL, channel, text);
            break;
        case NOTICE_SPUBLISH:
            pubsub_deliver(worker, PUBSUB_SHARD_CHANNEL, channel, text);
            break;
        case NOTICE_MONITOR_LINE:
            monitor_deliver(worker, text);
            break;
        case NOTICE_INVALIDATION:
            invalidation_deliver(worker, channel, text);
            break;
        case NOTICE_BROADCAST:
            broadcast_collect(worker, channel, text);
            break;
        case NOTICE_RELAYED:
            invalidation_take_relayed(worker, channel, text);
            break;
        }
    }
    post_free(arrival); /* First, or the buffer would briefly count toward maxmemory. */
    atomic_fetch_sub(&worker->notices->arriving_bytes, bytes.length);
    notices_settle_losses(worker);
}

void notices_settle_losses(struct worker *worker) {
    atomic_uint *lost = &worker->notices->lost;
    if (LIKELY(atomic_load_explicit(lost, memory_order_relaxed) == 0)) {
        return;
    }
    unsigned kinds = atomic_exchange(lost, 0);
    if ((kinds & (1U << NOTICE_MESSAGE | 1U << NOTICE_LOGGED_EVENT)) != 0) {
        pubsub_close_event_listeners(worker);
    }
    if ((kinds & (1U << NOTICE_PUBLISH | 1U << NOTICE_SPUBLISH)) != 0) {
        log_warning("Some subscribers missed messages because their worker thread could not keep "
                    "up. Publish smaller or fewer messages.");
    }
    if ((kinds >> NOTICE_MONITOR_LINE & 1) != 0) {
        monitor_close_all(worker);
    }
    if ((kinds & (1U << NOTICE_INVALIDATION | 1U << NOTICE_BROADCAST)) != 0) {
        invalidation_push_to_all(worker);
    }
    if ((kinds >> NOTICE_RELAYED & 1) != 0) {
        invalidation_relay_to_all(worker);
    }
}

/* Counts the bytes as on their way to that worker. False: there are too many. One notice may always
 * be on its way, whatever its size. */
static bool may_send(struct notices *target, size_t bytes) {
    size_t before = atomic_fetch_add(&target->arriving_bytes, bytes);
    if (LIKELY(before == 0 || before + bytes <= NOTICES_BYTES_MAX)) {
        return true;
    }
    atomic_fetch_sub(&target->arriving_bytes, bytes);
    return false;
}

/* Whether the notices of a running command may be delivered before it ends. The other kinds can be
 * added during a delivery, which must not be entered again. */
static bool may_exchange(const struct node *node, enum notice kind) {
    return (kind == NOTICE_MESSAGE || kind == NOTICE_MONITOR_LINE || kind == NOTICE_BROADCAST) &&
           node->store_options->maxmemory != 0 && node_is_stopped(node);
}

/* Moves the notices of a full post into a block, which equal posts for other targets share. A post
 * that is delivered at once needs no block, which would stay in the table until the tick ends. */
static void post_close(struct worker *worker, struct notices_post *post, enum notice kind) {
    worker->notices->has_closed = true;
    if (!may_exchange(worker->node, kind)) {
        post->block = shared_pushes_block(worker, buffer_span(&post->bytes));
    }
    if (post->block != NULL) {
        buffer_free(&post->bytes);
    }
}

/* Whether the burst has no memory left for a notice of this kind. Subscribers would not learn of a
 * lost PUBLISH, so only its delivery is limited. */
static bool burst_is_full(const struct worker *worker, enum notice kind) {
    const uint64_t part = kind == NOTICE_BROADCAST ? BROADCAST_BURST_PART : 1;
    return kind != NOTICE_PUBLISH && kind != NOTICE_SPUBLISH &&
           shared_pushes_bytes(worker) > overflow_burst_bytes_max(worker->node) / part;
}

void notices_add(struct worker *worker, uint64_t targets, enum notice kind, struct span channel,
                 struct span text) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    struct notice_header header = {
        .kind = kind,
        .channel_length = channel.length,
        .text_length = text.length,
    };
    struct notices *own = worker->notices;
    const bool is_full = own->has_closed && burst_is_full(worker, kind);
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        if ((targets >> i & 1) == 0 || i == worker->index) {
            continue;
        }
        struct notices *target = worker->node->workers[i]->notices;
        if (is_full || !may_send(target, sizeof(header) + channel.length + text.length)) {
            atomic_fetch_or(&target->lost, 1U << kind);
            if (kind == NOTICE_PUBLISH || kind == NOTICE_SPUBLISH) {
                atomic_fetch_add(&worker->node->counters.dropped_messages, 1);
            }
            continue;
        }
        struct notices_post *post = own->posts[i];
        if (post == NULL || post->block != NULL) {
            post = memory_alloc_zeroed(sizeof(*post));
            post->next = own->posts[i];
            own->posts[i] = post;
        }
        buffer_append(&post->bytes, &header, sizeof(header));
        buffer_append_span(&post->bytes, channel);
        buffer_append_span(&post->bytes, text);
        worker->has_leaving = true;
        if (UNLIKELY(post->bytes.length >= POST_BYTES)) {
            post_close(worker, post, kind);
        }
    }
    if (UNLIKELY(own->has_closed) && may_exchange(worker->node, kind)) {
        notices_exchange(worker->node);
    }
}

/* Reverses a chain of posts. */
static struct notices_post *reverse(struct notices_post *post) {
    struct notices_post *reversed = NULL;
    for (struct notices_post *next; post != NULL; post = next) {
        next = post->next;
        post->next = reversed;
        reversed = post;
    }
    return reversed;
}

/* A chain arrives as a whole, so that the runs of all its receivers end at the same pushes. */
void notices_send(struct worker *worker) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    worker->notices->has_closed = false;
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        struct notices_post *post = reverse(worker->notices->posts[i]);
        struct worker *target = worker->node->workers[i];
        worker->notices->posts[i] = NULL;
        if (post != NULL && mailbox_push(&target->notices->arrivals, &post->mail)) {
            loop_wake(target->loop);
        }
    }
}

void notices_receive(struct worker *worker) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    struct mailbox *arrivals = &worker->notices->arrivals;
    if (LIKELY(mailbox_is_empty(arrivals))) {
        return;
    }
    for (struct mailbox_node *node = mailbox_take_all(arrivals); node != NULL;) {
        struct notices_post *post = MAILBOX_ENTRY(node, struct notices_post, mail);
        node = node->next;
        for (struct notices_post *next; post != NULL; post = next) {
            next = post->next;
            post->next = NULL;
            arrived(worker, post);
        }
    }
    gate_follow(worker);
}

bool notices_are_pending(const struct worker *worker) {
    return atomic_load(&worker->notices->arriving_bytes) != 0 ||
           atomic_load(&worker->notices->lost) != 0;
}

void notices_exchange(const struct node *node) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        notices_send(node->workers[i]);
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        notices_receive(node->workers[i]);
    }
}
