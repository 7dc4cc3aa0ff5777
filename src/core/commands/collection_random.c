#include "core/commands/collection.h"

#include "base/memory.h"
#include "core/store/value.h"

#include <stdckdint.h>

/* Fewer than a part of a large collection are drawn; more are chosen in one walk. */
#define DRAWN_PARTS 4
/* The size of a reply is predicted from at least this many bytes and draws. */
#define SAMPLE_BYTES ((size_t)64 * 1024)
#define SAMPLE_DRAWS 16
/* A reply with repetitions may be this large, however low maxmemory is. */
#define REPEATED_TOLERATED_BYTES ((size_t)64 * 1024 * 1024)

struct draw {
    const struct collection_reply *what;
    struct call *call;
    const struct entry *entry;
    bool with_values;
};

/* Pairs are nested in RESP3 and flat in RESP2. */
static void reply_count(const struct draw *draw, uint64_t count) {
    struct reply *reply = draw->call->reply;
    reply_array(reply, draw->with_values && reply->protocol == 2 ? count * 2 : count);
}

static void reply_one(struct span name, struct span value, void *context) {
    const struct draw *draw = context;
    struct reply *reply = draw->call->reply;
    if (draw->with_values && reply->protocol != 2) {
        reply_array(reply, 2);
    }
    draw->what->name(name, value, reply);
    if (draw->with_values) {
        draw->what->value(name, value, reply);
    }
}

static void draw_any(const struct draw *draw, struct element *element) {
    struct random *random = draw->call->environment->random;
    const struct type *type = type_of(draw->entry);
    if (LIKELY(type->view == NULL)) {
        type->random(draw->entry, random, element);
    } else {
        type->view->random(draw->entry, call_past_ms(draw->call), random, element);
    }
}

static size_t count_elements(const struct draw *draw) {
    const struct type_view *view = type_of(draw->entry)->view;
    return view == NULL ? value_elements(draw->entry)
                        : view->count(draw->entry, call_past_ms(draw->call));
}

static void visit_elements(const struct draw *draw, element_visit *visit, void *context) {
    const struct type_view *view = type_of(draw->entry)->view;
    if (view == NULL) {
        value_each(draw->entry, visit, context);
    } else {
        view->each(draw->entry, call_past_ms(draw->call), visit, context);
    }
}

/* ---- different ones ---- */

struct selection {
    struct draw *draw;
    uint64_t wanted;
    uint64_t left; /* elements to be visited yet */
};

/* Each with the chance wanted / left: that makes exactly as many as wanted, all sets alike.
 * Source: D. E. Knuth, The Art of Computer Programming, volume 2, algorithm S. */
static void select_visit(struct span name, struct span value, void *context) {
    struct selection *selection = context;
    struct random *random = selection->draw->call->environment->random;
    if (random_below(random, selection->left) < selection->wanted) {
        if (!reply_is_full(selection->draw->call->reply)) {
            reply_one(name, value, selection->draw);
        }
        selection->wanted--;
    }
    selection->left--;
}

/* True if the token was not in the set, which has a power of two of places and keeps some free. */
static bool token_add(uint64_t *set, uint64_t places, uint64_t token) {
    uint64_t place = token * UINT64_C(0x9e3779b97f4a7c15) >> 16;
    for (;; place++) {
        uint64_t *found = &set[place & (places - 1)];
        if (*found == 0) {
            *found = token;
            return true;
        }
        if (*found == token) {
            return false;
        }
    }
}

/* A few of many: drawn until enough are different. */
static void reply_drawn(struct draw *draw, uint64_t count) {
    uint64_t places = 2;
    while (places < count * 2) {
        places *= 2;
    }
    uint64_t *drawn = memory_alloc_zeroed(places * sizeof(*drawn));
    while (count != 0 && !reply_is_full(draw->call->reply)) {
        struct element element;
        draw_any(draw, &element);
        if (token_add(drawn, places, element.token)) {
            reply_one(element.name, element.value, draw);
            count--;
        }
    }
    memory_free(drawn);
}

static void reply_different(struct draw *draw, uint64_t count) {
    uint64_t length = count_elements(draw);
    count = count < length ? count : length;
    reply_count(draw, count);
    if (entry_kind_is_large(entry_kind(draw->entry)) && count < length / DRAWN_PARTS) {
        reply_drawn(draw, count);
        return;
    }
    struct selection selection = {.draw = draw, .wanted = count, .left = length};
    visit_elements(draw, select_visit, &selection);
}

/* ---- with repetitions ---- */

/* Whether there is memory for `count` more elements of this average size. The reply stops growing
 * at the client's output limit. */
static bool has_memory_for(const struct call *call, uint64_t count, size_t element_bytes) {
    const struct reply *reply = call->reply;
    const size_t maxmemory = (size_t)call->environment->options->maxmemory;
    size_t bytes;
    if (ckd_mul(&bytes, count, element_bytes)) {
        bytes = SIZE_MAX;
    }
    bytes = reply->bytes_max != 0 && reply->bytes_max < bytes ? reply->bytes_max : bytes;
    return (maxmemory == 0 || bytes <= maxmemory || bytes <= REPEATED_TOLERATED_BYTES) &&
           reply_has_memory_for(reply, bytes);
}

/* Replies with `count` independent draws. The count is not bounded by the collection, so the first
 * draws predict the size of the reply, and one that cannot fit is refused early. */
static void reply_repeated(struct draw *draw, uint64_t count) {
    struct reply *reply = draw->call->reply;
    const struct reply_mark mark = reply_mark_here(reply);
    const size_t before = reply_own_bytes(reply);
    bool is_predicted = draw->call->is_of_primary; /* A primary's script is never refused. */
    reply_count(draw, count);
    for (uint64_t done = 1; done <= count && !reply_is_full(reply); done++) {
        struct element element;
        draw_any(draw, &element);
        reply_one(element.name, element.value, draw);
        const size_t bytes = reply_own_bytes(reply) - before;
        if (!is_predicted && bytes >= SAMPLE_BYTES && done >= SAMPLE_DRAWS) {
            is_predicted = true;
            if (!has_memory_for(draw->call, count - done, bytes / done)) {
                reply_refuse(reply, mark);
                return;
            }
        }
    }
}

/* ---- the command ---- */

/* Reads the count and the option. False: the reply says what is wrong. */
static bool read_arguments(struct draw *draw, int64_t *count) {
    struct call *call = draw->call;
    const char *option = draw->what->value_option;
    if (option == NULL && call->args_count > 3) {
        call_reply_syntax_error(call);
        return false;
    }
    if (!call_integer(call, 2, count, NULL)) {
        return false;
    }
    if (*count < -INT64_MAX) {
        reply_error_format(call->reply,
                           "ERR value is out of range, value must between %lld and %lld",
                           -(long long)INT64_MAX, (long long)INT64_MAX);
        return false;
    }
    draw->with_values = call->args_count == 4 && span_is(call->args[3], option);
    if (call->args_count > 3 && !draw->with_values) {
        call_reply_syntax_error(call);
        return false;
    }
    if (draw->with_values && (*count < -INT64_MAX / 2 || *count > INT64_MAX / 2)) {
        reply_error(call->reply, "ERR value is out of range");
        return false;
    }
    return true;
}

/* False: there is none; the reply is written. */
static bool find_entry(struct draw *draw) {
    bool is_wrong;
    draw->entry = call_read_typed(draw->call, draw->call->args[1], draw->what->type, &is_wrong);
    if (draw->entry == NULL && !is_wrong) {
        if (draw->call->args_count == 2) {
            reply_null(draw->call->reply);
        } else {
            reply_array(draw->call->reply, 0);
        }
    }
    return draw->entry != NULL;
}

void collection_random(struct call *call, const struct collection_reply *what) {
    struct draw draw = {.what = what, .call = call};
    struct element element;
    if (call->args_count == 2) {
        if (find_entry(&draw)) {
            draw_any(&draw, &element);
            reply_bulk(call->reply, element.name);
        }
        return;
    }
    int64_t wanted;
    if (!read_arguments(&draw, &wanted) || !find_entry(&draw)) {
        return;
    }
    if (wanted >= 0) {
        reply_different(&draw, (uint64_t)wanted);
    } else {
        reply_repeated(&draw, (uint64_t)-wanted);
    }
}
