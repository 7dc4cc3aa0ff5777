/* Pipeline: the steps of FT.AGGREGATE after the query. It reads no store.
 *
 *   pipeline_new(); pipeline_parse_step() for each step; pipeline_end_parsing();
 *   on each shard:  pipeline_add() for each match; pipeline_write_part() until it returns true
 *   on the entry node: pipeline_add_part() for each shard
 *   then pipeline_finish() until it returns true; pipeline_reply()
 *
 * A single node calls pipeline_finish() directly after pipeline_add(). The result does not depend
 * on the order of the matches, or on how they are divided among shards.
 */
#ifndef TARN_SEARCH_PIPELINE_H
#define TARN_SEARCH_PIPELINE_H

#include "core/search/aggregate/property.h"
#include "core/search/syntax/query.h"

struct pipeline;

/* When a NUMERIC field's stored text must come with its double. */
enum number_form : uint8_t {
    NUMBER_COMPUTED, /* never */
    NUMBER_GROUPED,  /* if it is an integer that the double cannot tell from others */
    NUMBER_SHOWN,    /* if it is not the double's spelling */
};

/* A value that the pipeline needs from each match. */
struct pipeline_input {
    /* Without "@": a field's name, a distance's alias, "__key", a hash field or a JSON path. */
    struct span source;
    bool is_all; /* LOAD *: the value is the text that pipeline_pack_field() makes of all fields */
    bool is_sort_text; /* of a SORTABLE field, as the index has it: usually case folded */
    enum number_form number_form;
};

enum pipeline_parsing { PIPELINE_PARSED, PIPELINE_NO_STEP, PIPELINE_INVALID };

struct pipeline *pipeline_new(void);
void pipeline_free(struct pipeline *pipeline);

/* Parses the step that begins at args[*at], if there is one, and advances *at. The pipeline copies
 * what it keeps. PIPELINE_INVALID appends the text of an error reply. */
enum pipeline_parsing pipeline_parse_step(struct pipeline *pipeline, const struct span *args,
                                          uint32_t args_count, uint32_t *at, struct buffer *error);
/* Resolves the names in the steps. `vector` is the query's clause. Returns false after an error. */
bool pipeline_end_parsing(struct pipeline *pipeline, const struct index_definition *definition,
                          const struct vector_clause *vector, struct buffer *error);
const struct pipeline_input *pipeline_inputs(const struct pipeline *pipeline, size_t *count);

void pipeline_pack_field(struct buffer *all, struct span name, struct span value);
/* Adds a match, with one value for each input. A NUMERIC field and a distance are numbers. */
void pipeline_add(struct pipeline *pipeline, struct span key, const struct property *values);
/* Returns the work of one pipeline_add(). */
int64_t pipeline_add_work(const struct pipeline *pipeline);
/* Returns the memory of the pipeline's rows, groups and results. */
size_t pipeline_bytes(const struct pipeline *pipeline);

/* ---- pages ----
 *
 * If the first stage keeps a range of its sorted rows, the caller can select that page itself. It
 * ranks the matches by pipeline_rank(), calls pipeline_begin_page(), and adds only the matches of
 * the page. */

/* Gets the ranks of the page. Returns false if the first stage needs all rows. */
[[nodiscard]] bool pipeline_page(const struct pipeline *pipeline, uint64_t *first, uint64_t *end);
/* Whether pipeline_rank() reads an input. */
bool pipeline_ranks_by(const struct pipeline *pipeline, uint32_t input);
/* Appends the sort key of a match. Matches are ordered by its bytes, and then by their keys.
 * Returns false if a filter rejects the match. */
[[nodiscard]] bool pipeline_rank(const struct pipeline *pipeline, const struct property *values,
                                 struct buffer *sort_key);
/* `others_count` matches have a rank outside the page. */
void pipeline_begin_page(struct pipeline *pipeline, uint64_t others_count);

/* ---- results ---- */

/* Functions with `work_left` count work as in core/search/index/search_index.h, and return true
 * when they are done. */
bool pipeline_write_part(struct pipeline *pipeline, struct buffer *part, int64_t *work_left);
/* Returns false if the part is invalid. */
bool pipeline_add_part(struct pipeline *pipeline, struct span part);
/* Runs the remaining steps, and prepares the reply for this version of RESP. With `may_seal`,
 * nobody parses the reply, as a script would. */
bool pipeline_finish(struct pipeline *pipeline, int protocol, bool may_seal, int64_t *work_left);
/* Returns the size of the reply so far. */
size_t pipeline_reply_bytes(const struct pipeline *pipeline);
void pipeline_reply(const struct pipeline *pipeline, struct reply *reply);
/* Writes the reply of FT.AGGREGATE or FT.SEARCH around `count` elements that are written
 * already. */
void pipeline_reply_results(struct reply *reply, const struct reply *results, size_t count,
                            int64_t total);

#endif
