/* A path is run as an automaton on the steps of the edit's location. Its state is a set of
 * instructions, with a bit for each: those that may be applied to the value at the current step. */
#include "core/search/document/json_coverage.h"

#include "core/store/json/json_pack.h"

/* The path, or an operand of a filter, reads the whole value. That includes all later steps. */
constexpr uint64_t READS_ALL = UINT64_C(1) << 63;
constexpr size_t INSTRUCTIONS_MAX = 62;
/* Unions may select one value this many times. */
constexpr size_t REPETITIONS_MAX = 8;

static uint64_t bit(size_t position) {
    return UINT64_C(1) << position;
}

/* Whether the path's work is a small multiple of what it reads. Other paths can exceed their
 * budget, which depends on the size of the whole document, so any edit can change their result. */
static bool is_linear(const struct json_path *path) {
    if (path->instructions.count > INSTRUCTIONS_MAX) {
        return false;
    }
    size_t descents = 0;
    size_t repetitions = 1;
    size_t selectors = 1;
    for (size_t i = 0; i < path->instructions.count; i++) {
        const struct json_instruction *at = json_path_at(path, i);
        if (at->opcode == JSON_OP_ROOT || at->opcode == JSON_OP_ELEMENTS_OR_SELF ||
            (at->opcode == JSON_OP_COMPARE &&
             (at->relations == JSON_MATCHES || at[-1].opcode != JSON_OP_LITERAL))) {
            return false;
        }
        descents += at->opcode == JSON_OP_DESCEND;
        repetitions *= at->joins_next ? 1 : selectors;
        selectors = at->joins_next ? selectors + 1 : 1;
    }
    return descents <= 1 && repetitions <= REPETITIONS_MAX;
}

/* Adds the instructions that follow without a step, and keeps only selectors and READS_ALL. */
static uint64_t close_state(const struct json_path *path, uint64_t state) {
    uint64_t closed = state & READS_ALL;
    for (size_t i = 0; i < path->instructions.count; i++) {
        const struct json_instruction *at = json_path_at(path, i);
        if ((state & bit(i)) == 0) {
            continue;
        }
        if (at->opcode < JSON_OP_FILTER) {
            closed |= bit(i);
            state |= at->joins_next || at->opcode == JSON_OP_DESCEND ? bit(i + 1) : 0;
        } else if (at->opcode == JSON_OP_FILTER) {
            for (size_t inner = i; inner < at->target; inner++) {
                state |= json_path_at(path, inner)->opcode == JSON_OP_CURRENT ? bit(inner + 1) : 0;
            }
            state |= bit(at->target);
        } else {
            closed |= READS_ALL;
        }
    }
    return (state & bit(path->instructions.count)) != 0 ? closed | READS_ALL : closed;
}

/* A negative index and a slice depend on the array's length, so they may select any element. */
static bool may_select(const struct json_path *path, const struct json_instruction *selector,
                       const struct json_step *step) {
    switch (selector->opcode) {
    case JSON_OP_NAME:
        return json_step_is_name(step) && span_equal(json_path_operand(path, selector), step->name);
    case JSON_OP_INDEX:
        return !json_step_is_name(step) &&
               (selector->start < 0 || (size_t)selector->start == step->index);
    case JSON_OP_SLICE:
        return !json_step_is_name(step);
    default:
        return true;
    }
}

static uint64_t take_step(const struct json_path *path, uint64_t state,
                          const struct json_step *step) {
    uint64_t next = state & READS_ALL;
    for (uint64_t left = state & ~READS_ALL; left != 0; left &= left - 1) {
        size_t i = (size_t)__builtin_ctzll(left);
        if (json_path_at(path, i)->opcode == JSON_OP_DESCEND) {
            next |= bit(i);
        } else if (may_select(path, json_path_at(path, i), step)) {
            while (json_path_at(path, i)->joins_next) {
                i++;
            }
            next |= bit(i + 1);
        }
    }
    return next == 0 ? 0 : close_state(path, next);
}

static bool selects_only_names(const struct json_path *path, uint64_t state) {
    for (uint64_t left = state & ~READS_ALL; left != 0; left &= left - 1) {
        if (json_path_at(path, (size_t)__builtin_ctzll(left))->opcode != JSON_OP_NAME) {
            return false;
        }
    }
    return (state & READS_ALL) == 0;
}

/* An object of a patch changes only its own members, unless it replaces a value of another kind.
 * Selecting a name had no result in such a value. */
static bool covers_patch(const struct json_path *path, uint64_t state, struct span pack) {
    const struct json_value patch = json_pack_value(pack);
    uint64_t states[JSON_DEPTH_MAX + 1]; /* of the open objects */
    struct json_tour tour;
    json_tour_begin(&tour, &patch);
    do {
        if (tour.is_end) {
            continue;
        }
        states[tour.depth] =
            tour.depth == 0 ? state : take_step(path, states[tour.depth - 1], &tour.step);
        if (states[tour.depth] == 0) {
            continue;
        }
        if (tour.value.kind != JSON_OBJECT || !selects_only_names(path, states[tour.depth])) {
            return true;
        }
        json_tour_enter(&tour);
    } while (json_tour_next(&tour));
    return false;
}

bool json_path_covers(const struct json_path *path, const struct json_edit *edit,
                      bool is_of_scalar) {
    if (!is_linear(path)) {
        return true;
    }
    uint64_t state = close_state(path, bit(0));
    struct span rest = edit->location;
    for (struct json_step step; state != 0 && json_location_take(&rest, &step);) {
        /* Removing an element shifts the later ones, so it changes the whole array. */
        if (edit->kind == JSON_EDIT_REMOVE && rest.length == 0 && !json_step_is_name(&step)) {
            return true;
        }
        state = take_step(path, state, &step);
    }
    if (state != 0 && edit->kind == JSON_EDIT_MERGE) {
        return covers_patch(path, state, edit->value);
    }
    return (is_of_scalar ? state & READS_ALL : state) != 0;
}
