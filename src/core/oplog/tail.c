#include "core/oplog/tail.h"

#include "base/assertion.h"
#include "base/bytes.h"
#include "base/hash/hash.h"
#include "base/io/own_file.h"
#include "base/memory.h"
#include "base/random.h"

#include <errno.h>
#include <string.h>
#include <sys/uio.h>

#define MAGIC "TARNTAIL"
#define MAGIC_BYTES 8
#define CHECKSUM_AT 24
#define FLOORS_AT 32
#define FLOOR_BYTES 16
#define CACHE_ID_AT (FLOORS_AT + 2 * FLOOR_BYTES)
#define HEADER_BYTES (CACHE_ID_AT + 8)
#define MARKER_ADDRESS_AT 8
/* The floor rises by this part of the ring, so that few writes have to raise it. */
#define FLOOR_STEPS 32
/* The system caches the file in pieces of the size of their first write. Larger pieces make small
 * writes dearer, and smaller pieces make large writes dearer. */
#define FILL_BYTES ((size_t)64 * 1024)

/* ---- the header ---- */

/* Encodes a floor with its checksum. */
static void floor_encode(unsigned char bytes[FLOOR_BYTES], uint64_t floor) {
    bytes_store_u64(bytes, floor);
    bytes_store_u64(bytes + 8, checksum_bytes(span_of(bytes, 8)));
}

/* Raises tail->floor to the valid floors of the header. False: neither is valid. */
static bool floors_decode(struct tail *tail, const unsigned char header[HEADER_BYTES]) {
    bool is_valid = false;
    for (size_t at = FLOORS_AT; at < CACHE_ID_AT; at += FLOOR_BYTES) {
        uint64_t floor = bytes_load_u64(header + at);
        if (bytes_load_u64(header + at + 8) == checksum_bytes(span_of(header + at, 8))) {
            is_valid = true;
            tail->floor = floor > tail->floor ? floor : tail->floor;
        }
    }
    return is_valid;
}

/* Encodes the header of a new tail. */
static void header_encode(const struct tail *tail, unsigned char header[HEADER_BYTES]) {
    static const char magic[] = MAGIC;
    memcpy(header, magic, MAGIC_BYTES);
    bytes_store_u32(header + 8, tail->id);
    bytes_store_u32(header + 12, tail->ring_offset);
    bytes_store_u64(header + 16, tail->ring_bytes);
    bytes_store_u64(header + CHECKSUM_AT, checksum_bytes(span_of(header, CHECKSUM_AT)));
    floor_encode(header + FLOORS_AT, 0);
    floor_encode(header + FLOORS_AT + FLOOR_BYTES, 0);
    bytes_store_u64(header + CACHE_ID_AT, tail->cache_id);
}

/* False: the bytes are not the header of a tail. */
static bool header_decode(struct tail *tail, const unsigned char header[HEADER_BYTES]) {
    tail->id = bytes_load_u32(header + 8);
    tail->ring_offset = bytes_load_u32(header + 12);
    tail->ring_bytes = bytes_load_u64(header + 16);
    tail->cache_id = bytes_load_u64(header + CACHE_ID_AT);
    return memcmp(header, MAGIC, MAGIC_BYTES) == 0 &&
           bytes_load_u64(header + CHECKSUM_AT) == checksum_bytes(span_of(header, CHECKSUM_AT)) &&
           tail->id != 0 && tail->ring_bytes > 0 && tail->ring_bytes <= TAIL_RING_BYTES_MAX &&
           floors_decode(tail, header);
}

/* ---- the ring ---- */

/* Where the address stands in the file. */
static uint64_t offset_of(const struct tail *tail, uint64_t address) {
    return tail->ring_offset + address % tail->ring_bytes;
}

/* How many of so many bytes at the address stand before the ring wraps. */
static size_t before_wrap(const struct tail *tail, uint64_t address, uint64_t length) {
    uint64_t room = tail->ring_bytes - address % tail->ring_bytes;
    return (size_t)(length < room ? length : room);
}

/* Writes one piece of memory to the tail's file. */
static int piece_write(const struct tail *tail, struct span piece, uint64_t offset) {
    struct iovec part = {.iov_base = (void *)(uintptr_t)piece.bytes, .iov_len = piece.length};
    return tail->disk->write(tail->file, &part, 1, offset);
}

/* Writes the parts at the address, in two pieces where the ring wraps. Changes the parts. */
static int ring_write(const struct tail *tail, struct iovec *parts, size_t count,
                      uint64_t address) {
    size_t room = before_wrap(tail, address, UINT64_MAX);
    size_t whole = 0;
    for (; whole < count && parts[whole].iov_len <= room; whole++) {
        room -= parts[whole].iov_len;
    }
    if (whole == count) {
        return tail->disk->write(tail->file, parts, count, offset_of(tail, address));
    }
    struct iovec rest = {.iov_base = (char *)parts[whole].iov_base + room,
                         .iov_len = parts[whole].iov_len - room};
    parts[whole].iov_len = room;
    int status = tail->disk->write(tail->file, parts, whole + 1, offset_of(tail, address));
    parts[whole] = rest;
    return status != 0
               ? status
               : tail->disk->write(tail->file, parts + whole, count - whole, tail->ring_offset);
}

/* Reads at most one lap. Answers the count, which is less where the file is too short, or a
 * negative errno. */
static int64_t ring_read(const struct tail *tail, unsigned char *bytes, size_t length,
                         uint64_t address) {
    size_t first = before_wrap(tail, address, length);
    int64_t count = tail->disk->read(tail->file, bytes, first, offset_of(tail, address));
    if (count != (int64_t)first || first == length) {
        return count;
    }
    count = tail->disk->read(tail->file, bytes + first, length - first, tail->ring_offset);
    return count < 0 ? count : count + (int64_t)first;
}

/* ---- making ---- */

uint64_t tail_ring_bytes(const struct disk *disk, uint64_t segment_bytes) {
    uint64_t bytes = segment_bytes / 2;
    uint64_t blocks =
        (bytes < TAIL_RING_BYTES_MAX ? bytes : TAIL_RING_BYTES_MAX) / disk->block_bytes;
    return (blocks > TAIL_RING_BLOCKS_MIN ? blocks : TAIL_RING_BLOCKS_MIN) * disk->block_bytes;
}

/* Sets the file's room aside, writes the header by a direct write as a trial, and maps the file.
 * The file is synced, so that a power loss cannot explain a missing or truncated tail. */
static int file_prepare(struct tail *tail) {
    const struct disk *disk = tail->disk;
    uint64_t size = tail->ring_offset + tail->ring_bytes;
    int status = disk->set_direct(tail->file, true);
    status = status != 0 ? status : disk->allocate(tail->file, size);
    if (status == 0 && disk->size(tail->file) != (int64_t)size) {
        return -EOPNOTSUPP;
    }
    header_encode(tail, tail->blocks);
    if (status == 0) {
        status = piece_write(tail, span_of(tail->blocks, disk->block_bytes), 0);
    }
    status = status != 0 ? status : disk->set_direct(tail->file, false);
    status = status != 0 ? status : disk->sync(tail->file);
    status = status != 0 ? status : disk->sync_names(disk->context);
    status = status != 0 ? status : disk->map(tail->file, (size_t)size, &tail->mapping);
    status = status != 0 ? status : disk->check_write_back(tail->file);
    return status == -EINVAL || status == -ENOSYS ? -EOPNOTSUPP : status;
}

int tail_make(const struct disk *disk, uint64_t ring_bytes, struct tail **made) {
    size_t block_bytes = disk->block_bytes;
    ASSERT(block_bytes >= HEADER_BYTES);
    ASSERT(ring_bytes % block_bytes == 0);
    int status = 0;
    struct disk_file *file = own_file_make(disk, TAIL_NAME, OWN_FILE_MAGIC, &status);
    if (file == NULL) {
        return status;
    }
    struct tail *tail = memory_alloc(sizeof(*tail));
    unsigned char *memory = memory_alloc_zeroed(3 * block_bytes);
    *tail = (struct tail){
        .disk = disk,
        .file = file,
        .id = (uint32_t)(1 + random_seed_draw() % UINT32_MAX),
        .ring_offset = (uint32_t)block_bytes,
        .ring_bytes = ring_bytes,
        .cache_id = disk->cache_id(file),
        .filled_bytes = block_bytes,
        .blocks = memory + (block_bytes - (uintptr_t)memory % block_bytes),
        .blocks_memory = memory,
    };
    status = file_prepare(tail);
    if (status != 0) {
        tail_close(tail);
        disk->remove(disk->context, TAIL_NAME);
        return status;
    }
    tail->stamp = file_stamp_active(disk, TAIL_NAME);
    *made = tail;
    return 0;
}

/* The header is written again, so that no write of a floor has to read its page from the disk. */
int tail_fill(struct tail *tail) {
    uint64_t size = tail->ring_offset + tail->ring_bytes;
    uint64_t offset = tail->filled_bytes / FILL_BYTES * FILL_BYTES;
    size_t length = size - offset < FILL_BYTES ? (size_t)(size - offset) : FILL_BYTES;
    unsigned char *bytes = memory_alloc_zeroed(length);
    if (offset == 0) {
        header_encode(tail, bytes);
    }
    int status = piece_write(tail, span_of(bytes, length), offset);
    memory_free(bytes);
    tail->filled_bytes = status == 0 ? offset + length : tail->filled_bytes;
    return status;
}

bool tail_is_filled(const struct tail *tail) {
    return tail->filled_bytes == tail->ring_offset + tail->ring_bytes;
}

/* ---- writing ---- */

/* Raises the floor above all that a write up to the address `end` overwrites. */
static int floor_raise(struct tail *tail, const struct tail_write *write, uint64_t end) {
    ASSERT(end <= write->keep + tail->ring_bytes);
    if (end <= tail->floor + tail->ring_bytes) {
        return 0;
    }
    uint64_t wanted = end - tail->ring_bytes + tail->ring_bytes / FLOOR_STEPS;
    unsigned char bytes[FLOOR_BYTES];
    tail->floor = wanted < write->keep ? wanted : write->keep;
    floor_encode(bytes, tail->floor);
    tail->floor_index ^= 1;
    return piece_write(tail, span_of(bytes, sizeof(bytes)),
                       FLOORS_AT + (uint64_t)tail->floor_index * FLOOR_BYTES);
}

int tail_write(struct tail *tail, const struct tail_write *write) {
    unsigned char marker[TAIL_MARKER_BYTES] = {0};
    struct iovec *parts = write->parts;
    size_t count = write->count + 1;
    parts[count - 1] = (struct iovec){.iov_base = marker, .iov_len = sizeof(marker)};
    uint64_t length = 0;
    for (size_t i = 0; i < count; i++) {
        length += parts[i].iov_len;
    }
    bytes_store_u64(marker + MARKER_ADDRESS_AT, ~(write->address + length - sizeof(marker)));
    int status = floor_raise(tail, write, write->address + length);
    if (status == 0 &&
        (count > DISK_PARTS_AT_ONCE || before_wrap(tail, write->address, length) < length)) {
        /* The process may end between two system calls. So the first header comes last, and the
         * previous end marker hides the rest until then. */
        status = ring_write(tail, parts + 1, count - 1, write->address + parts[0].iov_len);
        count = 1;
    }
    return status != 0 ? status : ring_write(tail, parts, count, write->address);
}

/* The parts of one store: a first block, whole blocks before and behind the wrap, a last block. */
struct store {
    struct iovec parts[4];
    size_t count;
    struct tail_range left; /* begins at a block */
};

/* Adds a private copy of the next block to the store, with zeros behind the range's end. */
static int store_add_copy(const struct tail *tail, struct store *store, unsigned char *block) {
    size_t block_bytes = tail->disk->block_bytes;
    struct tail_range *left = &store->left;
    if (left->begin >= left->end) {
        return 0;
    }
    size_t length = left->end - left->begin < block_bytes ? left->end - left->begin : block_bytes;
    int64_t count = ring_read(tail, block, length, left->address + left->begin);
    if (count != (int64_t)length) {
        return count < 0 ? (int)count : -EIO;
    }
    memset(block + length, 0, block_bytes - length);
    store->parts[store->count++] = (struct iovec){.iov_base = block, .iov_len = block_bytes};
    left->begin += block_bytes;
    return 0;
}

/* Adds the whole blocks that are left to the store, from the mapping. */
static void store_add_mapped(const struct tail *tail, struct store *store) {
    struct tail_range *left = &store->left;
    uint64_t end = left->end - left->end % tail->disk->block_bytes;
    while (left->begin < end) {
        uint64_t address = left->address + left->begin;
        size_t length = before_wrap(tail, address, end - left->begin);
        store->parts[store->count++] = (struct iovec){
            .iov_base = (void *)(uintptr_t)(tail->mapping + offset_of(tail, address)),
            .iov_len = length};
        left->begin += length;
    }
}

/* Fails if the ring may have lost bytes, in a failed write-back or through another process. */
static int ring_check(const struct tail *tail) {
    return file_stamp_was_emptied(&tail->stamp) ? -ESTALE
                                                : tail->disk->check_write_back(tail->file);
}

/* After a failed write-back the ring may have old pages again. The first block has bytes that are
 * synced already, so it is copied and known to be good before the segment is touched. The last
 * block is copied because the ring has other bytes behind the range. */
int tail_store(const struct tail *tail, struct disk_file *segment, struct tail_range range) {
    const struct disk *disk = tail->disk;
    range.begin -= range.begin % disk->block_bytes;
    ASSERT(range.end - range.begin <= tail->ring_bytes);
    struct store store = {.left = range};
    int status = store_add_copy(tail, &store, tail->blocks);
    if (status == 0) {
        store_add_mapped(tail, &store);
        status = store_add_copy(tail, &store, tail->blocks + disk->block_bytes);
    }
    status = status != 0 ? status : ring_check(tail);
    status = status != 0 ? status : disk->write(segment, store.parts, store.count, range.begin);
    return status != 0 ? status : ring_check(tail);
}

/* ---- reading ---- */

int tail_open(const struct disk *disk, struct tail **opened) {
    *opened = NULL;
    int error = 0;
    struct disk_file *file = disk->open(disk->context, TAIL_NAME, false, &error);
    if (file == NULL) {
        return error == -ENOENT ? 0 : error;
    }
    struct tail *tail = memory_alloc(sizeof(*tail));
    *tail = (struct tail){.disk = disk, .file = file};
    unsigned char header[HEADER_BYTES];
    int64_t count = disk->read(file, header, sizeof(header), 0);
    if (count != HEADER_BYTES || !header_decode(tail, header)) {
        tail_close(tail);
        return count < 0 ? (int)count : 0;
    }
    *opened = tail;
    return 0;
}

int64_t tail_read(struct tail *tail, void *bytes, size_t length, uint64_t address) {
    if (address < tail->floor) {
        return 0;
    }
    int64_t count = tail_read_raw(tail, bytes, length, address);
    unsigned char header[HEADER_BYTES];
    int64_t status = count < 0 ? count : tail->disk->read(tail->file, header, sizeof(header), 0);
    if (status != HEADER_BYTES || !floors_decode(tail, header)) {
        return status < 0 ? status : 0;
    }
    if (address < tail->floor || address - tail->floor >= tail->ring_bytes) {
        return 0;
    }
    int64_t in_lap = (int64_t)(tail->ring_bytes - (address - tail->floor));
    return count < in_lap ? count : in_lap;
}

int64_t tail_read_raw(const struct tail *tail, void *bytes, size_t length, uint64_t address) {
    return ring_read(tail, bytes, length < tail->ring_bytes ? length : tail->ring_bytes, address);
}

bool tail_is_marker(const unsigned char bytes[TAIL_MARKER_BYTES], uint64_t address) {
    return bytes_load_u64(bytes + MARKER_ADDRESS_AT) == ~address && bytes_load_u64(bytes) == 0;
}

void tail_close(struct tail *tail) {
    if (tail != NULL) {
        file_stamp_release(&tail->stamp);
        tail->disk->close(tail->file);
        memory_free(tail->blocks_memory);
        memory_free(tail);
    }
}

int tail_remove(const struct disk *disk) {
    int status = own_file_remove(disk, TAIL_NAME, OWN_FILE_MAGIC);
    if (status == -ENOENT) {
        return 0;
    }
    return status != 0 ? status : disk->sync_names(disk->context);
}
