// Keeps the nodes' reports and histories, and joins them with the map of the cluster.

import { address, readable } from "./format.js";

// As in page_changes.h, page_history.h and info/tally.h.
const CHANGES_MAX = 20;
export const PERIOD_MS = 2000;
export const SAMPLES_MAX = 300;
export const GROUP_SLOTS = 64;
export const SLOTS = 16384;

const COLOURS = 8;
// A node may miss so many answers before its figures are taken away.
const MISSES_MAX = 1;

/** @param {number[]} values */
export const sum = (values) => values.reduce((total, value) => total + value, 0);

/** @param {SlotRange[]} ranges */
export const slotCount = (ranges) => sum(ranges.map(([first, last]) => last - first + 1));

/**
 * Whether one of these health rules applies to the node.
 * @param {NodeReport | undefined} report
 * @param {string[]} codes
 */
export const warns = (report, ...codes) => Boolean(report?.health?.some(({ code }) => codes.includes(code)));

/**
 * Returns what to add to a node's times to get those of the serving node. A difference below one period may be network
 * delay, and is ignored.
 * @param {number} nodeNowMs
 * @param {number} nowMs
 */
export const clockOffsetMs = (nodeNowMs, nowMs) => Math.trunc((nowMs - nodeNowMs) / PERIOD_MS) * PERIOD_MS;

/**
 * Returns the newest changes of each kind, newest first.
 * @template {NodeChange} Change
 * @param {Change[]} changes
 */
export function newestChanges(changes) {
    const counts = { flush: 0, option: 0, user: 0 };
    return [...changes].sort((one, other) => other.time_ms - one.time_ms || other.serial - one.serial)
        .filter(({ kind }) => ++counts[kind] <= CHANGES_MAX);
}

/**
 * @param {Member} member
 * @param {number} period
 */
export function sampleAt(member, period) {
    const { history, report } = member;
    const earlier = history.get(period - 1) ?? history.get(period - 2);
    const later = history.get(period + 1) ?? history.get(period + 2);
    // A short gap is covered by the sample behind it. A node that answers may not have taken that one yet.
    return history.get(period) ?? (earlier && (later ?? (report?.info && earlier)));
}

/**
 * Replaces the addresses in a sentence of the server with the nodes' names. A new node can receive the IP address of a
 * failed one. Such an address is ambiguous, and stays.
 * @param {Model} model
 * @param {string} text
 */
export function withNames(model, text) {
    return text.replace(/(?<![\w.:/-])(?:\[[\da-f:.]+\]|[\w.:-]+):\d+(?![\w-]|[.:]\w)/gi, (found) => {
        const plain = found.replace(/[[\]]/g, "");
        const names = new Set(model.members.filter(({ facts }) => `${facts?.host}:${facts?.port}` === plain)
            .map((member) => member.address));
        return names.size === 1 ? [...names][0] : found;
    });
}

/**
 * Chooses the node whose data counts for each shard: the primary, or else a replica that has all data.
 * @param {Member[]} members In each shard, the primary comes first.
 * @param {(member: Member) => boolean} hasReport
 * @returns {{counted: Member[], missing: Shard[]}} The missing shards have slots, but no such node.
 */
export function countOnce(members, hasReport) {
    const uncounted = new Set(members.map((member) => member.shard));
    /** @param {Member} member */
    const hasData = ({ facts }) => members.length === 1 || facts?.is_primary || facts?.is_in_sync || facts?.is_complete;
    const counted = members.filter((member) => hasReport(member) && hasData(member) && uncounted.delete(member.shard));
    return { counted, missing: [...uncounted].flatMap((shard) => (shard?.ranges.length ? [shard] : [])) };
}

/**
 * Puts the members into their shards, and returns the shards in the order of their letters.
 * @param {Member[]} members
 * @param {ClusterReport} cluster
 */
function shardsOf(members, cluster) {
    /** @type {Shard[]} */
    const shards = (cluster.letters ?? []).map(([rank, letter]) => (
        { letter, rank, colour: `shard-${rank % COLOURS}`, members: [], ranges: [] }));
    const order = new Intl.Collator("en", { numeric: true });
    const sorted = [...members].sort((one, other) =>
        Number(one.facts?.is_standby ?? 0) - Number(other.facts?.is_standby ?? 0) || order.compare(one.address, other.address));
    for (const member of sorted) {
        member.shard = shards[member.facts?.shard ?? 0];
        member.shard.members[member.facts?.is_primary ? "unshift" : "push"](member);
    }
    for (const [first, last, shard] of cluster.owners ?? []) {
        shards[shard].ranges.push([first, last]);
    }
    return shards.sort((one, other) => one.rank - other.rank);
}

export class Memory {
    /** @type {Map<string, {report: NodeReport, misses: number, history: Map<number, Sample>, changes: NodeChange[], offsetMs: number}>} */
    nodes = new Map();
    /** When the last answer came, by the clock of the browser. */
    answeredMs = 0;
    /** A node has appeared whose earlier samples were not asked for. */
    lacksSamples = true;

    /** Returns how many samples the next request should ask for. */
    samplesWanted() {
        const missed = Math.ceil(Math.abs(Date.now() - this.answeredMs) / PERIOD_MS);
        return this.lacksSamples ? SAMPLES_MAX : Math.min(SAMPLES_MAX, missed + 2 + MISSES_MAX);
    }

    /**
     * @param {NodeReport} report
     * @param {number} nowMs By the clock of the node that serves the page.
     */
    keep(report, nowMs) {
        const before = this.nodes.get(report.id);
        const history = before?.history ?? new Map();
        const offsetMs = clockOffsetMs(report.now_ms, nowMs);
        const shift = offsetMs / PERIOD_MS;
        for (const row of report.samples ?? []) {
            const sample = Object.fromEntries(row.map((value, i) => [report.columns?.[i], value]));
            history.set(sample.period + shift, sample);
        }
        for (const period of history.keys()) {
            if (Math.abs(nowMs / PERIOD_MS - period) > SAMPLES_MAX + 2) {
                history.delete(period);
            }
        }
        this.lacksSamples ||= before === undefined || before.misses > MISSES_MAX + 1;
        // Reports overlap. A serial number alone is not unique, because it starts again after a restart.
        const changes = new Map([...(before?.changes ?? []), ...(report.changes ?? [])]
            .map((change) => [`${change.time_ms} ${change.serial}`, change]));
        this.nodes.set(report.id, { report, misses: 0, history, changes: newestChanges([...changes.values()]), offsetMs });
    }

    /**
     * @param {string} id
     * @param {string} name
     * @returns {Member}
     */
    member(id, name) {
        const known = this.nodes.get(id);
        const report = known !== undefined && known.misses <= MISSES_MAX ? known.report : undefined;
        const changes = known?.changes.map((change) => ({ ...change, time_ms: change.time_ms + known.offsetMs })) ?? [];
        return { id, address: name, report, history: known?.history ?? new Map(), changes };
    }

    /**
     * Returns a node's name in its own cluster-peers or in that of another node, or else an empty string.
     * @param {string} id
     */
    reportedName(id) {
        return this.nodes.get(id)?.report.peer_name ||
            ([...this.nodes.values()].map(({ report }) => report.unreachable_names?.[id]).find(Boolean) ?? "");
    }

    /**
     * @param {string} answer The body of GET /data.
     * @param {number} samples How many were asked for.
     * @returns {Model}
     */
    take(answer, samples) {
        /** @type {(NodeReport | ClusterReport)[]} */
        const reports = answer.trimEnd().split("\n").map((line) => JSON.parse(line));
        const own = /** @type {NodeReport} */ (reports[0]);
        let cluster;
        this.nodes.forEach((known) => known.misses++);
        for (const report of reports) {
            if (report.kind === "node") {
                this.keep(report, own.now_ms);
            } else {
                cluster = report;
            }
        }
        this.answeredMs = Date.now();
        this.lacksSamples &&= samples < SAMPLES_MAX;
        const period = Math.floor(own.now_ms / PERIOD_MS) - 1;
        const fresh = new Set([...this.nodes].filter(([, known]) => known.misses === 0).map(([id]) => id));
        if (cluster?.nodes === undefined) {
            const self = this.member(own.id, address(location.hostname.replace(/[[\]]/g, ""), own.info?.tcp_port ?? ""));
            return { self, cluster, members: [self], shards: [], period, fresh };
        }
        const members = cluster.nodes.map((facts) => {
            // Until the serving node restarts, its cluster-peers lacks the nodes that were added later.
            const name = readable(facts.peer_name || this.reportedName(facts.id));
            const member = { ...this.member(facts.id, name || address(facts.host, facts.port)), facts };
            const isAway = facts.id !== own.id && !facts.is_reached && this.nodes.get(facts.id)?.misses !== 0;
            return isAway ? { ...member, report: undefined } : member;
        });
        const shards = shardsOf(members, cluster);
        const self = members.find((member) => member.id === own.id) ?? members[0];
        return { self, cluster, members: shards.flatMap((shard) => shard.members), shards, period, fresh };
    }
}
