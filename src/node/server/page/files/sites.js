// Shows the two sites, the lag of each shard, and whether the standby site can be promoted.

import { element } from "./dom.js";
import * as format from "./format.js";
import { chip, icon, remark, section, table } from "./parts.js";

/**
 * Returns the lag that a primary reports for the other site, or that a standby node reports for itself.
 * @param {Member} member
 */
export function siteLag({ report }) {
    const ms = Number(report?.info?.tarn_site_lag_ms ?? -1);
    return ms < 0 ? undefined : { ms, bytes: Number(report?.info?.tarn_site_lag_bytes) };
}

/**
 * Whether the serving node hears the member.
 * @param {Model} model
 * @param {Member} member
 */
const isUp = (model, member) => member === model.self || Boolean(member.facts?.is_reached && !member.facts.has_failed);

/**
 * Whether a promotion could choose this standby node.
 * @param {Model} model
 * @param {Member} member
 */
export const isReady = (model, member) =>
    isUp(model, member) && Boolean(member.facts?.is_complete) && member.report?.info?.tarn_site_candidate !== "0";

/**
 * Returns the nodes of the other site if none of them can be reached.
 * @param {Model} model
 */
export function unreachableSite(model) {
    const others = model.members.filter(({ facts }) => facts?.is_standby !== model.self.facts?.is_standby);
    return others.some((member) => isUp(model, member)) ? [] : others;
}

/** @param {Shard} shard */
const standbyNodes = (shard) => shard.members.filter(({ facts }) => facts?.is_standby);

/**
 * Without the primary's measurement, the row has that of the most recent copy.
 * @param {Model} model
 * @param {Shard} shard
 */
function shardRow(model, shard) {
    const nodes = standbyNodes(shard);
    const ready = nodes.filter((member) => isReady(model, member));
    const lag = siteLag(shard.members[0]) ??
        ready.flatMap((member) => siteLag(member) ?? []).sort((one, other) => one.ms - other.ms).shift();
    return [
        chip(shard),
        element("span.state", {}, icon(ready.length > 0 ? "good" : "warning"), `${ready.length} of ${nodes.length} ready`),
        lag ? format.bytes(lag.bytes) : format.UNKNOWN,
        lag ? format.lag(lag.ms) : format.UNKNOWN,
    ];
}

/**
 * @param {Model} model
 * @param {Sites} sites
 * @param {Shard[]} shards
 * @returns {[Level, string]}
 */
function verdict(model, sites, shards) {
    if (sites.is_switching) {
        const moved = shards.filter((shard) => !shard.members[0].facts?.is_standby).length;
        return ["note", `Switching to ${sites.home}: ${moved} of ${format.several(shards.length, "shard")}`];
    }
    if (unreachableSite(model)[0]?.facts?.is_standby) {
        return ["warning", "The standby site is unreachable"];
    }
    return shards.every((shard) => standbyNodes(shard).some((member) => isReady(model, member)))
        ? ["good", "A promotion is possible now"] : ["warning", "A promotion would lose older data"];
}

/**
 * There is no section in a cluster with one site.
 * @param {Model} model
 */
export function sitesSection(model) {
    const sites = model.cluster?.sites;
    const shards = model.shards.filter((shard) => shard.ranges.length > 0);
    if (sites === undefined || shards.length === 0) {
        return false;
    }
    const [level, text] = verdict(model, sites, shards);
    const facts = { "Home site": sites.home, "Standby site": sites.standby, "Viewed from": model.self.facts?.site };
    const isCutOff = model.self.facts?.is_standby && unreachableSite(model).length > 0;
    return section("sites", "Sites", element("span.state", {}, icon(level), text),
        element("dl", {}, Object.entries(facts).map(([name, value]) =>
            element("div", {}, element("dt.quiet", {}, name), element("dd", {}, value)))),
        !sites.is_switching && table([["Shard", ".narrow"], ["Standby nodes", ""], ["Behind by", ".number"], ["Lag", ".number"]],
            [shards.map((shard) => shardRow(model, shard))]),
        isCutOff && remark("The lag includes the time since the last contact. The bytes count only writes known by then."));
}
