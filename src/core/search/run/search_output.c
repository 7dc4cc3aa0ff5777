#include "core/search/run/search_output.h"

#include "base/memory.h"
#include "core/search/run/search_part.h"

#define HIT_WORK 40
#define DISCARD_WORK 4
#define BYTES_PER_WORK 32
#define SEALED_BYTES_MIN ((size_t)60 * 1024)

void search_output_init(struct search_output *output, const struct search_request *request) {
    *output = (struct search_output){.request = request};
    hits_init(&output->hits, request->selection, request->capacity);
    reply_init(&output->written, 2);
    if (request->pipeline != NULL) {
        output->inputs = memory_alloc((request->selectors_count + 1) * sizeof(struct property));
    }
}

void search_output_free(struct search_output *output) {
    hits_free(&output->hits);
    reply_free(&output->written);
    memory_free(output->inputs);
}

size_t search_output_bytes(const struct search_output *output) {
    const struct pipeline *pipeline = output->request->pipeline;
    return output->hits.bytes + output->hits.allocated_count * sizeof(struct hit *) +
           reply_own_bytes(&output->written) + (pipeline == NULL ? 0 : pipeline_bytes(pipeline));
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
    ASSERT(hit->is_loaded);
    *work_left -= HIT_WORK + (int64_t)(hit->content.length / BYTES_PER_WORK);
    output->written_count++;
    if (output->is_part) {
        hit_write(&output->written.buffer, hit);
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

static void begin_writing(struct search_output *output, int protocol) {
    const struct search_request *request = output->request;
    output->has_begun = true;
    output->written.protocol = protocol;
    if (search_request_is_knn(request) && output->total > request->capacity) {
        output->total = request->capacity;
    }
    if (output->is_part && search_request_streams(request)) {
        search_part_begin(&output->written.buffer, PART_ROWS, request->definition);
    } else if (output->is_part) {
        search_part_begin(&output->written.buffer, PART_HITS, request->definition);
        varint_append(&output->written.buffer, output->total);
    }
}

bool search_output_write(struct search_output *output, int protocol, int64_t *work_left) {
    const struct search_request *request = output->request;
    if (!output->has_begun) {
        begin_writing(output, protocol);
    }
    const size_t first = search_output_first(output);
    const size_t end = search_output_end(output);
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
    if (output->is_part) {
        return !search_request_streams(request) ||
               pipeline_write_part(request->pipeline, &output->written.buffer, work_left);
    }
    return request->pipeline == NULL || pipeline_finish(request->pipeline, protocol, work_left);
}

void search_output_reply(const struct search_output *output, struct reply *reply) {
    if (output->is_part) {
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
