/* The bytes as the text of a JSON document, and as a stored pack. Whatever is parsed is a valid
 * pack, and the printers and the measures of its text agree. */
#include "core/store/json/json_parser.h"
#include "core/store/json/json_printer.h"

static void check_pack(struct span pack) {
    const struct json_style style = {
        .indent = SPAN_LITERAL("\t"), .newline = SPAN_LITERAL("\r\n"), .space = SPAN_LITERAL(" ")};
    const struct json_value value = json_pack_value(pack);
    struct buffer text = BUFFER_EMPTY;
    struct buffer again = BUFFER_EMPTY;
    json_print_styled(&value, &style, &text);
    ASSERT(text.length == json_styled_bytes(&value, &style, SIZE_MAX));
    json_parse(buffer_span(&text), &again);
    ASSERT(span_equal(pack, buffer_span(&again)));
    buffer_free(&text);
    buffer_free(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    const struct span input = span_of(bytes, length);
    struct buffer output = BUFFER_EMPTY;
    const struct json_parsed parsed = json_parse(input, &output);
    if (parsed.error == NULL) {
        ASSERT(json_pack_is_valid(buffer_span(&output), parsed.depth));
        check_pack(buffer_span(&output));
    } else {
        ASSERT(output.length == 0 && parsed.offset <= length);
        json_parse_explain(input, &parsed, &output);
    }
    if (json_pack_is_valid(input, JSON_DEPTH_MAX)) {
        check_pack(input);
    }
    buffer_free(&output);
    return 0;
}
