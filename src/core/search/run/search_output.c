#include "core/search/run/search_output.h"

#include "base/compare.h"
#include "base/headroom.h"
#include "base/memory.h"
#include "core/search/run/aggregate_page.h"
#include "core/search/run/search_part.h"

#define HIT_WORK 40
#define DISCARD_WORK 4
#define SEALED_BYTES_MIN ((size_t)60 * 1024)
/* A hit in a part has about this many bytes besides its texts. */
constexpr size_t WRITTEN_HIT_BYTES = 32;

/* The nearest neighbors are a fixed number, so their spare hits are among them. */
static void init_hits(struct search_output *output) {
    const struct search_request *request = output->request;
    const size_t spare_count =
        search_request_is_knn(request) ? 0 : page_window_spare_count(&output->window, request);
    hits_init(&output->hits, request->selection, request->capacity + spare_count);
}

void search_output_init(struct search_output *output, struct search_request *request,
                        bool may_page) {
    *output = (struct search_output){.request = request,
                                     .is_paged = may_page && aggregate_page_plan(request)};
    init_hits(output);
    reply_init(&output->written, 2);
    if (request->pipeline != NULL) {
        output->inputs = memory_alloc((request->selectors_count + 1) * sizeof(struct property));
    }
}

void search_output_free(struct search_output *output) {
    hits_free(&output->hits);
    page_window_free(&output->window);
    reply_free(&output->written);
    block_release(output->long_part);
    memory_free(output->inputs);
}

/* Returns the memory of the matches that have not been written yet. */
static size_t pending_bytes(const struct search_output *output) {
    const struct pipeline *pipeline = output->request->pipeline;
    return hits_bytes(&output->hits) + (pipeline == NULL ? 0 : pipeline_bytes(pipeline));
}

size_t search_output_bytes(const struct search_output *output) {
    return pending_bytes(output) + output->window.bounds.capacity +
           reply_memory_bytes(&output->written) +
           (output->long_part == nullptr ? 0 : output->long_part->capacity);
}

size_t search_output_reply_bytes(const struct search_output *output) {
    const struct pipeline *pipeline = output->request->pipeline;
    return output->hits.content_bytes + reply_bytes(&output->written) +
           (output->long_part == nullptr ? 0 : output->long_part->length) +
           (pipeline == nullptr ? 0 : pipeline_reply_bytes(pipeline));
}

/* ---- further scans ---- */

void search_output_restart(struct search_output *output) {
    hits_free(&output->hits);
    init_hits(output);
    output->total = 0;
}

void search_output_widen(struct search_output *output) {
    const struct hits *hits = &output->hits;
    page_window_widen(&output->window, output->request,
                      &(struct page_place){
                          .hits = hits,
                          .first = search_output_first(output),
                          .end = search_output_end(output),
                          .has_all = hits->count < hits->capacity && hits->count >= output->total,
                      });
    search_output_restart(output);
}

/* ---- content ---- */

/* Returns the number of properties in the content, or SIZE_MAX if one is invalid. */
static size_t count_properties(struct span content) {
    size_t count = 0;
    for (struct property property; content.length != 0; count++) {
        if (!property_read(&content, &property)) {
            return SIZE_MAX;
        }
    }
    return count;
}

bool search_output_accepts(const struct search_output *output, struct span content) {
    const size_t count = count_properties(content);
    return output->request->pipeline != NULL ? count == output->request->selectors_count
                                             : count % 2 == 0;
}

void search_output_feed(struct search_output *output, struct span key, struct span content) {
    for (size_t i = 0; i < output->request->selectors_count; i++) {
        const bool is_valid = property_read(&content, &output->inputs[i]);
        ASSERT(is_valid);
    }
    pipeline_add(output->request->pipeline, key, output->inputs);
}

static void reply_content(struct reply *reply, struct span content) {
    reply_map(reply, count_properties(content) / 2);
    for (struct property property; property_read(&content, &property);) {
        property_reply(reply, &property);
    }
}

/* ---- the reply ---- */

size_t search_output_first(const struct search_output *output) {
    return output->is_part ? 0 : output->request->offset;
}

/* If the nearest neighbors are sorted in another way, any of a shard's may be in the reply. */
size_t search_output_end(const struct search_output *output) {
    const struct search_request *request = output->request;
    const bool needs_all =
        output->is_part && (request->order.criterion != request->selection.criterion ||
                            request->order.is_descending != request->selection.is_descending);
    const size_t end = request->offset + request->limit;
    return needs_all || end > output->hits.count ? output->hits.count : end;
}

static void reply_hit(const struct search_request *request, struct reply *reply,
                      const struct hit *hit) {
    const bool has_labels = reply->protocol == 3;
    if (has_labels) {
        reply_map(reply, 2U + request->shows_scores + request->has_content);
        reply_status(reply, "id");
    }
    reply_bulk(reply, hit->rank.key);
    if (request->shows_scores) {
        if (has_labels) {
            reply_status(reply, "score");
        }
        reply_double(reply, hit->rank.score);
    }
    if (request->has_content) {
        if (has_labels) {
            reply_status(reply, "extra_attributes");
        }
        reply_content(reply, hit->content);
    }
    if (has_labels) {
        reply_status(reply, "values");
        reply_array(reply, 0);
    }
}

static void write_hit(struct search_output *output, const struct hit *hit, int64_t *work_left) {
    const struct search_request *request = output->request;
    ASSERT(hit->is_loaded || output->is_part);
    const size_t bytes = hit->rank.key.length + hit->rank.value.text.length + hit->content.length;
    *work_left -= HIT_WORK + (int64_t)(bytes / SEARCH_COPIED_BYTES_PER_WORK);
    output->written_count++;
    if (output->is_part) {
        hit_write(&output->written.buffer, &hit->rank, hit->is_loaded ? &hit->content : nullptr);
    } else if (request->pipeline != NULL) {
        search_output_feed(output, hit->rank.key, hit->content);
        *work_left -= pipeline_add_work(request->pipeline);
    } else {
        reply_hit(request, &output->written, hit);
        if (output->may_seal) {
            reply_seal(&output->written, 0, SEALED_BYTES_MIN);
        }
    }
}

/* Returns the number of hits that will be written. */
static size_t count_page(const struct search_output *output) {
    size_t count = 0;
    for (size_t i = search_output_first(output); i < search_output_end(output); i++) {
        count += !output->hits.items[i]->is_dropped;
    }
    return count;
}

static void begin_writing(struct search_output *output, int protocol) {
    const struct search_request *request = output->request;
    output->has_begun = true;
    output->written.protocol = protocol;
    if (search_request_is_knn(request) && output->total > request->capacity) {
        output->total = request->capacity;
    }
    if (output->is_part && search_output_streams(output)) {
        search_part_begin(&output->written.buffer, PART_ROWS, request->definition);
    } else if (output->is_part) {
        search_part_begin(&output->written.buffer, PART_HITS, request->definition);
        varint_append(&output->written.buffer, output->total);
    } else if (output->is_paged) {
        pipeline_begin_page(request->pipeline, output->total - count_page(output));
    }
}

/* Returns false if the work ran out first. */
static bool write_hits(struct search_output *output, int64_t *work_left) {
    const size_t first = search_output_first(output);
    const size_t end =
        search_output_end(output) +
        (output->sends_spare_hits ? page_window_spare_count(&output->window, output->request) : 0);
    while (output->next < output->hits.count) {
        const size_t i = output->next++;
        if (i >= first && i < end && !output->hits.items[i]->is_dropped) {
            write_hit(output, output->hits.items[i], work_left);
        }
        hits_discard(&output->hits, i);
        *work_left -= DISCARD_WORK;
        if (*work_left <= 0 && output->next < output->hits.count) {
            return false;
        }
    }
    return true;
}

/* Moves the latest bytes of a long part to its block, which the reply can refer to. The block is
 * allocated for the expected size, so that no step has to copy what earlier ones have written. */
static void extend_long_part(struct search_output *output, int64_t *work_left) {
    struct buffer *latest = &output->written.buffer;
    struct block **block = &output->long_part;
    if (*block == nullptr && latest->length < SEALED_BYTES_MIN) {
        return;
    }
    const size_t kept = *block == nullptr ? 0 : (*block)->length;
    if (*block == nullptr || (*block)->capacity - kept < latest->length) {
        const size_t hits_left = output->hits.count - output->next;
        const size_t expected =
            pending_bytes(output) - hits_left * (sizeof(struct hit) - WRITTEN_HIT_BYTES);
        const size_t capacity = kept + latest->length + LARGER(expected, kept / 4);
        *work_left -= (int64_t)(kept / SEARCH_COPIED_BYTES_PER_WORK);
        output->lacks_memory = !headroom_fits(capacity) ||
                               (*block == nullptr ? (*block = block_try_new(capacity)) == nullptr
                                                  : !block_try_reserve(block, capacity));
    }
    if (!output->lacks_memory) {
        memcpy((*block)->bytes + kept, latest->bytes, latest->length);
        (*block)->length += latest->length;
        buffer_clear(latest);
    }
}

bool search_output_write(struct search_output *output, int protocol, int64_t *work_left) {
    struct pipeline *pipeline = output->request->pipeline;
    if (!output->has_begun) {
        begin_writing(output, protocol);
    }
    bool is_done = write_hits(output, work_left);
    if (output->is_part) {
        is_done = is_done && (!search_output_streams(output) ||
                              pipeline_write_part(pipeline, &output->written.buffer, work_left));
        extend_long_part(output, work_left);
        return is_done;
    }
    return is_done &&
           (pipeline == NULL || pipeline_finish(pipeline, protocol, output->may_seal, work_left));
}

void search_output_reply(const struct search_output *output, struct reply *reply) {
    ASSERT(!output->lacks_memory);
    if (output->long_part != nullptr) {
        reply_bulk_block(reply, output->long_part, 0, output->long_part->length);
        reply->private_bytes += output->long_part->length;
        reply->checked_bytes += output->long_part->length;
    } else if (output->is_part) {
        reply_bulk(reply, buffer_span(&output->written.buffer));
    } else if (output->request->pipeline != NULL) {
        pipeline_reply(output->request->pipeline, reply);
    } else {
        const struct search_request *request = output->request;
        const size_t parts =
            reply->protocol == 2 ? 1U + request->shows_scores + request->has_content : 1;
        pipeline_reply_results(reply, &output->written, output->written_count * parts,
                               (int64_t)output->total);
    }
    (void)reply_is_full(reply);
}
