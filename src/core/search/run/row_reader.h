/* Row reader: reads the values of one row for a search. It opens the document only for values that
 * the index does not have, and charges its work to the host.
 *
 * Lifecycle: zeroed, with `request` and `began_ms` set; then for each row row_reader_begin(), any
 * reads, and row_reader_end(); row_reader_free(). The results of the reads count only if `status`
 * is ROW_READ.
 *
 * The content of a result has a property (property.h) for each input of the pipeline. For
 * FT.SEARCH, it has a property for the name and one for the value of each field that exists.
 */
#ifndef TARN_SEARCH_ROW_READER_H
#define TARN_SEARCH_ROW_READER_H

#include "core/search/document/document.h"
#include "core/search/run/search_host.h"
#include "core/search/run/search_request.h"
#include "core/search/vectors/vector_column.h"

enum row_status {
    ROW_READ,
    ROW_AWAITED, /* the value is on disk, and the host fetches it for the next run */
    ROW_GONE,
    ROW_TOO_LARGE, /* its content does not fit in the memory of a reply */
};

/* A settled index, for the time of one run. */
struct row_source {
    const struct call *call;
    struct store *store;
    const struct search_index *index;
};

struct row_reader {
    const struct search_request *request;
    int64_t began_ms; /* a search reads keys and fields that expire later, as a script does */
    struct row_source source;
    uint32_t row;
    enum row_status status;
    bool is_open;
    struct document *document; /* NULL until it is needed */
    struct buffer sort_text;
    struct buffer text;
    struct buffer content;
    char spelling[NUMBER_DOUBLE_TEXT_BYTES_MAX];
};

void row_reader_free(struct row_reader *reader);

static inline void row_reader_begin(struct row_reader *reader, uint32_t row) {
    reader->row = row;
    reader->status = ROW_READ;
}

static inline void row_reader_end(struct row_reader *reader) {
    if (reader->is_open) {
        document_close(reader->document);
        reader->is_open = false;
    }
}

/* Gets the exact distance. Returns false if the row has no vector. */
bool row_reader_distance(struct row_reader *reader, const struct vector_probe *probe,
                         double *distance);
/* Returns the value for HITS_BY_VALUE. It is valid until the next row. */
struct property row_reader_sort_value(struct row_reader *reader);
/* Returns the content of the row's result. It is valid until the next row. */
struct span row_reader_content(struct row_reader *reader, const struct rank *rank);

#endif
