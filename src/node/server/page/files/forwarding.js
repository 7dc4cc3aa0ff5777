// Draws what the nodes forward for the clients of their standalone ports.

import { element } from "./dom.js";
import * as format from "./format.js";
import { sampleAt, sum, warns, withNames } from "./model.js";
import { icon, link, remark, section, table } from "./parts.js";

const ROWS_MAX = 12;
const CLIENTS_MAX = 5;

/**
 * Returns the level, state and explanation of a link. A closed link to a working node is only idle, because the next
 * request opens it again.
 * @param {Model} model
 * @param {Member} front
 * @param {ForwardPeer} peer
 * @returns {[Level, string, string]}
 */
function linkState(model, front, peer) {
    const trouble = withNames(model, format.readable(peer.trouble));
    if (peer.state !== "down") {
        const isBlocking = peer.state === "refused" && warns(front.report, "forwarding_refused");
        return [peer.state === "up" ? "good" : isBlocking ? "danger" : "note", peer.state, trouble];
    }
    if (model.members.find((member) => member.id === peer.id)?.facts?.has_failed) {
        return ["note", "down", "the node has failed"];
    }
    return ["note", "idle", `reconnects on demand${trouble && ` (last error: ${trouble})`}`];
}

/**
 * The row of one front and one node to which the front forwards.
 * @param {Model} model
 * @param {Member} front
 * @param {ForwardPeer} peer
 */
function peerRow(model, front, peer) {
    const owner = model.members.find((member) => member.id === peer.id);
    const [level, state, explanation] = linkState(model, front, peer);
    return [
        [
            element("span.route", {}, link(front), " to ", owner ? link(owner) : `node ${peer.id.slice(0, 8)}`),
            element("span.quiet.under", {}, explanation),
        ],
        element("span.state", {}, icon(level), state),
        format.count(peer.requests),
        format.bytes(peer.bytes),
        peer.round_trip_us > 0 ? format.duration(peer.round_trip_us) : format.UNKNOWN,
    ];
}

/**
 * Refused links come first, then the busiest ones. There is no section if nothing was ever forwarded.
 * @param {Model} model
 * @param {Member[]} members
 */
export function forwardingSection(model, members) {
    const rows = members.flatMap((front) => (front.report?.forwarding ?? []).map((peer) => ({ front, peer })))
        .sort(({ peer: one }, { peer: other }) =>
            Number(other.state === "refused") - Number(one.state === "refused") || other.requests - one.requests);
    const rate = sum(members.map((member) => (member.report?.info && sampleAt(member, model.period)?.forwarded) ?? 0));
    return rows.length > 0 && section("forwarding", "Forwarding", `${format.count(rate)} requests/s now`,
        table([
            ["Source and target", ""], ["Link", ""], ["Total requests", ".number.wide"], ["Traffic", ".number.wide"],
            ["Mean round trip", ".number"],
        ], [rows.slice(0, ROWS_MAX).map(({ front, peer }) => peerRow(model, front, peer))]),
        rows.length > ROWS_MAX && remark(`${format.several(rows.length - ROWS_MAX, "more link")}: choose a node.`));
}

/**
 * The clients that lose the most time to strict ordering, summed over their entry nodes. Nodes omit trivial losses.
 * @param {Member[]} members
 */
export function orderingSection(members) {
    /** @type {Map<string, OrderingLoss>} */
    const clients = new Map();
    for (const loss of members.flatMap((member) => member.report?.ordering_losses ?? [])) {
        const key = JSON.stringify([loss.name, loss.library, loss.host]);
        const { waits, lost_us } = clients.get(key) ?? { waits: 0, lost_us: 0 };
        clients.set(key, { ...loss, waits: waits + loss.waits, lost_us: lost_us + loss.lost_us });
    }
    const rows = [...clients.values()].sort((one, other) => other.lost_us - one.lost_us).slice(0, CLIENTS_MAX)
        .map((loss) => [
            [
                element("span.address", {},
                    format.readable(loss.name) || (loss.host ? "unnamed client" : "hidden clients")),
                element("span.quiet.under", {}, format.readable(loss.library)),
            ],
            format.readable(loss.host), format.count(loss.waits), format.duration(loss.lost_us),
        ]);
    return rows.length > 0 && section("ordering", "Pipelines slowed by strict ordering", "last 10 minutes",
        table([["Client", ""], ["Address", ""], ["Round trips", ".number.wide"], ["Time lost", ".number"]], [rows]),
        remark("Each change of shard in these pipelines costs a round trip. Use relaxed order (CLIENT RELAXED ON or "
            + "cluster-relaxed yes), wrap the pipeline in MULTI, or use an unsharded database. Relaxed order gives up "
            + "atomicity and order across shards."));
}
