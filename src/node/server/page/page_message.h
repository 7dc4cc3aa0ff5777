/* Page message: the body of a BUS_PAGE frame. The node that serves the page asks each other node
 * for its report.
 *
 *   OFFSET  SIZE  MEANING
 *   0       1     enum page_message_kind
 *   1       8     ticket: the asker's number for this request; 0 with letters
 *   9       ...   question: samples 2, SHA-256 of the password 32, user (length 4 before it)
 *                 answer: the report (length 4 before it), one line of page_report.h
 *                 letters: dealt 8, grown 8, ids (length 4 before them): struct letter_table
 *
 * Numbers are little endian. A later version may add bytes at the end, and other kinds.
 */
#ifndef TARN_SERVER_PAGE_MESSAGE_H
#define TARN_SERVER_PAGE_MESSAGE_H

#include "base/buffer.h"
#include "base/hash/sha256.h"
#include "node/server/page/page_letters.h"

/* Permanent. */
enum page_message_kind {
    PAGE_QUESTION = 1,
    PAGE_ANSWER = 2,
    PAGE_LETTERS = 3,
    PAGE_MEMORY_QUESTION = 4, /* has the fields of a question */
};

/* A request for a report, with the login that each node checks against its own users. */
struct page_question {
    struct span user;
    unsigned char password_hash[SHA256_BYTES];
    uint16_t samples; /* so many of the newest are wanted */
};

struct page_message {
    enum page_message_kind kind;
    uint64_t ticket;
    struct page_question question;
    struct span report;
    struct letter_table letters;
};

void page_message_write(const struct page_message *message, struct buffer *out);
/* The message points into the bytes. False: they are no message of this version. */
bool page_message_read(struct span bytes, struct page_message *message);

#endif
