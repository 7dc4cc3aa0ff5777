#include "tools/rdb_check.h"

#include "base/memory.h"
#include "base/random.h"
#include "core/commands/note.h"
#include "core/store/json/json_import.h"
#include "core/store/keyspace.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/module_form.h"

#include <stdio.h>

/* More than the number of formats that Tarn can decode. */
#define SAMPLES_MAX 64

struct sample {
    struct buffer key;
    struct buffer dump; /* empty: the sample is unused */
};

struct rdb_check {
    struct store_options options;
    struct keyspace *keyspace; /* stays empty; its store provides the memory for decoding */
    size_t dump_bytes_max;
    struct sample samples[SAMPLES_MAX];
};

struct rdb_check *rdb_check_new(int64_t now_ms) {
    struct rdb_check *check = memory_alloc_zeroed(sizeof(*check));
    uint64_t seeds[2];
    random_seed_bytes(seeds, sizeof(seeds));
    store_options_init(&check->options);
    check->keyspace = keyspace_new(&check->options, 1, 1, seeds);
    store_tick(check->keyspace->stores[0], now_ms);
    return check;
}

void rdb_check_free(struct rdb_check *check) {
    for (size_t i = 0; i < SAMPLES_MAX; i++) {
        buffer_free(&check->samples[i].key);
        buffer_free(&check->samples[i].dump);
    }
    keyspace_free(check->keyspace);
    store_options_clear(&check->options);
    memory_free(check);
}

/* Returns the sample with the format of this valid payload, or else an unused one, or NULL. */
static struct sample *find_sample(struct rdb_check *check, struct span payload) {
    const struct span format = span_of(
        payload.bytes, payload.bytes[0] == RDB_TYPE_MODULE ? 1 + RDB_MODULE_NUMBER_BYTES : 1);
    for (size_t i = 0; i < SAMPLES_MAX; i++) {
        struct sample *sample = &check->samples[i];
        if (sample->dump.length == 0 || span_starts_with(buffer_span(&sample->dump), format)) {
            return sample;
        }
    }
    return NULL;
}

/* Records the size of a valid value, and keeps the value if it is the smallest of its format. */
static void record_value(struct rdb_check *check, const struct rdb_key *key) {
    const size_t dump_bytes = key->payload.length + DUMP_FOOTER_BYTES;
    if (dump_bytes > check->dump_bytes_max) {
        check->dump_bytes_max = dump_bytes;
    }
    struct sample *sample = find_sample(check, key->payload);
    if (sample != NULL && (sample->dump.length == 0 || dump_bytes < sample->dump.length)) {
        buffer_free(&sample->key);
        buffer_free(&sample->dump);
        buffer_append_span(&sample->key, key->key);
        buffer_append_span(&sample->dump, key->payload);
        dump_footer_append(&sample->dump, value_payload_version(key->payload));
    }
}

bool rdb_check_key(struct rdb_check *check, const struct rdb_key *key, struct buffer *report) {
    struct store *store = check->keyspace->stores[0];
    struct value_content content;
    const enum value_decode_status status = value_decode(store, key->payload, &content);
    if (status == VALUE_DECODED) {
        value_content_free(store, &content);
        record_value(check, key);
        return true;
    }
    buffer_append_string(report, "key ");
    note_append_word(report, key->key);
    buffer_format(report, " in database %u: ", key->database);
    if (status == VALUE_NO_MEMORY) {
        buffer_append_string(report, "not enough memory for the value");
    } else if (status == VALUE_EMPTY) {
        buffer_append_string(report, "the collection is empty");
    } else if (!json_import_explain(key->payload, report)) {
        buffer_append_string(report, "the value is corrupt");
    }
    return false;
}

void rdb_check_print(const struct rdb_check *check) {
    printf("%zu\n", check->dump_bytes_max);
    for (size_t i = 0; i < SAMPLES_MAX && check->samples[i].dump.length > 0; i++) {
        const struct sample *sample = &check->samples[i];
        printf("%zu %zu\n", sample->key.length, sample->dump.length);
        if (sample->key.length > 0) {
            fwrite(sample->key.bytes, 1, sample->key.length, stdout);
        }
        fwrite(sample->dump.bytes, 1, sample->dump.length, stdout);
    }
}
