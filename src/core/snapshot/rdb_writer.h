/* RDB writer: makes an RDB file (rdb_format.h) of entries that it is given one after the other.
 *
 *     rdb_writer_new(&plan)
 *     rdb_writer_head(), rdb_writer_field()      what is good to know
 *     rdb_writer_database()                      where another one begins; one may come again
 *       rdb_writer_entry()                       for each key, once
 *       or rdb_writer_key() and its value: a string, or as many bytes as a length said before
 *     rdb_writer_finish()                        0, or the first error of the target
 *     rdb_writer_free()
 *
 * The version written is the one that all values in it need: RDB_VERSION_7_0, which redis-server
 * 7.0 and later load, RDB_VERSION_7_4 for hashes with fields that expire, or RDB_VERSION_8_8 for
 * streams with producers or released ids. Valkey 9 refuses the later two: in a file for it such
 * values have forms that it reads, and the file has its version. Memory: a piece
 * of RDB_WRITER_PIECE_BYTES, and the form of one string that is compressed. After an error nothing
 * more is written. One thread at a time; for entries that of their store, or one for whom it stands
 * still.
 */
#ifndef TARN_SNAPSHOT_RDB_WRITER_H
#define TARN_SNAPSHOT_RDB_WRITER_H

#include "core/store/image/image.h"
#include "core/store/payload/value_codec.h"

#include <stdint.h>

#define RDB_WRITER_PIECE_BYTES ((size_t)256 * 1024)
/* Longer strings are written as they are. */
#define RDB_WRITER_COMPRESSED_BYTES_MAX ((size_t)8 * 1024 * 1024)

/* Where the bytes go. 0, or an error that ends the writing: a negative errno. */
struct rdb_target {
    void *context;
    int (*write)(void *context, struct span bytes);
};

struct rdb_writer_plan {
    struct rdb_target target;
    bool compresses;   /* rdbcompression */
    bool has_checksum; /* rdbchecksum */
    bool is_for_valkey;
};

struct rdb_writer;

struct rdb_writer *rdb_writer_new(const struct rdb_writer_plan *plan);
void rdb_writer_free(struct rdb_writer *writer);

/* The fields that redis-server writes first. */
struct rdb_head {
    const char *redis_version; /* "7.2.4" */
    int64_t time_ms;           /* since the epoch */
    uint64_t used_memory;
    bool is_aof_base;
};
void rdb_writer_head(struct rdb_writer *writer, const struct rdb_head *head);
void rdb_writer_field(struct rdb_writer *writer, const char *name, struct span value);

/* The file has values that need a version above RDB_VERSION_7_0. Before the first database. */
void rdb_writer_raise_version(struct rdb_writer *writer, unsigned version);

/* The entries that follow are in this database; the counts are hints for who loads them, or 0. */
struct rdb_database {
    uint32_t number;
    uint64_t keys;
    uint64_t volatile_keys;
};
void rdb_writer_database(struct rdb_writer *writer, const struct rdb_database *database);
/* A key with its value and expiry, and with its access data if the store's policy looks at them. */
void rdb_writer_entry(struct rdb_writer *writer, const struct store *store,
                      const struct entry *entry);

/* A library of functions. Anywhere behind the head. */
void rdb_writer_library(struct rdb_writer *writer, const struct library *library);

/* What stands before a value: expiry, access data as above, type and key. The store tells clock and
 * policy. */
void rdb_writer_key(struct rdb_writer *writer, const struct store *store,
                    const struct image_key *key, uint8_t type);
/* Write a collection that is not in memory as a whole. First rdb_writer_form_element() appends each
 * element, in the form that the RDB file has, to a buffer. Then rdb_writer_elements_key() writes
 * the key and the count, and rdb_writer_bytes() the buffer. */
void rdb_writer_form_element(const struct rdb_writer *writer, enum value_type type,
                             struct span name, struct span value, struct buffer *element);
void rdb_writer_elements_key(struct rdb_writer *writer, const struct store *store,
                             const struct image_key *key, uint64_t count);
void rdb_writer_string(struct rdb_writer *writer, struct span string);
void rdb_writer_integer(struct rdb_writer *writer, int64_t number);
/* Of a string that follows as bytes, or how many fields a hash has. */
void rdb_writer_length(struct rdb_writer *writer, uint64_t length);
void rdb_writer_bytes(struct rdb_writer *writer, struct span bytes);

/* The first error of the target so far, or 0. */
int rdb_writer_error(const struct rdb_writer *writer);
int rdb_writer_finish(struct rdb_writer *writer);

#endif
