// Draws the recent failovers, moves and joins.

import { element } from "./dom.js";
import * as format from "./format.js";
import { fold, forbidden, icon, remark, section } from "./parts.js";

const UNFOLDED_MAX = 5;

/** @type {Partial<Record<NodeEvent["kind"], Level>>} */
const EVENT_LEVELS = { failure: "danger", failover: "warning", return: "good" };

/**
 * @param {NodeEvent[]} events
 * @param {number} nowMs By the clock of the node that has noted the events.
 */
function eventList(events, nowMs) {
    return element("ol.events", {}, events.map(({ kind, slots, text, time_ms }) => element("li", {},
        icon(EVENT_LEVELS[kind] ?? "note"),
        element("span", {}, slots > 0 && `${format.several(slots, "slot")} `, format.readable(text)),
        element("time.quiet", { title: new Date(time_ms).toString() },
            `${format.age((nowMs - time_ms) / 1000)} ago`, element("span.wide", {}, ` · ${format.clock(time_ms)}`)))));
}

/**
 * Several nodes send their lists. The node that has watched longest knows most.
 * @param {Model} model
 * @param {View} view
 */
export function eventsSection(model, view) {
    const [known] = model.members.flatMap(({ report }) => (report?.events ? [{ ...report.events, nowMs: report.now_ms }] : []))
        .sort((one, other) => one.since_ms - other.since_ms);
    if (known === undefined) {
        const isForbidden = model.cluster !== undefined && model.cluster.nodes === undefined;
        return section("events", "Recent events", undefined, isForbidden ? forbidden("CLUSTER NODES") : remark("None so far."));
    }
    const { list, nowMs, since_ms } = known;
    const earlier = list.slice(UNFOLDED_MAX);
    return section("events", "Recent events", "newest first",
        list.length === 0
            ? remark(`No failovers, slot migrations or new nodes in the last ${format.age((nowMs - since_ms) / 1000)}.`)
            : eventList(list.slice(0, UNFOLDED_MAX), nowMs),
        earlier.length > 0 && fold(view, "events", format.several(earlier.length, "earlier event"), eventList(earlier, nowMs)));
}
