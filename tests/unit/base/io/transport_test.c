#include "base/io/transport.h"

#include "base/io/stream.h"
#include "tests/unit/unit.h"

#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

static void pair_open(struct transport pair[2]) {
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    transport_open(&pair[0], fds[0]);
    transport_open(&pair[1], fds[1]);
}

static void pair_close(struct transport pair[2]) {
    transport_close(&pair[0]);
    transport_close(&pair[1]);
}

static void note_events(void *context, unsigned events) {
    *(unsigned *)context |= events;
}

START_TEST(transport_moves_bytes_and_parts_in_order) {
    struct transport pair[2];
    char bytes[16];
    char one[] = "b";
    char two[] = "cd";
    const struct iovec parts[] = {{.iov_base = one, .iov_len = 1}, {.iov_base = two, .iov_len = 2}};
    pair_open(pair);
    ck_assert_uint_eq(transport_write(&pair[0], "a", 1).bytes, 1);
    ck_assert_uint_eq(transport_write_parts(&pair[0], parts, 2).bytes, 3);
    ck_assert(transport_wait(&pair[1], LOOP_READ, 1000));
    ck_assert_uint_eq(transport_read(&pair[1], bytes, sizeof(bytes)).bytes, 4);
    ck_assert_mem_eq(bytes, "abcd", 4);
    ck_assert_int_eq(transport_read(&pair[1], bytes, sizeof(bytes)).status, NETWORK_WOULD_BLOCK);
    ck_assert(!transport_wait(&pair[1], LOOP_READ, 0));
    pair_close(pair);
}
END_TEST

START_TEST(transport_that_is_taken_leaves_its_loop_and_works_in_another) {
    struct transport pair[2];
    struct loop *loops[] = {loop_new(), loop_new()};
    unsigned events[2] = {0};
    pair_open(pair);
    transport_watch(&pair[1], loops[0], LOOP_READ, note_events, &events[0]);
    struct transport taken = transport_take(&pair[1]);
    ck_assert(!transport_is_open(&pair[1]));
    transport_watch(&taken, loops[1], LOOP_READ, note_events, &events[1]);
    ck_assert_uint_eq(transport_write(&pair[0], "a", 1).bytes, 1);
    loop_run(loops[0], 0);
    loop_run(loops[1], 1000);
    ck_assert_uint_eq(events[0], 0);
    ck_assert_uint_eq(events[1], LOOP_READ);
    transport_close(&taken);
    pair_close(pair);
    loop_free(loops[0]);
    loop_free(loops[1]);
}
END_TEST

START_TEST(transport_tells_that_its_peer_has_left_before_all_is_read) {
    struct transport pair[2];
    pair_open(pair);
    ck_assert_uint_eq(transport_write(&pair[0], "a", 1).bytes, 1);
    ck_assert(!transport_peer_has_left(&pair[1]));
    transport_close(&pair[0]);
    ck_assert(transport_peer_has_left(&pair[1]));
    pair_close(pair);
}
END_TEST

/* ---- another way to move bytes ---- */

/* A table that behaves as a TLS library does: it reads ahead, and has to send a greeting before it
 * can read. */
static struct ahead {
    char bytes[64];
    size_t count;
    size_t taken;
    bool has_greeted;
    unsigned events; /* that the owner looks for */
    loop_watch_function function;
    void *context;
    struct loop_timer timer; /* tells of bytes that the socket has no longer */
} ahead;

static void ahead_look(struct transport *transport);

static void ahead_tell(void *context) {
    ahead.function(ahead.context, LOOP_READ);
    ahead_look(context);
}

static void ahead_look(struct transport *transport) {
    unsigned events = ahead.has_greeted ? ahead.events : LOOP_WRITE;
    loop_watch_change(transport->loop, &transport->watch, ahead.events == 0 ? 0 : events);
    loop_timer_stop(transport->loop, &ahead.timer);
    if ((ahead.events & LOOP_READ) != 0 && ahead.taken < ahead.count) {
        loop_timer_start(transport->loop, &ahead.timer, 0, 0, ahead_tell, transport);
    }
}

static void ahead_ready(void *context, unsigned events) {
    struct transport *transport = context;
    if (ahead.has_greeted) {
        ahead.function(ahead.context, events);
    } else {
        ahead.has_greeted = network_write(transport->fd, "h", 1).status == NETWORK_MOVED;
        ahead_look(transport);
    }
}

static void ahead_watch(struct transport *transport, unsigned events, loop_watch_function function,
                        void *context) {
    ahead.events = events;
    ahead.function = function;
    ahead.context = context;
    loop_watch_start(transport->loop, &transport->watch, transport->fd, 0, ahead_ready, transport);
    ahead_look(transport);
}

static void ahead_watch_change(struct transport *transport, unsigned events) {
    ahead.events = events;
    ahead_look(transport);
}

static void ahead_unwatch(struct transport *transport) {
    loop_timer_stop(transport->loop, &ahead.timer);
    loop_watch_forget(transport->loop, &transport->watch);
}

static void ahead_close(struct transport *transport) {
    ahead_unwatch(transport);
    network_close(transport->fd);
}

static struct network_result ahead_read(struct transport *transport, void *bytes, size_t length) {
    if (ahead.taken == ahead.count) {
        struct network_result result =
            network_read(transport->fd, ahead.bytes, sizeof(ahead.bytes));
        ahead.count = result.bytes;
        ahead.taken = 0;
        if (result.status != NETWORK_MOVED) {
            return result;
        }
    }
    size_t left = ahead.count - ahead.taken;
    size_t moved = length < left ? length : left;
    memcpy(bytes, ahead.bytes + ahead.taken, moved);
    ahead.taken += moved;
    ahead_look(transport);
    return (struct network_result){.status = NETWORK_MOVED, .bytes = moved};
}

static const struct transport_functions reading_ahead = {
    .read = ahead_read,
    .watch = ahead_watch,
    .watch_change = ahead_watch_change,
    .unwatch = ahead_unwatch,
    .close = ahead_close,
};

/* Runs the loop until the stream has been told of input. */
static void await_input(struct loop *loop, struct stream *stream) {
    for (int i = 0; i < 10 && !stream->is_readable; i++) {
        loop_run(loop, 1000);
    }
    ck_assert(stream->is_readable);
}

START_TEST(transport_with_functions_of_its_own_can_read_ahead_and_shake_hands) {
    struct loop *loops[] = {loop_new(), loop_new()};
    struct stream streams[2];
    char bytes[8];
    int fds[2];
    ahead = (struct ahead){.count = 0};
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    ck_assert_int_eq(write(fds[1], "0123456789", 10), 10);
    struct transport transport = {.functions = &reading_ahead, .fd = fds[0]};
    stream_begin(&streams[0], &(struct stream_plan){.loop = loops[0], .transport = &transport});
    await_input(loops[0], &streams[0]); /* Who only wants to read has sent the greeting. */
    ck_assert_int_eq(read(fds[1], bytes, sizeof(bytes)), 1);
    ck_assert_uint_eq(stream_read(&streams[0], bytes, 4).bytes, 4);
    streams[0].is_readable = false;
    await_input(loops[0], &streams[0]); /* Though the socket is empty. */

    /* What was read ahead goes along to another thread's loop. */
    stream_begin(&streams[1],
                 &(struct stream_plan){.loop = loops[1], .transport = &streams[0].transport});
    stream_end(&streams[0]);
    await_input(loops[1], &streams[1]);
    ck_assert_uint_eq(stream_read(&streams[1], bytes, sizeof(bytes)).bytes, 6);
    ck_assert_mem_eq(bytes, "456789", 6);
    loop_run(loops[1], 0);
    ck_assert(!streams[1].is_readable);
    stream_end(&streams[1]);
    close(fds[1]);
    loop_free(loops[0]);
    loop_free(loops[1]);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        transport_with_functions_of_its_own_can_read_ahead_and_shake_hands,
        transport_moves_bytes_and_parts_in_order,
        transport_that_is_taken_leaves_its_loop_and_works_in_another,
        transport_tells_that_its_peer_has_left_before_all_is_read,
    };
    return unit_run(unit_suite("transport", tests, UNIT_COUNT(tests)));
}
