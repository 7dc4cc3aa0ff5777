/* The parts of a snapshot file under right checksums: each number at its bound. How they fit
 * together is in snapshot_reader_test.c. */
#include "core/snapshot/snapshot_file.h"
#include "core/snapshot/snapshot_section.h"

#include "tests/unit/bounds.h"

#define CHECKSUM_AT 120 /* of the file's header and of its end */
#define HEADER_CHECKSUM 77

static bool takes_header(char *bytes, size_t length) {
    ck_assert_uint_eq(length, SNAPSHOT_HEADER_BYTES);
    bytes_store_u64(bytes + CHECKSUM_AT, checksum_bytes(span_of(bytes, CHECKSUM_AT)));
    struct snapshot_header header;
    uint64_t checksum;
    return snapshot_header_read(bytes, &header, &checksum);
}

START_TEST(a_header_has_its_format_and_possible_databases) {
    static const struct bound bounds[] = {
        {"format", 8, 4, SNAPSHOT_FORMAT, SNAPSHOT_FORMAT + 1},
        {"databases", 12, 4, 1, 0},
        {"databases", 12, 4, STORE_DATABASES_MAX, STORE_DATABASES_MAX + 1},
        {"is shared", 80, 4, 1, 2},
        {"first zero", 84, 1, 0, 1},
        {"last zero", CHECKSUM_AT - 1, 1, 0, 1},
    };
    char bytes[SNAPSHOT_HEADER_BYTES];
    snapshot_header_write(bytes, &(struct snapshot_header){.databases = 16});
    bounds_check(span_of(bytes, sizeof(bytes)), bounds, UNIT_COUNT(bounds), takes_header);
}
END_TEST

static bool takes_end(char *bytes, size_t length) {
    ck_assert_uint_eq(length, SNAPSHOT_END_BYTES);
    bytes_store_u64(bytes + CHECKSUM_AT, hash_bytes(span_of(bytes, CHECKSUM_AT), HEADER_CHECKSUM));
    struct snapshot_end end;
    return snapshot_end_read(bytes, &end, HEADER_CHECKSUM);
}

START_TEST(an_end_has_zeros_where_nothing_stands_yet) {
    static const struct bound bounds[] = {
        {"first zero", 64, 1, 0, 1},
        {"last zero", CHECKSUM_AT - 1, 1, 0, 1},
    };
    char bytes[SNAPSHOT_END_BYTES];
    snapshot_end_write(bytes, &(struct snapshot_end){.sum = UINT64_MAX}, HEADER_CHECKSUM);
    bounds_check(span_of(bytes, sizeof(bytes)), bounds, UNIT_COUNT(bounds), takes_end);
}
END_TEST

/* ---- rows: the checksum of the index covers them ---- */

static bool takes_chunk(char *bytes, size_t length) {
    ck_assert_uint_eq(length, SNAPSHOT_CHUNK_ROW_BYTES);
    struct snapshot_chunk chunk;
    return snapshot_chunk_row_read(bytes, &chunk);
}

static void check_chunk(const struct snapshot_chunk *chunk, const struct bound *bounds,
                        size_t count) {
    char bytes[SNAPSHOT_CHUNK_ROW_BYTES];
    snapshot_chunk_row_write(bytes, chunk);
    bounds_check(span_of(bytes, sizeof(bytes)), bounds, count, takes_chunk);
}

START_TEST(a_chunk_has_the_slots_of_its_kind) {
    static const struct bound of_image[] = {
        {"kind", 8, 1, SNAPSHOT_IMAGE, SNAPSHOT_IMAGE - 1},
        {"first slot", 10, 2, 9, 10},
        {"last slot", 12, 2, 5, 4},
        {"last slot", 12, 2, SLOTS - 1, SLOTS},
        {"zero", 14, 2, 0, 1},
    };
    static const struct bound of_tail[] = {
        {"kind", 8, 1, SNAPSHOT_INDEX, SNAPSHOT_KINDS},
        {"first slot", 10, 2, 0, 1},
        {"last slot", 12, 2, 0, 1},
    };
    struct snapshot_chunk chunk = {.kind = SNAPSHOT_IMAGE, .slot_first = 5, .slot_last = 9};
    check_chunk(&chunk, of_image, UNIT_COUNT(of_image));
    chunk = (struct snapshot_chunk){.kind = SNAPSHOT_TAIL};
    check_chunk(&chunk, of_tail, UNIT_COUNT(of_tail));
}
END_TEST

START_TEST(a_chunk_is_as_long_as_its_codec_allows) {
    static const struct bound raw[] = {
        {"stored length", 16, 8, 100, 99},
        {"stored length", 16, 8, 100, 101},
        {"codec", 9, 1, SNAPSHOT_RAW, SNAPSHOT_LZ4},
    };
    static const struct bound lz4[] = {
        {"raw length", 24, 8, 101, 100}, /* What does not shrink is stored raw. */
        {"raw length", 24, 8, 25500, 25501},
        {"stored length", 16, 8, 499, 500},
        {"stored length", 16, 8, 2, 1}, /* A byte becomes 255 at most. */
        {"codec", 9, 1, SNAPSHOT_LZ4, SNAPSHOT_CODECS},
    };
    static const struct bound longest[] = {
        {"raw length", 24, 8, SNAPSHOT_COMPRESSED_BYTES_MAX, SNAPSHOT_COMPRESSED_BYTES_MAX + 1},
    };
    struct snapshot_chunk chunk = {.kind = SNAPSHOT_TAIL, .raw_bytes = 100, .stored_bytes = 100};
    check_chunk(&chunk, raw, UNIT_COUNT(raw));
    chunk.codec = SNAPSHOT_LZ4;
    chunk.raw_bytes = 500;
    check_chunk(&chunk, lz4, UNIT_COUNT(lz4));
    chunk.stored_bytes = SNAPSHOT_COMPRESSED_BYTES_MAX - 1;
    check_chunk(&chunk, longest, UNIT_COUNT(longest));
}
END_TEST

static bool takes_slot(char *bytes, size_t length) {
    ck_assert_uint_eq(length, SNAPSHOT_SLOT_ROW_BYTES);
    struct snapshot_slot slot;
    return snapshot_slot_row_read(bytes, &slot);
}

START_TEST(a_slot_exists_and_its_chunks_are_in_order) {
    static const struct bound bounds[] = {
        {"slot", 0, 2, SLOTS - 1, SLOTS}, {"zero", 2, 2, 0, 0x100},
        {"first chunk", 4, 4, 7, 8},      {"chunk behind the last", 8, 4, 3, 2},
        {"zero", 12, 4, 0, 0x1000000},
    };
    char bytes[SNAPSHOT_SLOT_ROW_BYTES];
    snapshot_slot_row_write(bytes, &(struct snapshot_slot){.chunk_first = 3, .chunk_end = 7});
    bounds_check(span_of(bytes, sizeof(bytes)), bounds, UNIT_COUNT(bounds), takes_slot);
}
END_TEST

/* ---- sections ---- */

static bool takes_frame(char *bytes, size_t length) {
    struct span content = span_of(bytes, length);
    struct snapshot_frame frame;
    return snapshot_frame_read(&content, &frame) == SNAPSHOT_SECTION_DONE;
}

static bool takes_pair(char *bytes, size_t length) {
    struct span content = span_of(bytes, length);
    struct snapshot_pair pair;
    return snapshot_pair_read(&content, &pair) == SNAPSHOT_SECTION_DONE;
}

START_TEST(frames_and_pairs_end_with_their_chunk_at_the_latest) {
    static const struct bound of_frame[] = {{"length", 16, 8, 5, 6}};
    static const struct bound of_pair[] = {
        {"length of the name", 0, 4, 4, 5},
        {"length of the value", 4, 8, 5, 6},
    };
    struct buffer section = BUFFER_EMPTY;
    snapshot_frame_write(&section, &(struct snapshot_frame){.content = SPAN_LITERAL("first")});
    bounds_check(buffer_span(&section), of_frame, UNIT_COUNT(of_frame), takes_frame);
    buffer_clear(&section);
    snapshot_pair_write(&section, &(struct snapshot_pair){.name = SPAN_LITERAL("name"),
                                                          .value = SPAN_LITERAL("value")});
    bounds_check(buffer_span(&section), of_pair, UNIT_COUNT(of_pair), takes_pair);
    buffer_free(&section);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_header_has_its_format_and_possible_databases,
        an_end_has_zeros_where_nothing_stands_yet,
        a_chunk_has_the_slots_of_its_kind,
        a_chunk_is_as_long_as_its_codec_allows,
        a_slot_exists_and_its_chunks_are_in_order,
        frames_and_pairs_end_with_their_chunk_at_the_latest,
    };
    return unit_run(unit_suite("snapshot_bounds", tests, UNIT_COUNT(tests)));
}
