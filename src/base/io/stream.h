/* Stream: a transport in an event loop, with the bytes that it is still to send. Links to other
 * nodes are built on it: those of the bus, to replicas and to the primary.
 *
 *     stream_begin(&stream, &plan)              the plan's transport is the stream's from here on
 *     stream_read() / stream_flush()            after loop_run(), once ready() was called
 *     stream_end(&stream)
 *
 * The owner appends its output to stream.out, and limits how long that becomes. Thread: the loop's.
 * A stream may not be moved in memory between begin and end. A zeroed stream is one that has ended.
 */
#ifndef TARN_IO_STREAM_H
#define TARN_IO_STREAM_H

#include "base/buffer.h"
#include "base/io/transport.h"

struct stream {
    struct transport transport;
    unsigned events;  /* that the loop looks for */
    bool is_readable; /* a read may bring something */
    bool is_full;     /* the last write did not take all, or the connection is not there yet */
    bool has_failed;  /* the system cannot watch the socket: the owner has to end the stream */
    int error;        /* errno of the write that failed */
    struct buffer out;
    size_t sent;         /* of out */
    uint64_t sent_bytes; /* in all */
    void (*ready)(void *context);
    void *context;
};

struct stream_plan {
    struct loop *loop;
    struct transport *transport; /* is taken */
    bool is_connecting; /* network_connect_start() has begun it, and it has not ended yet */
    /* Called by loop_run() when something can be read or sent. It should only note that, and leave
     * the work to the owner's next step. NULL: the owner looks at the stream after each loop_run().
     */
    void (*ready)(void *context);
    void *context;
};

void stream_begin(struct stream *stream, const struct stream_plan *plan);
void stream_end(struct stream *stream);

/* Switches the watch for input on or off; it is on at first. The stream watches for room to send by
 * itself, whenever output waits. */
void stream_listen(struct stream *stream, bool listens);

/* Reads once, into bytes[size]. There may be more as long as is_readable is set. */
struct network_result stream_read(struct stream *stream, void *bytes, size_t size);
/* Sends as much of the output as the socket takes now. False: the connection is gone. */
bool stream_flush(struct stream *stream);

static inline bool stream_is_open(const struct stream *stream) {
    return transport_is_open(&stream->transport);
}

static inline size_t stream_waiting_bytes(const struct stream *stream) {
    return stream->out.length - stream->sent;
}

#endif
