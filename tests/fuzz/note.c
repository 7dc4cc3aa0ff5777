/* The text of a note from outside: whatever is read is written as a note that reads the same, and
 * is shown as printable text. */
#include "core/commands/note.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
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
