#include "core/forwarding/outbox.h"

#include "base/memory.h"

void outbox_free(struct outbox *outbox) {
    if (outbox->requests != NULL) {
        reply_free(outbox->requests);
        memory_free(outbox->requests);
    }
    *outbox = (struct outbox){.requests = NULL};
}

void outbox_go_on(struct outbox *outbox, struct tunnel *tunnel) {
    while (outbox->requests != NULL) {
        const struct reply *requests = outbox->requests;
        struct reply_mark *sent = &outbox->sent;
        const struct reply_block *next = sent->blocks_count < requests->blocks_count
                                             ? &requests->blocks[sent->blocks_count]
                                             : NULL;
        const size_t text_end = next == NULL ? requests->buffer.length : next->at;
        if (sent->at < text_end) {
            sent->at +=
                mux_write(tunnel, span_of(requests->buffer.bytes + sent->at, text_end - sent->at));
            if (sent->at < text_end) {
                return;
            }
        } else if (next != NULL) {
            outbox->sent_of_block +=
                mux_write(tunnel, span_of(next->block->bytes + next->offset + outbox->sent_of_block,
                                          next->length - outbox->sent_of_block));
            if (outbox->sent_of_block < next->length) {
                return;
            }
            outbox->sent_of_block = 0;
            sent->blocks_count++;
        } else {
            outbox_free(outbox);
        }
    }
}

void outbox_send(struct outbox *outbox, struct tunnel *tunnel, const struct reply *requests) {
    if (UNLIKELY(outbox->requests != NULL)) {
        reply_append(outbox->requests, requests);
        return;
    }
    struct reply_mark sent = {.at = 0};
    if (LIKELY(requests->blocks_count == 0)) {
        sent.at = mux_write(tunnel, buffer_span(&requests->buffer));
        if (LIKELY(sent.at == requests->buffer.length)) {
            return;
        }
    }
    outbox->requests = memory_alloc(sizeof(*outbox->requests));
    reply_init(outbox->requests, requests->protocol);
    reply_append_part(outbox->requests, requests, sent, reply_mark_here(requests));
    if (requests->blocks_count != 0) {
        outbox_go_on(outbox, tunnel);
    }
}
