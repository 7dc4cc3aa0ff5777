#include "base/io/stream.h"

/* Room that a burst has taken is given back. */
#define OUT_KEPT_BYTES ((size_t)512 * 1024)

/* Sets the events that the loop reports for the stream, unless its watch has failed. */
static void look_for(struct stream *stream, unsigned events) {
    if (stream->events != events && !stream->has_failed) {
        stream->events = events;
        transport_watch_change(&stream->transport, events);
    }
}

static void socket_is_ready(void *context, unsigned events) {
    struct stream *stream = context;
    stream->has_failed |= (events & LOOP_FAILED) != 0;
    stream->is_readable |= (events & LOOP_READ) != 0;
    if ((events & LOOP_WRITE) != 0) {
        stream->is_full = false;
        look_for(stream, stream->events & ~(unsigned)LOOP_WRITE);
    }
    if (stream->ready != NULL) {
        stream->ready(stream->context);
    }
}

void stream_begin(struct stream *stream, const struct stream_plan *plan) {
    *stream = (struct stream){
        .transport = transport_take(plan->transport),
        .events = plan->is_connecting ? LOOP_READ | LOOP_WRITE : LOOP_READ,
        .is_full = plan->is_connecting,
        .ready = plan->ready,
        .context = plan->context,
    };
    transport_watch(&stream->transport, plan->loop, stream->events, socket_is_ready, stream);
}

void stream_end(struct stream *stream) {
    transport_close(&stream->transport);
    buffer_free(&stream->out);
    stream->sent = 0;
}

void stream_listen(struct stream *stream, bool listens) {
    look_for(stream,
             (listens ? (unsigned)LOOP_READ : 0U) | (stream->events & (unsigned)LOOP_WRITE));
}

struct network_result stream_read(struct stream *stream, void *bytes, size_t size) {
    struct network_result result = transport_read(&stream->transport, bytes, size);
    if (result.status == NETWORK_WOULD_BLOCK || result.bytes < size) {
        stream->is_readable = false;
    }
    return result;
}

bool stream_flush(struct stream *stream) {
    while (stream->sent < stream->out.length && !stream->is_full) {
        struct network_result result =
            transport_write(&stream->transport, stream->out.bytes + stream->sent,
                            stream->out.length - stream->sent);
        if (result.status == NETWORK_MOVED) {
            stream->sent += result.bytes;
            stream->sent_bytes += result.bytes;
        } else if (result.status == NETWORK_WOULD_BLOCK) {
            stream->is_full = true;
            look_for(stream, stream->events | (unsigned)LOOP_WRITE);
        } else {
            stream->error = result.error;
            return false;
        }
    }
    if (stream->sent == stream->out.length) {
        buffer_clear(&stream->out);
        stream->sent = 0;
        if (stream->out.capacity > OUT_KEPT_BYTES) {
            buffer_free(&stream->out);
        }
    } else if (stream->sent >= OUT_KEPT_BYTES && stream->sent >= stream_waiting_bytes(stream) / 4) {
        /* A peer that always lags would otherwise make the buffer keep all that was ever sent. */
        buffer_consume(&stream->out, stream->sent);
        stream->sent = 0;
    }
    return true;
}
