#include "core/search/run/row_reader.h"

#include "core/search/document/stored_number.h"

/* Estimates, in the units of core/search/index/search_index.h. */
#define OPEN_WORK 50
#define DECODE_WORK 300
#define VALUE_WORK 10
#define HASH_BYTES_PER_WORK 24
#define JSON_BYTES_PER_WORK 2
#define DIMENSIONS_PER_WORK 8
#define JSON_DIMENSION_WORK 2

static void charge(const struct row_reader *reader, size_t work) {
    reader->source.call->environment->search_host->work_left -= (int64_t)work;
}

void row_reader_free(struct row_reader *reader) {
    if (reader->document != NULL) {
        document_free(reader->document);
    }
    buffer_free(&reader->sort_text);
    buffer_free(&reader->text);
    buffer_free(&reader->content);
}

/* Opens the row's document, unless it is open. Returns false if the status forbids reading. */
static bool open_document(struct row_reader *reader) {
    if (reader->is_open || reader->status != ROW_READ) {
        return reader->is_open;
    }
    const struct row_source *source = &reader->source;
    struct search_host *host = source->call->environment->search_host;
    const struct entry *entry = search_row_entry(source->index, reader->row);
    struct span fetched = {0};
    charge(reader, OPEN_WORK);
    if (entry_is_on_disk(entry) && host->fetch_value != NULL &&
        !host->fetch_value(host, source->store, entry, &fetched)) {
        reader->status = ROW_AWAITED;
        return false;
    }
    if (reader->document == NULL) {
        reader->document = document_new();
    }
    const int64_t now_ms = reader->began_ms;
    charge(reader, entry_is_cold(entry) ? DECODE_WORK : 0);
    reader->is_open =
        fetched.bytes != NULL
            ? document_open_fetched(reader->document, source->store, entry, fetched, now_ms)
            : document_open(reader->document, source->store, entry, now_ms);
    reader->status = reader->is_open ? ROW_READ : ROW_GONE;
    return reader->is_open;
}

/* Reads a field from the document. Returns false if it has no value. */
static bool read_field(struct row_reader *reader, uint16_t field, struct field_values *values) {
    return open_document(reader) &&
           document_read(reader->document, &reader->request->definition->fields[field], values) &&
           values->count != 0;
}

bool row_reader_distance(struct row_reader *reader, const struct vector_probe *probe,
                         double *distance) {
    const struct index_definition *definition = reader->request->definition;
    const uint16_t field = reader->request->query->vector.field;
    const size_t dimensions = definition->fields[field].vector.dimensions;
    struct field_values values = {0};
    values.vectors = vector_column_floats(search_index_vectors(reader->source.index, field),
                                          reader->row, &values.count);
    if (values.vectors == NULL) {
        if (!read_field(reader, field, &values)) {
            return false;
        }
        charge(reader,
               definition->is_on_json ? values.count * dimensions * JSON_DIMENSION_WORK : 0);
    }
    charge(reader, VALUE_WORK + values.count * dimensions / DIMENSIONS_PER_WORK);
    *distance = (double)vector_probe_distance(probe, values.vectors, values.count);
    return true;
}

static void charge_text(const struct row_reader *reader, size_t bytes) {
    charge(reader,
           VALUE_WORK + (reader->request->definition->is_on_json ? bytes / JSON_BYTES_PER_WORK
                                                                 : bytes / HASH_BYTES_PER_WORK));
}

/* Returns a value as the document has it, in `text`. */
static struct property show(struct row_reader *reader, const struct value_selector *selector,
                            bool shows_all_matches, struct buffer *text) {
    buffer_clear(text);
    const bool exists =
        open_document(reader) && document_show(reader->document, selector->identifier,
                                               selector->path, shows_all_matches, text);
    charge_text(reader, text->length);
    return exists ? property_of_text(buffer_span(text)) : (struct property){0};
}

/* Returns the first value of a NUMERIC field. The index may lack those of a NOINDEX field. */
static struct property read_number(struct row_reader *reader, uint16_t field) {
    double number;
    struct field_values values;
    if (search_row_number(reader->source.index, reader->row, field, &number)) {
        return property_of_number(number);
    }
    return reader->request->definition->fields[field].is_unsearchable &&
                   read_field(reader, field, &values)
               ? property_of_number(values.numbers[0])
               : (struct property){0};
}

/* Returns the stored text of a field's first number if its form needs that, or an empty text. Most
 * documents need not be opened for it. */
static struct span read_number_text(struct row_reader *reader,
                                    const struct value_selector *selector, double number) {
    /* JSON keeps no spelling of a number, and only large integers are not doubles. */
    const bool shows_spelling =
        selector->number_form == NUMBER_SHOWN && !reader->request->definition->is_on_json;
    const bool may_differ =
        shows_spelling
            ? !search_row_has_plain_numbers(reader->source.index, reader->row)
            : selector->number_form != NUMBER_COMPUTED && stored_number_is_ambiguous(number);
    struct field_values values;
    if (!may_differ || !read_field(reader, selector->field, &values)) {
        return (struct span){};
    }
    charge_text(reader, values.first_number.length + values.count * sizeof(double));
    return shows_spelling || stored_number_is_rounded(values.first_number, number)
               ? values.first_number
               : (struct span){};
}

/* Returns a number for the pipeline, which computes with it, or its text for FT.SEARCH. */
static struct property read_selected_number(struct row_reader *reader,
                                            const struct value_selector *selector) {
    struct property value = read_number(reader, selector->field);
    if (value.type == PROPERTY_NULL) {
        return value;
    }
    value.text = read_number_text(reader, selector, value.number);
    if (reader->request->pipeline != nullptr) {
        return value;
    }
    return property_of_text(
        value.text.length != 0 ? value.text : stored_number_spell(reader->spelling, value.number));
}

static struct property read_sort_text(const struct row_reader *reader, uint16_t field) {
    struct span text;
    return search_row_sort_text(reader->source.index, reader->row, field, &text)
               ? property_of_text(text)
               : (struct property){0};
}

struct property row_reader_sort_value(struct row_reader *reader) {
    const struct value_selector *selector = &reader->request->sort_value;
    if (selector->kind == SELECT_NUMBER) {
        return read_number(reader, selector->field);
    }
    if (selector->kind == SELECT_VALUE) {
        return show(reader, selector, false, &reader->sort_text);
    }
    return read_sort_text(reader, selector->field);
}

/* ---- content ---- */

static void write_field(struct row_reader *reader, struct span name, const struct property *value) {
    const struct property label = property_of_text(name);
    property_write(&reader->content, &label);
    property_write(&reader->content, value);
}

/* Adds a field of the whole document to a result of FT.SEARCH, unless that has the name already. */
static void add_to_result(void *context, struct span name, struct span value) {
    struct row_reader *reader = context;
    charge_text(reader, value.length);
    for (size_t i = 0; i + 1 < reader->request->selectors_count; i++) {
        if (span_equal(reader->request->selectors[i].name, name)) {
            return;
        }
    }
    const struct property text = property_of_text(value);
    write_field(reader, name, &text);
}

static void add_to_input(void *context, struct span name, struct span value) {
    struct row_reader *reader = context;
    charge_text(reader, value.length);
    pipeline_pack_field(&reader->text, name, value);
}

/* Visits all fields. Returns them for a pipeline, and otherwise adds them to the content. */
static struct property read_all(struct row_reader *reader) {
    const bool is_input = reader->request->pipeline != NULL;
    buffer_clear(&reader->text);
    if (open_document(reader)) {
        document_visit(reader->document, reader->request->shows_all_matches,
                       is_input ? add_to_input : add_to_result, reader);
    }
    return is_input ? property_of_text(buffer_span(&reader->text)) : (struct property){0};
}

static struct property read_selected(struct row_reader *reader,
                                     const struct value_selector *selector,
                                     const struct rank *rank) {
    switch (selector->kind) {
    case SELECT_KEY:
        return property_of_text(rank->key);
    case SELECT_DISTANCE:
        return property_of_number(rank->distance);
    case SELECT_NUMBER:
        return read_selected_number(reader, selector);
    case SELECT_SORT_TEXT:
        return read_sort_text(reader, selector->field);
    case SELECT_VALUE:
        return show(reader, selector, reader->request->shows_all_matches, &reader->text);
    case SELECT_ALL:
        return read_all(reader);
    default:
        return (struct property){0};
    }
}

struct span row_reader_content(struct row_reader *reader, const struct rank *rank) {
    const struct search_request *request = reader->request;
    buffer_clear(&reader->content);
    charge(reader, VALUE_WORK + request->selectors_count);
    for (size_t i = 0; i < request->selectors_count && reader->status == ROW_READ; i++) {
        const struct property value = read_selected(reader, &request->selectors[i], rank);
        if (request->pipeline != NULL) {
            property_write(&reader->content, &value);
        } else if (value.type != PROPERTY_NULL) {
            write_field(reader, request->selectors[i].name, &value);
        }
        /* A request can name one large value many times. */
        if (reader->content.length >= REPLY_UNCHECKED_BYTES &&
            !reply_has_memory_for(reader->source.call->reply, reader->content.length)) {
            reader->status = ROW_TOO_LARGE;
        }
    }
    return buffer_span(&reader->content);
}
