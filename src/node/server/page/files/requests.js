// Draws single requests: the scripts that are running, and the entries of the slow logs.

import { element } from "./dom.js";
import * as format from "./format.js";
import { clientWords, code, details, forbidden, icon, remark, section, shortTable, table } from "./parts.js";

const ROWS_MAX = 10;

// How the slow log marks a truncated argument, and the arguments that are its own notes.
const TRUNCATED = /\.\.\. \((\d+) more bytes\)$/;
const NOTE = /^(\.\.\. \((\d+ more arguments|waited for [^()]*)\)|\(redacted\))$/;

/** @typedef {{member: Member, slow: SlowCommand}} SlowRow */

/** @type {Record<string, (one: SlowRow, other: SlowRow) => number>} */
const SLOW_ORDERS = {
    Newest: (one, other) => other.slow.time_s - one.slow.time_s,
    Slowest: (one, other) => other.slow.duration_us - one.slow.duration_us,
};

/**
 * Returns a command line that redis-cli accepts, apart from the notes on what is missing.
 * @param {SlowCommand} slow
 */
function commandLine(slow) {
    const words = slow.arguments.flatMap((bytes) => {
        const truncation = TRUNCATED.exec(bytes);
        if (truncation !== null) {
            const kept = format.argument(format.wholeCharacters(bytes.slice(0, truncation.index)));
            return [" ", kept, element("span.omitted", {}, `… (${format.several(Number(truncation[1]), "more byte")})`)];
        }
        return [" ", NOTE.test(bytes) ? element("span.omitted", {}, bytes) : format.argument(bytes)];
    });
    return element("code", { dir: "ltr" }, words.slice(1), slow.is_cut && element("span.omitted", {}, " …"));
}

/**
 * Lists the newest or the slowest entries of the slow logs.
 * @param {Model} model
 * @param {View} view
 * @param {Member[]} members
 */
export function slowSection(model, view, members) {
    const isSlowest = view.slowOrder === "Slowest";
    const rows = members
        .flatMap((member) => ((isSlowest && member.report?.slowest) || member.report?.slow || []).map((slow) => ({ member, slow })))
        .sort(SLOW_ORDERS[view.slowOrder]).slice(0, ROWS_MAX);
    if (rows.length === 0) {
        return section("slow", "Slow commands", undefined,
            model.self.report?.slow ? remark("The slow log is empty.") : forbidden("SLOWLOG GET"));
    }
    const old = members.filter(({ report }) => report?.slow?.length && !report.slowest).length;
    const orders = element("div.choice", { role: "group", "aria-label": "Sort by" }, Object.keys(SLOW_ORDERS).map((order) =>
        element("button", { type: "button", "data-slow-order": order, "aria-pressed": String(order === view.slowOrder) }, order)));
    return section("slow", "Slow commands", orders,
        shortTable(view, { name: "slow" }, [["Command", ""], ["Duration", ".number"]], rows.map(({ member, slow }) => [
            [
                commandLine(slow),
                details([
                    `from ${format.readable(slow.client_name)} ${format.readable(slow.client)}`,
                    members.length > 1 && `at ${member.address}`,
                ]),
            ],
            [format.duration(slow.duration_us), details([`${format.age((member.report?.now_ms ?? 0) / 1000 - slow.time_s)} ago`])],
        ])),
        isSlowest && old > 0 && remark(`Only the newest entries of ${format.several(old, "node")} with an earlier version are included.`));
}

/**
 * @param {RunningScript} script
 * @param {string | false} place Names the node.
 */
function scriptRow(script, place) {
    const { name, source, client } = script;
    const title = name !== undefined && `${script.is_function ? "function" : "SHA-1"} ${format.readable(name)}`;
    const remedy = script.is_killable ? `${script.is_function ? "FUNCTION" : "SCRIPT"} KILL stops it.`
        : "It has written data, so only SHUTDOWN NOSAVE stops it.";
    return [
        [
            source !== undefined && element("code", { dir: "ltr" },
                format.lines(script.is_cut ? format.wholeCharacters(source) : source), script.is_cut && "…"),
            source === undefined && (title ? code(title, false) : element("em", {}, "Its name needs the permission for SLOWLOG GET.")),
            details([source !== undefined && title, place]),
            details([remedy]),
        ],
        client === undefined ? element("em", {}, "needs the permission for CLIENT LIST") : [
            client.name ? code(format.readable(client.name), false) : "unnamed client",
            details(clientWords({ ...client, host: script.address ?? client.host })),
        ],
        element("span.state", {}, icon("danger"), format.age(script.elapsed_ms / 1000)),
    ];
}

/**
 * Lists the scripts that block a worker, if there are any.
 * @param {Member[]} members
 */
export function scriptsSection(members) {
    const rows = members.flatMap((member) => (member.report?.running_scripts ?? []).map((script) => ({ member, script })))
        .sort((one, other) => other.script.elapsed_ms - one.script.elapsed_ms)
        .map(({ member, script }) => [scriptRow(script, members.length > 1 && `at ${member.address}`)]);
    return rows.length > 0 && section("scripts", "Running scripts", undefined,
        table([["Script", ".name"], ["Client", ""], ["Running for", ".number"]], rows));
}
