// The charts of the last minutes, for one node or for all of them together.

import { element } from "./dom.js";
import * as format from "./format.js";
import { PERIOD_MS, SAMPLES_MAX, sampleAt, sum } from "./model.js";

const PERIODS_PER_MINUTE = 60000 / PERIOD_MS;
const HEIGHT = 100;

// Columns of which the worst node counts. All others are added up.
const WORST = ["p50_us", "p99_us", "lag_ms"];

/** @type {Record<string, string>} */
const CAUSES = {
    log: "the WAL",
    quorum: "a quorum",
    move: "a slot migration",
    memory: "memory",
    snapshot: "a snapshot",
    pause: "a pause",
    store: "another worker",
    loading: "loading",
    cluster: "the cluster",
    transaction: "a transaction",
    cold: "tiered storage",
};

/** @param {Sample} sample */
const waitedUs = (sample) => sum(Object.keys(CAUSES).map((cause) => sample[`wait_${cause}_us`] ?? 0));

/** @param {Sample} sample */
function describeWaits(sample) {
    if (waitedUs(sample) === 0) {
        return "no waits";
    }
    const [cause] = Object.keys(CAUSES).sort((one, other) => (sample[`wait_${other}_us`] ?? 0) - (sample[`wait_${one}_us`] ?? 0));
    return `${format.count(Math.ceil(sample.waits_per_minute / 60))}/s, mostly for ${CAUSES[cause]}`;
}

/**
 * Returns the hit ratio and the rate of errors. The latter leads to the table of errors.
 * @param {Sample} sample
 */
function describeCommands({ hits, misses, errors }) {
    const lookups = hits + misses > 0 ? `${format.percent(hits / (hits + misses))} hits, ` : "";
    return [lookups, element("button.jump", { type: "button", "data-section": "errors" }, `${format.count(errors)} errors/s`)];
}

/** @param {number} us */
const shortTime = (us) => (us < 1 ? "< 1 µs" : format.duration(us));

/**
 * @type {{id: string, title: string, unit?: string, least: number, base?: number, value: (sample: Sample) => number,
 *     write: (value: number) => string, describe: (sample: Sample) => string | (string | Element)[]}[]}
 * `least` is the lowest top of the scale, so that noise stays flat.
 */
const CHARTS = [{
    id: "commands",
    title: "Commands",
    unit: "/s",
    least: 10,
    value: (sample) => sample.commands,
    write: format.count,
    describe: describeCommands,
}, {
    id: "latency",
    title: "Command run time",
    unit: "p99",
    least: 100,
    value: (sample) => sample.p99_us,
    write: shortTime,
    describe: (sample) => `median ${shortTime(sample.p50_us)}, excluding waits`,
}, {
    id: "waiting",
    title: "Command wait time",
    unit: "mean",
    least: 1000,
    value: (sample) => (60 * waitedUs(sample)) / Math.max(sample.waits_per_minute, 1),
    write: (us) => (us === 0 ? "0 ms" : format.duration(us)),
    describe: describeWaits,
}, {
    id: "memory",
    title: "Memory in use",
    least: 1 << 20,
    base: 1024,
    value: (sample) => sample.memory_bytes,
    write: format.bytes,
    describe: (sample) => format.keys(sample.keys) + (sample.evicted ? `, ${format.count(sample.evicted)} evicted/s` : ""),
}, {
    id: "clients",
    title: "Clients",
    least: 10,
    value: (sample) => sample.clients,
    write: format.count,
    describe: (sample) => `${format.count(sample.blocked)} blocked`,
}, {
    id: "lag",
    title: "Replication lag",
    least: 100,
    value: (sample) => sample.lag_ms,
    write: format.lag,
    describe: (sample) => (sample.replicas === 0 ? "no replica" : `slowest of ${format.several(sample.replicas, "replica")}`),
}];

/**
 * Joins the nodes' samples of one period. Of several nodes, only primaries count their keys. A standby node counts
 * instead if its shard has no sample from the home site.
 * @param {Member[]} members
 * @param {number} period
 */
function joinSamples(members, period) {
    /** @type {Sample | undefined} */
    let joined;
    for (const member of members) {
        const sample = sampleAt(member, period);
        const standsIn = member.facts?.is_standby && member === member.shard?.members.find((other) => sampleAt(other, period)) &&
            !member.shard.members.some((other) => sampleAt(other, period)?.is_replica === 0);
        for (const [column, value] of Object.entries(sample ?? {})) {
            joined ??= {};
            const before = joined[column] ?? 0;
            const isCopy = column === "keys" && members.length > 1 && sample?.is_replica && !standsIn;
            joined[column] = WORST.includes(column) ? Math.max(before, value) : before + (isCopy ? 0 : value);
        }
    }
    return joined;
}

/**
 * Returns a round number that is not below the value.
 * @param {number} value
 * @param {number} base Of the value's units.
 */
function roundUp(value, base = 1000) {
    const unit = base ** Math.floor(Math.log(value) / Math.log(base));
    const power = unit * 10 ** Math.floor(Math.log10(value / unit));
    return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}

/**
 * Returns the outlines of the line and of the area below it. A period without a value is a gap.
 * @param {(number | undefined)[]} values
 * @param {number} top
 */
function outlines(values, top) {
    let line = "";
    let area = "";
    values.forEach((value, x) => {
        if (value !== undefined) {
            const point = `${x} ${(HEIGHT * (1 - value / top)).toFixed(1)}`;
            const begins = values[x - 1] === undefined;
            line += begins ? `M${point}h0` : `L${point}`;
            area += `${begins ? `M${x} ${HEIGHT}` : ""}L${point}${values[x + 1] === undefined ? `V${HEIGHT}z` : ""}`;
        }
    });
    return { line, area };
}

/**
 * @param {typeof CHARTS[0]} chart
 * @param {(Sample | undefined)[]} samples
 * @param {{at: number, time?: string}} cursor `time` is missing while the charts show the newest sample.
 */
function chartCard(chart, samples, { at, time }) {
    const values = samples.map((sample) => sample && chart.value(sample));
    const top = roundUp(Math.max(chart.least, ...values.map((value) => value ?? 0)), chart.base);
    const { line, area } = outlines(values, top);
    const sample = samples[at];
    const value = sample ? chart.write(chart.value(sample)) : format.UNKNOWN;
    const last = samples.length - 1;
    return element("section.card.chart", { id: chart.id },
        element("h2", {}, chart.title),
        element("p.figure", {}, element("b", {}, value), sample && chart.unit && element("span.quiet", {}, chart.unit)),
        element("p.quiet", {}, sample ? chart.describe(sample) : "no data"),
        element("div.plot", {
            "data-cursor": "time",
            tabindex: 0,
            role: "slider",
            "aria-label": `${chart.title} over time`,
            "aria-valuemax": last,
            "aria-valuenow": at,
            "aria-valuetext": `${value} ${time ?? "now"}`,
        },
        element("span.top", {}, chart.write(top)),
        element("svg", { viewBox: `0 0 ${last} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
            element("path.grid", { d: `M0 0H${last}M0 ${HEIGHT / 2}H${last}M0 ${HEIGHT}H${last}` }),
            element("path.area", { d: area }),
            element("path.line", { d: line }),
            time && element("path.cursor", { d: `M${at} 0V${HEIGHT}` }))),
        element("p.axis", {}, element("span", {}, `${last / PERIODS_PER_MINUTE} min ago`), element("span", {}, time ?? "now")));
}

/**
 * Returns the first period of the charts. They show whole minutes, and fewer soon after a start.
 * @param {Model} model
 */
export function firstPeriod(model) {
    const oldest = Math.min(model.period - 1, ...model.members.map((member) => Math.min(...member.history.keys())));
    const minutes = Math.ceil((model.period - oldest) / PERIODS_PER_MINUTE);
    return model.period - Math.min(minutes * PERIODS_PER_MINUTE, SAMPLES_MAX);
}

/**
 * The samples are joined once for each answer, not for each move of the pointer.
 * @type {WeakMap<Model | Member, (Sample | undefined)[]>}
 */
const joinedSamples = new WeakMap();

/**
 * @param {Model} model
 * @param {View} view
 */
export function chartsSection(model, view) {
    const first = firstPeriod(model);
    const members = view.member ? [view.member] : model.members;
    const samples = joinedSamples.get(view.member ?? model) ??
        Array.from({ length: model.period - first + 1 }, (_, i) => joinSamples(members, first + i));
    joinedSamples.set(view.member ?? model, samples);
    const period = Math.min(Math.max(view.period ?? model.period, first), model.period);
    const time = view.period === undefined ? undefined : `at ${format.clock(period * PERIOD_MS)}`;
    return element("div.charts", {}, CHARTS.map((chart) => chartCard(chart, samples, { at: period - first, time })));
}
