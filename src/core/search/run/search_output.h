/* Search output: turns the sorted and loaded hits of a search, or its pipeline, into the reply. A
 * search on one node and the merge of several shards both end here.
 *
 * Lifecycle: search_output_init(); matches go to `hits` or to search_output_feed(); hits_sort();
 * perhaps search_output_widen() and another scan; search_output_write() until it returns true;
 * search_output_reply(); search_output_free().
 */
#ifndef TARN_SEARCH_OUTPUT_H
#define TARN_SEARCH_OUTPUT_H

#include "core/search/run/page_window.h"
#include "core/search/run/search_request.h"

/* Copying this many bytes takes one unit of work. */
constexpr size_t SEARCH_COPIED_BYTES_PER_WORK = 32;

struct search_output {
    const struct search_request *request;
    bool is_part;          /* the answer for an entry node: search_part.h */
    bool may_seal;         /* nobody parses the reply, as a script would: reply_seal() */
    bool is_paged;         /* FT.AGGREGATE selects its rows as hits: aggregate_page.h */
    bool sends_spare_hits; /* the part serves the entry node's window */
    uint64_t total;        /* of the matches */
    struct hits hits;
    struct page_window window; /* of the scan that finds the hits */

    bool has_begun;
    size_t next;             /* the next hit to write */
    size_t written_count;    /* of hits */
    struct reply written;    /* the hits, or the latest bytes of the part */
    struct block *long_part; /* its earlier bytes, or NULL */
    bool lacks_memory;       /* for that block, so there can be no reply */
    struct property *inputs; /* scratch space for the pipeline */
};

/* With `may_page`, this may change the request: see aggregate_page_plan(). */
void search_output_init(struct search_output *output, struct search_request *request,
                        bool may_page);
void search_output_free(struct search_output *output);
/* Returns the memory of the hits, the pipeline and the reply. */
size_t search_output_bytes(const struct search_output *output);
/* Returns the size of the loaded contents and of the reply so far. */
size_t search_output_reply_bytes(const struct search_output *output);

/* Whether the matches go straight to the pipeline. */
static inline bool search_output_streams(const struct search_output *output) {
    return search_request_streams(output->request) && !output->is_paged;
}

/* Forgets all matches, and prepares for a scan with the output's window. */
void search_output_restart(struct search_output *output);
/* The same, with a wider window around the page of the sorted hits. */
void search_output_widen(struct search_output *output);

/* Whether a hit's content (row_reader.h) from another node is well formed. */
bool search_output_accepts(const struct search_output *output, struct span content);
/* Adds a match to the pipeline. */
void search_output_feed(struct search_output *output, struct span key, struct span content);

/* Returns the range of the sorted hits that the reply has, and that must be loaded. Only a
 * part for an entry node that can fetch contents may have hits that are not loaded. */
size_t search_output_first(const struct search_output *output);
size_t search_output_end(const struct search_output *output);

/* Returns false if the work ran out first. */
bool search_output_write(struct search_output *output, int protocol, int64_t *work_left);
void search_output_reply(const struct search_output *output, struct reply *reply);

#endif
