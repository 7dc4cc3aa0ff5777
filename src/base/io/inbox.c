#include "base/io/inbox.h"

#include "base/memory.h"

#include <string.h>

struct message {
    struct mailbox_node node;
    inbox_function function;
    max_align_t argument[];
};

void inbox_init(struct inbox *inbox, struct loop *loop, void *owner) {
    mailbox_init(&inbox->mailbox);
    inbox->loop = loop;
    inbox->owner = owner;
}

void inbox_send(struct inbox *inbox, inbox_function function, const void *argument,
                size_t size_bytes) {
    struct message *message = memory_alloc(sizeof(*message) + size_bytes);
    message->function = function;
    if (size_bytes > 0) {
        memcpy(message->argument, argument, size_bytes);
    }
    if (mailbox_push(&inbox->mailbox, &message->node)) {
        loop_wake(inbox->loop);
    }
}

/* Frees all messages, oldest first. If `runs` is set, each one runs before it is freed. */
static void take_all(struct inbox *inbox, bool runs) {
    for (struct mailbox_node *node = mailbox_take_all(&inbox->mailbox); node != NULL;) {
        struct message *message = MAILBOX_ENTRY(node, struct message, node);
        node = node->next;
        if (runs) {
            message->function(inbox->owner, message->argument);
        }
        memory_free(message);
    }
}

void inbox_run(struct inbox *inbox) {
    take_all(inbox, true);
}

void inbox_drop(struct inbox *inbox) {
    take_all(inbox, false);
}
