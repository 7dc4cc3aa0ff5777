#include "core/store/fields.h"

#include "base/hash/hash.h"
#include "base/relocation.h"
#include "core/store/image/cut.h"

/* How far a walk looks ahead, and so many bytes of each field. */
#define FETCH_BUCKETS 2
#define FETCH_BYTES 64
#define LENGTH_BYTES_MAX 10

/* ---- allocations ---- */

static char *length_write(char *place, size_t length) {
    for (; length >= FIELD_LENGTH_MORE; length >>= FIELD_LENGTH_BITS) {
        *place++ = (char)(length | FIELD_LENGTH_MORE);
    }
    *place++ = (char)length;
    return place;
}

/* A head with the lengths behind it. */
struct head {
    size_t length;
    char bytes[1 + 2 * LENGTH_BYTES_MAX + 1];
};

/* The head that has the value's length written out. */
static void head_with_length(struct head *head, const struct field *field) {
    char *place = head->bytes + 1;
    if (field->name.length < FIELD_NAME_MASK) {
        head->bytes[0] = (char)(FIELD_CODE_LENGTH << FIELD_CODE_SHIFT | field->name.length);
    } else {
        head->bytes[0] = (char)FIELD_HEAD_LONG_NAME;
        place = length_write(place, field->name.length);
    }
    head->length = (size_t)(length_write(place, field->value.length) - head->bytes);
}

/* The shortest head for the field. */
static inline void head_for(struct head *head, const struct field *field) {
    size_t code = field->value.length / FIELD_CODE_STEP_BYTES;
    if (field->name.length <= FIELD_NAME_MASK && code < FIELD_CODE_LENGTH &&
        field->value.length % FIELD_CODE_STEP_BYTES == 0) {
        head->bytes[0] = (char)(code << FIELD_CODE_SHIFT | field->name.length);
        head->length = 1;
    } else {
        head_with_length(head, field);
    }
}

/* Answers what is behind it. A head is too short for a call of memcpy() to pay. */
static inline char *head_write(char *place, const struct head *head) {
    place[0] = head->bytes[0];
    if (head->length > 1) {
        place[1] = head->bytes[1];
    }
    if (UNLIKELY(head->length > 2)) {
        memcpy(place, head->bytes, head->length);
    }
    return place + head->length;
}

size_t field_bytes(const void *element) {
    struct field field = field_read(element);
    return (size_t)(field.value.bytes - (const char *)element) + field.value.length;
}

static void copy(char *place, struct span bytes) {
    if (bytes.length != 0) {
        memcpy(place, bytes.bytes, bytes.length);
    }
}

/* A new allocation with the field. */
static void *field_new(struct heap *heap, const struct field *field) {
    struct head head;
    head_for(&head, field);
    char *element = heap_packed_alloc(heap, head.length + field->name.length + field->value.length);
    char *place = head_write(element, &head);
    copy(place, field->name);
    copy(place + field->name.length, field->value);
    return element;
}

/* The same with a mark, and with `front` before the value. */
static void *field_new_marked(struct heap *heap, const struct field *field, struct span front) {
    size_t length = front.length + field->value.length;
    struct head head;
    head_with_length(&head, &(struct field){.name = field->name, .value.length = length});
    head.bytes[head.length - 1] = (char)(head.bytes[head.length - 1] | FIELD_LENGTH_MORE);
    head.bytes[head.length++] = 0;
    char *element = heap_packed_alloc(heap, head.length + field->name.length + length);
    char *place = head_write(element, &head);
    copy(place, field->name);
    copy(place + field->name.length, front);
    copy(place + field->name.length + front.length, field->value);
    return element;
}

static void field_free(void *element, void *store) {
    heap_packed_free(&((struct store *)store)->heap, element, field_bytes(element));
}

/* Gives the cell's field a new value. The allocation stays if the name can stay where it is, and
 * the size class is the same. */
static void field_set(struct heap *heap, struct table_cell *cell, struct span value) {
    char *element = table_cell_element(*cell);
    struct field field = field_read(element);
    size_t old_bytes = field_bytes(element);
    field.value = value;
    struct head head;
    head_for(&head, &field);
    size_t new_bytes = head.length + field.name.length + value.length;
    if (field.name.bytes == element + head.length &&
        (old_bytes == new_bytes || heap_packed_bytes(old_bytes) == heap_packed_bytes(new_bytes))) {
        copy(head_write(element, &head) + field.name.length, value);
        return;
    }
    table_cell_move(cell, field_new(heap, &field));
    heap_packed_free(heap, element, old_bytes);
}

/* ---- changes ---- */

static uint64_t field_hash(const void *element, const void *store) {
    return fields_hash(store, field_read(element).name);
}

struct table_elements fields_elements(const struct store *store) {
    return (struct table_elements){.hash = field_hash, .context = store};
}

static void take_steps(struct store *store, struct table *table) {
    struct table_elements elements = fields_elements(store);
    for (int i = 0; i < TABLE_STEPS_MAX && table_wants_step(table); i++) {
        cut_before_step(store, table);
        table_step(table, &store->heap, &elements);
        store->table_steps++;
    }
}

void *fields_add(struct store *store, struct table *table, uint64_t hash,
                 const struct field *field) {
    cut_before_field_change(store, table, hash);
    void *element = field_new(&store->heap, field);
    table_insert(table, &store->heap, hash, element);
    take_steps(store, table);
    return element;
}

void *fields_replace(struct store *store, struct table *table, uint64_t hash,
                     struct table_cell *cell, struct span value) {
    cut_before_field_change(store, table, hash);
    field_set(&store->heap, cell, value);
    return table_cell_element(*cell);
}

void *fields_set(struct store *store, struct table *table, uint64_t hash, struct table_cell *cell,
                 const struct field *field, struct span front) {
    cut_before_field_change(store, table, hash);
    void *element = front.length != 0 ? field_new_marked(&store->heap, field, front)
                                      : field_new(&store->heap, field);
    if (cell == NULL) {
        table_insert(table, &store->heap, hash, element);
        take_steps(store, table);
    } else {
        void *old = table_cell_element(*cell);
        table_cell_move(cell, element);
        field_free(old, store);
    }
    return element;
}

void fields_remove(struct store *store, struct table *table, uint64_t hash,
                   struct table_cell *cell) {
    cut_before_field_change(store, table, hash);
    void *element = table_cell_element(*cell);
    table_remove(table, &store->heap, hash, cell);
    field_free(element, store);
    take_steps(store, table);
}

bool fields_put(struct store *store, struct table *table, const struct field *field) {
    uint64_t hash = fields_hash(store, field->name);
    struct table_cell *cell = fields_find(table, hash, field->name);
    if (cell != NULL) {
        fields_replace(store, table, hash, cell, field->value);
        return false;
    }
    fields_add(store, table, hash, field);
    return true;
}

bool fields_drain(struct store *store, struct table *table, size_t *fields) {
    uint32_t before = table->element_count;
    bool is_empty = table_drain(table, &store->heap, *fields, field_free, store);
    *fields -= before - table->element_count;
    return is_empty;
}

/* ---- reading ---- */

struct field_visit {
    element_visit *visit;
    void *context;
};

static void visit_field(void *element, void *context) {
    const struct field_visit *visit = context;
    struct field field = field_read(element);
    visit->visit(field.name, field.value, visit->context);
}

void fields_visit_bucket(const struct table *table, uint32_t index, element_visit *visit,
                         void *context) {
    struct field_visit field_visit = {.visit = visit, .context = context};
    table_visit_bucket(table, index, visit_field, &field_visit);
}

uint64_t fields_walk(const struct table *table, uint64_t index, element_visit *visit,
                     void *context) {
    if (index + FETCH_BUCKETS < table->bucket_count) {
        table_prefetch_bucket(table, (uint32_t)index + FETCH_BUCKETS, FETCH_BYTES);
    }
    fields_visit_bucket(table, (uint32_t)index, visit, context);
    return index + 1 < table->bucket_count ? index + 1 : 0;
}

uint64_t fields_scan(const struct store *store, const struct table *table, uint64_t position,
                     element_visit *visit, void *context) {
    struct table_elements elements = fields_elements(store);
    struct field_visit field_visit = {.visit = visit, .context = context};
    return table_scan_piece(table, position, &elements, visit_field, &field_visit);
}

void fields_random(const struct table *table, struct random *random, struct element *element) {
    const void *drawn = table_random(table, random);
    ASSERT(drawn != NULL);
    struct field field = field_read(drawn);
    element->name = field.name;
    element->value = field.value;
    element->token = (uint64_t)(uintptr_t)drawn;
}

/* ---- memory ---- */

/* A table with at most this many fields is always measured completely. */
#define FIELDS_EXACT_MAX 32

struct sample {
    size_t fields;
    size_t size_bytes;
};

static void sample_visit(void *element, void *context) {
    struct sample *sample = context;
    sample->fields++;
    sample->size_bytes += heap_packed_bytes(field_bytes(element));
}

/* Tables with the same field names have the same order. If all samples began at the same position,
 * they could all miss the same long field, so the hash of the key selects the position. A single
 * sample, which eviction uses, begins at position 0: a common error does not change a ranking. */
size_t fields_memory_bytes(const struct table *table, size_t samples, struct span key) {
    size_t size = table_bytes(table);
    const size_t count = table->element_count;
    const size_t wanted =
        samples == 0 || samples > count || count <= FIELDS_EXACT_MAX ? count : samples;
    struct sample sample = {0};
    uint64_t position = samples > 1 ? table_scan_position(hash_bytes(key, 0)) : 0;
    while (sample.fields < wanted) {
        position = table_scan(table, position, sample_visit, &sample);
    }
    if (sample.fields != 0) {
        size += (size_t)((double)sample.size_bytes / (double)sample.fields *
                         (double)table->element_count);
    }
    return size;
}

/* ---- compaction ---- */

static bool field_relocate(struct table_cell *cell, struct relocation *relocation, void *context) {
    (void)context;
    void *element = table_cell_element(*cell);
    table_cell_move(cell, relocate(relocation, element, field_bytes(element)));
    return true;
}

bool fields_relocate(struct table *table, struct relocation *relocation) {
    return table_relocate(table, relocation, field_relocate, NULL);
}

uint32_t fields_references(const struct store *store, const struct table *table) {
    const bool is_cut = store->open_cut != NULL && cut_is_walking(store->open_cut, table);
    return is_cut || open_reads_use(store, table) ? 2 : 1;
}
