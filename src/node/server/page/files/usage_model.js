// Fetches the nodes' reports of memory by key pattern, and merges them. A request makes every node sample its keys, so
// requests are much rarer than those for /data.

import { countOnce } from "./model.js";

const RENEW_MS = 60000;
const RETRY_MS = 10000;
const POLL_MS = 1000;
// A stuck node never finishes. Endless polling would make the other nodes sample again and again.
const POLLS_MAX = 8;

export class UsageSource {
    /** @type {Map<string, UsageLine>} By node ID. */
    lines = new Map();
    /** When the lines arrived, and when the last attempt ended, by performance.now(). */
    answeredMs = 0;
    triedMs = -Infinity;
    isLoading = false;
    hasFailed = false;

    /**
     * Returns whether to refresh now. After the first attempt, that happens only while the result is on the screen.
     * @param {boolean} isVisible
     */
    isDue(isVisible) {
        const isIncomplete = this.hasFailed || [...this.lines.values()].every((line) => line.is_running);
        return this.triedMs < 0 || (isVisible && performance.now() - this.triedMs > (isIncomplete ? RETRY_MS : RENEW_MS));
    }

    /**
     * Polls until the nodes have finished sampling. After a failure, the previous lines stay.
     * @param {() => Promise<{ok: boolean, body: string}>} request
     * @param {() => void} draw
     */
    async refresh(request, draw) {
        if (this.isLoading) {
            return;
        }
        this.isLoading = true;
        for (let polls = 0; this.isLoading; polls++) {
            draw();
            await new Promise((resolve) => setTimeout(resolve, polls === 0 ? 0 : POLL_MS));
            /** @type {UsageLine[]} */
            const lines = await request().then(({ ok, body }) => (ok ? body.trimEnd().split("\n").map((line) => JSON.parse(line)) : []))
                .catch(() => []);
            this.triedMs = performance.now();
            this.hasFailed = lines.length === 0;
            if (!this.hasFailed) {
                this.lines = new Map(lines.map((line) => [line.id, line]));
                this.answeredMs = this.triedMs;
            }
            this.isLoading = polls < POLLS_MAX && lines.some((line) => line.is_running);
        }
        draw();
    }
}

/** @param {{bytes: number, disk_bytes: number}} row */
export const sizeOf = (row) => row.bytes + row.disk_bytes;

/**
 * Adds a report's request rates to the rows, and optionally its keys.
 * @param {Map<string, PatternRow>} rows
 * @param {UsageReport} report
 * @param {boolean} countsKeys
 */
function addPatterns(rows, report, countsKeys) {
    for (const part of report.patterns.filter(({ requests }) => countsKeys || requests > 0)) {
        const { database, pattern } = part;
        const row = rows.get(`${database} ${pattern}`) ??
            { database, pattern, types: [], keys: 0, bytes: 0, disk_bytes: 0, keys_without_ttl: 0, requests: 0, hits: 0, misses: 0 };
        rows.set(`${database} ${pattern}`, row);
        row.requests += part.requests / report.seconds;
        row.hits += part.hits / report.seconds;
        row.misses += part.misses / report.seconds;
        if (countsKeys) {
            row.types = [...new Set([...row.types, ...part.types])];
            row.keys += part.keys;
            row.bytes += part.bytes;
            row.disk_bytes += part.disk_bytes;
            row.keys_without_ttl += part.keys_without_ttl;
        }
    }
}

/**
 * Counts each shard's keys once. Requests count on all nodes, because replicas serve reads.
 * @param {Map<string, UsageLine>} lines
 * @param {Member[]} members In each shard, the primary comes first.
 * @returns {Usage}
 */
export function mergeUsage(lines, members) {
    /** @type {Map<string, PatternRow>} */
    const rows = new Map();
    const { counted, missing } = countOnce(members, ({ id }) => lines.get(id)?.report !== undefined);
    const reports = [];
    const largest = [];
    for (const member of members) {
        const report = lines.get(member.id)?.report;
        if (report !== undefined) {
            const countsKeys = counted.includes(member);
            addPatterns(rows, report, countsKeys);
            reports.push(report);
            largest.push(...(countsKeys ? report.largest.map((key) => ({ ...key, member })) : []));
        }
    }
    return {
        reports,
        patterns: [...rows.values()].filter((row) => row.keys + sizeOf(row) + row.requests > 0),
        largest: largest.sort((one, other) => sizeOf(other) - sizeOf(one)),
        missing,
    };
}
