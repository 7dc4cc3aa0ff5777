// The table of all nodes, and the details of one.

import { element } from "./dom.js";
import * as format from "./format.js";
import { sampleAt, slotCount, warns, withNames } from "./model.js";
import { chip, gauge, icon, link, remark, section, table } from "./parts.js";
import { isReady, siteLag } from "./sites.js";

/** @param {[Level, string]} state */
const stateCell = ([level, text]) => element("span.state", {}, icon(level), text);

/**
 * @param {Model} model
 * @param {Member} member
 * @returns {[Level, string]}
 */
function stateOf(model, member) {
    const { facts, report } = member;
    if (facts?.has_failed) {
        return ["danger", "failed"];
    }
    if (member !== model.self && !facts?.is_reached) {
        return ["danger", "unreachable"];
    }
    if (report?.stuck_ms) {
        return ["danger", `stuck for ${format.lag(report.stuck_ms)}`];
    }
    if (facts?.is_loading) {
        return ["warning", "loading"];
    }
    if (facts?.is_primary) {
        return ["good", "up"];
    }
    if (facts?.is_standby && !facts.is_in_sync) {
        return isReady(model, member) ? ["good", "standby"] : ["warning", "syncing"];
    }
    return facts?.is_in_sync ? ["good", "in sync"] : ["warning", "not in sync"];
}

/**
 * @param {Replica | undefined} replica
 * @param {NodeReport | undefined} primary
 */
function lagCell(replica, primary) {
    if (replica === undefined) {
        return format.UNKNOWN;
    }
    const text = replica.follows ? format.lag(replica.lag_ms) : "syncing";
    const isSlowest = !primary?.replicas?.some((other) => other.follows && other.lag_ms > replica.lag_ms);
    return (isSlowest && warns(primary, "replica_lagging")) || !replica.follows ? stateCell(["warning", text]) : text;
}

/**
 * @param {Model} model
 * @param {Shard} shard
 * @param {Member} member
 */
function nodeRow(model, shard, member) {
    const { facts, report } = member;
    const sample = report?.info && sampleAt(member, model.period);
    const words = [
        facts?.is_primary ? `primary of ${format.several(slotCount(shard.ranges), "slot")}` : "replica",
        format.readable(facts?.name ?? ""),
        facts?.site && `site ${facts.site}`,
        format.readable(facts?.zone ?? ""),
        member.id === model.cluster?.leader && "cluster leader",
    ];
    const lag = siteLag(member);
    const busy = sample ? sample.busy_us / 1e6 / sample.workers : 0;
    return [
        facts?.is_primary && chip(shard),
        [link(member), " ", element("span.quiet.below", {}, words.filter(Boolean).join(" · "))],
        stateCell(stateOf(model, member)),
        sample ? format.count(sample.commands) : format.UNKNOWN,
        sample ? [format.percent(Math.min(busy, 1)), gauge(busy)] : format.UNKNOWN,
        sample ? format.count(sample.keys) : format.UNKNOWN,
        !facts?.is_primary && (lag ? format.lag(lag.ms)
            : lagCell(shard.members[0].report?.replicas?.find((replica) => replica.id === member.id), shard.members[0].report)),
    ];
}

/**
 * @param {Model} model
 * @param {View} view
 */
export function nodesSection(model, view) {
    const shards = view.member?.shard ? [view.member.shard] : model.shards;
    return section("nodes", view.member ? `Shard ${view.member.shard?.letter}` : "Nodes", undefined, table([
        ["Shard", ".narrow"], ["Node", ""], ["State", ""], ["Commands/s", ".number.wide"], ["Workers busy", ".number.wide"],
        ["Keys", ".number.wide"], ["Lag", ".number"],
    ], shards.map((shard) => shard.members.map((member) => nodeRow(model, shard, member)))));
}

/**
 * For a node whose cluster is not shown: the replicas as it knows them itself.
 * @param {NodeReport | undefined} report
 */
export function replicasSection(report) {
    const replicas = report?.replicas ?? [];
    return section("replicas", "Replicas", undefined, replicas.length === 0 ? remark("No replica is connected.") : table(
        [["Address", ""], ["Behind by", ".number"], ["Lag", ".number"]],
        replicas.map((replica) => [[
            format.address(replica.host, replica.port), format.bytes(replica.lag_bytes), lagCell(replica, report),
        ]])));
}

/**
 * Returns the details of a node by their titles.
 * @param {Model} model
 * @param {Member} member
 * @param {Info} info
 */
function describeNode(model, { facts }, info) {
    const limit = Number(info.maxmemory);
    const whole = Number(info.tarn_memory_limit) > 0 ? "container" : "machine";
    const part = Number(info.tarn_maxmemory_percent) > 0 ? `, ${info.tarn_maxmemory_percent} % of the ${whole}` : "";
    const primary = withNames(model, format.address(info.master_host ?? "", info.master_port ?? ""));
    return {
        "Role": info.role === "master" ? "primary" : `replica of ${primary}, link ${info.master_link_status}`,
        ...facts && { "Address": format.address(facts.host, facts.port) },
        "Version": format.readable(info.tarn_version ?? ""),
        "Commit": format.readable(info.tarn_commit ?? "unknown"),
        "Uptime": format.age(Number(info.uptime_in_seconds)),
        "maxmemory": limit > 0 ? format.bytes(limit) + part : "not set",
    };
}

/**
 * @param {Model} model
 * @param {Member} member
 */
export function detailsSection(model, member) {
    const info = member.report?.info;
    const back = model.members.length > 1 && element("a", { href: "#" }, "Show the whole cluster");
    return section("details", `Node ${member.address}`, back,
        info === undefined ? remark("This node reports no metrics.") : element("dl", {},
            Object.entries(describeNode(model, member, info)).map(([name, value]) =>
                element("div", {}, element("dt.quiet", {}, name), element("dd", {}, value)))),
        member.id !== "" && element("p.quiet", {}, "ID ", element("code", {}, member.id)));
}
