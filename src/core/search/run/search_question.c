#include "core/search/run/search_question.h"

#include "core/search/run/search_part.h"

static const char marker[] = {(char)VARINT_MORE, 0};

void search_question_write(struct buffer *bytes, enum search_ask kind, const uint64_t *counts,
                           size_t counts_length) {
    struct buffer written = BUFFER_EMPTY;
    search_part_write_counts(&written, counts, counts_length);
    if (kind != ASK_WHOLE) {
        buffer_append(bytes, marker, sizeof(marker));
        varint_append(bytes, kind);
        varint_append(bytes, written.length);
    }
    buffer_append_span(bytes, buffer_span(&written));
    buffer_free(&written);
}

bool search_question_read(struct span argument, struct search_question *question) {
    *question = (struct search_question){.kind = ASK_WHOLE, .counts = argument};
    if (argument.length < sizeof(marker) || memcmp(argument.bytes, marker, sizeof(marker)) != 0) {
        return true;
    }
    question->rest = span_of(argument.bytes + sizeof(marker), argument.length - sizeof(marker));
    uint64_t kind;
    if (!varint_read(&question->rest, &kind) || kind == ASK_WHOLE || kind > ASK_FETCH) {
        return false;
    }
    question->kind = (enum search_ask)kind;
    return varint_read_span(&question->rest, &question->counts);
}
