/* HOTKEYS GET and the reports of LATENCY. Each node measures only the commands that it runs, so the
 * entry node merges the reports of all nodes. fanout_scope.c starts, stops and resets them. */
#include "node/forwarding/fanout_kinds.h"

#include "base/compare.h"
#include "base/memory.h"
#include "core/cluster/map/map.h"
#include "node/worker/hot/hot_tracking.h"

#include <stdlib.h>

/* As many as LATENCY HISTORY returns on one node. */
#define HISTORY_SAMPLES_MAX 160

/* ---- measurements ---- */

/* A number that a node reports under a name, a key or both. */
struct measurement {
    struct span name; /* points into an answer */
    int64_t key;
    int64_t value;
    int64_t peak; /* always merged to the maximum */
};

struct measurements {
    struct measurement *items;
    size_t count;
};

enum merging { MERGING_SUM, MERGING_MAXIMUM };

/* Adds a measurement. The array doubles at each power of two. */
static void add(struct measurements *all, struct measurement one) {
    if ((all->count & (all->count - 1)) == 0) {
        all->items = memory_realloc(all->items, (2 * all->count + 1) * sizeof(one));
    }
    all->items[all->count++] = one;
}

static int64_t larger(int64_t left, int64_t right) {
    return left > right ? left : right;
}

/* Orders by name, and then by key. */
static int compare_names(const void *lhs, const void *rhs) {
    const struct measurement *left = lhs;
    const struct measurement *right = rhs;
    const int order = span_compare(left->name, right->name);
    return order != 0 ? order : COMPARE(left->key, right->key);
}

/* Orders from the largest value to the smallest. */
static int compare_values(const void *lhs, const void *rhs) {
    const int64_t left = ((const struct measurement *)lhs)->value;
    const int64_t right = ((const struct measurement *)rhs)->value;
    return left != right ? COMPARE(right, left) : compare_names(lhs, rhs);
}

/* Sorts the measurements, and joins those with the same name and key. */
static void merge(struct measurements *all, enum merging merging) {
    if (all->count == 0) {
        return;
    }
    qsort(all->items, all->count, sizeof(*all->items), compare_names);
    struct measurement *last = all->items;
    for (const struct measurement *next = last + 1; next < all->items + all->count; next++) {
        if (compare_names(last, next) != 0) {
            *++last = *next;
            continue;
        }
        last->value =
            merging == MERGING_SUM ? last->value + next->value : larger(last->value, next->value);
        last->peak = larger(last->peak, next->peak);
    }
    all->count = (size_t)(last - all->items) + 1;
}

/* Returns the index after the last merged measurement that has the name of the one at `first`. */
static size_t end_of_name(const struct measurements *all, size_t first) {
    size_t end = first + 1;
    while (end < all->count && span_equal(all->items[end].name, all->items[first].name)) {
        end++;
    }
    return end;
}

/* ---- reading answers ---- */

/* Returns the type byte of the element at the mark, or 0 at the end of the answer. */
static char type_at(const struct question *question, struct reply_mark at) {
    const struct buffer *answer = &question->answer.buffer;
    return question_has_value(question) && at.at < answer->length ? answer->bytes[at.at] : '\0';
}

/* Moves into the array or map at *at, and returns its number of elements. A map has two for each
 * pair, as in RESP2. Returns 0 for any other type. */
static int64_t enter(const struct question *question, struct reply_mark *at) {
    const char type = type_at(question, *at);
    if (type != '*' && type != '%') {
        return 0;
    }
    return larger(reply_take_number(&question->answer, at), 0) * (type == '%' ? 2 : 1);
}

/* ---- HOTKEYS GET ---- */

/* Takes one step toward the reports of all nodes, and returns true once they are there. Without a
 * live primary's report, its hot keys would go unnoticed, so the request ends with an error. */
static bool gather_hot_keys(struct fanout *fanout) {
    if (!fanout_gather_nodes(fanout)) {
        return false;
    }
    const struct map *map = fanout_map(fanout);
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        const uint16_t node = fanout_node_of(fanout, question);
        if (!question_has_value(question) && node != MAP_NOBODY && !map->nodes[node].has_failed &&
            map_is_slot_owner(map, node)) {
            struct buffer text = BUFFER_EMPTY;
            fanout_describe(fanout, question, &text);
            reply_error_format(fanout_reply(fanout), "ERR The report is incomplete without %.*s",
                               (int)text.length, text.bytes);
            buffer_free(&text);
            fanout_end(fanout);
            return false;
        }
    }
    return true;
}

/* Moves into the only map of a node's report, and returns its number of fields. Returns 0 if the
 * node has no results. */
static int64_t enter_fields(const struct question *question, struct reply_mark *at) {
    *at = (struct reply_mark){.at = 0};
    return enter(question, at) == 0 ? 0 : enter(question, at) / 2;
}

/* Moves to the value of a field in a node's report. Returns false if the report lacks the field. */
static bool find_field(const struct question *question, struct span name, struct reply_mark *at) {
    for (int64_t left = enter_fields(question, at); left > 0; left--) {
        if (span_equal(reply_take_string(&question->answer, at), name)) {
            return true;
        }
        *at = reply_skip(&question->answer, *at);
    }
    return false;
}

/* Replies with a numeric field. Costs add up, and the period spans those of all nodes. */
static void reply_hot_number(struct fanout *fanout, struct span name) {
    const bool is_start = span_is(name, "collection-start-time-unix-ms");
    const bool is_maximum = span_is(name, "tracking-active") || span_is(name, "sample-ratio") ||
                            span_is(name, "collection-duration-ms");
    int64_t merged = is_start ? INT64_MAX : 0;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        struct reply_mark at;
        if (!find_field(&fanout->questions[i], name, &at)) {
            continue;
        }
        const int64_t value = reply_take_number(&fanout->questions[i].answer, &at);
        if (is_start) {
            merged = value < merged ? value : merged;
        } else {
            merged = is_maximum ? larger(merged, value) : merged + value;
        }
    }
    reply_integer(fanout_reply(fanout), merged);
}

/* Replies with the costliest keys of all nodes. A key that several nodes have served is listed
 * once. If the entry node has not seen HOTKEYS START, the longest list shows a lower bound of its
 * COUNT. */
static void reply_hot_keys(struct fanout *fanout, struct span name) {
    const struct hot_tracking *own = node_state(fanout->connection->home->node)->hot_tracking;
    int64_t wanted = own == NULL ? HOT_TRACKING_COUNT_DEFAULT : own->plan.count;
    struct measurements keys = {.count = 0};
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        struct reply_mark at;
        const int64_t count = find_field(question, name, &at) ? enter(question, &at) / 2 : 0;
        wanted = larger(wanted, count);
        for (int64_t j = 0; j < count; j++) {
            struct measurement key = {.name = reply_take_string(&question->answer, &at)};
            key.value = reply_take_number(&question->answer, &at);
            add(&keys, key);
        }
    }
    merge(&keys, MERGING_SUM);
    if (keys.count > 0) {
        qsort(keys.items, keys.count, sizeof(*keys.items), compare_values);
    }
    const size_t count = keys.count < (size_t)wanted ? keys.count : (size_t)wanted;
    struct reply *reply = fanout_reply(fanout);
    reply_array(reply, 2 * count);
    for (size_t i = 0; i < count; i++) {
        reply_bulk(reply, keys.items[i].name);
        reply_integer(reply, keys.items[i].value);
    }
    memory_free(keys.items);
}

/* Replies with one report, as a single server does. The first node with results supplies the fields
 * and their order. */
static void hot_keys_step(struct fanout *fanout) {
    if (!gather_hot_keys(fanout)) {
        return;
    }
    const struct question *first = NULL;
    struct reply_mark at;
    int64_t count = 0;
    for (uint32_t i = 0; i < fanout->questions_count && count == 0; i++) {
        first = &fanout->questions[i];
        count = enter_fields(first, &at);
    }
    if (count == 0) {
        fanout_end_with(fanout, &fanout->questions[0]);
        return;
    }
    struct reply *reply = fanout_reply(fanout);
    reply_array(reply, 1);
    reply_map(reply, (size_t)count);
    for (; count > 0; count--) {
        const struct span name = reply_take_string(&first->answer, &at);
        reply_bulk(reply, name);
        if (type_at(first, at) == ':') {
            reply_hot_number(fanout, name);
        } else if (span_is(name, "selected-slots")) {
            reply_array(reply, 1);
            reply_array(reply, 2);
            reply_integer(reply, 0);
            reply_integer(reply, SLOTS - 1);
        } else {
            reply_hot_keys(fanout, name);
        }
        at = reply_skip(&first->answer, at);
    }
    fanout_end(fanout);
}

/* ---- LATENCY: as SLOWLOG does, it omits the nodes that do not answer ---- */

/* Returns the samples of LATENCY LATEST or HISTORY, with the longest one of each event and second.
 * Only LATEST has names and peaks. */
static struct measurements merge_samples(const struct fanout *fanout) {
    struct measurements samples = {.count = 0};
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        struct reply_mark next = {.at = 0};
        for (int64_t left = enter(question, &next); left > 0; left--) {
            struct reply_mark at = next;
            next = reply_skip(&question->answer, next);
            const bool has_name = enter(question, &at) > 2;
            struct measurement sample = {
                .name = has_name ? reply_take_string(&question->answer, &at) : span_of("", 0)};
            sample.key = reply_take_number(&question->answer, &at);
            sample.value = reply_take_number(&question->answer, &at);
            sample.peak = has_name ? reply_take_number(&question->answer, &at) : 0;
            add(&samples, sample);
        }
    }
    merge(&samples, MERGING_MAXIMUM);
    return samples;
}

/* Replies with the newest sample and the longest duration of each event. */
static void latest_step(struct fanout *fanout) {
    if (!fanout_gather_nodes(fanout)) {
        return;
    }
    const struct measurements samples = merge_samples(fanout);
    struct reply *reply = fanout_reply(fanout);
    const struct reply_mark mark = reply_mark_here(reply);
    size_t events = 0;
    for (size_t at = 0; at < samples.count; events++) {
        int64_t peak = 0;
        for (const size_t end = end_of_name(&samples, at); at < end; at++) {
            peak = larger(peak, samples.items[at].peak);
        }
        const struct measurement *newest = &samples.items[at - 1];
        reply_array(reply, 4);
        reply_bulk(reply, newest->name);
        reply_integer(reply, newest->key);
        reply_integer(reply, newest->value);
        reply_integer(reply, peak);
    }
    reply_array_at(reply, mark, events);
    memory_free(samples.items);
    fanout_end(fanout);
}

/* Replies with the newest samples of one event, oldest first. */
static void history_step(struct fanout *fanout) {
    if (!fanout_gather_nodes(fanout)) {
        return;
    }
    const struct measurements samples = merge_samples(fanout);
    const size_t count = samples.count < HISTORY_SAMPLES_MAX ? samples.count : HISTORY_SAMPLES_MAX;
    struct reply *reply = fanout_reply(fanout);
    reply_array(reply, count);
    for (size_t i = samples.count - count; i < samples.count; i++) {
        reply_array(reply, 2);
        reply_integer(reply, samples.items[i].key);
        reply_integer(reply, samples.items[i].value);
    }
    memory_free(samples.items);
    fanout_end(fanout);
}

/* Whether a measurement from the index `first` on has this name. */
static bool has_name_from(const struct measurements *all, size_t first, struct span name) {
    for (size_t i = first; i < all->count; i++) {
        if (span_equal(all->items[i].name, name)) {
            return true;
        }
    }
    return false;
}

/* Adds the calls in each bucket of a node's histograms, whose counts are cumulative. The key of a
 * bucket is its upper bound. Key 0 holds the total calls of a command. A command that the request
 * names twice counts once. */
static void add_buckets(const struct question *question, struct measurements *buckets) {
    const size_t first = buckets->count;
    struct reply_mark next = {.at = 0};
    for (int64_t commands = enter(question, &next) / 2; commands > 0; commands--) {
        const struct span name = reply_take_string(&question->answer, &next);
        struct reply_mark at = next;
        next = reply_skip(&question->answer, next);
        if (enter(question, &at) < 4 || has_name_from(buckets, first, name)) {
            continue;
        }
        reply_take_string(&question->answer, &at); /* "calls" */
        add(buckets,
            (struct measurement){.name = name, .value = reply_take_number(&question->answer, &at)});
        reply_take_string(&question->answer, &at); /* "histogram_usec" */
        int64_t below = 0;
        for (int64_t left = enter(question, &at) / 2; left > 0; left--) {
            const int64_t bound_us = reply_take_number(&question->answer, &at);
            const int64_t calls = reply_take_number(&question->answer, &at);
            add(buckets,
                (struct measurement){.name = name, .key = bound_us, .value = calls - below});
            below = calls;
        }
    }
}

/* Replies with one histogram for each command. */
static void histogram_step(struct fanout *fanout) {
    if (!fanout_gather_nodes(fanout)) {
        return;
    }
    struct measurements buckets = {.count = 0};
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        add_buckets(&fanout->questions[i], &buckets);
    }
    merge(&buckets, MERGING_SUM);
    struct reply *reply = fanout_reply(fanout);
    const struct reply_mark mark = reply_mark_here(reply);
    size_t commands = 0;
    for (size_t at = 0; at < buckets.count; commands++) {
        const size_t end = end_of_name(&buckets, at);
        reply_bulk(reply, buckets.items[at].name);
        reply_map(reply, 2);
        reply_bulk_string(reply, "calls");
        reply_integer(reply, buckets.items[at++].value);
        reply_bulk_string(reply, "histogram_usec");
        reply_map(reply, end - at);
        for (int64_t calls = 0; at < end; at++) {
            calls += buckets.items[at].value;
            reply_integer(reply, buckets.items[at].key);
            reply_integer(reply, calls);
        }
    }
    reply_map_at(reply, mark, commands);
    memory_free(buckets.items);
    fanout_end(fanout);
}

/* Replies to LATENCY DOCTOR or GRAPH with each node's text below its address. If no node has
 * samples for a graph, the reply is the entry node's error. */
static void text_step(struct fanout *fanout) {
    if (!fanout_gather_nodes(fanout)) {
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        const struct question *question = &fanout->questions[i];
        const uint16_t node = fanout_node_of(fanout, question);
        if (question_has_value(question) && node != MAP_NOBODY) {
            const struct map_facts *facts = &fanout_map(fanout)->nodes[node].facts;
            buffer_format(&text, "%sNode %s:%u\n", text.length == 0 ? "" : "\n",
                          map_facts_host(facts), map_facts_port(facts, false));
            buffer_append_span(&text, question_text(question));
        }
    }
    if (text.length == 0) {
        fanout_end_with(fanout, &fanout->questions[0]);
        return;
    }
    reply_verbatim(fanout_reply(fanout), "txt", buffer_span(&text));
    buffer_free(&text);
    fanout_end(fanout);
}

const struct fanout_kind fanout_hot_keys = {.step = hot_keys_step};
const struct fanout_kind fanout_latency_latest = {.step = latest_step};
const struct fanout_kind fanout_latency_history = {.step = history_step};
const struct fanout_kind fanout_latency_histogram = {.step = histogram_step};
const struct fanout_kind fanout_latency_text = {.step = text_step};
