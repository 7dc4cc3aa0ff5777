// Draws memory by database and key pattern, and the largest keys.

import { element } from "./dom.js";
import * as format from "./format.js";
import { sum } from "./model.js";
import { caveat, details, forbidden, gauge, icon, keyName, remark, section, shortTable } from "./parts.js";
import { sizeOf } from "./usage_model.js";

/** @typedef {import("./usage_model.js").UsageSource} UsageSource */

const PATTERNS_SHOWN = 8;
const PATTERNS_MAX = 100;
const LARGEST_MAX = 20;
// A hit ratio is marked if it is this low, and the misses are frequent enough to matter.
const LOW_HIT_RATIO = 0.2;
const MISSES_PER_SECOND_MIN = 1;

/** @type {Record<string, (row: PatternRow) => number>} */
const ORDERS = { Size: sizeOf, Keys: (row) => row.keys, Requests: (row) => row.requests, Misses: (row) => row.misses };

/** @param {{bytes: number, disk_bytes: number}} row */
const sizeCell = (row) => [format.bytes(sizeOf(row)), row.disk_bytes > 0 && details([`${format.bytes(row.disk_bytes)} on disk`])];

/** @param {PatternRow} row */
function hitRatioCell({ hits, misses }) {
    if (hits + misses === 0) {
        return element("span.quiet", {}, "no reads seen");
    }
    const ratio = hits / (hits + misses);
    return ratio < LOW_HIT_RATIO && misses >= MISSES_PER_SECOND_MIN
        ? element("span.state", { title: "Most reads of these keys miss" }, icon("warning"), format.percent(ratio))
        : format.percent(ratio);
}

/**
 * @param {PatternRow} row
 * @param {number} totalBytes
 * @param {boolean} namesDatabase
 */
function patternRow(row, totalBytes, namesDatabase) {
    const share = sizeOf(row) / Math.max(totalBytes, 1);
    const facts = row.pattern === undefined ? ["small groups, and names that your user may not read"]
        : [row.types.join(", "), namesDatabase && `database ${row.database}`];
    // A truncated pattern ends with an asterisk.
    const pattern = row.pattern?.replace(/[^]+(?=\*$)/, format.wholeCharacters);
    return [
        element("div.labelled", {}, pattern === undefined ? element("em", {}, "Other") : keyName(pattern, false), details(facts)),
        sizeCell(row),
        element("span.share", {}, element("span", {}, format.percent(share)), gauge(share)),
        format.count(row.keys),
        row.keys > 0 ? format.percent(row.keys_without_ttl / row.keys) : format.UNKNOWN,
        row.requests > 0 && row.requests < 1 ? "< 1" : format.count(row.requests),
        hitRatioCell(row),
    ];
}

/**
 * Lists the total, and each database if there are several. The server does not split the row "Other" by database.
 * @param {PatternRow[]} rows
 * @param {boolean} hasReplicas
 */
function totals(rows, hasReplicas) {
    /** @type {(title: string, part: PatternRow[]) => Element} */
    const entry = (title, part) => element("div", {}, element("dt.quiet", {}, title), element("dd", {},
        element("strong", {}, format.bytes(sum(part.map(sizeOf)))), ` in ${format.keys(sum(part.map((row) => row.keys)))}`));
    const databases = [...new Set(rows.filter((row) => row.keys > 0).map((row) => row.database))]
        .sort((one, other) => Number(one) - Number(other));
    const total = entry(hasReplicas ? "Total, without replicas" : "Total", rows);
    return element("dl", {}, total, databases[1] !== undefined && databases.map((database) =>
        entry(database === undefined ? "Other" : `Database ${database}`, rows.filter((row) => row.database === database))));
}

/**
 * Explains why there are no rows.
 * @param {UsageSource} source
 * @param {Usage} usage
 * @param {Member[]} members
 */
function absence(source, usage, members) {
    const lines = members.flatMap(({ id }) => source.lines.get(id) ?? []);
    if (usage.reports.length > 0) {
        return remark("No keys were found.");
    }
    if (source.isLoading || lines.some((line) => line.is_running)) {
        return remark("Sampling the keys…");
    }
    if (lines.some((line) => !line.is_allowed)) {
        return forbidden("MEMORY PATTERNS");
    }
    return remark(source.hasFailed ? "The server did not answer." : "No report. The node is down, or has no metrics-port.");
}

/**
 * Says what the rows leave out.
 * @param {Model} model
 * @param {UsageSource} source
 * @param {Usage} usage
 */
function warnings(model, source, { reports, missing }) {
    const texts = reports.length === 0 ? [] : [
        source.hasFailed && "The last refresh failed.",
        missing.length > 0 && `Incomplete: no report from ${format.shards(missing)}${source.isLoading ? " yet."
            : ". Nodes need this version, a metrics-port, and your user's permission for MEMORY PATTERNS."}`,
        model.cluster !== undefined && model.shards.length === 0 && "Only this node is included, because your user may not run CLUSTER NODES.",
    ];
    return texts.map((text) => text && caveat(text));
}

/**
 * Says how old and how exact the rows are.
 * @param {UsageSource} source
 * @param {UsageReport[]} reports
 */
function originText(source, reports) {
    const ageMs = performance.now() - source.answeredMs + Math.max(...reports.map((report) => report.age_ms));
    return `${reports.every((report) => report.is_exact) ? "Counted" : "Estimated from a sample"} ${format.age(ageMs / 1000)} ago. ` +
        `Requests and hits are sampled over the last ${format.age(Math.max(...reports.map((report) => report.seconds)))}.`;
}

/**
 * @param {Model} model
 * @param {View} view
 * @param {{source: UsageSource, usage: Usage, members: Member[]}} input
 */
export function patternsSection(model, view, { source, usage, members }) {
    const measure = ORDERS[view.order];
    const rows = [...usage.patterns].sort((one, other) => measure(other) - measure(one) || sizeOf(other) - sizeOf(one));
    const totalBytes = sum(rows.map(sizeOf));
    const namesDatabase = rows.some((row) => row.database);
    const hasReplicas = members.length > 1 && members.length > model.shards.length;
    const controls = element("div.controls", {},
        element("span.quiet.wide", { hidden: rows.length === 0 }, "Sort by"),
        element("div.choice", { role: "group", "aria-label": "Sort by", hidden: rows.length === 0 }, Object.keys(ORDERS).map((order) =>
            element("button", { type: "button", "data-order": order, "aria-pressed": String(order === view.order) }, order))),
        element("button", { type: "button", id: "resample", "aria-disabled": String(source.isLoading) }, "Refresh"));
    return section("patterns", "Memory by key pattern", controls,
        element("div", {}, warnings(model, source, usage), rows.length === 0 ? absence(source, usage, members) : totals(rows, hasReplicas)),
        rows.length > 0 && shortTable(view, { name: "patterns", shown: PATTERNS_SHOWN }, [
            ["Pattern", ".name"], ["Size", ".number"], ["Share", ""], ["Keys", ".number"], ["Without TTL", ".number"],
            ["Requests/s", ".number"], ["Hit ratio", ".number"],
        ], rows.slice(0, PATTERNS_MAX).map((row) => patternRow(row, totalBytes, namesDatabase))),
        usage.reports.length > 0 && remark(originText(source, usage.reports)));
}

/**
 * @param {View} view
 * @param {{source: UsageSource, usage: Usage, members: Member[]}} input
 */
export function largestSection(view, { source, usage, members }) {
    const rows = usage.largest.slice(0, LARGEST_MAX).map((key) => [
        [
            keyName(key.name, key.is_cut),
            details([key.type, `database ${key.database}`, !key.has_ttl && "no TTL", members.length > 1 && key.member.address]),
        ],
        sizeCell(key),
    ]);
    const empty = usage.patterns.length > 0 ? remark("No large keys were found.") : absence(source, usage, members);
    return section("largest", "Largest keys", rows.length > 0 && usage.missing.length > 0 && "incomplete",
        rows.length === 0 ? empty : shortTable(view, { name: "largest" }, [["Key", ""], ["Size", ".number"]], rows));
}
