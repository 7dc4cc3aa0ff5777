#include "core/commands/json/json_selection.h"

#include "core/commands/json/json_patterns.h"
#include "core/store/json/json_location.h"

/* The work of finding one child in a tree. */
#define TREE_SEARCH_WORK 8

/* A step, and the link of the step before it. */
struct link {
    struct json_step step;
    uint32_t parent;
};

/* A running filter. Its candidates are the matches from `start` to before `end`. The lists of the
 * operands follow them. */
struct filter {
    size_t start;
    size_t kept; /* the end of the candidates that have passed */
    size_t current;
    size_t end;
};

/* selection->matches is a stack of lists. Selectors work on the last list. */
struct machine {
    struct json_selection *selection;
    const struct json_path *path;
    size_t next;  /* instruction */
    size_t start; /* of the last list */
    bool result;  /* of the last test */
    size_t depth;
    struct filter *filters;
};

/* Returns false if a limit is exceeded. */
static inline bool push(struct json_selection *selection, const struct json_match *match) {
    *(struct json_match *)json_list_push(&selection->matches, sizeof(*match)) = *match;
    if (selection->matches.count > selection->matches_max ||
        selection->links.count > selection->matches_max) {
        selection->work_left = -1;
    }
    return json_selection_spend(selection, 1);
}

/* Notes that `child` is one step below `parent`. Operands of filters need no locations. */
static inline void attach(const struct machine *machine, const struct json_match *parent,
                          const struct json_step *step, struct json_match *child) {
    struct json_list *links = &machine->selection->links;
    const uint32_t number = (uint32_t)links->count;
    if (machine->selection->keeps_locations && machine->depth == 0) {
        *(struct link *)json_list_push(links, sizeof(struct link)) =
            (struct link){.step = *step, .parent = parent->link};
    }
    child->depth = parent->depth + 1;
    child->link = number;
}

/* ---- selectors ---- */

/* As in Redis, an index before the first element means the first element. */
static size_t absolute_index(const struct json_value *array, int64_t index) {
    index += index < 0 ? (int64_t)json_length(array) : 0;
    return index < 0 ? 0 : (size_t)index;
}

static size_t search_work(const struct json_value *parent, size_t name_bytes) {
    return parent->tree != NULL ? TREE_SEARCH_WORK + name_bytes / JSON_BYTES_PER_WORK
                                : parent->content.length / JSON_BYTES_PER_WORK;
}

/* Moves the match to the child that a NAME or INDEX selects. Returns false if there is none. */
static bool step_down(const struct machine *machine, const struct json_instruction *selector,
                      struct json_match *match) {
    struct json_step step = {.index = 0};
    if (selector->opcode == JSON_OP_NAME) {
        step.name = json_path_operand(machine->path, selector);
    } else if (match->value.kind == JSON_ARRAY) {
        if (machine->path->is_of_valkey && selector->start < -(int64_t)json_length(&match->value)) {
            return false;
        }
        step.index = absolute_index(&match->value, selector->start);
    }
    json_selection_spend(machine->selection, search_work(&match->value, step.name.length));
    if (!json_child(&match->value, &step, &match->value)) {
        return false;
    }
    attach(machine, match, &step, match);
    return true;
}

/* Selects all children, or a slice of an array. */
static void select_range(const struct machine *machine, const struct json_instruction *selector,
                         const struct json_match *parent) {
    const bool is_slice = selector->opcode == JSON_OP_SLICE;
    if (is_slice && parent->value.kind != JSON_ARRAY) {
        return;
    }
    size_t wanted = is_slice ? absolute_index(&parent->value, selector->start) : 0;
    const size_t end = is_slice ? absolute_index(&parent->value, selector->end) : SIZE_MAX;
    struct json_children children = json_children_from(&parent->value, wanted);
    struct json_step step;
    struct json_match child;
    json_selection_spend(machine->selection, search_work(&parent->value, 0));
    while (wanted < end && json_selection_spend(machine->selection, 1) &&
           json_children_next(&children, &step, &child.value)) {
        if (step.index == wanted) {
            attach(machine, parent, &step, &child);
            push(machine->selection, &child);
            wanted += is_slice ? (size_t)selector->stride : 1;
        }
    }
}

/* A selector always follows `..`, and scalars have no children. So only containers are selected. */
static void select_containers(const struct machine *machine, const struct json_match *top) {
    struct json_match open[JSON_DEPTH_MAX];
    struct json_tour tour;
    open[0] = *top;
    json_tour_begin(&tour, &top->value);
    do {
        if (tour.is_end || !json_is_container(tour.value.kind)) {
            continue;
        }
        struct json_match *match = &open[tour.depth];
        match->value = tour.value;
        if (tour.depth > 0) {
            attach(machine, match - 1, &tour.step, match);
        }
        push(machine->selection, match);
        json_tour_enter(&tour);
    } while (json_selection_spend(machine->selection, 1) && json_tour_next(&tour));
}

static void select_from(const struct machine *machine, const struct json_instruction *selector,
                        struct json_match match) {
    if (selector->opcode == JSON_OP_ELEMENTS_OR_SELF && match.value.kind != JSON_ARRAY) {
        push(machine->selection, &match);
        return;
    }
    if (!json_is_container(match.value.kind)) {
        return;
    }
    if (selector->opcode == JSON_OP_DESCEND) {
        select_containers(machine, &match);
    } else if (selector->opcode > JSON_OP_INDEX) {
        select_range(machine, selector, &match);
    } else if (step_down(machine, selector, &match)) {
        push(machine->selection, &match);
    }
}

/* Replaces the last list with the values that a selector, or a union of selectors, selects. */
static void run_selectors(struct machine *machine, const struct json_instruction *first) {
    struct json_selection *selection = machine->selection;
    const size_t end = selection->matches.count;
    size_t count = 1;
    while (first[count - 1].joins_next) {
        count++;
    }
    machine->next += count - 1;
    json_selection_spend(selection, count - 1);
    for (size_t i = machine->start; i < end; i++) {
        for (size_t j = 0; j < count && json_selection_spend(selection, 1); j++) {
            select_from(machine, first + j, *json_selection_at(selection, i));
        }
    }
    const size_t selected = selection->matches.count - end;
    memmove(json_selection_at(selection, machine->start), json_selection_at(selection, end),
            selected * sizeof(struct json_match));
    selection->matches.count = machine->start + selected;
}

/* ---- filters ---- */

static void begin_filter(struct machine *machine, const struct json_instruction *instruction) {
    const size_t start = machine->start;
    const size_t end = machine->selection->matches.count;
    if (start == end) {
        machine->next = instruction->target;
    } else {
        machine->filters[machine->depth++] =
            (struct filter){.start = start, .kept = start, .current = start, .end = end};
    }
}

/* Keeps or drops the current candidate, and goes on with the next one. */
static void end_round(struct machine *machine, struct filter *filter, size_t first_instruction) {
    struct json_selection *selection = machine->selection;
    if (machine->result) {
        *json_selection_at(selection, filter->kept++) =
            *json_selection_at(selection, filter->current);
    }
    if (++filter->current < filter->end) {
        machine->next = first_instruction;
        return;
    }
    selection->matches.count = filter->kept;
    machine->start = filter->start;
    machine->depth--;
}

static void begin_operand(struct machine *machine, struct json_value value) {
    machine->start = machine->selection->matches.count;
    push(machine->selection, &(struct json_match){.value = value});
}

/* Tells whether two values satisfy a comparison operator. */
static bool are_related(struct json_selection *selection, const struct json_value *left,
                        const struct json_value *right, unsigned relations) {
    if (relations == JSON_MATCHES) {
        return json_patterns_match(selection, left, right);
    }
    return (relations == JSON_EQUAL || !json_is_container(left->kind)) &&
           (json_relate(left, right, &selection->work_left) & relations) != 0;
}

/* A comparison holds if it holds for any pair of values from its two operands. */
static bool compare(const struct machine *machine, const struct filter *filter,
                    unsigned relations) {
    struct json_selection *selection = machine->selection;
    for (size_t i = filter->end; i < machine->start; i++) {
        for (size_t j = machine->start;
             j < selection->matches.count && json_selection_spend(selection, 1); j++) {
            if (are_related(selection, &json_selection_at(selection, i)->value,
                            &json_selection_at(selection, j)->value, relations)) {
                return true;
            }
        }
    }
    return false;
}

/* Runs a comparison. While it is false, also runs those that follow it in a list, with the same
 * left operand. */
static void run_comparisons(struct machine *machine, const struct filter *filter,
                            const struct json_instruction *comparison) {
    struct json_selection *selection = machine->selection;
    machine->result = compare(machine, filter, comparison->relations);
    while (!machine->result && comparison->next_in_list != 0 && selection->work_left >= 0) {
        machine->next = comparison->next_in_list + 1;
        comparison = json_path_at(machine->path, comparison->next_in_list);
        json_selection_at(selection, machine->start)->value =
            json_pack_value(json_path_operand(machine->path, comparison - 1));
        json_selection_spend(selection, 1);
        machine->result = compare(machine, filter, comparison->relations);
    }
    selection->matches.count = filter->end;
}

/* Runs one instruction of the innermost filter. */
static void run_in_filter(struct machine *machine, const struct json_instruction *instruction) {
    ASSERT(machine->depth > 0);
    struct json_selection *selection = machine->selection;
    struct filter *filter = &machine->filters[machine->depth - 1];
    switch (instruction->opcode) {
    case JSON_OP_ROOT:
        begin_operand(machine, selection->root);
        break;
    case JSON_OP_CURRENT:
        begin_operand(machine, json_selection_at(selection, filter->current)->value);
        break;
    case JSON_OP_LITERAL:
        begin_operand(machine, json_pack_value(json_path_operand(machine->path, instruction)));
        break;
    case JSON_OP_EXISTS:
        machine->result = selection->matches.count > filter->end;
        selection->matches.count = filter->end;
        break;
    case JSON_OP_COMPARE:
        run_comparisons(machine, filter, instruction);
        break;
    case JSON_OP_NOT:
        machine->result = !machine->result;
        break;
    case JSON_OP_AND:
    case JSON_OP_OR:
        if (machine->result == (instruction->opcode == JSON_OP_OR)) {
            machine->next = instruction->target;
        }
        break;
    default:
        end_round(machine, filter, instruction->target);
    }
}

/* ---- paths ---- */

/* A static path has at most one match, which needs no lists. */
static void run_static(const struct machine *machine) {
    for (size_t i = 0; i < machine->path->instructions.count; i++) {
        if (!step_down(machine, json_path_at(machine->path, i),
                       json_selection_at(machine->selection, 0))) {
            machine->selection->matches.count = 0;
            return;
        }
    }
}

static void run_any(struct machine *machine) {
    struct json_selection *selection = machine->selection;
    while (machine->next < machine->path->instructions.count &&
           json_selection_spend(selection, 1)) {
        const struct json_instruction *instruction = json_path_at(machine->path, machine->next++);
        if (instruction->opcode < JSON_OP_FILTER) {
            run_selectors(machine, instruction);
        } else if (instruction->opcode == JSON_OP_FILTER) {
            begin_filter(machine, instruction);
        } else {
            run_in_filter(machine, instruction);
        }
    }
    /* The command will read each pack, if only to count its elements. */
    for (size_t i = 0; i < selection->matches.count; i++) {
        json_selection_spend(selection, json_selection_at(selection, i)->value.content.length /
                                            JSON_BYTES_PER_WORK);
    }
}

/* Raises the steps per document byte from JSON_WORK_PER_BYTE to the length of the path, while the
 * reserve lasts. */
static void grant_linear_work(struct json_selection *selection, const struct json_path *path) {
    if (path->text.length <= JSON_WORK_PER_BYTE) {
        return;
    }
    const size_t per_byte = path->text.length - JSON_WORK_PER_BYTE;
    const int64_t wanted = (int64_t)(selection->document_bytes * per_byte);
    struct json_extra_work *extra = &selection->extra;
    const int64_t granted = wanted < extra->reserve_left ? wanted : extra->reserve_left;
    extra->reserve_left -= granted;
    extra->granted += granted;
    selection->work_left += granted;
}

void json_selection_init(struct json_selection *selection, bool keeps_locations,
                         int64_t work_limit) {
    selection->keeps_locations = keeps_locations;
    selection->work_limit = work_limit == 0 ? JSON_WORK_UNLIMITED : work_limit;
    selection->work_left = selection->work_limit;
    selection->extra =
        (struct json_extra_work){.reserve_left = selection->work_left * JSON_RESERVE_FACTOR,
                                 .matcher_work_left = selection->work_left * JSON_MATCHER_FACTOR};
    selection->patterns = NULL;
    json_list_init(&selection->matches);
    json_list_init(&selection->links);
}

void json_selection_open(struct json_selection *selection, const struct json_value *root) {
    const size_t bytes = root->tree != NULL ? json_text_bytes(root) : JSON_PACK_BYTES_MAX;
    selection->root = *root;
    selection->document_bytes = bytes;
    selection->extra.matcher_work_left += JSON_MATCHER_WORK_PER_BYTE * (int64_t)bytes;
    selection->work_left += JSON_WORK_PER_BYTE * (int64_t)bytes;
    selection->matches_max =
        JSON_MATCHES_BASE + bytes < JSON_MATCHES_MAX ? JSON_MATCHES_BASE + bytes : JSON_MATCHES_MAX;
}

bool json_selection_run(struct json_selection *selection, const struct json_path *path) {
    struct filter filters[JSON_PATH_NESTING_MAX];
    struct machine machine = {.selection = selection, .path = path, .filters = filters};
    selection->links.count = 0;
    selection->matches.count = 1;
    *json_selection_at(selection, 0) = (struct json_match){.value = selection->root};
    if (path->is_static) {
        run_static(&machine);
    } else {
        grant_linear_work(selection, path);
        run_any(&machine);
    }
    return selection->work_left >= 0;
}

void json_selection_free(struct json_selection *selection) {
    if (selection->patterns != NULL) {
        json_patterns_free(selection->patterns);
    }
    json_list_free(&selection->matches);
    json_list_free(&selection->links);
}

void json_selection_locate(const struct json_selection *selection, const struct json_match *match,
                           struct buffer *location) {
    ASSERT(selection->keeps_locations && match->depth <= JSON_DEPTH_MAX);
    const struct link *links = selection->links.items;
    const struct json_step *steps[JSON_DEPTH_MAX];
    size_t count = 0;
    for (uint32_t link = match->link; count < match->depth; link = links[link].parent) {
        steps[count++] = &links[link].step;
    }
    while (count > 0) {
        json_location_append(location, steps[--count]);
    }
}
