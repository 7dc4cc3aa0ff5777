// The verdict at the top: what is wrong now, and what the data would not survive.

import { element } from "./dom.js";
import * as format from "./format.js";
import { SLOTS, slotCount, sum } from "./model.js";
import { icon } from "./parts.js";
import { SITE_LAG_WARNING_MS, unreachableSite } from "./sites.js";

/** @typedef {{level: Level, title: string, text: string}} Finding */

export const LAG_WARNING_MS = 1000;
// The shares are those of the alerts.
const MEMORY_WARNING_SHARE = 0.9;
const UNGUARDED_WARNING_SHARE = 0.75;
const DISK_FREE_SHARE = 0.1;
const NAMES_MAX = 8;
const SCRIPTS_MAX = 3;
const LEVELS = ["danger", "warning", "note", "good"];

// The weaknesses of core/cluster/member/safety/weakness.h that harm clients already.
const DANGERS = ["no_map", "two_clusters", "no_majority", "shard_down", "no_quorum", "disk_full", "disk_fails",
    "home_unreachable", "site_awaits_contact"];

/**
 * The bytes that maxmemory limits.
 * @param {Info} info
 */
export const countedMemory = (info) => Number(info.used_memory) - Number(info.mem_not_counted_for_evict ?? 0);

/**
 * A cache that may evict is meant to be full. So is the memory of a node whose values can go to disk.
 * @param {Info} info
 */
export const isNearMaxmemory = (info) => info.maxmemory_policy === "noeviction" && Number(info.maxmemory) > 0 &&
    info.tarn_cold_status !== "ok" && countedMemory(info) >= MEMORY_WARNING_SHARE * Number(info.maxmemory);

/** @param {Info} info */
export const isNearColdLimit = (info) => info.maxmemory_policy === "noeviction" && info.tarn_cold_enabled === "1" &&
    Number(info.tarn_cold_bytes) >= MEMORY_WARNING_SHARE * Number(info.tarn_cold_share_bytes);

/**
 * Whether the container has a memory limit, and maxmemory does not keep the server below it.
 * @param {Info} info
 */
const isUnguarded = (info) => Number(info.tarn_memory_limit) > 0 &&
    (info.maxmemory === "0" || Number(info.maxmemory) > MEMORY_WARNING_SHARE * Number(info.tarn_memory_limit));

/** @param {Info} info */
export const isNearContainerLimit = (info) => Number(info.tarn_memory_limit_used) >
    (isUnguarded(info) ? UNGUARDED_WARNING_SHARE : MEMORY_WARNING_SHARE) * Number(info.tarn_memory_limit);

/** @param {Disk} disk */
export const isDiskLow = (disk) => disk.free_bytes < DISK_FREE_SHARE * disk.size_bytes;

/**
 * What can be wrong with a single node.
 * @type {(Finding & {applies: (info: Info, report: NodeReport, model: Model) => unknown})[]}
 */
const CHECKS = [{
    applies: (_, report) => report.stuck_ms,
    level: "danger",
    title: "A worker is not responding",
    text: "A long-running command or script is blocking its clients.",
}, {
    applies: (info) => info.tarn_log_is_at_max === "1",
    level: "danger",
    title: "Writes are refused",
    text: "Free some disk space, or raise log-size-max.",
}, {
    applies: (info) => info.aof_last_write_status === "err",
    level: "danger",
    title: "The append-only log cannot be written",
    text: "See the server log for the error.",
}, {
    applies: (info) => info.rdb_last_bgsave_status === "err",
    level: "danger",
    title: "The last snapshot failed",
    text: "See the server log for the error.",
}, {
    applies: (info) => info.tarn_cold_status === "write_error",
    level: "danger",
    title: "Writes to tiered storage are failing",
    text: "maxmemory-policy applies meanwhile. See the server log for the error.",
}, {
    applies: (_, report) => report.forwarding?.some((peer) => peer.state === "refused"),
    level: "danger",
    title: "Requests cannot be forwarded",
    text: "Another node refuses the connection. See the Forwarding section for the reason.",
}, {
    applies: isNearContainerLimit,
    level: "danger",
    title: "The container is near its memory limit",
    text: "The kernel kills a server that reaches the limit. Raise the limit, or set a lower maxmemory.",
}, {
    applies: (info) => isUnguarded(info) && !isNearContainerLimit(info),
    level: "note",
    title: "The data can outgrow the container's memory limit",
    text: "Set maxmemory 75%, so that the kernel does not kill the server.",
}, {
    applies: (info, { disk }) => info.aof_enabled === "1" && disk && isDiskLow(disk),
    level: "warning",
    title: "The disk is nearly full",
    text: "Writes will be rejected when the append-only log runs out of disk space.",
}, {
    applies: isNearColdLimit,
    level: "warning",
    title: "Tiered storage is nearly full",
    text: "Writes are refused at the limit. Raise cold-size-max, or free some disk space.",
}, {
    applies: isNearMaxmemory,
    level: "warning",
    title: "Memory is nearly full",
    text: "Writes are refused at maxmemory, because the policy is noeviction.",
}, {
    applies: (info) => info.master_link_status === "down",
    level: "warning",
    title: "A replica's link to its primary is down",
    text: "The replica is reconnecting or performing a full sync.",
}, {
    applies: (_, report, model) => report.replicas?.some((replica) => replica.follows && replica.lag_ms >= LAG_WARNING_MS &&
        !model.members.find((member) => member.id === replica.id)?.facts?.is_standby),
    level: "warning",
    title: "A replica of this primary is lagging",
    text: "A failover could lose the writes that the replica lacks.",
}, {
    applies: (info) => info.role === "master" && Number(info.tarn_site_lag_ms) > SITE_LAG_WARNING_MS,
    level: "warning",
    title: "The standby site is lagging behind this primary",
    text: "A promotion would lose the writes that the site lacks.",
}, {
    applies: (info) => info.loading === "1",
    level: "note",
    title: "The data is being loaded",
    text: "Clients receive LOADING errors until loading is complete.",
}, {
    applies: (info, report) => report.id === "" && info.role === "master" && report.replicas?.length === 0,
    level: "note",
    title: "The data has a single copy",
    text: "No replica is connected, so losing this machine would lose the data.",
}, {
    applies: (info, report) => report.id === "" && info.aof_enabled === "0",
    level: "note",
    title: "The append-only log is disabled",
    text: "A crash loses the writes since the last snapshot. Set appendonly yes to persist every write.",
}];

/**
 * @param {Finding} finding
 * @param {Member[]} members Those that it concerns.
 * @returns {Finding[]}
 */
function about(finding, members) {
    const names = members.slice(0, NAMES_MAX).map((member) => member.address).join(", ");
    const more = members.length > NAMES_MAX ? ` and ${members.length - NAMES_MAX} more` : "";
    return members.length === 0 ? [] : [{ ...finding, title: `${finding.title} (${names}${more})` }];
}

/**
 * The last sentences belong to the kinds that are counted, in their order. A sentence before them
 * tells that the node cannot write the cluster's own log.
 * @param {ClusterReport} cluster
 * @returns {Finding[]}
 */
function weaknesses(cluster) {
    const kinds = cluster.weaknesses.split(",").filter((pair) => !pair.endsWith("=0")).map((pair) => pair.split("=")[0]);
    const sentences = format.readable(cluster.weakness).split(" | ").filter(Boolean);
    return sentences.map((sentence, i) => {
        const kind = kinds[i - sentences.length + kinds.length];
        const [title, ...rest] = sentence.split(": ");
        const text = rest.join(": ");
        const level = kind === undefined || DANGERS.includes(kind) ? "danger" : "warning";
        return { level, title, text: text.charAt(0).toUpperCase() + text.slice(1) };
    });
}

/**
 * Names the first scripts with their sample keys, and the remedy.
 * @param {UnsafeScript[]} scripts
 */
function scriptsText(scripts) {
    const sentences = scripts.slice(0, SCRIPTS_MAX).map(({ name, database, keys }) => {
        const samples = keys.map(([key, isTruncated]) => `"${format.readable(key)}${isTruncated ? "…" : ""}"`).join(", ");
        return `${name} in database ${database}${samples && ` uses ${samples}`}. `;
    });
    return `${sentences.join("")}Use an unsharded database or a common hash tag. Run tarn-cluster scripts for the steps.`;
}

/**
 * Reports scripts that fail across shards, or that would fail once an empty shard gets slots.
 * @param {Model} model
 * @param {ClusterReport} cluster
 * @returns {Finding[]}
 */
function scriptFindings(model, cluster) {
    const scripts = cluster.scripts ?? [];
    if (cluster.failing_scripts > 0) {
        const title = `${format.several(cluster.failing_scripts, "script")} failed across shards in the last hour`;
        return [{ level: "warning", title, text: scriptsText(scripts.filter((script) => script.is_failing)) }];
    }
    if (cluster.unsafe_scripts > 0 && model.shards.some((shard) => shard.ranges.length === 0)) {
        const title = `${format.several(cluster.unsafe_scripts, "script")} can fail if another shard gets slots`;
        return [{ level: "note", title, text: scriptsText(scripts) }];
    }
    return [];
}

/**
 * @param {Model} model
 * @param {ClusterReport} cluster
 */
function clusterFindings(model, cluster) {
    const lost = unreachableSite(model);
    const others = model.members.filter((member) => member !== model.self && !lost.includes(member));
    const findings = [
        ...about({
            level: "warning",
            title: `Site ${lost[0]?.facts?.site} is unreachable`,
            text: "Check its nodes, and the link between the sites.",
        }, lost),
        ...about({ level: "warning", title: "A node has failed", text: "Start it again, or remove it with tarn-cluster." },
            others.filter(({ facts }) => facts?.has_failed)),
        ...about({ level: "warning", title: "A node cannot be reached", text: "The cluster has not marked it as failed yet." },
            others.filter(({ facts }) => !facts?.has_failed && !facts?.is_reached)),
        ...weaknesses(cluster),
        ...scriptFindings(model, cluster),
        ...about({
            level: "note",
            title: "A node reports no metrics",
            text: "It has no metrics-port, or runs an earlier version. It is excluded from the totals.",
        }, others.filter(({ facts, report }) => facts?.is_reached && !facts.has_failed && !report)),
        ...about({
            level: "note",
            title: "A node does not accept your login",
            text: "Your user needs the same password there, and permission to run INFO. The node is excluded from the totals.",
        }, others.filter(({ report }) => report && !report.info)),
    ];
    const unowned = SLOTS - sum(model.shards.map((shard) => slotCount(shard.ranges)));
    if (cluster.owners !== undefined && unowned > 0) {
        const title = `No shard owns ${format.several(unowned, "slot")}`;
        findings.unshift({ level: "danger", title, text: "Assign them with tarn-cluster, or with CLUSTER ADDSLOTS." });
    }
    return findings;
}

/**
 * Returns the verdict and its reasons, the worst first.
 * @param {Model} model
 * @returns {{level: Level, title: string, findings: Finding[]}}
 */
export function judge(model) {
    const findings = model.cluster === undefined ? [] : clusterFindings(model, model.cluster);
    for (const check of CHECKS) {
        const members = model.members.filter(({ report }) => report?.info && check.applies(report.info, report, model));
        findings.push(...(model.members.length === 1 ? members.map(() => check) : about(check, members)));
    }
    findings.sort((one, other) => LEVELS.indexOf(one.level) - LEVELS.indexOf(other.level));
    const subject = model.cluster === undefined ? "The server" : "The cluster";
    if (model.cluster?.weaknesses.includes("home_unreachable=1")) {
        return { level: "danger", title: "The home site is unreachable", findings };
    }
    if (model.cluster?.is_ok === false) {
        return { level: "danger", title: "The cluster is down", findings };
    }
    if (findings[0]?.level === "danger") {
        return { level: "danger", title: `${subject} needs immediate attention`, findings };
    }
    if (findings[0]?.level === "warning") {
        return { level: "warning", title: `${subject} is available, but at risk`, findings };
    }
    return { level: "good", title: `${subject} is healthy`, findings };
}

/** @param {Model} model */
export function healthSection(model) {
    const { level, title, findings } = judge(model);
    const size = model.shards.length === 0
        ? model.self.address
        : `${format.several(model.members.length, "node")} in ${format.several(model.shards.length, "shard")}, ` +
            `as ${model.self.address} sees them`;
    return element(`section.card.verdict.${level}`, { id: "health" },
        element("div.heading", {}, element("h1", { "aria-live": "polite" }, icon(level), title),
            element("span.quiet", {}, size)),
        findings.length > 0 && element("ul", {}, findings.map((finding) => element("li", {}, icon(finding.level),
            element("div", {}, element("strong", {}, finding.title), " ", element("span.quiet", {}, finding.text))))));
}
