// Draws hot keys and slot migrations.

import { element } from "./dom.js";
import * as format from "./format.js";
import { slotCount } from "./model.js";
import { chip, details, fold, forbidden, gauge, icon, keyName, link, remark, section, shortTable, table } from "./parts.js";

const ROWS_MAX = 10;

/** @type {Record<Move["state"], Level>} */
const MOVE_LEVELS = { running: "note", completed: "good", failed: "danger", cancelled: "warning" };

/**
 * Lists the most requested keys.
 * @param {View} view
 * @param {Member[]} members
 */
export function hotKeysSection(view, members) {
    const rows = members.flatMap((member) => (member.report?.hot_keys ?? []).map((key) => ({ member, key })))
        .sort((one, other) => other.key.per_second - one.key.per_second).slice(0, ROWS_MAX);
    return section("hot-keys", "Hot keys", "last 16 seconds", rows.length === 0 ? remark("No hot keys detected.") : shortTable(
        view, { name: "hot-keys" },
        [["Key", ""], ["Commands/s", ".number"], ["Share of the node's commands", ".number.wrapped"]],
        rows.map(({ member, key }) => [
            [
                keyName(key.name, key.is_cut),
                details([member.id === "" ? `database ${key.database}` : `slot ${key.slot}`, members.length > 1 && member.address]),
            ],
            format.count(key.per_second),
            [format.percent(key.per_mille / 1000), gauge(key.per_mille / 1000)],
        ])));
}

/**
 * @param {Model} model
 * @param {string} id
 */
function moveEnd(model, id) {
    const member = model.members.find((other) => other.id === id);
    return element("span.state", {}, member?.shard ? [chip(member.shard), link(member)] : `node ${id.slice(0, 8)}`);
}

/**
 * @param {Model} model
 * @param {Move} move
 */
function moveRow(model, move) {
    const done = move.slots - move.slots_left;
    const ago = format.age(((model.self.report?.now_ms ?? 0) - move.updated_ms) / 1000);
    return [
        [
            element("span.route", {}, moveEnd(model, move.source), " to ", moveEnd(model, move.target)),
            details([
                move.is_balancing && "by the balancer",
                `${format.bytes(move.bytes)} sent`,
                `${move.state === "running" ? "last progress" : "ended"} ${ago} ago`,
                format.readable(move.error),
            ]),
        ],
        [
            element("span.state", {}, icon(MOVE_LEVELS[move.state]), move.state),
            details([`${format.exact(done)} of ${format.exact(move.slots)}`]),
            gauge(done / move.slots),
        ],
    ];
}

/**
 * @param {Model} model
 * @param {Move[]} moves
 */
const movesTable = (model, moves) => table([["Source and target", ""], ["Slots", ".number"]], moves.map((move) => [moveRow(model, move)]));

/**
 * Running moves are in sight, and finished moves are folded.
 * @param {Model} model
 * @param {View} view
 * @param {ClusterReport} cluster
 */
export function movesSection(model, view, cluster) {
    if (cluster.moves === undefined) {
        return section("moves", "Slot migrations", undefined, forbidden("CLUSTER GETSLOTMIGRATIONS"));
    }
    const ids = view.member?.shard?.members.map((member) => member.id);
    const moves = cluster.moves.filter((move) => !ids || ids.includes(move.source) || ids.includes(move.target));
    const running = moves.filter((move) => move.state === "running");
    const ended = moves.filter((move) => move.state !== "running");
    const failures = ended.filter((move) => move.state === "failed").length;
    const title = format.several(ended.length, "finished migration") + (failures > 0 ? `, ${failures} failed` : "");
    const marked = slotCount(cluster.marked ?? []);
    return section("moves", "Slot migrations", running.length > 0 ? `${running.length} running` : marked === 0 && "none in progress",
        element("div", {}, running.length > 0 && movesTable(model, running),
            marked > 0 && remark(`An external tool is migrating ${format.several(marked, "slot")} key by key.`)),
        ended.length > 0 && fold(view, "moves", title, movesTable(model, ended)));
}
