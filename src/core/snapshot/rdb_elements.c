#include "core/snapshot/rdb_elements.h"

void rdb_elements_open(struct rdb_elements *elements, const struct disk *disk, const char *name,
                       const struct rdb_writer *writer) {
    *elements = (struct rdb_elements){
        .run = SCRATCH_RUN_EMPTY, .element = BUFFER_EMPTY, .name = BUFFER_EMPTY, .writer = writer};
    scratch_open(&elements->scratch, disk, name);
}

void rdb_elements_close(struct rdb_elements *elements) {
    scratch_run_free(&elements->run);
    scratch_close(&elements->scratch);
    buffer_free(&elements->element);
    buffer_free(&elements->name);
}

void rdb_elements_begin(struct rdb_elements *elements, const struct image_key *key) {
    ASSERT(!elements->is_begun && value_types[key->type]->rdb_elements != 0);
    elements->is_begun = true;
    elements->count = 0;
    elements->key = *key;
    buffer_clear(&elements->name);
    buffer_append_span(&elements->name, key->key);
    elements->key.key = buffer_span(&elements->name);
}

void rdb_elements_add(struct rdb_elements *elements, struct span name, struct span value) {
    buffer_clear(&elements->element);
    rdb_writer_form_element(elements->writer, elements->key.type, name, value, &elements->element);
    scratch_write(&elements->scratch, &elements->run, buffer_span(&elements->element));
    elements->count++;
}

int rdb_elements_write(struct rdb_elements *elements, struct rdb_writer *writer,
                       const struct store *store) {
    struct scratch_reader reader = {.run = &elements->run, .block = BUFFER_EMPTY};
    struct span piece;
    rdb_writer_elements_key(writer, store, &elements->key, elements->count);
    while ((piece = scratch_take(&elements->scratch, &reader)).length > 0) {
        rdb_writer_bytes(writer, piece);
    }
    scratch_reader_free(&reader);
    scratch_reuse(&elements->scratch, &elements->run);
    elements->is_begun = false;
    return elements->scratch.error;
}
