#include "base/io/exchange.h"

#include "base/io/clock.h"
#include "base/io/tls/tls_transport.h"

#include <errno.h>
#include <stdckdint.h>

#define READ_BYTES ((size_t)64 * 1024)
/* A waiting thread looks at *is_stopping after each of these periods. */
#define LOOK_MS 100

static bool is_to_stop(const struct exchange *exchange) {
    return exchange->is_stopping != NULL && atomic_load(exchange->is_stopping);
}

/* Waits until the transport can read or write. False: timeout_ms is over, or *is_stopping is
 * set. */
static bool wait_for(struct exchange *exchange, unsigned events) {
    int64_t until_ms;
    if (ckd_add(&until_ms, clock_monotonic_us() / 1000, exchange->timeout_ms)) {
        until_ms = INT64_MAX;
    }
    while (!is_to_stop(exchange)) {
        int64_t left_ms = until_ms - clock_monotonic_us() / 1000;
        int wait_ms = left_ms > LOOK_MS ? LOOK_MS : left_ms > 0 ? (int)left_ms : 0;
        if (transport_wait(&exchange->transport, events, wait_ms)) {
            return true;
        }
        if (left_ms <= 0) {
            break;
        }
    }
    exchange->has_timed_out = true;
    return false;
}

/* Reads once. False: the connection is gone. */
static bool take_in(struct exchange *exchange, bool *has_come) {
    buffer_consume(&exchange->input, exchange->taken);
    exchange->taken = 0;
    if (exchange->input.length > exchange->input_bytes_max) {
        return false;
    }
    char *place = buffer_reserve(&exchange->input, READ_BYTES);
    struct network_result result = transport_read(&exchange->transport, place, READ_BYTES);
    buffer_commit(&exchange->input, result.bytes);
    exchange->error = result.error;
    *has_come = result.status == NETWORK_MOVED;
    return *has_come || result.status == NETWORK_WOULD_BLOCK;
}

bool exchange_receive(struct exchange *exchange) {
    bool has_come = false;
    while (take_in(exchange, &has_come)) {
        if (has_come) {
            return true;
        }
        if (!wait_for(exchange, LOOP_READ)) {
            return false;
        }
    }
    return false;
}

bool exchange_send(struct exchange *exchange, struct span bytes) {
    bool has_come = false;
    while (bytes.length > 0) {
        struct network_result result =
            transport_write(&exchange->transport, bytes.bytes, bytes.length);
        if (result.status == NETWORK_MOVED) {
            bytes = span_of(bytes.bytes + result.bytes, bytes.length - result.bytes);
        } else if (result.status != NETWORK_WOULD_BLOCK) {
            exchange->error = result.error;
            return false;
        } else if (!wait_for(exchange, LOOP_READ | LOOP_WRITE) || !take_in(exchange, &has_come)) {
            return false;
        }
    }
    return true;
}

/* Takes a socket that is connecting, or -1 with errno, and waits for the connection. */
static bool finish_connect(struct exchange *exchange, int fd) {
    if (fd < 0) {
        exchange->error = errno;
        return false;
    }
    transport_open(&exchange->transport, fd);
    exchange->error = network_connect_result(fd);
    if (exchange->error == EINPROGRESS) {
        exchange->error = wait_for(exchange, LOOP_WRITE) ? network_connect_result(fd) : ETIMEDOUT;
    }
    return exchange->error == 0;
}

bool exchange_connect(struct exchange *exchange, const struct network_connect_options *options) {
    return finish_connect(exchange, network_connect_start(options));
}

bool exchange_connect_unix(struct exchange *exchange, const char *path) {
    return finish_connect(exchange, network_connect_unix_start(path));
}

bool exchange_shake_hands(struct exchange *exchange) {
    enum network_status status;
    while ((status = tls_transport_shake_hands(&exchange->transport)) == NETWORK_WOULD_BLOCK) {
        if (!wait_for(exchange, LOOP_WRITE)) {
            exchange->error = ETIMEDOUT;
            return false;
        }
    }
    exchange->error = status == NETWORK_MOVED ? 0 : ECONNRESET;
    return status == NETWORK_MOVED;
}

void exchange_close(struct exchange *exchange) {
    transport_close(&exchange->transport);
    buffer_free(&exchange->input);
    exchange->taken = 0;
}
