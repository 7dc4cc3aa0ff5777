#include "core/execute/rdb_records.h"

#include "core/store/access.h"

void rdb_records_open(struct rdb_records *records, struct rdb_output *output) {
    char name[DISK_NAME_BYTES_MAX];
    *records = (struct rdb_records){.output = output, .string = BUFFER_EMPTY, .name = BUFFER_EMPTY};
    conversion_scratch_name(output->plan, name);
    rdb_elements_open(&records->elements, output->plan->target, name, output->writer);
}

void rdb_records_close(struct rdb_records *records) {
    rdb_elements_close(&records->elements);
    buffer_free(&records->string);
    buffer_free(&records->name);
}

/* ---- collections ---- */

static enum rdb_records_status finish_elements(struct rdb_records *records) {
    struct rdb_output *output = records->output;
    if (!records->elements.is_begun) {
        return RDB_RECORDS_DONE;
    }
    return rdb_output_elements(output, records->database, &records->elements) ? RDB_RECORDS_DONE
                                                                              : RDB_RECORDS_REFUSED;
}

static void add_elements(struct rdb_records *records, const struct image_record *record) {
    struct span elements = record->value;
    struct span name;
    struct span value;
    while (image_next_element(&elements, &name, &value)) {
        rdb_elements_add(&records->elements, name, value);
    }
}

/* As an entry of its own, which its type can encode. */
static void write_pack(const struct rdb_output *output, const struct image_record *record) {
    const struct image_key *key = &record->key;
    struct heap *heap = &output->clock->heap;
    struct entry *entry = entry_new(
        heap, &(struct entry_plan){
                  .kind = entry_kind_of_pack(key->type),
                  .expiry_ms = key->expiry_ms,
                  .access = key->has_access ? key->access : store_access_new(output->clock),
                  .key = key->key,
                  .value = record->value,
              });
    rdb_writer_entry(output->writer, output->clock, entry);
    entry_free(heap, entry);
}

/* ---- strings in pieces ---- */

static enum rdb_records_status write_part(struct rdb_records *records,
                                          const struct image_record *record) {
    struct rdb_writer *writer = records->output->writer;
    bool is_written = record->total > RDB_WRITER_COMPRESSED_BYTES_MAX;
    if (record->offset == 0) {
        if (!rdb_output_key(records->output, record->database)) {
            return RDB_RECORDS_REFUSED;
        }
        rdb_writer_key(writer, records->output->clock, &record->key, RDB_TYPE_STRING);
        records->string_total = record->total;
        records->string_done = 0;
        buffer_clear(&records->name);
        buffer_append_span(&records->name, record->key.key);
        if (is_written) {
            rdb_writer_length(writer, record->total);
        }
    }
    records->string_done += record->value.length;
    if (is_written) {
        rdb_writer_bytes(writer, record->value);
    } else {
        buffer_append_span(&records->string, record->value);
    }
    if (records->string_done == records->string_total) {
        if (!is_written) {
            rdb_writer_string(writer, buffer_span(&records->string));
            buffer_clear(&records->string);
        }
        records->string_total = 0;
    }
    return RDB_RECORDS_DONE;
}

/* ---- records ---- */

/* It goes on with what has been begun. */
static bool is_next_piece(const struct rdb_records *records, const struct image_record *record) {
    if (records->string_total != 0) {
        return record->kind == IMAGE_STRING_PART && record->offset == records->string_done &&
               record->total == records->string_total &&
               span_equal(record->key.key, buffer_span(&records->name));
    }
    return record->is_more && records->elements.is_begun && record->database == records->database &&
           span_equal(record->key.key, records->elements.key.key);
}

static enum rdb_records_status write_whole(const struct rdb_records *records,
                                           const struct image_record *record) {
    const struct rdb_output *output = records->output;
    if (!rdb_output_key(records->output, record->database)) {
        return RDB_RECORDS_REFUSED;
    }
    if (record->kind == IMAGE_PACK) {
        write_pack(output, record);
        return RDB_RECORDS_DONE;
    }
    rdb_writer_key(output->writer, output->clock, &record->key, RDB_TYPE_STRING);
    if (record->kind == IMAGE_INTEGER) {
        rdb_writer_integer(output->writer, record->integer);
    } else {
        rdb_writer_string(output->writer, record->value);
    }
    return RDB_RECORDS_DONE;
}

enum rdb_records_status rdb_records_write(struct rdb_records *records,
                                          const struct image_record *record) {
    bool goes_on = record->is_more || (record->kind == IMAGE_STRING_PART && record->offset > 0);
    if (goes_on != is_next_piece(records, record) || (!goes_on && records->string_total != 0)) {
        return RDB_RECORDS_DAMAGED;
    }
    if (!goes_on && finish_elements(records) != RDB_RECORDS_DONE) {
        return RDB_RECORDS_REFUSED;
    }
    if (record->kind == IMAGE_STRING_PART) {
        return write_part(records, record);
    }
    if (record->kind != IMAGE_ELEMENTS) {
        return write_whole(records, record);
    }
    if (!goes_on) {
        records->database = record->database;
        rdb_elements_begin(&records->elements, &record->key);
    }
    add_elements(records, record);
    return RDB_RECORDS_DONE;
}

enum rdb_records_status rdb_records_finish(struct rdb_records *records) {
    return records->string_total != 0 ? RDB_RECORDS_DAMAGED : finish_elements(records);
}
