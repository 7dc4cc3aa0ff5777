/* The owners of forwarding_simulation.c: outlets, and the data. */
#include "core/cluster/map/redirect.h"
#include "tests/simulation/forwarding_world.h"

#include <stdlib.h>

struct outlet {
    struct tunnel tunnel;
    struct list in_world;
    struct world *world;
    uint16_t node;
    struct buffer input;
    struct reply_reader reader;
    struct outbox outbox;
    struct request *request; /* that is parsed and not answered, or NULL */
    int64_t due_ms;          /* of a pop */
    bool is_refusing;
    bool is_asking;
};

/* ---- data ---- */

bool owner_is_fit(const struct world *world, uint16_t node) {
    return map_is_primary(map_of(world, node), node) &&
           (world->nodes[node].map >= world->nodes[node].fit_from ||
            world->weakness == WEAKNESS_IGNORES_LEASE);
}

/* Checks that a write has not run before, and passes no earlier write of its pipeline. */
static void check_write(struct world *world, const struct request *request) {
    expect(world, request->runs == 0, "a write runs twice");
    expect(world, !request->has_given_up, "a write runs after its error");
    for (const struct request *earlier = request; earlier->has_predecessor;) {
        earlier--;
        expect(world, earlier->kind == REQUEST_LENGTH || earlier->runs > 0 || earlier->has_given_up,
               "a write passes an earlier write of its pipeline");
    }
}

uint32_t owner_run(struct world *world, uint16_t node, struct request *request) {
    const uint32_t number = (uint32_t)(request - world->requests);
    struct key_list *list = &world->lists[node % SHARDS][request->key];
    expect(world, map_is_primary(world->maps[world->last_map], node), "a former primary serves");
    expect(world, list->length == world->lengths[request->key],
           "a request sees another list than on one server");
    if (request->kind != REQUEST_LENGTH) {
        check_write(world, request);
    }
    if (request->kind == REQUEST_PUSH) {
        *(list->length++ == 0 ? &list->first : &world->requests[list->last].next_element) = number;
        list->last = number;
        world->lengths[request->key]++;
    } else if (request->kind == REQUEST_POP && list->length > 0) {
        struct request *push = &world->requests[list->first];
        expect(world, !push->is_popped, "an element is popped twice");
        push->is_popped = true;
        list->first = push->next_element;
        list->length--;
        world->lengths[request->key]--;
    }
    request->runs++;
    return ++world->runs;
}

/* ---- requests ---- */

/* Tells redirect_decide() whether the shard has the key of the outlet's request. */
static void count_key(void *context, struct redirect_keys *keys) {
    const struct outlet *outlet = context;
    keys->here = outlet->world->lists[outlet->node % SHARDS][outlet->request->key].length > 0;
    keys->missing = 1 - keys->here;
}

/* Whether this node knows of a change of the slot's owner that the entry node did not know when it
 * sent the request. A real importer cannot tell, because ASKING does not identify a migration (see
 * docs/guarantees.md). The model excludes that limit by ignoring such an ASKING. */
static bool is_route_stale(const struct outlet *outlet) {
    const struct world *world = outlet->world;
    const struct link *link = LIST_ENTRY(outlet->tunnel.mux, struct link_end, mux)->link;
    const uint32_t moved_map = world->moved_map[outlet->request->key % USED_SLOTS];
    return link->routed_map[outlet->request - world->requests] < moved_map &&
           moved_map <= world->nodes[outlet->node].map;
}

/* Returns why the outlet's request does not run here, if it does not. */
static enum flight_refusal refusal_of(struct outlet *outlet) {
    const struct world *world = outlet->world;
    if (outlet->is_refusing && world->weakness != WEAKNESS_RUNS_BEHIND_REFUSAL) {
        return FLIGHT_FOLLOWS;
    }
    if (!owner_is_fit(world, outlet->node)) {
        return FLIGHT_NOT_HERE;
    }
    uint16_t target = MAP_NOBODY;
    const enum redirect_kind kind = redirect_decide(
        &(struct redirect_plan){.map = map_of(world, outlet->node),
                                .myself = outlet->node,
                                .state.is_ok = true,
                                .count = count_key,
                                .context = outlet},
        &(struct redirect_request){.slot = (uint16_t)(outlet->request->key % USED_SLOTS),
                                   .writes = outlet->request->kind != REQUEST_LENGTH,
                                   .is_asking = outlet->is_asking && !is_route_stale(outlet)},
        &target);
    if (kind == REDIRECT_NONE || world->weakness == WEAKNESS_TRUSTS_FRONT) {
        return FLIGHT_NOT_REFUSED;
    }
    return kind == REDIRECT_ASK ? FLIGHT_ASK : FLIGHT_NOT_HERE;
}

/* Takes the next request or word from the input, if it is whole. */
static void parse(struct outlet *outlet) {
    struct world *world = outlet->world;
    struct span input = buffer_span(&outlet->input);
    struct reply whole;
    const enum reply_reader_status status = reply_reader_take(&outlet->reader, &input, &whole);
    expect(world, status != REPLY_READER_BROKEN, "a request is damaged");
    if (status == REPLY_READER_WHOLE && whole.buffer.bytes[0] == ':') {
        outlet->is_refusing = false;
        outlet->is_asking = whole.buffer.bytes[1] == '1';
    } else if (status == REPLY_READER_WHOLE) {
        outlet->request =
            &world->requests[strtoul(whole.buffer.bytes + strlen("*2\r\n:"), NULL, 10)];
        outlet->due_ms = world->now_ms + POP_TIMEOUT_MS;
    }
    buffer_consume(&outlet->input, outlet->input.length - input.length);
}

/* Runs or refuses the outlet's request, unless that is a pop which has to wait. */
static void answer(struct outlet *outlet) {
    struct world *world = outlet->world;
    struct request *request = outlet->request;
    const enum flight_refusal refusal = refusal_of(outlet);
    if (refusal == FLIGHT_NOT_REFUSED && request->kind == REQUEST_POP &&
        world->lists[outlet->node % SHARDS][request->key].length == 0 &&
        (world->now_ms < outlet->due_ms || request->key == EMPTY_KEY)) {
        return;
    }
    struct reply reply;
    reply_init(&reply, 2);
    if (refusal == FLIGHT_NOT_REFUSED) {
        expect(world, !outlet->is_refusing, "a request runs between \"not run\" and \"go on\"");
        reply_array(&reply, 3);
        reply_integer(&reply, request - world->requests);
        reply_integer(&reply, owner_run(world, outlet->node, request));
        reply_bulk(&reply, span_of(world->padding->bytes, request->padding_bytes));
    } else {
        buffer_format(&reply.buffer, "%c%c\r\n", FLIGHT_REFUSAL_TYPE, (char)refusal);
        outlet->is_refusing = true;
    }
    outbox_send(&outlet->outbox, &outlet->tunnel, &reply);
    reply_free(&reply);
    outlet->request = NULL;
}

void owners_step(struct world *world) {
    LIST_FOR_EACH(link, &world->outlets) {
        struct outlet *outlet = LIST_ENTRY(link, struct outlet, in_world);
        while (is_running(world, outlet->node) && below(world, 4) != 0) {
            if (outlet->request != NULL) {
                answer(outlet);
            } else if (outlet->input.length > 0) {
                parse(outlet);
            } else {
                break;
            }
        }
    }
}

/* ---- the link ---- */

static struct tunnel *open_outlet(struct mux *mux) {
    const struct link_end *end = LIST_ENTRY(mux, struct link_end, mux);
    struct outlet *outlet = calloc(1, sizeof(*outlet));
    outlet->world = end->link->world;
    outlet->node = end->node;
    list_push_back(&outlet->world->outlets, &outlet->in_world);
    return &outlet->tunnel;
}

static void take(struct tunnel *tunnel, struct span bytes) {
    buffer_append_span(&LIST_ENTRY(tunnel, struct outlet, tunnel)->input, bytes);
}

/* Frees the outlet. Requests that have not run are dropped. */
static void ended(struct tunnel *tunnel, enum mux_frame frame) {
    struct outlet *outlet = LIST_ENTRY(tunnel, struct outlet, tunnel);
    (void)frame;
    list_remove(&outlet->in_world);
    buffer_free(&outlet->input);
    reply_reader_free(&outlet->reader);
    outbox_free(&outlet->outbox);
    free(outlet);
}

static void has_room(struct tunnel *tunnel) {
    outbox_go_on(&LIST_ENTRY(tunnel, struct outlet, tunnel)->outbox, tunnel);
}

const struct mux_functions owner_functions = {
    .open = open_outlet, .take = take, .ended = ended, .has_room = has_room};
