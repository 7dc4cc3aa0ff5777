/* The bytes as the items of a stored JSON document of versions 0 and 2, and as the CBOR of version
 * 4. The text that is made of a tree or of CBOR is valid JSON, apart from its UTF-8. */
#include "core/store/payload/json_translation.h"
#include "core/store/json/json_parser.h"
#include "core/store/payload/module_form.h"

static void check_text(struct span payload) {
    struct module_reader reader = {.left = span_of(payload.bytes + 1, payload.length - 1)};
    struct rdb_scratch scratch = RDB_SCRATCH_EMPTY;
    struct buffer pack = BUFFER_EMPTY;
    const unsigned version = module_read_version(&reader);
    const char *error = json_parse(module_read_string(&reader, &scratch), &pack).error;
    ASSERT(version == 3);
    ASSERT(error == NULL || strstr(error, "UTF-8") != NULL);
    buffer_free(&pack);
    rdb_scratch_free(&scratch);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    for (unsigned version = 0; version <= 4; version += 2) {
        struct buffer body = BUFFER_EMPTY;
        struct buffer payload = BUFFER_EMPTY;
        rdb_length_append(&body, JSON_ID_OF_VERSION(version));
        if (version == 4) {
            module_append_string_head(&body, length);
        }
        buffer_append(&body, bytes, length);
        module_append_end(&body);
        if (translate_json(buffer_span(&body), &payload) == RDB_DONE && version != 2) {
            check_text(buffer_span(&payload));
        }
        buffer_free(&body);
        buffer_free(&payload);
    }
    return 0;
}
