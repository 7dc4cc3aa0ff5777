#include "core/store/json/json_import.h"

#include "base/logger_style.h"
#include "core/store/json/json_parser.h"
#include "core/store/json/json_type.h"
#include "core/store/payload/module_form.h"

#define SHOWN_KEY_BYTES_MAX 512

void json_import_warn_rounded(struct span key, uint32_t database) {
    key = log_user_data(key);
    struct buffer name = BUFFER_EMPTY;
    for (size_t i = 0; i < key.length && i < SHOWN_KEY_BYTES_MAX; i++) {
        const unsigned char byte = (unsigned char)key.bytes[i];
        const bool is_plain = byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\';
        buffer_format(&name, is_plain ? "%c" : "\\x%02x", byte);
    }
    buffer_append_byte(&name, '\0');
    log_warning("Rounded numbers in JSON document \"%s%s\" in database %u to double precision. To "
                "keep all digits, store such numbers as strings.",
                name.bytes, key.length > SHOWN_KEY_BYTES_MAX ? "..." : "", database);
    buffer_free(&name);
}

bool json_import_explain(struct span payload, struct buffer *reason) {
    if (payload.length == 0 || payload.bytes[0] != RDB_TYPE_MODULE) {
        return false;
    }
    struct module_reader reader = {.left = span_of(payload.bytes + 1, payload.length - 1)};
    uint64_t id;
    if (rdb_number_read(&reader.left, &id) != RDB_DONE || id != JSON_MODULE_ID) {
        return false;
    }
    struct rdb_scratch scratch = RDB_SCRATCH_EMPTY;
    struct buffer pack = BUFFER_EMPTY;
    const struct span text = module_read_string(&reader, &scratch);
    const struct json_parsed parsed =
        reader.status == RDB_DONE ? json_parse(text, &pack) : (struct json_parsed){.error = NULL};
    if (parsed.error != NULL) {
        buffer_append_string(reason, "cannot parse the JSON document: ");
        json_parse_explain(text, &parsed, reason);
    }
    buffer_free(&pack);
    rdb_scratch_free(&scratch);
    return parsed.error != NULL;
}
