#include "node/moves/migrate/migrate_target.h"

#include "base/io/mutex_ranks.h"
#include "base/io/tls/tls_transport.h"
#include "base/logger.h"
#include "base/memory.h"

#include <errno.h>
#include <string.h>

/* What has come and was not read: a target that sends more is none. */
#define INPUT_BYTES_MAX ((size_t)16 * 1024 * 1024)

bool migrate_target_line(struct migrate_target *target, bool waits, struct span *line) {
    struct exchange *exchange = &target->exchange;
    for (;;) {
        const struct span input = exchange_input(exchange);
        const char *end = input.length == 0 ? NULL : memchr(input.bytes, '\n', input.length);
        if (end != NULL) {
            size_t length = (size_t)(end - input.bytes);
            exchange->taken += length + 1;
            length -= length > 0 && end[-1] == '\r';
            *line = span_of(input.bytes, length);
            return true;
        }
        if (input.length > MIGRATE_LINE_BYTES_MAX || !waits || !exchange_receive(exchange)) {
            return false;
        }
    }
}

bool migrate_target_bulk(struct migrate_target *target, size_t length, struct span *text) {
    struct exchange *exchange = &target->exchange;
    const size_t end_bytes = sizeof("\r\n") - 1;
    if (length > INPUT_BYTES_MAX) {
        return false;
    }
    while (exchange_input(exchange).length < length + end_bytes) {
        if (!exchange_receive(exchange)) {
            return false;
        }
    }
    *text = span_of(exchange_input(exchange).bytes, length);
    exchange->taken += length + end_bytes;
    return true;
}

/* ---- connections ---- */

static char *name_of(const char *host, const char *port) {
    struct buffer name = BUFFER_EMPTY;
    buffer_format(&name, "%s:%s", host, port);
    buffer_append_byte(&name, '\0');
    return name.bytes;
}

/* As the C library reads a number, like redis-server: the digits that there are. */
static uint16_t port_of(const char *text) {
    uint32_t port = 0;
    for (; *text >= '0' && *text <= '9' && port <= UINT16_MAX; text++) {
        port = port * 10 + (uint32_t)(*text - '0');
    }
    return port <= UINT16_MAX ? (uint16_t)port : 0;
}

void migrate_target_close(struct migrate_target *target) {
    const char *tls_failure = tls_transport_failure(&target->exchange.transport);
    if (tls_failure != NULL) {
        log_warning("MIGRATE to %s has failed: %s", target->name, tls_failure);
    }
    exchange_close(&target->exchange);
    atomic_fetch_sub(&target->targets->count, 1);
    memory_free(target->name);
    memory_free(target);
}

/* That is kept, or NULL. */
static struct migrate_target *take_kept(struct migrate_targets *targets, const char *name) {
    struct migrate_target *found = NULL;
    mutex_lock(&targets->mutex);
    LIST_FOR_EACH(link, &targets->idle) {
        struct migrate_target *target = LIST_ENTRY(link, struct migrate_target, link);
        if (strcmp(target->name, name) == 0) {
            found = target;
            list_remove(&target->link);
            targets->idle_count--;
            break;
        }
    }
    mutex_unlock(&targets->mutex);
    return found;
}

/* Nothing has come that nobody asked for, the end of the connection among it: it would be taken for
 * the answer to what is asked next. */
static bool is_quiet(struct migrate_target *target) {
    char byte;
    return exchange_input(&target->exchange).length == 0 &&
           transport_read(&target->exchange.transport, &byte, sizeof(byte)).status ==
               NETWORK_WOULD_BLOCK;
}

static struct migrate_target *target_new(struct migrate_targets *targets, char *name) {
    struct migrate_target *target = memory_alloc(sizeof(*target));
    *target = (struct migrate_target){
        .targets = targets,
        .name = name,
        .exchange = {.is_stopping = targets->is_stopping, .input_bytes_max = INPUT_BYTES_MAX},
        .database = -1,
    };
    list_init(&target->link);
    atomic_fetch_add(&targets->count, 1);
    return target;
}

enum migrate_connect migrate_target_take(struct migrate_targets *targets, struct tls *tls,
                                         const char *host, const char *port, int64_t timeout_ms,
                                         struct migrate_target **target) {
    char *name = name_of(host, port);
    while ((*target = take_kept(targets, name)) != NULL) {
        if (transport_is_tls(&(*target)->exchange.transport) == (tls != NULL) &&
            is_quiet(*target)) {
            memory_free(name);
            (*target)->exchange.timeout_ms = timeout_ms;
            (*target)->exchange.has_timed_out = false;
            return MIGRATE_CONNECTED;
        }
        migrate_target_close(*target);
    }
    struct migrate_target *made = target_new(targets, name);
    made->exchange.timeout_ms = timeout_ms;
    const struct network_connect_options options = {.host = host, .port = port_of(port)};
    if (!exchange_connect(&made->exchange, &options)) {
        /* An address that cannot be reached at all, or a wait that was too long. */
        bool is_unreachable =
            made->exchange.has_timed_out ||
            (!transport_is_open(&made->exchange.transport) && made->exchange.error != ECONNREFUSED);
        migrate_target_close(made);
        return is_unreachable ? MIGRATE_UNREACHABLE : MIGRATE_REFUSED;
    }
    network_set_no_delay(made->exchange.transport.fd);
    if (tls != NULL) {
        tls_dial(tls, &made->exchange.transport, host); /* The first write shakes hands. */
    }
    *target = made;
    return MIGRATE_CONNECTED;
}

/* Takes the oldest out, if it was idle too long or there are too many. */
static struct migrate_target *take_old(struct migrate_targets *targets, int64_t now_ms) {
    if (list_is_empty(&targets->idle)) {
        return NULL;
    }
    struct migrate_target *oldest = LIST_ENTRY(targets->idle.next, struct migrate_target, link);
    if (targets->idle_count <= MIGRATE_TARGETS_MAX &&
        oldest->used_ms + MIGRATE_TARGET_IDLE_MS > now_ms) {
        return NULL;
    }
    list_remove(&oldest->link);
    targets->idle_count--;
    return oldest;
}

bool migrate_targets_sweep(struct migrate_targets *targets, int64_t now_ms) {
    for (;;) {
        mutex_lock(&targets->mutex);
        struct migrate_target *old = take_old(targets, now_ms);
        bool has_more = !list_is_empty(&targets->idle);
        mutex_unlock(&targets->mutex);
        if (old == NULL) {
            return has_more;
        }
        migrate_target_close(old);
    }
}

void migrate_target_give(struct migrate_target *target, int64_t now_ms) {
    struct migrate_targets *targets = target->targets;
    if (exchange_input(&target->exchange).length > 0) {
        migrate_target_close(target);
        return;
    }
    target->used_ms = now_ms;
    mutex_lock(&targets->mutex);
    list_push_back(&targets->idle, &target->link);
    targets->idle_count++;
    mutex_unlock(&targets->mutex);
    migrate_targets_sweep(targets, now_ms);
}

void migrate_targets_init(struct migrate_targets *targets, const atomic_bool *is_stopping) {
    mutex_init(&targets->mutex, MUTEX_MIGRATE_TARGETS);
    list_init(&targets->idle);
    targets->idle_count = 0;
    targets->is_stopping = is_stopping;
    atomic_init(&targets->count, 0);
}

void migrate_targets_free(struct migrate_targets *targets) {
    for (struct list *link; (link = list_pop_front(&targets->idle)) != NULL;) {
        migrate_target_close(LIST_ENTRY(link, struct migrate_target, link));
    }
    mutex_destroy(&targets->mutex);
}
