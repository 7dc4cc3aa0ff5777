#include "core/cluster/member/formats/member_file.h"

#include "base/hash/hash.h"
#include "base/io/own_file.h"

#include <errno.h>
#include <sys/uio.h>

static const char magic[8] = {'T', 'A', 'R', 'N', 'N', 'O', 'D', 'E'};

void member_file_free(struct member_file *file) {
    buffer_free(&file->state);
    *file = MEMBER_FILE_EMPTY;
}

/* ---- bytes ---- */

#define REFUSAL_BYTES (2 * sizeof(uint64_t))
#define OUTDATED_BYTES (MAP_GENERATION_BYTES + sizeof(uint64_t))

/* Writes the variable part. A node that refuses an epoch has a topology, which has the
 * generation. An outdated node reports in no election, so its refusal need not last. */
static void put_state(const struct member_file *file, struct buffer *out) {
    if (file->outdated_index != 0) {
        ASSERT(file->phase != MEMBER_FOUNDS);
        fields_put_u32(out, OUTDATED_BYTES);
        map_generation_write(&file->generation, out);
        fields_put_u64(out, file->outdated_index);
        return;
    }
    if (file->phase != MEMBER_FOUNDS && file->refused_epoch == 0 && file->generation.number != 0) {
        fields_put_u32(out, MAP_GENERATION_BYTES);
        map_generation_write(&file->generation, out);
        return;
    }
    if (file->phase != MEMBER_KEEPS || file->refused_epoch == 0) {
        fields_put_span(out, buffer_span(&file->state));
        return;
    }
    fields_put_u32(out, REFUSAL_BYTES);
    fields_put_u64(out, file->refused_epoch);
    fields_put_u64(out, file->refused_index);
}

/* Reads the variable part, whose meaning follows from the phase and its length. */
static void take_state(struct member_file *file, struct span state) {
    struct fields refusal = {.rest = state};
    struct span generation = state;
    buffer_clear(&file->state);
    file->refused_epoch = 0;
    file->refused_index = 0;
    if (file->phase == MEMBER_KEEPS && state.length == REFUSAL_BYTES) {
        file->refused_epoch = fields_take_u64(&refusal);
        file->refused_index = fields_take_u64(&refusal);
    }
    file->generation = (struct map_generation){.number = 0};
    if (file->phase != MEMBER_FOUNDS && state.length == MAP_GENERATION_BYTES) {
        map_generation_read(&generation, &file->generation);
    }
    const bool is_outdated = file->phase != MEMBER_FOUNDS && state.length == OUTDATED_BYTES;
    file->outdated_index = is_outdated ? bytes_load_u64(state.bytes + MAP_GENERATION_BYTES) : 0;
    if (file->outdated_index != 0) {
        map_generation_read(&generation, &file->generation);
    } else if (file->refused_epoch == 0 && file->generation.number == 0) {
        buffer_append_span(&file->state, state);
    }
}

void member_file_write(const struct member_file *file, struct buffer *out) {
    size_t start = out->length;
    buffer_append(out, magic, sizeof(magic));
    fields_put_u32(out, MEMBER_FILE_FORMAT);
    fields_put_u32(out, file->phase);
    fields_put_id(out, &file->id);
    fields_put_id(out, &file->group);
    fields_put_u64(out, file->starts);
    fields_put_u64(out, file->promise_ms);
    put_state(file, out);
    fields_put_u64(out, XXH3_64bits(out->bytes + start, out->length - start));
}

bool member_file_read(struct member_file *file, struct span bytes) {
    struct fields fields = {.rest = bytes};
    const char *head = fields_take(&fields, sizeof(magic));
    if (head == NULL || memcmp(head, magic, sizeof(magic)) != 0 ||
        fields_take_u32(&fields) != MEMBER_FILE_FORMAT) {
        return false;
    }
    uint32_t phase = fields_take_u32(&fields);
    struct raft_id id = fields_take_id(&fields);
    struct raft_id group = fields_take_id(&fields);
    uint64_t starts = fields_take_u64(&fields);
    uint64_t promise_ms = fields_take_u64(&fields);
    struct span state = fields_take_span(&fields);
    size_t length = bytes.length - fields.rest.length;
    uint64_t checksum = fields_take_u64(&fields);
    if (!fields_end(&fields) || checksum != XXH3_64bits(bytes.bytes, length) ||
        phase < MEMBER_KEEPS || phase > MEMBER_JOINS || promise_ms > MEMBER_PROMISE_MS_MAX ||
        raft_id_is_none(&id) || raft_id_is_none(&group)) {
        return false;
    }
    file->phase = (enum member_phase)phase;
    file->id = id;
    file->group = group;
    file->starts = starts;
    file->promise_ms = promise_ms;
    take_state(file, state);
    return true;
}

/* ---- disk ---- */

static int write_whole(const struct disk *disk, const char *name, struct span bytes) {
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, true, &error);
    if (file == NULL) {
        return error;
    }
    struct iovec part = {.iov_base = (void *)(uintptr_t)bytes.bytes, .iov_len = bytes.length};
    int status = disk->write(file, &part, 1, 0);
    if (status == 0) {
        status = disk->sync(file);
    }
    disk->close(file);
    return status;
}

int member_file_save(const struct disk *disk, const struct member_file *file) {
    return member_file_save_as(disk, MEMBER_FILE_NAME, file);
}

int member_file_save_as(const struct disk *disk, const char *name, const struct member_file *file) {
    return member_file_save_via(disk, name, file, MEMBER_FILE_TEMPORARY_NAME);
}

int member_file_save_via(const struct disk *disk, const char *name, const struct member_file *file,
                         const char *temporary) {
    struct buffer bytes = BUFFER_EMPTY;
    member_file_write(file, &bytes);
    int status = own_file_remove(disk, temporary, OWN_FILE_MAGIC);
    if (status == 0 || status == -ENOENT) {
        status = write_whole(disk, temporary, buffer_span(&bytes));
    }
    buffer_free(&bytes);
    if (status == 0) {
        status = disk->rename(disk->context, temporary, name);
    }
    return status == 0 ? disk->sync_names(disk->context) : status;
}

static int read_whole(const struct disk *disk, struct disk_file *file, struct buffer *bytes) {
    int64_t size = disk->size(file);
    if (size < 0) {
        return (int)size;
    }
    if ((uint64_t)size > MEMBER_FILE_BYTES_MAX) {
        return -EBADMSG;
    }
    int64_t count = disk->read(file, buffer_reserve(bytes, (size_t)size + 1), (size_t)size, 0);
    if (count < 0) {
        return (int)count;
    }
    buffer_commit(bytes, (size_t)count);
    return 0;
}

int member_file_load(const struct disk *disk, struct member_file *file) {
    return member_file_load_from(disk, MEMBER_FILE_NAME, file);
}

int member_file_load_from(const struct disk *disk, const char *name, struct member_file *file) {
    int status = 0;
    struct disk_file *opened = disk->open(disk->context, name, false, &status);
    if (opened == NULL) {
        return status;
    }
    struct buffer bytes = BUFFER_EMPTY;
    status = read_whole(disk, opened, &bytes);
    disk->close(opened);
    if (status == 0 && !member_file_read(file, buffer_span(&bytes))) {
        status = -EBADMSG;
    }
    buffer_free(&bytes);
    return status;
}
