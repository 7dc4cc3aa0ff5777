#include "node/server/page/page_message.h"

#include "core/cluster/raft/fields.h"

void page_message_write(const struct page_message *message, struct buffer *out) {
    fields_put_u8(out, message->kind);
    fields_put_u64(out, message->ticket);
    if (message->kind == PAGE_QUESTION || message->kind == PAGE_MEMORY_QUESTION) {
        fields_put_u16(out, message->question.samples);
        buffer_append(out, message->question.password_hash, SHA256_BYTES);
        fields_put_span(out, message->question.user);
    } else if (message->kind == PAGE_LETTERS) {
        fields_put_u64(out, message->letters.dealt_ms);
        fields_put_u64(out, message->letters.grown_ms);
        fields_put_span(out, message->letters.shards);
    } else {
        fields_put_span(out, message->report);
    }
}

static bool read_question(struct fields *fields, struct page_question *question) {
    question->samples = fields_take_u16(fields);
    const char *hash = fields_take(fields, SHA256_BYTES);
    if (hash == NULL) {
        return false;
    }
    memcpy(question->password_hash, hash, SHA256_BYTES);
    question->user = fields_take_span(fields);
    return !fields->is_bad;
}

/* A report is exactly one line, so it cannot spoil the other lines of a response. */
static bool read_report(struct fields *fields, struct span *report) {
    *report = fields_take_span(fields);
    return report->length > 0 &&
           memchr(report->bytes, '\n', report->length) == report->bytes + report->length - 1;
}

bool page_message_read(struct span bytes, struct page_message *message) {
    struct fields fields = {.rest = bytes};
    const unsigned kind = fields_take_u8(&fields);
    *message = (struct page_message){
        .kind = PAGE_ANSWER,
        .ticket = fields_take_u64(&fields),
    };
    if (kind == PAGE_QUESTION || kind == PAGE_MEMORY_QUESTION) {
        message->kind = (enum page_message_kind)kind;
        return read_question(&fields, &message->question);
    }
    if (kind == PAGE_LETTERS) {
        message->kind = PAGE_LETTERS;
        message->letters.dealt_ms = fields_take_u64(&fields);
        message->letters.grown_ms = fields_take_u64(&fields);
        message->letters.shards = fields_take_span(&fields);
        return !fields.is_bad;
    }
    return kind == PAGE_ANSWER && read_report(&fields, &message->report);
}
