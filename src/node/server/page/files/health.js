// The verdict at the top: what is wrong now, and what the data would not survive.
//
// tarn-cluster check reports the same, in utils/tarn_cluster/planning/check.
// Change both sides together.

import { element } from "./dom.js";
import * as format from "./format.js";
import { isBlocking } from "./forwarding.js";
import { SLOTS, slotCount, sum, withNames } from "./model.js";
import { icon } from "./parts.js";
import { SITE_LAG_WARNING_MS, unreachableSite } from "./sites.js";

/** @typedef {{level: Level, title: string, text: string}} Finding */

export const LAG_WARNING_MS = 1000;
// The shares are those of the alerts.
const MEMORY_WARNING_SHARE = 0.9;
const UNGUARDED_WARNING_SHARE = 0.75;
const DISK_FREE_SHARE = 0.1;
const RESTARTS_PER_HOUR_MAX = 3;
const STUCK_TRANSACTION_MS = 10000;
const CLOCK_MS_MAX = 500;
// PAGE_PATIENCE_MS in page.h: another node's report can be this much newer than that of the serving node.
const REPORT_DELAY_MS_MAX = 1000;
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
 * Whether eviction keeps the node writable. A volatile policy needs enough keys with an expiration time.
 * @param {Info} info
 * @param {NodeReport} [report]
 */
function canEvict(info, report) {
    if (!info.maxmemory_policy?.startsWith("volatile-") || report?.keys === undefined) {
        return info.maxmemory_policy !== "noeviction";
    }
    return report.keys - (report.volatile_keys ?? 0) < MEMORY_WARNING_SHARE * report.keys;
}

/**
 * A cache that may evict is meant to be full. So is the memory of a node whose values can go to disk.
 * @param {Info} info
 * @param {NodeReport} [report]
 */
export const isNearMaxmemory = (info, report) => !canEvict(info, report) && Number(info.maxmemory) > 0 &&
    info.tarn_cold_status !== "ok" && countedMemory(info) >= MEMORY_WARNING_SHARE * Number(info.maxmemory);

/**
 * @param {Info} info
 * @param {NodeReport} [report]
 */
export const isNearColdLimit = (info, report) => info.tarn_cold_status === "disk_full" ||
    (!canEvict(info, report) && info.tarn_cold_enabled === "1" &&
    Number(info.tarn_cold_bytes) >= MEMORY_WARNING_SHARE * Number(info.tarn_cold_share_bytes));

/**
 * Whether a node's clock differs from that of the serving node by more than a slow answer can explain.
 * @param {NodeReport} report
 * @param {Model} model
 */
function hasOtherClock(report, model) {
    const aheadMs = report.now_ms - (model.self.report?.now_ms ?? report.now_ms);
    return model.fresh.has(report.id) && (aheadMs < -CLOCK_MS_MAX || aheadMs > CLOCK_MS_MAX + REPORT_DELAY_MS_MAX);
}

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
    applies: (info) => Number(info.tarn_files_missing) > 0,
    level: "danger",
    title: "Data files were deleted, altered or moved",
    text: "A restart would lose data. Keep the node running while it saves them again, and see its server log.",
}, {
    applies: (info) => Number(info.tarn_forward_prepared_age_ms) > STUCK_TRANSACTION_MS,
    level: "danger",
    title: "A cross-shard transaction keeps slots locked",
    text: "Restart the shard that CLUSTER TRANSACTIONS lists on that node. If it is permanently lost, run tarn-cluster recover.",
}, {
    applies: (_, report, model) => report.forwarding?.some((peer) => isBlocking(model, peer)),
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
    text: "Writes are refused at maxmemory, because maxmemory-policy allows too few keys to be evicted.",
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
    applies: (info, report, model) => info.aof_last_bgrewrite_status === "err" &&
        model.members.some(({ id, facts }) => id === report.id && facts?.is_in_sync === false && !facts.is_standby),
    level: "warning",
    title: "A replica cannot finish its full sync",
    text: "It could not save the data. Check its server log and its disk.",
}, {
    applies: (_, report, model) => hasOtherClock(report, model),
    level: "warning",
    title: "A clock differs from that of the node that serves this web UI",
    text: "Synchronize the clocks with NTP.",
}, {
    applies: (info) => Number(info.tarn_cluster_recent_restarts) > RESTARTS_PER_HOUR_MAX,
    level: "note",
    title: "A node has restarted repeatedly in the past hour",
    text: "Unless this was planned, check its server log and its memory limit.",
}, {
    applies: (info) => Number(info.tarn_file_losses) > 0 && Number(info.tarn_files_missing) === 0,
    level: "note",
    title: "Data files were deleted, altered or moved while the server was running",
    text: "They are complete again, but point-in-time recovery may not cover earlier writes. Find the process that did this.",
}, {
    applies: (info) => Number(info.tarn_divergence_effects) > 0,
    level: "note",
    title: "A failover discarded writes",
    text: "They may include acknowledged ones, and were saved in divergence files. See tarn-log diverged list.",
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
 * The findings about edited files, by the states of CONFIG PENDING.
 * @type {Record<string, Finding>}
 */
const EDIT_FINDINGS = {
    "invalid": {
        level: "warning",
        title: "A node could not restart",
        text: "A configuration file is missing, unreadable or invalid. Run tarn-server --check-config on that node's config file.",
    },
    "too-small": {
        level: "warning",
        title: "An edited limit is below 1 MiB",
        text: "It probably lacks a percent sign or a unit. Correct the config file before a reload or restart.",
    },
    "restart": { level: "note", title: "Configuration edits are pending a restart", text: "" },
    "reload": { level: "note", title: "Configuration edits are pending a restart or reload", text: "Send SIGHUP to reload." },
    "acl-load": { level: "note", title: "Edits of the ACL file are pending a restart or ACL LOAD", text: "" },
};

/**
 * Reports the files that would prevent a restart, and the edits that await one. Nodes with the same edits share a finding.
 * @param {Model} model
 */
function editFindings(model) {
    return Object.entries(EDIT_FINDINGS).flatMap(([state, finding]) => {
        /** @type {Map<string, Member[]>} */
        const groups = new Map();
        for (const member of model.members) {
            const edits = member.report?.edits?.filter((edit) => edit.state === state) ?? [];
            const names = edits.flatMap(({ kind, name }) => (name ? `${kind === "user" ? "user " : ""}${format.readable(name)}` : []));
            const list = names.slice(0, NAMES_MAX).join(", ") + (names.length > NAMES_MAX ? " and more" : "");
            if (edits.length > 0) {
                groups.set(list, [...groups.get(list) ?? [], member]);
            }
        }
        return [...groups].flatMap(([list, members]) => {
            const text = `${list && `${state === "invalid" ? "File" : "Edited"}: ${list}. `}${finding.text}`;
            return model.members.length === 1 ? { ...finding, text } : about({ ...finding, text }, members);
        });
    });
}

/**
 * The last sentences belong to the kinds that are counted, in their order. A sentence before them
 * tells that the node cannot write the cluster's own log.
 * @param {Model} model
 * @param {ClusterReport} cluster
 * @returns {Finding[]}
 */
function weaknesses(model, cluster) {
    const kinds = cluster.weaknesses.split(",").filter((pair) => !pair.endsWith("=0")).map((pair) => pair.split("=")[0]);
    const sentences = withNames(model, format.readable(cluster.weakness)).split(" | ").filter(Boolean);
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
 * Says how to choose sharding, if a shard has no slots while applications may use database 0 as on one server.
 * @param {Model} model
 * @param {ClusterReport} cluster
 * @returns {Finding[]}
 */
function shardingFindings(model, cluster) {
    const hasPorts = model.members.some(({ facts }) => facts?.has_standalone_port || facts?.has_sentinel_port);
    const owners = model.shards.filter((shard) => shard.ranges.length > 0);
    const isIdle = model.shards.some(({ ranges, members: [{ facts }] }) => ranges.length === 0 && !facts?.is_spare && !facts?.is_standby);
    if (!hasPorts || owners.length !== 1 || !isIdle || !cluster.spread_databases) {
        return [];
    }
    // Unsafe scripts hold the balancer even after the choice, and scriptFindings() has their remedy.
    if (cluster.unsafe_scripts > 0) {
        return [];
    }
    return [{
        level: "note",
        title: "One shard keeps all slots until you choose sharding",
        text: "Lua scripts cannot span shards. To shard database 0, run tarn-cluster rebalance. " +
            "To shard another database instead, first run tarn-cluster databases --sharded DB.",
    }];
}

/**
 * Reports the problems that the cluster topology shows, and for which the server has no health warning.
 * @param {Model} model
 * @param {ClusterReport} cluster
 * @returns {Finding[]}
 */
function topologyFindings(model, cluster) {
    const running = model.members.filter(({ facts }) => facts && !facts.has_failed);
    /** @type {(option: string, field: "has_standalone_port" | "has_sentinel_port") => Finding[]} */
    const portFindings = (option, field) => about(
        { level: "warning", title: `Other nodes have a ${option}, but it is not set here`, text: `Restart each of these nodes with ${option}.` },
        running.some(({ facts }) => facts?.[field]) ? running.filter(({ facts }) => !facts?.[field]) : []);
    const withoutSuccessor = model.shards.filter(({ ranges, members }) => {
        const replicas = members.slice(1).filter(({ facts }) => !facts?.is_standby);
        return ranges.length > 0 && replicas.length > 0 && replicas.every(({ facts }) => facts?.no_failover && !facts.has_failed);
    });
    const retried = (cluster.moves ?? []).filter((move) => move.state === "running" && move.error !== "").map((move) => move.source);
    return [
        ...about({
            level: "warning",
            title: "No replica would take over automatically from this primary",
            text: "All of its replicas have cluster-replica-no-failover.",
        }, withoutSuccessor.map((shard) => shard.members[0])),
        ...portFindings("cluster-standalone-port", "has_standalone_port"),
        ...portFindings("sentinel-port", "has_sentinel_port"),
        ...about({
            level: "warning",
            title: "A slot migration from this node is being tried again",
            text: "See the Slot migrations section for the error.",
        }, model.members.filter(({ id }) => retried.includes(id))),
        ...about({ level: "note", title: "A replica is not in sync yet", text: "It cannot take over until it is." },
            running.filter(({ facts, shard }) => !facts?.is_in_sync && !facts?.is_standby && shard?.ranges.length)),
    ];
}

/**
 * Explains why a node with cluster-peers belongs to no cluster. Assigning slots to it could create a second cluster.
 * @param {Info} [info]
 * @returns {Finding | undefined}
 */
function membershipFinding(info) {
    if (info?.cluster_peers_state === "waiting") {
        const text = `Waiting for ${format.readable(info.cluster_peers_waiting_for ?? "startup to finish")}.`;
        return { level: "danger", title: "This node is waiting for its cluster-peers", text };
    }
    if (info?.cluster_peers_state === "removed") {
        return { level: "danger", title: "This node was removed from its cluster", text: "Run tarn-cluster check for the steps to rejoin." };
    }
    return undefined;
}

/**
 * Reports what is wrong with the cluster as a whole.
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
        ...weaknesses(model, cluster),
        ...topologyFindings(model, cluster),
        ...scriptFindings(model, cluster),
        ...shardingFindings(model, cluster),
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
    const membership = membershipFinding(model.self.report?.info);
    if (membership) {
        findings.unshift(membership);
    } else if (cluster.owners !== undefined && unowned > 0) {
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
    findings.push(...editFindings(model));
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
