// The verdict at the top: what is wrong now, and what the data would not survive.
//
// Each node judges itself by the table in core/health/health_rules.c. This file merges the nodes' findings, and adds what
// only an observer of all nodes can know.

import { element } from "./dom.js";
import * as format from "./format.js";
import { warns, withNames } from "./model.js";
import { icon } from "./parts.js";
import { unreachableSite } from "./sites.js";

/** @typedef {{level: Level, title: string, text: string}} Finding */

const CLOCK_MS_MAX = 500;
// PAGE_PATIENCE_MS in page.h: another node's report can be this much newer than that of the serving node.
const REPORT_DELAY_MS_MAX = 1000;
const NAMES_MAX = 8;
const SCRIPTS_MAX = 3;
const LEVELS = ["danger", "warning", "note", "good"];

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
    "overridden": {
        level: "note",
        title: "The cluster's overrides hide settings of a node's configuration",
        text: "Give the line the override's value or delete it, and reload. To use the line instead, run tarn-cluster config reset " +
            "or tarn-cluster users reset.",
    },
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
            const text = `${list && `${{ invalid: "File", overridden: "Hidden" }[state] ?? "Edited"}: ${list}. `}${finding.text}`;
            return model.members.length === 1 ? { ...finding, text } : about({ ...finding, text }, members);
        });
    });
}

/** @param {string} clause */
const sentence = (clause) => clause && `${clause.charAt(0).toUpperCase()}${clause.slice(1)}.`;

/**
 * Returns the findings of the health rules. Nodes with the same rule share a finding, and findings about the whole cluster
 * are those of the serving node.
 * @param {Model} model
 * @returns {Finding[]}
 */
function ruleFindings(model) {
    const reported = model.members.flatMap((member) => (member.report?.health ?? []).map((rule) => ({ member, rule })))
        .filter(({ member, rule }) => !rule.concerns_cluster || member === model.self)
        // clusterFindings() has these with more detail, if the user may see that.
        .filter(({ rule }) => !(rule.code === "node_failed" && model.cluster?.nodes))
        .filter(({ rule }) => !(rule.code === "scripts_failing" && model.cluster?.scripts));
    const named = (/** @type {string} */ text) => withNames(model, format.readable(text));
    return [...new Set(reported.map(({ rule }) => rule.code))].flatMap((code) => {
        const group = reported.filter((each) => each.rule.code === code);
        const { rule } = group[0];
        const details = new Set(group.map((each) => each.rule.detail));
        const text = [details.size === 1 ? rule.detail : "", rule.advice].map((part) => sentence(named(part))).join(" ").trim();
        /** @type {Finding} */
        const finding = { level: rule.severity === "critical" ? "danger" : rule.severity, title: named(rule.title), text };
        return rule.concerns_cluster || model.members.length === 1 ? finding : about(finding, group.map(({ member }) => member));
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
    if (cluster.failing_scripts > 0 && cluster.scripts) {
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
 * Reports what is wrong with the cluster as a whole.
 * @param {Model} model
 * @param {ClusterReport} cluster
 */
function clusterFindings(model, cluster) {
    const lost = unreachableSite(model);
    const others = model.members.filter((member) => member !== model.self && !lost.includes(member));
    return [
        ...about({
            level: "warning",
            title: `Site ${lost[0]?.facts?.site} is unreachable`,
            text: "Check its nodes, and the link between the sites.",
        }, lost),
        ...about({ level: "warning", title: "A node has failed", text: "Start it again, or remove it with tarn-cluster." },
            others.filter(({ facts }) => facts?.has_failed)),
        ...about({ level: "warning", title: "A node cannot be reached", text: "The cluster has not marked it as failed yet." },
            others.filter(({ facts }) => !facts?.has_failed && !facts?.is_reached)),
        ...about({
            level: "warning",
            title: "A clock differs from that of the node that serves this web UI",
            text: "Synchronize the clocks with NTP.",
        }, others.filter(({ report }) => report?.info && hasOtherClock(report, model))),
        ...scriptFindings(model, cluster),
        ...shardingFindings(model, cluster),
        ...about({
            level: "note",
            title: "A node reports no metrics",
            text: "It has no metrics-port. It is excluded from the totals, and its own findings are not shown.",
        }, others.filter(({ facts, report }) => facts?.is_reached && !facts.has_failed && !report)),
        ...about({
            level: "note",
            title: "A node does not accept your login",
            text: "Your user needs the same password there, and permission to run INFO. The node is excluded from the totals.",
        }, others.filter(({ report }) => report && !report.info)),
        ...about({ level: "note", title: "A node's health was not checked", text: "That needs Tarn 0.6.0 or later." },
            others.filter(({ report }) => report?.info && !report.health)),
        ...(cluster.nodes ? [] : [BLIND_FINDING]),
    ];
}

/** @type {Finding} */
const BLIND_FINDING = {
    level: "note",
    title: "You cannot see the nodes",
    text: "Your user lacks permission to run CLUSTER NODES, so only the findings of this node are shown.",
};

/**
 * Returns the headline. It names a node that is down, because a cluster may have been at risk before that.
 * @param {Model} model
 * @param {Level} level That of the worst finding.
 */
function headline(model, level) {
    const subject = model.cluster === undefined ? "The server" : "The cluster";
    const down = model.members.filter((member) => member !== model.self && (member.facts?.has_failed || !member.facts?.is_reached));
    if (level === "danger") {
        return `${subject} needs immediate attention`;
    }
    if (down.length > 0 || (!model.cluster?.nodes && warns(model.self.report, "node_failed"))) {
        return `${subject} is available, but ${down.length > 1 ? `${down.length} nodes are` : "a node is"} down`;
    }
    return level === "warning" ? `${subject} is available, but at risk` : `${subject} is healthy`;
}

/**
 * Returns the verdict and its reasons, the worst first.
 * @param {Model} model
 * @returns {{level: Level, title: string, findings: Finding[]}}
 */
export function judge(model) {
    const findings = [...model.cluster ? clusterFindings(model, model.cluster) : [], ...ruleFindings(model), ...editFindings(model)]
        .sort((one, other) => LEVELS.indexOf(one.level) - LEVELS.indexOf(other.level));
    if (warns(model.self.report, "home_unreachable")) {
        return { level: "danger", title: "The home site is unreachable", findings };
    }
    if (model.cluster?.is_ok === false) {
        return { level: "danger", title: "The cluster is down", findings };
    }
    const level = findings.length === 0 || findings[0].level === "note" ? "good" : findings[0].level;
    return { level, title: headline(model, level), findings };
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
