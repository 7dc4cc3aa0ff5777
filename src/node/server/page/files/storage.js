// The tables of each node's memory, disk, snapshot and undo window, of its hit ratio, and of its compressed values and values on disk.

import { element } from "./dom.js";
import * as format from "./format.js";
import { sampleAt, warns } from "./model.js";
import { chip, gauge, icon, link, section, table } from "./parts.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {{info: Info, report: NodeReport, sample?: Sample}} Figures */

/**
 * @param {string} value
 * @param {string} detail Stands below the value.
 */
const cell = (value, detail) => [value, element("span.quiet.under", {}, detail)];

/**
 * A cell with a gauge for the part of a limit that is in use.
 * @param {number} used
 * @param {number} limit
 * @param {boolean} isNear
 * @param {string} value
 */
const shareCell = (used, limit, isNear, value = format.bytes(used)) => [
    element("span.state", {}, isNear && icon("warning"), value),
    element("span.quiet.under", {}, `of ${format.bytes(limit)}`),
    gauge(used / limit),
];

/** @param {Figures} figures */
function memoryCell({ info, report }) {
    const limit = Number(info.maxmemory);
    const counted = Number(info.used_memory) - Number(info.mem_not_counted_for_evict ?? 0);
    const isNear = warns(report, "memory_full", "memory_low", "cold_keys_fill_memory", "replica_too_small");
    return limit > 0 ? shareCell(counted, limit, isNear) : cell(format.bytes(counted), "no maxmemory");
}

/** @param {Figures} figures */
function containerCell({ info, report }) {
    const limit = Number(info.tarn_memory_limit);
    const isNear = warns(report, "container_memory", "container_unguarded");
    return limit > 0 ? shareCell(Number(info.tarn_memory_limit_used), limit, isNear) : limit === 0 && "no limit";
}

/** @param {Figures} figures */
function evictionsCell({ info, sample }) {
    const rate = sample?.evicted ? `, ${format.count(sample.evicted)}/s` : "";
    return cell(format.count(Number(info.evicted_keys)) + rate, info.maxmemory_policy ?? "");
}

/** @param {Figures} figures */
function diskCell({ report }) {
    const { disk } = report;
    return disk && shareCell(disk.size_bytes - disk.free_bytes, disk.size_bytes, warns(report, "disk_space"), `${format.bytes(disk.free_bytes)} free`);
}

/** @param {Figures} figures */
function snapshotCell({ info, report: { snapshot_ms, now_ms } }) {
    const log = info.aof_enabled === "1" ? `WAL: ${format.bytes(Number(info.tarn_disk_log_bytes ?? 0))}` : "WAL disabled";
    return snapshot_ms !== undefined && cell(snapshot_ms === 0 ? "none" : `${format.age((now_ms - snapshot_ms) / 1000)} ago`, log);
}

/** @param {Figures} figures */
function undoCell({ info }) {
    if (info.tarn_undo_earliest_ms === undefined) {
        return undefined;
    }
    const reach = info.tarn_undo_earliest_ms === "-1" ? "unavailable" : format.age(Number(info.tarn_undo_reach_seconds));
    return cell(reach, info.aof_enabled === "1" ? `window: ${format.age(Number(info.tarn_undo_window_seconds))}` : "needs appendonly");
}

/**
 * A function returns nothing if the node's version does not send the figure.
 * @type {Record<string, (figures: Figures) => Child | Child[]>}
 */
const CELLS = {
    "Data and clients": memoryCell,
    "Container RAM": containerCell,
    "Evicted keys": evictionsCell,
    "Disk": diskCell,
    "Last snapshot": snapshotCell,
    "Undo retention": undoCell,
};

/** @type {Record<string, string>} */
const COLD_STATUSES = {
    draining: "loading back into memory",
    share_full: "cold-size-max is reached",
    disk_full: "the disk is full",
    memory_full: "remaining data fills memory",
    write_error: "writes fail",
};

/** @type {typeof CELLS} */
const COLD_CELLS = {
    "Keys": ({ info, sample }) => cell(format.count(Number(info.tarn_cold_keys)),
        COLD_STATUSES[info.tarn_cold_status ?? ""] ?? (sample ? `of ${format.count(sample.keys)}` : "")),
    "Values": ({ info, report }) => (info.tarn_cold_share_bytes === "0" ? format.bytes(Number(info.tarn_cold_bytes)) :
        shareCell(Number(info.tarn_cold_bytes), Number(info.tarn_cold_share_bytes), warns(report, "cold_low"))),
    "Files": ({ info }) => cell(format.bytes(Number(info.tarn_cold_file_bytes)), `${format.bytes(Number(info.tarn_cold_dead_bytes))} obsolete`),
    "Hits": ({ sample }) => sample && cell(`${format.count(sample.cold_hits)}/s`, `${format.count(sample.commands)} commands/s`),
    "Reads": ({ sample }) => sample && cell(`${format.count(sample.cold_reads)}/s`,
        sample.cold_timed_reads > 0 ? `${format.duration(sample.cold_read_us / sample.cold_timed_reads)} each` : ""),
    "Wait time": ({ sample }) => sample && cell(`${format.duration(sample.wait_cold_us)}/s for reads`,
        `${format.duration(sample.wait_memory_us)}/s for memory`),
};

/** @type {typeof CELLS} */
const COMPRESSION_CELLS = {
    "Saved": ({ info }) => format.bytes(Number(info.tarn_compression_saved_bytes)),
    "Ratio": ({ info }) => Number(info.tarn_compressed_bytes) > 0 &&
        cell(`${(Number(info.tarn_compressed_original_bytes) / Number(info.tarn_compressed_bytes)).toFixed(1)} : 1`,
            `${format.bytes(Number(info.tarn_compressed_original_bytes))} in ${format.bytes(Number(info.tarn_compressed_bytes))}`),
    "Compressed keys": ({ info, sample }) => cell(format.count(Number(info.tarn_compressed_keys)), sample ? `of ${format.count(sample.keys)}` : ""),
    "Status": ({ info }) => (info.tarn_compression_enabled === "1" ?
        cell("on", info.maxmemory === "0" ? "needs maxmemory" : "compresses near maxmemory") : cell("off", "decompresses as memory allows")),
};

/** @param {Info} info */
const readsOf = (info) => Number(info.keyspace_hits) + Number(info.keyspace_misses);

/** @type {typeof CELLS} */
const CACHE_CELLS = {
    "Hit ratio": ({ info }) => cell(format.percent(Number(info.keyspace_hits) / readsOf(info)),
        `of ${format.count(readsOf(info))} reads since startup or reset`),
    "Misses for recently evicted keys": ({ info }) => cell(format.percent(Number(info.tarn_misses_recently_evicted_perc) / 100),
        `of ${format.count(Number(info.keyspace_misses))} misses`),
    "Hit ratio with twice the memory": ({ info }) => cell(format.percent(Number(info.tarn_double_memory_hit_perc) / 100), "estimated"),
};

/**
 * Nodes without figures are left out. A single node needs no name.
 * @param {Model} model
 * @param {Member[]} members
 * @param {{id: string, title: string, cells: typeof CELLS, shows: (info: Info) => boolean}} subject
 */
function figuresSection(model, members, { id, title, cells, shows }) {
    const skipped = members.length > 1 ? 0 : 1;
    /** @type {[string, string][]} */
    const columns = Object.keys(cells).map((heading) => [heading, ""]);
    columns.unshift(["Node", ".name"]);
    const rows = members.flatMap((member) => {
        const { report, shard } = member;
        const figures = report?.info && { info: report.info, report, sample: sampleAt(member, model.period) };
        const name = element("span.state", {}, shard && chip(shard), link(member));
        return figures && shows(figures.info) ? [[name, ...Object.values(cells).map((draw) => draw(figures) || format.UNKNOWN)]] : [];
    });
    return rows.length > 0 && section(id, title, undefined,
        table(columns.slice(skipped), rows.map((row) => [row.slice(skipped)])));
}

/**
 * @param {Model} model
 * @param {Member[]} members
 */
export const storageSection = (model, members) =>
    figuresSection(model, members, { id: "storage", title: "Memory and disk", cells: CELLS, shows: () => true });

/**
 * @param {Model} model
 * @param {Member[]} members
 */
export const coldSection = (model, members) => figuresSection(model, members,
    { id: "cold", title: "Tiered storage", cells: COLD_CELLS, shows: (info) => (info.tarn_cold_status ?? "off") !== "off" });

/**
 * Lists the nodes that have value-compression, or still have compressed values.
 * @param {Model} model
 * @param {Member[]} members
 */
export const compressionSection = (model, members) => figuresSection(model, members, {
    id: "compression", title: "Value compression", cells: COMPRESSION_CELLS,
    shows: (info) => info.tarn_compression_enabled === "1" || Number(info.tarn_compressed_keys) > 0,
});

/**
 * Lists the nodes that have evicted keys and served reads.
 * @param {Model} model
 * @param {Member[]} members
 */
export const cacheSection = (model, members) => figuresSection(model, members,
    { id: "cache", title: "Would more memory help?", cells: CACHE_CELLS, shows: (info) => Number(info.evicted_keys) > 0 && readsOf(info) > 0 });
