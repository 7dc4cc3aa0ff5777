#include "tests/simulation/cluster_movers.h"

#include "base/memory.h"

#define MOVERS_MAX 128
#define LINKS_MAX 256
#define ROOM_BYTES 4096

enum { AT_SOURCE, AT_TARGET, ENDS };

struct mover;

struct link {
    bool is_used;
    unsigned char id[MAP_ID_BYTES];
    uint64_t seed;
    struct node *nodes[ENDS];
    struct mover *movers[ENDS]; /* NULL: that end is closed, or not open yet */
    struct buffer sent[ENDS];   /* by that end, and not received yet */
    bool is_accepted;
    bool is_up;     /* the source knows that it is accepted */
    bool is_silent; /* a machine has died: nobody tells the other end */
    bool is_broken;
};

/* A source or a target. */
struct mover {
    struct stream stream; /* stays first: the data's functions get the same context */
    struct movers *movers;
    uint64_t starts; /* of its node */
    unsigned char id[MAP_ID_BYTES];
    struct move_source *source;
    struct move_target *target;
    struct link *link;
    struct buffer out;
    struct slot_set held;
    enum move_hold hold;
};

struct movers {
    struct slots *slots;
    struct world *world;
    struct mover *all[MOVERS_MAX];
    size_t count;
    struct link links[LINKS_MAX];
    size_t links_end;                 /* none behind this is used */
    struct map *maps[DATA_NODES_MAX]; /* that the steps see */
    uint64_t map_starts[DATA_NODES_MAX];
};

void movers_name(unsigned char id[MAP_ID_BYTES], uint64_t number) {
    memset(id, 'm', MAP_ID_BYTES);
    memcpy(id, &number, sizeof(number));
}

static int end_of(const struct mover *mover) {
    return mover->source != NULL ? AT_SOURCE : AT_TARGET;
}

/* ---- the outlet ---- */

static void show_holds(struct movers *movers, const struct node *node) {
    enum move_hold *holds = movers->slots->holds[node->number];
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        holds[slot] = MOVE_HOLD_NONE;
        for (size_t i = 0; i < movers->count; i++) {
            const struct mover *mover = movers->all[i];
            if (mover->stream.node == node && slot_set_has(&mover->held, slot) &&
                mover->hold > holds[slot]) {
                holds[slot] = mover->hold;
            }
        }
    }
}

static void outlet_hold(void *context, const struct slot_set *slots, enum move_hold hold) {
    struct mover *mover = context;
    mover->held = *slots;
    mover->hold = hold;
    show_holds(mover->movers, mover->stream.node);
}

static void outlet_propose(void *context, const struct map_change *change) {
    struct mover *mover = context;
    const char *error = change->move.error;
    /* The target may drop its copy of a canceled migration before the steps see that topology. */
    const struct map_move *move = map_move_find(mover->movers->slots->newest, mover->id);
    const bool has_ended = move != NULL && move->state != MAP_MOVE_RUNNING;
    world_that(mover->movers->world,
               (has_ended || strstr(error, "copy of") == NULL) && strstr(error, "sent a") == NULL,
               "the two sides of a move understand each other");
    if (change->kind == MAP_MOVE_COMMIT) {
        uint64_t number;
        world_that(mover->movers->world,
                   mover->stream.pin_looks == 0 || slot_set_next(&change->slots, 0) >= DATA_SLOTS,
                   "no slot is handed over with a pin");
        memcpy(&number, mover->id, sizeof(number));
        slots_hand_over(mover->movers->slots, mover->stream.node, number, change);
    }
    world_propose(mover->stream.node, change, 1, WORLD_ANSWERS_MAX);
}

static void outlet_hang_up(void *context) {
    struct mover *mover = context;
    if (mover->link != NULL) {
        mover->link->movers[end_of(mover)] = NULL;
        mover->link = NULL;
    }
    buffer_clear(&mover->out);
}

static void outlet_dial(void *context, const struct map_node *target) {
    struct mover *mover = context;
    struct movers *movers = mover->movers;
    size_t place = 0;
    while (movers->links[place].is_used) {
        place++;
        ASSERT(place < LINKS_MAX);
    }
    movers->links_end = place < movers->links_end ? movers->links_end : place + 1;
    struct link *link = &movers->links[place];
    *link = (struct link){.is_used = true,
                          .seed = world_below(movers->world, UINT64_MAX),
                          .nodes = {mover->stream.node},
                          .movers = {mover}};
    memcpy(link->id, mover->id, MAP_ID_BYTES);
    for (size_t i = 0; i < movers->world->count; i++) {
        if (memcmp(movers->world->nodes[i].id.bytes, target->id, MAP_ID_BYTES) == 0) {
            link->nodes[AT_TARGET] = &movers->world->nodes[i];
        }
    }
    ASSERT(link->nodes[AT_TARGET] != NULL && mover->link == NULL);
    mover->link = link;
}

/* ---- steps ---- */

/* Returns the node's source or target of the move, which is made if there is none. */
static struct mover *mover_get(struct movers *movers, struct node *node,
                               const unsigned char id[MAP_ID_BYTES], int end) {
    for (size_t i = 0; i < movers->count; i++) {
        struct mover *mover = movers->all[i];
        if (mover->stream.node == node && end_of(mover) == end &&
            memcmp(mover->id, id, MAP_ID_BYTES) == 0) {
            return mover;
        }
    }
    ASSERT(movers->count < MOVERS_MAX);
    struct mover *mover = memory_alloc(sizeof(*mover));
    *mover = (struct mover){
        .stream = {.slots = movers->slots, .node = node}, .movers = movers, .starts = node->starts};
    memcpy(mover->id, id, MAP_ID_BYTES);
    struct move_outlet outlet = {.context = mover,
                                 .hold = outlet_hold,
                                 .propose = outlet_propose,
                                 .hang_up = outlet_hang_up};
    if (end == AT_SOURCE) {
        struct move_source_plan plan = {
            .outlet = outlet, .data = stream_source_data, .dial = outlet_dial};
        memcpy(plan.id, id, MAP_ID_BYTES);
        mover->source = move_source_new(&plan);
    } else {
        struct move_target_plan plan = {.outlet = outlet, .data = stream_target_data};
        memcpy(plan.id, id, MAP_ID_BYTES);
        mover->target = move_target_new(&plan);
    }
    movers->all[movers->count++] = mover;
    return mover;
}

static void mover_remove(struct movers *movers, size_t place) {
    struct mover *mover = movers->all[place];
    movers->all[place] = movers->all[--movers->count];
    outlet_hang_up(mover);
    show_holds(movers, mover->stream.node);
    if (mover->source != NULL) {
        move_source_free(mover->source);
    } else {
        move_target_free(mover->target);
    }
    buffer_free(&mover->stream.waiting);
    buffer_free(&mover->out);
    memory_free(mover);
}

static struct move_view view_of(const struct movers *movers, const struct node *node) {
    return (struct move_view){.map = movers->maps[node->number],
                              .node = node->id.bytes,
                              .epoch = slots_node_epoch(node),
                              .is_known = node->server.is_known,
                              .standby = node->server.standby,
                              .now_us = world_clock(node) * 1000};
}

/* Returns false when the step is over. */
static bool mover_step(struct mover *mover) {
    struct move_view view = view_of(mover->movers, mover->stream.node);
    bool goes_on;
    if (mover->source != NULL) {
        goes_on = move_source_step(mover->source, &view, &mover->out, ROOM_BYTES);
    } else {
        stream_turn(&mover->stream);
        goes_on = move_target_step(mover->target, &view, &mover->out);
    }
    world_that(mover->movers->world,
               goes_on ||
                   (mover->hold == MOVE_HOLD_NONE && !mover->stream.is_open && mover->link == NULL),
               "a step that is over has no hold, stream or link");
    if (mover->link != NULL) {
        buffer_append_span(&mover->link->sent[end_of(mover)], buffer_span(&mover->out));
    }
    buffer_clear(&mover->out);
    return goes_on;
}

static void follow_map(struct movers *movers, struct node *node) {
    struct map **map = &movers->maps[node->number];
    if (movers->map_starts[node->number] != node->starts || world_below(movers->world, 3) == 0) {
        movers->map_starts[node->number] = node->starts;
        map_return(*map);
        *map = map_borrow(node->map);
    }
    struct move_view view = view_of(movers, node);
    for (uint16_t i = 0; i < (*map)->moves_count; i++) {
        if (move_source_is_due(&view, &(*map)->moves[i])) {
            mover_get(movers, node, (*map)->moves[i].id, AT_SOURCE);
        }
    }
}

/* ---- links ---- */

static void tell_down(struct mover *mover) {
    outlet_hang_up(mover);
    if (mover->source != NULL) {
        move_source_link_down(mover->source, "Connection reset by peer");
    } else {
        move_target_link_down(mover->target);
    }
}

/* The target may accept a link that the source has given up long ago. */
static void link_accept(struct movers *movers, struct link *link) {
    struct mover *mover = mover_get(movers, link->nodes[AT_TARGET], link->id, AT_TARGET);
    outlet_hang_up(mover);
    mover->link = link;
    link->movers[AT_TARGET] = mover;
    link->is_accepted = true;
    move_target_link_up(mover->target, link->seed);
}

static void link_deliver(struct movers *movers, struct link *link, int end) {
    struct mover *mover = link->movers[end];
    struct buffer *bytes = &link->sent[ENDS - 1 - end];
    if (mover == NULL || !slots_node_runs(link->nodes[end])) {
        return;
    }
    if (link->is_broken ||
        (link->movers[ENDS - 1 - end] == NULL && bytes->length == 0 && !link->is_silent)) {
        tell_down(mover);
    } else if (end == AT_SOURCE && !link->is_up) {
        link->is_up = true;
        move_source_link_up(mover->source, link->seed);
    } else if (bytes->length > 0) {
        bool is_whole = world_below(movers->world, 4) != 0;
        size_t length = is_whole ? bytes->length : world_below(movers->world, bytes->length);
        if (end == AT_SOURCE) {
            move_source_receive(mover->source, span_of(bytes->bytes, length));
        } else {
            move_target_receive(mover->target, span_of(bytes->bytes, length));
        }
        buffer_consume(bytes, length);
    }
}

static void link_free(struct link *link) {
    buffer_free(&link->sent[AT_SOURCE]);
    buffer_free(&link->sent[AT_TARGET]);
    link->is_used = false;
}

static void link_turn(struct movers *movers, struct link *link) {
    struct world *world = movers->world;
    const struct node *target = link->nodes[AT_TARGET];
    link->is_broken |= !link->is_accepted && target->member == NULL;
    if ((link->is_accepted || link->is_broken) && link->movers[AT_SOURCE] == NULL &&
        link->movers[AT_TARGET] == NULL) {
        link_free(link);
    } else if (world_is_cut(world, link->nodes[AT_SOURCE]->number, target->number) ||
               world_below(world, 4) == 0) {
        return;
    } else if (link->is_accepted || link->is_broken) {
        link_deliver(movers, link, AT_SOURCE);
        link_deliver(movers, link, AT_TARGET);
    } else if (slots_node_runs(target)) {
        link_accept(movers, link);
    }
}

/* ---- turns ---- */

static void bury(struct movers *movers) {
    for (size_t i = movers->count; i > 0; i--) {
        struct mover *mover = movers->all[i - 1];
        if (mover->stream.node->member == NULL || mover->stream.node->starts != mover->starts) {
            if (mover->link != NULL) {
                mover->link->is_silent = world_below(movers->world, 4) == 0;
            }
            mover_remove(movers, i - 1);
        }
    }
}

void movers_turn(struct movers *movers) {
    bury(movers);
    for (size_t i = 0; i < movers->world->count; i++) {
        if (slots_node_runs(&movers->world->nodes[i])) {
            follow_map(movers, &movers->world->nodes[i]);
        }
    }
    for (size_t i = 0; i < movers->links_end; i++) {
        if (movers->links[i].is_used) {
            link_turn(movers, &movers->links[i]);
        }
    }
    for (size_t i = movers->count; i > 0; i--) {
        struct mover *mover = movers->all[i - 1];
        if (slots_node_runs(mover->stream.node) && !mover_step(mover)) {
            mover_remove(movers, i - 1);
        }
    }
}

struct movers *movers_new(struct slots *slots) {
    struct movers *movers = memory_alloc_zeroed(sizeof(*movers));
    movers->slots = slots;
    movers->world = slots->world;
    return movers;
}

void movers_free(struct movers *movers) {
    while (movers->count > 0) {
        mover_remove(movers, 0);
    }
    for (size_t i = 0; i < movers->links_end; i++) {
        link_free(&movers->links[i]);
    }
    for (size_t i = 0; i < DATA_NODES_MAX; i++) {
        map_return(movers->maps[i]);
    }
    memory_free(movers);
}

/* ---- for faults and checks ---- */

bool movers_find(const struct movers *movers, enum move_source_stage stage,
                 struct mover_pair *pair) {
    for (size_t i = 0; i < movers->count; i++) {
        const struct mover *mover = movers->all[i];
        if (mover->source != NULL && mover->link != NULL &&
            move_source_figures(mover->source).stage == stage) {
            *pair = (struct mover_pair){.source = mover->link->nodes[AT_SOURCE],
                                        .target = mover->link->nodes[AT_TARGET]};
            return true;
        }
    }
    return false;
}

void movers_break_links(struct movers *movers, const struct node *node) {
    for (size_t i = 0; i < movers->links_end; i++) {
        struct link *link = &movers->links[i];
        link->is_broken |= link->nodes[AT_SOURCE] == node || link->nodes[AT_TARGET] == node;
    }
}

bool movers_is_taking(const struct movers *movers, const struct node *node) {
    for (size_t i = 0; i < movers->count; i++) {
        const struct mover *mover = movers->all[i];
        if (mover->target != NULL && mover->stream.node == node && mover->stream.is_open) {
            return true;
        }
    }
    return false;
}

bool movers_are_idle(const struct movers *movers) {
    return movers->count == 0;
}
