// The picture of the slots: bars for their load, and below them a band for their owners.

import { element } from "./dom.js";
import * as format from "./format.js";
import { GROUP_SLOTS, SLOTS, sum } from "./model.js";
import { forbidden, section } from "./parts.js";

const HEIGHT = 100;
// A run of slots shows its owner's letter if it has this share of the band's width.
const LETTER_SHARE_MIN = 1 / 28;

/** @typedef {Record<string, number>} Load By the names of MEASURES. */
/** @typedef {{first: number, last: number, load: Load, parts: Map<Shard, number>}} Bar */

/** @type {Record<string, {title: string, write: (value: number) => string}>} */
const MEASURES = {
    commands: { title: "Commands", write: (value) => `${format.count(value)} commands/s` },
    time: { title: "CPU time", write: (value) => `${format.duration(value)} of CPU time per second` },
    memory: { title: "Memory", write: format.bytes },
    keys: { title: "Keys", write: format.keys },
};

/**
 * Adds up the nodes' groups of slots. Reads at replicas are load, but their keys are only copies.
 * @param {Model} model
 * @param {View} view
 */
function barsOf(model, view) {
    const width = SLOTS / view.bars;
    /** @type {Bar[]} */
    const bars = Array.from({ length: view.bars }, (_, i) => ({
        first: i * width,
        last: (i + 1) * width - 1,
        load: { commands: 0, time: 0, memory: 0, keys: 0 },
        parts: new Map(),
    }));
    for (const shard of model.shards) {
        const members = shard.members.filter((member) => member.report?.slots && (view.member ?? member) === member);
        members.forEach((member, i) => {
            for (const [group, keys, bytes, commands, time] of member.report?.slots ?? []) {
                const bar = bars[Math.floor((group * GROUP_SLOTS) / width)];
                /** @type {Load} */
                const load = { commands, time, memory: i === 0 ? bytes : 0, keys: i === 0 ? keys : 0 };
                Object.keys(load).forEach((name) => (bar.load[name] += load[name]));
                bar.parts.set(shard, (bar.parts.get(shard) ?? 0) + load[view.measure]);
            }
        });
    }
    return bars;
}

/**
 * Heights go by the square root, or one hot slot would flatten all others.
 * @param {Bar[]} bars
 * @param {number} top The value of the tallest one.
 */
function drawBars(bars, top) {
    /** @type {Map<Shard, string>} */
    const outlines = new Map();
    bars.forEach((bar, x) => {
        const total = sum([...bar.parts.values()]);
        let bottom = HEIGHT;
        for (const [shard, value] of total > 0 ? bar.parts : []) {
            const height = (value / total) * HEIGHT * Math.sqrt(total / top);
            const outline = `M${x + 0.12} ${bottom.toFixed(1)}h.76v${-height.toFixed(1)}h-.76z`;
            outlines.set(shard, (outlines.get(shard) ?? "") + outline);
            bottom -= height;
        }
    });
    return [...outlines].map(([shard, d]) => element(`path.bars.${shard.colour}`, { d }));
}

/** @param {number} slots */
const across = (slots) => `${((100 * slots) / SLOTS).toFixed(3)}%`;

/**
 * @param {Model} model
 * @param {SlotRange[]} moving
 */
function drawBand(model, moving) {
    const runs = model.shards.map((shard) => {
        const isDown = shard.members[0].facts?.has_failed;
        return element(`g.${shard.colour}`, {}, shard.ranges.flatMap(([first, last]) => [
            element(isDown ? "rect.down" : "rect.run", { x: across(first), width: across(last - first + 1), height: 22 }),
            last - first >= LETTER_SHARE_MIN * SLOTS && element(isDown ? "text.down" : "text",
                { x: across((first + last) / 2), y: 15.5 }, isDown ? `${shard.letter} is down` : shard.letter),
        ]));
    });
    return element("svg.band", { "aria-hidden": "true" },
        element("rect.track", { width: "100%", height: 22 }),
        element("g", {}, runs),
        element("g", {}, moving.map(([first, last]) =>
            element("line.moving", { x1: across(first), x2: across(Math.max(last + 1, first + GROUP_SLOTS)), y1: 28, y2: 28 }))));
}

/**
 * @param {Model} model
 * @param {Bar} bar
 */
function describeBar(model, bar) {
    const owners = model.shards.filter((shard) => shard.ranges.some(([first, last]) => first <= bar.last && last >= bar.first));
    const letters = owners.map((shard) => shard.letter).join(", ");
    const owner = owners.length === 0 ? "without an owner" : `of shard${owners.length > 1 ? "s" : ""} ${letters}`;
    return {
        place: `Slots ${bar.first}–${bar.last} ${owner}`,
        load: Object.entries(MEASURES).map(([name, measure]) => measure.write(bar.load[name])).join(" · "),
    };
}

/** @param {View} view */
function measureButtons(view) {
    return element("div.choice", { role: "group", "aria-label": "What the bars show" },
        Object.entries(MEASURES).map(([name, { title }]) => element("button",
            { type: "button", "data-measure": name, "aria-pressed": String(name === view.measure) }, title)));
}

/**
 * @param {Model} model
 * @param {View} view
 * @param {ClusterReport} cluster
 */
export function slotsSection(model, view, cluster) {
    if (cluster.owners === undefined) {
        return section("slots", "Slots", undefined, forbidden("CLUSTER NODES"));
    }
    const moving = [...(cluster.marked ?? []), ...(cluster.moves ?? []).flatMap((move) => move.left ?? [])];
    const axis = element("p.axis", {}, element("span", {}, "0"),
        element("span", {}, moving.length > 0 && "dotted slots are migrating"),
        element("span", {}, `${SLOTS - 1}${cluster.is_anchored ? `, with the unsharded databases (sharded: ${cluster.sharded_databases})` : ""}`));
    if (model.self.report?.slots === undefined) {
        return section("slots", "Slots", undefined, drawBand(model, moving), axis, forbidden("CLUSTER SLOT-STATS"));
    }
    const bars = barsOf(model, view);
    const values = bars.map((bar) => bar.load[view.measure]);
    const top = Math.max(...values);
    const at = Math.min(view.bar ?? values.indexOf(top), bars.length - 1);
    const { place, load } = describeBar(model, bars[at]);
    const isRead = top > 0 || view.bar !== undefined;
    return section("slots", "Slots", measureButtons(view),
        element("div.plot", {
            "data-cursor": "slots",
            tabindex: 0,
            role: "slider",
            "aria-label": "Load by slot",
            "aria-valuemax": bars.length - 1,
            "aria-valuenow": at,
            "aria-valuetext": `${place}: ${load}`,
        },
        top > 0 && element("span.top", {}, `square root scale, up to ${MEASURES[view.measure].write(top)}`),
        element("svg", { viewBox: `0 0 ${bars.length} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
            element("path.grid", { d: `M0 0H${bars.length}` }),
            element("rect.chosen", { x: at - 0.5, width: isRead ? 2 : 0, height: HEIGHT }),
            drawBars(bars, top))),
        drawBand(model, moving),
        axis,
        element("p.reading", {},
            element("strong", {}, isRead ? `${view.bar === undefined ? "Highest: " : ""}${place}` : "No data for this metric."),
            " ", element("span.quiet", {}, isRead && load)));
}
