// Draws the recent events: topology changes, flushes and configuration changes.

import { element } from "./dom.js";
import * as format from "./format.js";
import { clockOffsetMs, newestChanges, withNames } from "./model.js";
import { fold, forbidden, icon, remark, section } from "./parts.js";

const UNFOLDED_MAX = 5;
const NAMED_NODES_MAX = 3;
// The same change on several nodes within this time is shown once.
const MERGE_MS = 10000;

/** @type {Partial<Record<EventRow["kind"], Level>>} */
const EVENT_LEVELS = { failure: "danger", failover: "warning", flush: "warning", return: "good" };

/**
 * @param {EventRow[]} rows
 * @param {number} nowMs
 */
function eventList(rows, nowMs) {
    return element("ol.events", {}, rows.map(({ kind, text, detail, time_ms }) => element("li", {},
        icon(EVENT_LEVELS[kind] ?? "note"),
        element("span", {}, text, detail !== "" && element("span.quiet", {}, ` · ${detail}`)),
        element("time.quiet", { title: new Date(time_ms).toString() },
            `${format.age((nowMs - time_ms) / 1000)} ago`, element("span.under.wide", {}, format.clock(time_ms))))));
}

/**
 * Several nodes report topology events. Returns those of the node that has watched longest.
 * @param {Model} model
 * @param {number} nowMs
 * @returns {EventRow[]}
 */
function topologyRows(model, nowMs) {
    const [known] = model.members.flatMap(({ report }) => (report?.events ? [{ ...report.events, nowMs: report.now_ms }] : []))
        .sort((one, other) => one.since_ms - other.since_ms);
    return (known?.list ?? []).map(({ kind, slots, text, time_ms }) => ({
        kind,
        text: (slots > 0 ? `${format.several(slots, "slot")} ` : "") + withNames(model, format.readable(text)),
        detail: "",
        time_ms: time_ms + clockOffsetMs(known.nowMs, nowMs),
    }));
}

/**
 * Groups equal changes of different nodes, and adds up their keys.
 * @param {Member[]} members
 */
function mergeChanges(members) {
    const changes = members.flatMap((member) => member.changes.map((change) => ({ ...change, members: new Set([member]) })))
        .sort((one, other) => one.time_ms - other.time_ms || one.serial - other.serial);
    /** @type {Map<string, typeof changes>} */
    const groupsByText = new Map();
    for (const change of changes) {
        const [member] = change.members;
        const groups = groupsByText.get(change.text) ?? [];
        const group = groups.find((other) => change.time_ms - other.time_ms <= MERGE_MS && !other.members.has(member));
        if (group === undefined) {
            groupsByText.set(change.text, [...groups, change]);
        } else {
            group.members.add(member);
            group.keys += change.keys;
        }
    }
    return [...groupsByText.values()].flat();
}

/**
 * @param {Model} model
 * @param {Set<Member>} members
 */
function nodesText(model, members) {
    if (members.size > 1 && members.size === model.members.length) {
        return "on all nodes";
    }
    const named = model.members.filter((member) => members.has(member)).slice(0, NAMED_NODES_MAX);
    const others = members.size - named.length;
    return `on ${named.map(({ address }) => address).join(", ")}${others > 0 ? ` and ${others} more` : ""}`;
}

/**
 * @param {Model} model
 * @returns {EventRow[]}
 */
function changeRows(model) {
    return newestChanges(mergeChanges(model.members)).map(({ kind, keys, text, time_ms, members }) => ({
        kind,
        text: format.readable(text),
        detail: [kind === "flush" && format.several(keys, "key"), model.cluster && nodesText(model, members)]
            .filter(Boolean).join(" "),
        time_ms,
    }));
}

/**
 * @param {Model} model
 * @param {View} view
 */
export function eventsSection(model, view) {
    const nowMs = model.self.report?.now_ms ?? Date.now();
    const rows = [...topologyRows(model, nowMs), ...changeRows(model)].sort((one, other) => other.time_ms - one.time_ms);
    const earlier = rows.slice(UNFOLDED_MAX);
    return section("events", "Recent events", rows.length > 0 && "newest first",
        model.cluster !== undefined && model.cluster.nodes === undefined && forbidden("CLUSTER NODES"),
        rows.length === 0 ? remark("None so far.") : eventList(rows.slice(0, UNFOLDED_MAX), nowMs),
        earlier.length > 0 && fold(view, "events", format.several(earlier.length, "earlier event"), eventList(earlier, nowMs)));
}
