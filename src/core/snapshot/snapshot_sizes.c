#include "core/snapshot/snapshot_sizes.h"

#include "core/snapshot/snapshot_section.h"

#include <inttypes.h>
#include <stdio.h>

#define TEXT_BYTES 64
#define EXPIRING "expiring fields"
#define LATER_STREAMS "streams of 8.8"

void snapshot_sizes_write(struct buffer *content, const struct rdb_database *size) {
    char name[TEXT_BYTES];
    char value[TEXT_BYTES];
    snprintf(name, sizeof(name), "database %" PRIu32, size->number);
    snprintf(value, sizeof(value), "%" PRIu64 " %" PRIu64, size->keys, size->volatile_keys);
    snapshot_pair_write(content, &(struct snapshot_pair){.name = span_of_string(name),
                                                         .value = span_of_string(value)});
}

void snapshot_sizes_write_version(struct buffer *content, unsigned version) {
    const char *name = version == RDB_VERSION_8_8 ? LATER_STREAMS : EXPIRING;
    snapshot_pair_write(content, &(struct snapshot_pair){.name = span_of_string(name),
                                                         .value = span_of_string("yes")});
}

static bool read_text(struct span span, char *text) {
    if (span.length >= TEXT_BYTES) {
        return false;
    }
    memcpy(text, span.bytes, span.length);
    text[span.length] = '\0';
    return true;
}

unsigned snapshot_sizes_read(const struct snapshot_reader *reader, struct buffer *sizes) {
    unsigned version = RDB_VERSION_7_0;
    struct buffer content = BUFFER_EMPTY;
    struct buffer report = BUFFER_EMPTY;
    for (uint32_t i = 0; i < reader->chunks_count; i++) {
        if (reader->chunks[i].kind != SNAPSHOT_NODE ||
            snapshot_reader_chunk(reader, i, &content, &report) != SNAPSHOT_READ_DONE) {
            continue;
        }
        struct span rest = buffer_span(&content);
        struct snapshot_pair pair;
        while (snapshot_pair_read(&rest, &pair) == SNAPSHOT_SECTION_DONE) {
            char name[TEXT_BYTES];
            char value[TEXT_BYTES];
            struct rdb_database size = {0};
            version = span_equal(pair.name, span_of_string(LATER_STREAMS)) ? RDB_VERSION_8_8
                      : span_equal(pair.name, span_of_string(EXPIRING))    ? RDB_VERSION_7_4
                                                                           : version;
            if (read_text(pair.name, name) && read_text(pair.value, value) &&
                sscanf(name, "database %" SCNu32, &size.number) == 1 &&
                sscanf(value, "%" SCNu64 " %" SCNu64, &size.keys, &size.volatile_keys) == 2) {
                buffer_append(sizes, &size, sizeof(size));
            }
        }
    }
    buffer_free(&content);
    buffer_free(&report);
    return version;
}
