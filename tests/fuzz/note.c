/* The text of a note from outside: whatever is read is written as a note that reads the same, and
 * is shown as printable text. The input is also tried as the text of a set of databases. */
#include "core/commands/note.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

/* Checks that a valid set of databases parses the same after it has been formatted. */
static void check_database_set(struct span input) {
    struct database_set set;
    struct database_set again;
    if (!database_set_parse(&set, &input, 1)) {
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    database_set_format(&set, &text);
    const struct span formatted = buffer_span(&text);
    const bool is_parsed = database_set_parse(&again, &formatted, 1);
    ASSERT(is_parsed && database_set_equal(&set, &again) && set.prefix == again.prefix);
    buffer_free(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    check_database_set(span_of(bytes, length));
    const struct effect effect = {.kind = EFFECT_MESSAGE,
                                  .field = span_of_string(NOTE_CHANNEL),
                                  .value = span_of(bytes, length),
                                  .number = 1};
    struct note note;
    if (!note_read(&effect, &note) || note.kind == NOTE_PADDING) {
        return 0; /* Padding has no content that could be written again. */
    }
    struct buffer room = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    struct buffer text_again = BUFFER_EMPTY;
    note_append_fields(&text, &note);
    const struct effect again = note_effect(&note, &room);
    const bool is_read = note_read(&again, &note);
    ASSERT(is_read);
    note_append_fields(&text_again, &note);
    ASSERT(span_equal(buffer_span(&text), buffer_span(&text_again)));
    for (size_t i = 0; i < text.length; i++) {
        ASSERT(text.bytes[i] >= ' ' && text.bytes[i] <= '~');
    }
    buffer_free(&room);
    buffer_free(&text);
    buffer_free(&text_again);
    return 0;
}
