#include "core/search/document/document.h"

#include "base/numbers.h"
#include "core/search/document/json_fields.h"
#include "core/search/document/stored_number.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/hash/hash_value.h"
#include "core/store/json/json_printer.h"

/* A buffer that has grown beyond this size is freed when the document is closed. */
#define KEPT_BYTES_MAX ((size_t)16 * 1024)

struct document {
    struct store *store;
    const struct entry *entry; /* in the store, perhaps cold */
    const struct entry *warm;  /* the entry or a copy; NULL while the document is closed */
    int64_t now_ms;
    struct value_list values;
    char scratch[HASH_SCRATCH_BYTES];
};

struct document *document_new(void) {
    return memory_alloc_zeroed(sizeof(struct document));
}

void document_free(struct document *document) {
    ASSERT(document->warm == NULL);
    buffer_free(&document->values.items);
    buffer_free(&document->values.decoded);
    memory_free(document);
}

/* ---- opening ---- */

bool document_has_type(const struct index_definition *definition, const struct entry *entry) {
    const enum value_type type = value_type_of(entry);
    return definition->is_on_json ? type == VALUE_JSON
                                  : type == VALUE_HASH || type == VALUE_EXPIRING_HASH;
}

bool document_has_any_type(const struct entry *entry) {
    const enum value_type type = value_type_of(entry);
    return type == VALUE_JSON || type == VALUE_HASH || type == VALUE_EXPIRING_HASH;
}

static bool has_expired(const struct entry *entry, int64_t now_ms) {
    const int64_t expiry_ms = entry_expiry(entry);
    return expiry_ms != ENTRY_NO_EXPIRY && expiry_ms <= now_ms;
}

/* `fetched` is the value of a cold entry, or NULL. */
static bool open_entry(struct document *document, struct store *store, const struct entry *entry,
                       const struct span *fetched, int64_t now_ms) {
    ASSERT(document->warm == NULL);
    if (has_expired(entry, now_ms)) {
        return false;
    }
    document->store = store;
    document->entry = entry;
    document->now_ms = now_ms;
    document->warm =
        fetched != NULL ? cold_codec_decode(store, entry, *fetched) : cold_borrow(store, entry);
    if (entry_is_expiring_hash(document->warm) && expiring_value_is_past(document->warm, now_ms)) {
        document_close(document);
    }
    return document->warm != NULL;
}

bool document_open(struct document *document, struct store *store, const struct entry *entry,
                   int64_t now_ms) {
    return open_entry(document, store, entry, NULL, now_ms);
}

bool document_open_fetched(struct document *document, struct store *store,
                           const struct entry *entry, struct span value, int64_t now_ms) {
    ASSERT(entry_is_cold(entry));
    return open_entry(document, store, entry, &value, now_ms);
}

void document_close(struct document *document) {
    if (document->warm == NULL) {
        return;
    }
    cold_give_back(document->store, document->entry, document->warm);
    document->warm = NULL;
    if (document->values.items.capacity + document->values.decoded.capacity > KEPT_BYTES_MAX) {
        buffer_free(&document->values.items);
        buffer_free(&document->values.decoded);
    }
}

static bool is_json(const struct document *document) {
    return value_type_of(document->warm) == VALUE_JSON;
}

/* ---- hashes ---- */

/* Returns false if the hash has no such field, or the field has expired. */
static bool find_hash_field(struct document *document, struct span name,
                            struct timed_value *timed) {
    const struct entry *hash = document->warm;
    if (entry_is_expiring_hash(hash)) {
        return expiring_value_get(document->store, hash, name, document->scratch, timed) &&
               !timed_value_is_past(timed, document->now_ms);
    }
    timed->expiry_ms = ENTRY_NO_EXPIRY;
    return hash_value_get(document->store, hash, name, document->scratch, &timed->value);
}

/* Tests two floats at once: adding 1 to an exponent of all ones carries into the sign bit. */
static bool are_finite(struct span floats) {
    const uint64_t exponents = UINT64_C(0x7f8000007f800000);
    const uint64_t ones = UINT64_C(0x0080000000800000);
    const uint64_t signs = UINT64_C(0x8000000080000000);
    uint64_t carries = (bytes_load_u32(floats.bytes) & exponents) + ones;
    for (size_t i = floats.length % sizeof(uint64_t); i < floats.length; i += sizeof(uint64_t)) {
        carries |= (bytes_load_u64(floats.bytes + i) & exponents) + ones;
    }
    return (carries & signs) == 0;
}

static bool read_hash_field(struct document *document, const struct index_field *field) {
    struct timed_value timed;
    if (!find_hash_field(document, field->identifier, &timed)) {
        return true;
    }
    struct buffer *items = &document->values.items;
    document->values.count = 1;
    if (field->type == INDEX_VECTOR) {
        if (timed.value.length != field->vector.dimensions * sizeof(float)) {
            return false;
        }
        /* The copy is aligned, unlike the value in the hash. */
        buffer_append_span(items, timed.value);
        return are_finite(buffer_span(items));
    }
    if (field->type == INDEX_NUMERIC) {
        document->values.first_number = timed.value;
        return number_parse_double(timed.value, (void *)buffer_reserve(items, sizeof(double)));
    }
    buffer_append(items, &timed.value, sizeof(timed.value));
    return true;
}

int64_t document_fields_due_ms(struct document *document,
                               const struct index_definition *definition) {
    if (!entry_is_expiring_hash(document->warm)) {
        return ENTRY_NO_EXPIRY;
    }
    int64_t due_ms = expiring_value_latest(document->warm);
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        struct timed_value timed;
        if (find_hash_field(document, definition->fields[i].identifier, &timed) &&
            timed.expiry_ms != ENTRY_NO_EXPIRY &&
            (due_ms == ENTRY_NO_EXPIRY || timed.expiry_ms < due_ms)) {
            due_ms = timed.expiry_ms;
        }
    }
    return due_ms;
}

bool document_has_plain_numbers(struct document *document,
                                const struct index_definition *definition) {
    bool is_plain = !is_json(document);
    for (uint32_t i = 0; i < definition->fields_count && is_plain; i++) {
        const struct index_field *field = &definition->fields[i];
        struct timed_value timed;
        is_plain = field->type != INDEX_NUMERIC ||
                   !find_hash_field(document, field->identifier, &timed) ||
                   stored_number_is_plain(timed.value);
    }
    return is_plain;
}

/* ---- both types ---- */

bool document_read(struct document *document, const struct index_field *field,
                   struct field_values *values) {
    struct value_list *list = &document->values;
    list->count = 0;
    buffer_clear(&list->items);
    buffer_clear(&list->decoded);
    bool suits;
    if (is_json(document)) {
        const struct json_value root = json_root(document->warm);
        suits = json_fields_read(&root, field, list);
    } else {
        suits = read_hash_field(document, field);
    }
    const void *items = list->items.bytes;
    *values = (struct field_values){.count = suits ? list->count : 0};
    if (field->type == INDEX_VECTOR) {
        values->vectors = items;
    } else if (field->type == INDEX_NUMERIC) {
        values->numbers = items;
        values->first_number = list->first_number;
    } else {
        values->texts = items;
    }
    return suits;
}

static void explain_json(const struct value_list *list, const struct index_field *field,
                         struct buffer *text) {
    static const char *const expected[] = {
        [INDEX_TAG] = "a string or a boolean, or an array of those",
        [INDEX_TEXT] = "a string or an array of strings",
        [INDEX_NUMERIC] = "a number or an array of numbers",
    };
    if (list->is_too_costly) {
        buffer_append_string(text, "its path needs too much work");
    } else if (field->type != INDEX_VECTOR) {
        buffer_format(text, "expected %s", expected[field->type]);
    } else if (list->wrong_elements != 0) {
        buffer_format(text, "expected a vector of %u numbers, got %zu", field->vector.dimensions,
                      list->wrong_elements);
    } else {
        buffer_format(text, "expected an array of %u numbers within the range of FLOAT32",
                      field->vector.dimensions);
    }
}

void document_explain(struct document *document, const struct index_field *field,
                      struct buffer *text) {
    struct timed_value timed;
    if (is_json(document)) {
        explain_json(&document->values, field, text);
    } else if (field->type != INDEX_VECTOR) {
        buffer_append_string(text, "expected a number");
    } else if (find_hash_field(document, field->identifier, &timed) &&
               timed.value.length != field->vector.dimensions * sizeof(float)) {
        buffer_format(text, "expected a vector of %zu bytes (%u FLOAT32 values), got %zu bytes",
                      field->vector.dimensions * sizeof(float), field->vector.dimensions,
                      timed.value.length);
    } else {
        buffer_append_string(text, "the vector contains NaN or infinity");
    }
}

bool document_show(struct document *document, struct span identifier, const struct json_path *path,
                   bool shows_all_matches, struct buffer *text) {
    if (is_json(document)) {
        const struct json_value root = json_root(document->warm);
        return path != NULL && json_fields_show(&root, path, shows_all_matches, text);
    }
    struct timed_value timed;
    if (!find_hash_field(document, identifier, &timed)) {
        return false;
    }
    buffer_append_span(text, timed.value);
    return true;
}

struct visitor {
    void (*visit)(void *context, struct span name, struct span value);
    void *context;
};

static void visit_hash_field(struct span name, struct span value, void *context) {
    const struct visitor *visitor = context;
    visitor->visit(visitor->context, name, value);
}

void document_visit(struct document *document, bool shows_all_matches,
                    void (*visit)(void *context, struct span name, struct span value),
                    void *context) {
    struct visitor visitor = {.visit = visit, .context = context};
    if (is_json(document)) {
        const struct json_value root = json_root(document->warm);
        struct buffer text = BUFFER_EMPTY;
        buffer_append_string(&text, shows_all_matches ? "[" : "");
        json_print(&root, &text);
        buffer_append_string(&text, shows_all_matches ? "]" : "");
        visit(context, span_of_string("$"), buffer_span(&text));
        buffer_free(&text);
    } else if (entry_is_expiring_hash(document->warm)) {
        expiring_value_view.each(document->warm, document->now_ms, visit_hash_field, &visitor);
    } else {
        hash_value_each(document->warm, visit_hash_field, &visitor);
    }
}
