// Draws the tables of commands, errors and clients, added up over the chosen nodes.

import { element } from "./dom.js";
import * as format from "./format.js";
import { sum } from "./model.js";
import { clientWords, code, details, forbidden, gauge, icon, remark, section, shortTable } from "./parts.js";

const ROWS_MAX = 50;
const NODES_NAMED_MAX = 2;
// An error is marked for as long as it is this recent.
const RECENT_ERROR_MS = 60000;

/**
 * What the codes mean that a server's state causes. The others depend on the command.
 * @type {Map<string, string>}
 */
const ERROR_HINTS = new Map([
    ["ASK", "redirection during a slot migration"],
    ["BUSY", "a script is blocking the server"],
    ["CLUSTERDOWN", "a shard or the cluster is down"],
    ["CROSSSLOT", "keys in different slots"],
    ["ERR", "bad syntax, unknown command, or script error"],
    ["EXECABORT", "a transaction was discarded"],
    ["LOADING", "the data is being loaded"],
    ["MISCONF", "the disk is full or failing"],
    ["MOVED", "redirection to another node"],
    ["NOAUTH", "the client has not authenticated"],
    ["NOPERM", "denied by an ACL rule; see ACL LOG"],
    ["NOQUORUM", "too few nodes for write-quorum"],
    ["NOREPLICAS", "too few replicas for min-replicas-to-write"],
    ["NOSCRIPT", "the script is not cached"],
    ["OOM", "maxmemory is reached"],
    ["READONLY", "a write was sent to a replica"],
    ["TRYAGAIN", "the keys are being migrated"],
    ["WRONGPASS", "wrong user or password; see ACL LOG"],
    ["WRONGTYPE", "the key has another type"],
]);

/** @param {number} perMinute */
const rate = (perMinute) => (perMinute > 0 && perMinute < 57 ? "< 1" : format.count(perMinute / 60));

/**
 * Groups the rows of all nodes.
 * @template Row
 * @param {Member[]} members
 * @param {(report: NodeReport) => Row[] | undefined} rowsOf
 * @param {(row: Row) => string} keyOf
 * @returns {(Row & {member: Member})[][]}
 */
function grouped(members, rowsOf, keyOf) {
    const groups = new Map();
    for (const member of members) {
        for (const row of (member.report && rowsOf(member.report)) ?? []) {
            groups.set(keyOf(row), [...groups.get(keyOf(row)) ?? [], { ...row, member }]);
        }
    }
    return [...groups.values()];
}

/**
 * Adds up the errors of one command or code. The age is infinite if they precede the node's first sample.
 * @param {(ErrorCounts & {member: Member})[]} rows
 */
function errorSum(rows) {
    const failed = rows.filter((row) => row.errors > 0)
        .sort((one, other) => (one.error_age_ms ?? Number.MAX_VALUE) - (other.error_age_ms ?? Number.MAX_VALUE));
    return {
        name: rows[0].name,
        errors: sum(failed.map((row) => row.errors)),
        perMinute: sum(failed.map((row) => row.errors_per_minute)),
        ageMs: failed[0]?.error_age_ms ?? Infinity,
        members: failed.map((row) => row.member),
    };
}

/** @typedef {ReturnType<typeof errorSum>} ErrorSum */

/**
 * Recent errors come first, the most frequent at the top. The others follow by age.
 * @param {Pick<ErrorSum, "ageMs" | "perMinute" | "errors">} one
 * @param {Pick<ErrorSum, "ageMs" | "perMinute" | "errors">} other
 */
const byUrgency = (one, other) => Math.max(one.ageMs, RECENT_ERROR_MS) - Math.max(other.ageMs, RECENT_ERROR_MS) ||
    other.perMinute - one.perMinute || other.errors - one.errors;

/** @param {Member[]} members */
const nodesText = (members) => `at ${members.slice(0, NODES_NAMED_MAX).map((member) => member.address).join(", ")}` +
    (members.length > NODES_NAMED_MAX ? ` and ${members.length - NODES_NAMED_MAX} more` : "");

/** @param {string} name Such as "client|list". */
const commandName = (name) => format.readable(name).replace("|", " ").toUpperCase();

/**
 * Returns why a table has no rows or lacks some, or else undefined.
 * @param {Member[]} members
 * @param {"commands" | "clients"} field
 */
function gap(members, field) {
    const reports = members.flatMap(({ report }) => (report?.info ? [report] : []));
    const old = reports.filter((report) => report.commands === undefined).length;
    const denied = reports.filter((report) => report[field] === undefined).length - old;
    if (reports.length === 0) {
        return remark("No node reports metrics.");
    }
    if (field === "clients" && reports.some((report) => report.clients && report.stuck_ms)) {
        return remark("A worker is not responding, so some clients may be missing or outdated.");
    }
    if (field === "clients" && reports.some((report) => report.are_clients_pending)) {
        return remark("Collecting the clients…");
    }
    if (denied > 0) {
        return denied + old === reports.length ? forbidden("CLIENT LIST")
            : remark(`Not included: ${format.several(denied, "node")} on which your user may not run CLIENT LIST.`);
    }
    return old > 0 ? remark(`Not included: ${format.several(old, "node")} with an earlier version.`) : undefined;
}

/**
 * Lists the commands in use, the most frequent first.
 * @param {View} view
 * @param {Member[]} members
 */
export function commandsSection(view, members) {
    const commands = grouped(members, (report) => report.commands, (row) => row.name).map((rows) => ({
        name: rows[0].name,
        calls: sum(rows.map((row) => row.per_minute)),
        us: sum(rows.map((row) => row.us_per_minute)),
        errors: sum(rows.map((row) => row.errors_per_minute)),
    })).filter(({ calls }) => calls > 0).sort((one, other) => other.calls - one.calls || other.us - one.us);
    const totalUs = Math.max(sum(commands.map(({ us }) => us)), 1);
    const rows = commands.slice(0, ROWS_MAX).map(({ name, calls, us, errors }) => [
        code(commandName(name), false),
        rate(calls),
        us < calls ? "< 1 µs" : format.duration(us / calls),
        [format.percent(us / totalUs), gauge(us / totalUs)],
        rate(errors),
    ]);
    return section("command-table", "Commands", "most frequent first",
        rows.length > 0 && shortTable(view, { name: "command-table" }, [
            ["Command", ""], ["Calls/s", ".number"], ["Mean run time", ".number.wide"], ["Share of run time", ".number.wide"],
            ["Errors/s", ".number"],
        ], rows),
        gap(members, "commands") ?? (rows.length === 0 && remark("No recent commands.")));
}

/**
 * @param {ErrorSum} total
 * @param {{label: string, hint?: string, namesNodes: boolean}} text
 */
function errorRow(total, { label, hint, namesNodes }) {
    return [
        [
            element("span.state", {}, icon(total.ageMs <= RECENT_ERROR_MS ? "warning" : "note"), code(label, false)),
            details([hint ?? false, namesNodes && nodesText(total.members)]),
        ],
        rate(total.perMinute),
        format.count(total.errors),
        total.ageMs === Infinity ? format.UNKNOWN : `${format.age(total.ageMs / 1000)} ago`,
    ];
}

/**
 * Lists the error replies by their code, and by the command that received them.
 * @param {View} view
 * @param {Member[]} members
 */
export function errorsSection(view, members) {
    /** @type {(rowsOf: (report: NodeReport) => ErrorCounts[] | undefined) => ErrorSum[]} */
    const totals = (rowsOf) => grouped(members, rowsOf, (row) => row.name).map(errorSum).filter(({ errors }) => errors > 0)
        .sort(byUrgency).slice(0, ROWS_MAX);
    /** @type {(name: string, title: string, rows: ReturnType<typeof errorRow>[]) => Element | false} */
    const list = (name, title, rows) => rows.length > 0 && shortTable(view, { name, shown: 3 },
        [[title, ""], ["Errors/s", ".number"], ["Total", ".number.wide"], ["Last", ".number"]], rows);
    const codes = totals((report) => report.errors).map((total) => errorRow(total,
        { label: format.readable(total.name), hint: ERROR_HINTS.get(total.name), namesNodes: members.length > 1 }));
    const commands = totals((report) => report.commands).map((total) => errorRow(total,
        { label: commandName(total.name), namesNodes: members.length > 1 }));
    return section("errors", "Errors", codes.length > 0 && "recent ones first",
        list("error-codes", "Error code", codes), list("error-commands", "Failing command", commands),
        gap(members, "commands") ?? (codes.length === 0 && remark("No error replies so far.")));
}

/** @param {ErrorSample} sample */
function failedCommand({ command, is_unknown, unknown_name }) {
    if (is_unknown && !unknown_name) {
        return element("em", {}, command ? `unknown subcommand of ${commandName(command)}` : "unknown command");
    }
    const words = [commandName(command), format.readable(format.wholeCharacters(unknown_name ?? ""))].filter(Boolean);
    return words.length > 0 ? code(words.join(" "), false) : element("em", {}, "no command");
}

/**
 * Lists a recent example of each kind of error, if there are any.
 * @param {View} view
 * @param {Member[]} members
 */
export function errorSamplesSection(view, members) {
    const groups = grouped(members, (report) => report.error_samples,
        (row) => JSON.stringify([row.command, row.is_unknown, row.text, row.client]))
        .map((rows) => ({ rows, ageMs: Math.min(...rows.map((row) => row.age_ms)), errors: sum(rows.map((row) => row.count)), perMinute: 0 }))
        .sort(byUrgency).slice(0, ROWS_MAX);
    const samples = groups.map(({ rows }) => rows[0]);
    const isDenied = members.some(({ report }) => report?.errors?.length && report.error_samples?.length === 0 && !report.clients);
    if (groups.length === 0) {
        return isDenied && section("error-samples", "Error messages", undefined, forbidden("MONITOR or CLIENT LIST"));
    }
    const old = members.filter(({ report }) => report?.info && !report.error_samples).length;
    const cells = groups.map(({ rows, ageMs, errors }) => {
        const [{ text, is_cut, client }] = rows;
        return [
            [
                element("span.state", {}, icon(ageMs <= RECENT_ERROR_MS ? "warning" : "note"), failedCommand(rows[0])),
                text !== undefined && element("span.message", {}, format.readable(is_cut ? format.wholeCharacters(text) : text), is_cut && "…"),
            ],
            [
                client === undefined ? format.UNKNOWN : client.name ? code(format.readable(client.name), false) : "unnamed client",
                details([...(client ? clientWords(client) : []), members.length > 1 && nodesText([...new Set(rows.map((row) => row.member))])]),
            ],
            format.count(errors),
            `${format.age(ageMs / 1000)} ago`,
        ];
    });
    return section("error-samples", "Error messages", "a recent example of each kind",
        shortTable(view, { name: "error-samples" },
            [["Command and error", ".name"], ["Recent client", ""], ["Count", ".number"], ["Last", ".number"]], cells),
        samples.some(({ text }) => text === undefined) && remark("Messages and unknown names need the permission for MONITOR."),
        samples.some(({ client }) => client === undefined) && remark("Clients need the permission for CLIENT LIST."),
        old > 0 && remark(`Not included: ${format.several(old, "node")} with an earlier version.`));
}

/** @param {Partial<ClientIdentity>} client */
const clientKey = ({ host, user, name, library }) => JSON.stringify([host, user, name, library]);

/**
 * Returns a row for each client of a running script that no node lists. A blocked worker cannot report its clients.
 * @param {Member[]} members
 * @returns {ClientGroup[][]}
 */
function unlistedScriptClients(members) {
    // The node that runs a forwarded script does not know the client's library.
    const listed = new Set(members.flatMap(({ report }) => report?.clients ?? [])
        .flatMap((client) => [clientKey(client), clientKey({ ...client, library: "" })]));
    return grouped(members, (report) => report.running_scripts?.flatMap(({ client }) => client ?? []), clientKey)
        .filter(([client]) => !listed.has(clientKey(client)))
        .map((clients) => clients.map((client) => ({ ...client, runs_script: true, connections: 1, blocked: 0, bytes: 0, per_minute: 0 })));
}

/**
 * Returns the cells of one application, from its rows on several nodes.
 * @param {ClientGroup[]} rows The busiest first.
 */
function clientRow(rows) {
    const [{ host, user = "", name, library = "", runs_script }] = rows;
    const last = rows.find((row) => row.command || row.sent_unknown);
    const blocked = sum(rows.map((row) => row.blocked));
    return [
        host === undefined ? element("em", {}, "Other clients") : [
            name ? code(format.readable(name), false) : "unnamed client",
            details(clientWords({ host, user, library })),
        ],
        last?.command ? code(commandName(last.command), false)
            : (last || runs_script) && element("em", {}, last ? "unknown command" : "a running script"),
        [format.exact(sum(rows.map((row) => row.connections))), blocked > 0 && details([`${format.exact(blocked)} blocked`])],
        runs_script ? format.UNKNOWN : rate(sum(rows.map((row) => row.per_minute))),
        runs_script ? format.UNKNOWN : format.bytes(sum(rows.map((row) => row.bytes))),
    ];
}

/**
 * Lists the open connections by application, the busiest first.
 * @param {View} view
 * @param {Member[]} members
 */
export function clientsSection(view, members) {
    /** @type {(rows: ClientGroup[], field: "per_minute" | "connections") => number} */
    const total = (rows, field) => sum(rows.map((row) => row[field]));
    const groups = grouped(members, (report) => report.clients, clientKey)
        .map((rows) => rows.sort((one, other) => other.per_minute - one.per_minute))
        .sort((one, other) => total(other, "per_minute") - total(one, "per_minute") ||
            total(other, "connections") - total(one, "connections"));
    const listed = groups.filter(([row]) => row.host !== undefined).slice(0, ROWS_MAX);
    const others = groups.filter((rows) => !listed.includes(rows)).flat()
        .map((row) => ({ ...row, host: undefined, command: undefined, sent_unknown: false }));
    const rows = [...unlistedScriptClients(members), ...listed, ...(others.length > 0 ? [others] : [])].map(clientRow);
    return section("client-table", "Clients", rows.length > 0 && "open connections, busiest first",
        rows.length > 0 && shortTable(view, { name: "client-table" }, [
            ["Client", ""], ["Last command", ".wide"], ["Connections", ".number"], ["Commands/s", ".number"], ["Memory", ".number.wide"],
        ], rows),
        gap(members, "clients") ?? (rows.length === 0 && remark("No client is connected.")));
}
