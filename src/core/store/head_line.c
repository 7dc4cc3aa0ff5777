#include "core/store/head_line.h"

#include <string.h>

bool head_line_read(struct head_line *head, struct span source) {
    const struct parser_limits limits = {.bulk_bytes_max = BLOCK_BYTES_MIN, .authenticated = true};
    *head = (struct head_line){.words_count = 0};
    parser_init(&head->parser);
    const char *end = source.length == 0 ? NULL : memchr(source.bytes, '\n', source.length);
    if (end == NULL) {
        return false;
    }
    size_t length = (size_t)(end - source.bytes);
    head->body = span_of(end, source.length - length);
    if (parser_next(&head->parser, source.bytes, length + 1, &limits) != PARSER_READY) {
        return false;
    }
    head->words = head->parser.arguments.items;
    head->words_count = head->parser.arguments.count;
    return head->words_count > 0;
}

void head_line_free(struct head_line *head) {
    parser_free(&head->parser);
}

struct span head_line_shown(struct span word) {
    const char *zero = word.length == 0 ? NULL : memchr(word.bytes, '\0', word.length);
    return span_of(word.bytes, zero == NULL ? word.length : (size_t)(zero - word.bytes));
}
