#include "node/server/page/page_events.h"

#include "node/server/page/json.h"

#include <stdarg.h>
#include <stdio.h>

/* Two maps whose differences become events. */
struct comparison {
    struct page_events *events;
    const struct map *before;
    const struct map *after;
    const uint16_t *letters; /* of the shards of `after` */
    uint64_t now_ms;
};

struct address {
    char text[MAP_NAME_BYTES + sizeof("[]:65535")];
};

/* Returns the node's name in cluster-peers, or else its address. */
static struct address address_of(const struct comparison *maps, const struct map_node *node) {
    struct address address;
    const char *name = maps->events->names == NULL ? "" : page_name_of(maps->events->names, node);
    if (name[0] != '\0') {
        snprintf(address.text, sizeof(address.text), "%s", name);
        return address;
    }
    const char *host = map_facts_host(&node->facts);
    snprintf(address.text, sizeof(address.text), strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u",
             host, map_facts_port(&node->facts, false));
    return address;
}

/* The place of the recent move that this event continues, or the end of the list. */
static uint32_t find_continued(const struct page_events *events, const struct page_event *event) {
    for (uint32_t i = 0; event->slots != 0 && i < events->count; i++) {
        if (event->time_ms - events->list[i].time_ms <= PAGE_EVENT_MERGE_MS &&
            strcmp(events->list[i].text, event->text) == 0) {
            return i;
        }
    }
    return events->count;
}

/* Puts the event first. A full list loses its oldest event. */
static void push(struct page_events *events, struct page_event event) {
    uint32_t place = find_continued(events, &event);
    if (place < events->count) {
        event.slots += events->list[place].slots;
    } else if (events->count < PAGE_EVENTS_MAX) {
        events->count++;
    } else {
        place--;
    }
    memmove(&events->list[1], &events->list[0], place * sizeof(event));
    events->list[0] = event;
}

/* Adds an event with the sentence that the format gives. */
__attribute__((format(printf, 3, 4))) static void
note(const char *kind, const struct comparison *maps, const char *format, ...) {
    struct page_event event = {.time_ms = maps->now_ms, .kind = kind};
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(event.text, sizeof(event.text), format, arguments);
    va_end(arguments);
    push(maps->events, event);
}

/* Whether a shard of the earlier map and a shard of the later map are the same. */
static bool is_same_shard(const struct comparison *maps, uint16_t before, uint16_t after) {
    return memcmp(maps->before->shards[before].id, maps->after->shards[after].id, MAP_ID_BYTES) ==
           0;
}

/* Notes if a node of the later map has joined, changed its shard, failed or come back. */
static void compare_node(const struct comparison *maps, uint16_t index) {
    const struct map_node *node = &maps->after->nodes[index];
    const uint16_t place = map_find(maps->before, node->id);
    const struct map_node *former = place == MAP_NOBODY ? NULL : &maps->before->nodes[place];
    const struct address address = address_of(maps, node);
    char letter[PAGE_LETTER_TEXT_BYTES];
    if (former == NULL) {
        note("join", maps, "%s joined the cluster", address.text);
    }
    const bool had_failed = former != NULL && former->has_failed;
    if (node->has_failed && !had_failed) {
        note("failure", maps, "%s went down", address.text);
    } else if (!node->has_failed && had_failed) {
        note("return", maps, "%s came back", address.text);
    }
    if (!map_is_primary(maps->after, index) &&
        (former == NULL || !is_same_shard(maps, former->shard, node->shard))) {
        note("role", maps, "%s became a replica in shard %s", address.text,
             page_letter_format(letter, maps->letters[node->shard]));
    }
}

/* Notes if a shard of the later map has another primary. */
static void compare_primary(const struct comparison *maps, uint16_t shard) {
    const uint16_t place = map_find_shard(maps->before, maps->after->shards[shard].id);
    if (place == MAP_NOBODY) {
        return;
    }
    const struct map_node *former = &maps->before->nodes[maps->before->shards[place].primary];
    const struct map_node *primary = &maps->after->nodes[maps->after->shards[shard].primary];
    char letter[PAGE_LETTER_TEXT_BYTES];
    if (memcmp(former->id, primary->id, MAP_ID_BYTES) != 0) {
        note("failover", maps, "Failover in shard %s: %s took over from %s",
             page_letter_format(letter, maps->letters[shard]), address_of(maps, primary).text,
             address_of(maps, former).text);
    }
}

/* Notes each run of slots that has another owner, whether a move or a tool has carried it. */
static void compare_slots(const struct comparison *maps) {
    for (uint32_t first = 0, end = 0; first < SLOTS; first = end) {
        const uint16_t source = maps->before->slots[first].owner;
        const uint16_t target = maps->after->slots[first].owner;
        while (end < SLOTS && maps->before->slots[end].owner == source &&
               maps->after->slots[end].owner == target) {
            end++;
        }
        if (source != MAP_NOBODY && target != MAP_NOBODY && !is_same_shard(maps, source, target)) {
            struct page_event event = {
                .time_ms = maps->now_ms, .kind = "move", .slots = end - first};
            char letters[2][PAGE_LETTER_TEXT_BYTES];
            snprintf(event.text, sizeof(event.text), "migrated from shard %s to shard %s",
                     page_letter_format(letters[0], maps->events->letters[source]),
                     page_letter_format(letters[1], maps->letters[target]));
            push(maps->events, event);
        }
    }
}

/* Notes all differences, in the order in which they usually happen. */
static void compare(const struct comparison *maps) {
    for (uint16_t node = 0; node < maps->after->nodes_count; node++) {
        compare_node(maps, node);
    }
    for (uint16_t shard = 0; shard < maps->after->shards_count; shard++) {
        compare_primary(maps, shard);
    }
    compare_slots(maps);
    for (uint16_t node = 0; node < maps->before->nodes_count; node++) {
        if (map_find(maps->after, maps->before->nodes[node].id) == MAP_NOBODY) {
            note("removal", maps, "%s left the cluster",
                 address_of(maps, &maps->before->nodes[node]).text);
        }
    }
}

void page_events_follow_map(struct page_events *events, struct map *map,
                            const struct page_letters *letters, uint64_t now_ms) {
    struct map *before = events->map;
    if (before == NULL || memcmp(before->group, map->group, MAP_ID_BYTES) != 0) {
        events->since_ms = now_ms;
        events->count = 0;
    } else if (before != map) {
        compare(&(struct comparison){
            .events = events,
            .before = before,
            .after = map,
            .letters = letters->of_shard,
            .now_ms = now_ms,
        });
    }
    events->map = map_borrow(map);
    map_return(before);
    memcpy(events->letters, letters->of_shard, sizeof(events->letters));
}

void page_events_follow_role(struct page_events *events, const struct survey *survey,
                             uint64_t now_ms) {
    struct page_event event = {.time_ms = now_ms, .kind = "role"};
    const struct span host = survey_field(survey, "master_host");
    if (host.bytes == NULL) {
        const struct span count = survey_field(survey, "connected_slaves");
        snprintf(event.text, sizeof(event.text), "The node is a primary with %.*s replica%s",
                 (int)count.length, count.bytes, span_is(count, "1") ? "" : "s");
    } else {
        const struct span port = survey_field(survey, "master_port");
        const bool is_up = span_is(survey_field(survey, "master_link_status"), "up");
        snprintf(event.text, sizeof(event.text), "The node is a replica of %.*s:%.*s%s",
                 (int)host.length, host.bytes, (int)port.length, port.bytes,
                 is_up ? "" : " (link down)");
    }
    events->since_ms = events->since_ms == 0 ? now_ms : events->since_ms;
    if (events->count == 0 || strcmp(events->list[0].text, event.text) != 0) {
        push(events, event);
    }
}

void page_events_write(const struct page_events *events, struct buffer *out) {
    if (events->since_ms == 0) {
        return;
    }
    json_open(out, "events", '{');
    json_number(out, "since_ms", events->since_ms);
    json_open(out, "list", '[');
    for (uint32_t i = 0; i < events->count; i++) {
        json_open(out, NULL, '{');
        json_number(out, "time_ms", events->list[i].time_ms);
        json_text(out, "kind", events->list[i].kind);
        json_number(out, "slots", events->list[i].slots);
        json_text(out, "text", events->list[i].text);
        json_close(out, '}');
    }
    json_close(out, ']');
    json_close(out, '}');
}

void page_events_free(struct page_events *events) {
    map_return(events->map);
}
