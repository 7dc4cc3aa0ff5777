#include "tests/unit/core/forwarding/ends.h"
#include "tests/unit/unit.h"

#define LARGE_BYTES (3 * MUX_QUEUE_BYTES + 17)

/* Makes a block whose bytes differ from their neighbours. */
static struct block *large_block(void) {
    struct block *block = block_try_new(LARGE_BYTES);
    for (; block->length < LARGE_BYTES; block->length++) {
        block->bytes[block->length] = (char)(block->length % 251);
    }
    return block;
}

START_TEST(requests_arrive_whole_and_in_order_and_blocks_are_not_copied) {
    struct end front;
    struct end owner;
    struct reply requests;
    struct buffer wanted = BUFFER_EMPTY;
    struct block *block = large_block();
    ends_init(&front, &owner);
    reply_init(&requests, 2);
    struct noting_tunnel *tunnel = end_open(&front);
    for (size_t i = 0; i < 4; i++) {
        reply_array(&requests, 2);
        if (i % 2 == 0) {
            reply_bulk_block(&requests, block, i, LARGE_BYTES - i);
            reply_bulk_block(&requests, block, 0, BLOCK_BYTES_MIN);
        } else {
            reply_bulk(&requests, span_of(block->bytes, i == 1 ? 1 : LARGE_BYTES));
        }
        reply_flatten(&requests, &wanted);
        outbox_send(&tunnel->outbox, &tunnel->tunnel, &requests);
        reply_clear(&requests);
        ck_assert(block_is_shared(block));
    }
    while (front.out.length > 0) {
        end_carry(&front, &owner, MUX_QUEUE_BYTES);
    }
    ck_assert(span_equal(buffer_span(&owner.tunnels[0].taken), buffer_span(&wanted)));
    ck_assert_ptr_null(tunnel->outbox.requests);
    ck_assert(!block_is_shared(block));
    block_release(block);
    buffer_free(&wanted);
    reply_free(&requests);
    ends_free(&front, &owner);
}
END_TEST

START_TEST(only_what_does_not_fit_is_kept_and_freeing_drops_it) {
    struct end front;
    struct end owner;
    struct reply requests;
    struct block *block = large_block();
    ends_init(&front, &owner);
    reply_init(&requests, 2);
    struct noting_tunnel *tunnel = end_open(&front);
    reply_bulk_string(&requests, "small");
    outbox_send(&tunnel->outbox, &tunnel->tunnel, &requests);
    ck_assert_ptr_null(tunnel->outbox.requests);
    reply_bulk_block(&requests, block, 0, LARGE_BYTES);
    outbox_send(&tunnel->outbox, &tunnel->tunnel, &requests);
    reply_free(&requests);
    ck_assert(block_is_shared(block));
    outbox_free(&tunnel->outbox);
    ck_assert(!block_is_shared(block));
    end_carry(&front, &owner, MUX_QUEUE_BYTES);
    ck_assert_uint_eq(front.out.length, 0);
    block_release(block);
    ends_free(&front, &owner);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        requests_arrive_whole_and_in_order_and_blocks_are_not_copied,
        only_what_does_not_fit_is_kept_and_freeing_drops_it,
    };
    return unit_run(unit_suite("outbox", tests, UNIT_COUNT(tests)));
}
