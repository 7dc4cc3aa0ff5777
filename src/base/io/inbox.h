/* Inbox: other threads ask a thread with an event loop to call a function for them.
 *
 * A message is a function and a copy of its argument, so senders need no type of message and free
 * nothing. The messages of one sender run in the order in which it sent them. The thread sees all
 * that a sender wrote before inbox_send(). The senders bound the number of messages.
 *
 * Lifecycle: inbox_init(); inbox_send() by any thread, inbox_run() by the owner's; inbox_run() or
 * inbox_drop() once nobody sends any more. A struct that holds an inbox is aligned as a mailbox.
 */
#ifndef TARN_IO_INBOX_H
#define TARN_IO_INBOX_H

#include "base/io/loop.h"
#include "base/io/mailbox.h"

/* The argument is aligned for any type, and is freed when the function returns. */
typedef void (*inbox_function)(void *owner, void *argument);

struct inbox {
    struct mailbox mailbox;
    struct loop *loop;
    void *owner;
};

/* The loop is woken for new messages. Each function is called with the owner. */
void inbox_init(struct inbox *inbox, struct loop *loop, void *owner);
/* Copies the argument, which may be NULL if it has no bytes. Never waits. */
void inbox_send(struct inbox *inbox, inbox_function function, const void *argument,
                size_t size_bytes);
/* Runs the messages that have arrived. Messages that these send wait for the next call. */
void inbox_run(struct inbox *inbox);
/* Frees the messages that have arrived, without running them. */
void inbox_drop(struct inbox *inbox);

#endif
