/* The first line is a path, and the rest a JSON document. The location of each match leads to that
 * match. */
#include "core/commands/json/json_selection.h"
#include "core/store/json/json_location.h"
#include "core/store/json/json_parser.h"

/* Less than a command gets, so that the search stays quick. */
#define WORK 20000

static void check_matches(const struct json_path *path, struct json_value root) {
    struct json_selection selection;
    json_selection_init(&selection, true, WORK);
    json_selection_open(&selection, &root);
    selection.work_left = WORK;
    selection.extra = (struct json_extra_work){.matcher_work_left = WORK};
    const bool is_done = json_selection_run(&selection, path);
    for (size_t i = 0; is_done && i < selection.matches.count; i++) {
        const struct json_match *match = json_selection_at(&selection, i);
        struct buffer location = BUFFER_EMPTY;
        struct json_value found = root;
        json_selection_locate(&selection, match, &location);
        const bool exists = json_location_follow(buffer_span(&location), &found);
        ASSERT(exists && found.content.bytes == match->value.content.bytes);
        buffer_free(&location);
    }
    json_selection_free(&selection);
}

/* JSON.SET stores the names of a path, so each must be in stored form. */
static void check_names(const struct json_path *path) {
    for (size_t i = 0; i < path->instructions.count; i++) {
        if (json_path_at(path, i)->opcode == JSON_OP_NAME) {
            struct buffer name = BUFFER_EMPTY;
            json_pack_append(&name, JSON_STRING, json_path_operand(path, json_path_at(path, i)));
            ASSERT(json_pack_is_valid(buffer_span(&name), 0));
            buffer_free(&name);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct span document = span_of(bytes, length);
    struct span text = document;
    struct buffer pack = BUFFER_EMPTY;
    struct json_path path;
    size_t offset;
    span_take_line(&document, &text);
    json_path_init(&path);
    if (json_path_compile(&path, text, &offset) == NULL) {
        check_names(&path);
        if (json_parse(document, &pack).error == NULL) {
            check_matches(&path, json_pack_value(buffer_span(&pack)));
        }
    }
    ASSERT(offset <= text.length);
    json_path_free(&path);
    buffer_free(&pack);
    return 0;
}
