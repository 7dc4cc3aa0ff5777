#include "base/io/inbox.h"

#include "tests/unit/unit.h"

struct receiver {
    struct inbox inbox;
    int digits; /* one decimal digit for each message that ran */
};

static void append_digit(void *owner, void *argument) {
    struct receiver *receiver = owner;
    receiver->digits = receiver->digits * 10 + *(const int *)argument;
}

static void send_digit(struct receiver *receiver, int digit) {
    inbox_send(&receiver->inbox, append_digit, &digit, sizeof(digit));
}

static void send_nine(void *owner, void *argument) {
    (void)argument;
    send_digit(owner, 9);
}

START_TEST(messages_wake_the_loop_and_run_in_order_with_copies_of_their_arguments) {
    struct receiver receiver = {0};
    struct loop *loop = loop_new();
    inbox_init(&receiver.inbox, loop, &receiver);
    send_digit(&receiver, 1);
    inbox_send(&receiver.inbox, send_nine, NULL, 0);
    send_digit(&receiver, 2);
    loop_run(loop, LOOP_WAIT_FOREVER);
    ck_assert_int_eq(receiver.digits, 0);
    inbox_run(&receiver.inbox);
    ck_assert_int_eq(receiver.digits, 12);
    loop_run(loop, LOOP_WAIT_FOREVER);
    inbox_run(&receiver.inbox);
    ck_assert_int_eq(receiver.digits, 129);
    loop_free(loop);
}
END_TEST

START_TEST(dropped_messages_never_run) {
    struct receiver receiver = {0};
    struct loop *loop = loop_new();
    inbox_init(&receiver.inbox, loop, &receiver);
    send_digit(&receiver, 1);
    inbox_drop(&receiver.inbox);
    send_digit(&receiver, 2);
    inbox_run(&receiver.inbox);
    ck_assert_int_eq(receiver.digits, 2);
    loop_free(loop);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        messages_wake_the_loop_and_run_in_order_with_copies_of_their_arguments,
        dropped_messages_never_run,
    };
    return unit_run(unit_suite("inbox", tests, UNIT_COUNT(tests)));
}
