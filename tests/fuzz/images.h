/* Images from an input, for fuzzers: into a store, whatever of them it takes. */
#ifndef TARN_TESTS_FUZZ_IMAGES_H
#define TARN_TESTS_FUZZ_IMAGES_H

#include "core/store/image/image.h"

/* puts_right: a key goes into its own slot, not into the one that its record names. Few changed
 * keys belong there. Records that do not fit are left out. */
static inline void images_load(struct store *store, struct span bytes, bool puts_right) {
    struct image_reader reader;
    struct image_record record;
    enum image_status status;
    image_reader_init(&reader, bytes);
    reader.visit_record = image_load_transaction_record;
    reader.visit_context = store;
    reader.libraries = &store->libraries;
    while ((status = image_read(&reader, &record)) == IMAGE_DONE) {
        if (puts_right) {
            record.slot = slot_of_key(record.key.key);
        }
        enum image_status loaded = image_load(store, &record);
        ASSERT(loaded == IMAGE_DONE || loaded == IMAGE_DAMAGED || loaded == IMAGE_NO_MEMORY);
    }
    ASSERT(status == IMAGE_END || status == IMAGE_DAMAGED);
    struct buffer report = BUFFER_EMPTY;
    bool is_unknown = image_report_escape(&reader, &report);
    ASSERT(!is_unknown || status == IMAGE_DAMAGED);
    buffer_free(&report);
}

#endif
