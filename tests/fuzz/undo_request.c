/* The arguments of UNDO, separated by blanks. The first byte chooses the subcommand. Slots that
 * were taken read the same after they have been written again. */
#include "node/undo/undo_request.h"

#include "core/store/slot_text.h"
#include "core/undo/key_marks.h"

#define ARGS_MAX 32

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

static void check_slots(const struct slot_set *slots) {
    struct buffer text = BUFFER_EMPTY;
    slot_text_append(&text, slots);
    const struct span args[] = {span_of_string("AT"), span_of_string("1"), span_of_string("SLOTS"),
                                buffer_span(&text)};
    struct undo_request again;
    const char *error = undo_request_parse(&again, UNDO_DIFF, args, 4);
    ASSERT(error == NULL && memcmp(&again.choice.slots, slots, sizeof(*slots)) == 0);
    buffer_free(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    if (length == 0) {
        return 0;
    }
    struct span args[ARGS_MAX];
    uint32_t count = 0;
    struct span rest = span_of(bytes + 1, length - 1);
    while (count < ARGS_MAX - 1 && span_take_until(&rest, ' ', &args[count])) {
        count++;
    }
    args[count++] = rest;
    struct undo_request request;
    if (undo_request_parse(&request, (enum undo_kind)(bytes[0] % (UNDO_MARKS + 1)), args, count) !=
        NULL) {
        return 0;
    }
    ASSERT(request.wish.time_ms >= 0);
    ASSERT(request.keys_count == 0 || request.keys + request.keys_count <= args + count);
    if (request.has_marks) {
        struct key_marks *marks = key_marks_new(0, ARGS_MAX);
        key_marks_decode(marks, request.marks);
        key_marks_free(marks);
    }
    if (request.has_slots) {
        check_slots(&request.choice.slots);
    }
    return 0;
}
