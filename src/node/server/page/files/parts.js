// Small parts that several sections use.

import { element } from "./dom.js";
import * as format from "./format.js";

/** @typedef {import("./dom.js").Child} Child */

const ROWS_SHOWN = 5;

// Each level has its own shape, so that none is told by colour alone.
const SHAPES = {
    good: "M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1zm3 3.9 1.2 1.2L7 11.3 3.8 8.1 5 6.9l2 2z",
    note: "M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1zM7.1 4h1.8v1.8H7.1zm0 3h1.8v5H7.1z",
    warning: "M8 .8 15.8 14.5H.2zM7.1 5.5V10h1.8V5.5zm0 5.6v1.8h1.8v-1.8z",
    danger: "M1.5 1.5h13v13h-13zM5.6 4.4 4.4 5.6 6.8 8l-2.4 2.4 1.2 1.2L8 9.2l2.4 2.4 1.2-1.2L9.2 8l2.4-2.4-1.2-1.2L8 6.8z",
};

/** @param {Level} level */
export function icon(level) {
    return element(`svg.icon.${level}`, { viewBox: "0 0 16 16", role: "img", "aria-label": level },
        element("path", { d: SHAPES[level], "fill-rule": "evenodd" }));
}

/** @param {Shard} shard */
export const chip = (shard) => element(`span.chip.${shard.colour}`, { title: `Shard ${shard.letter}` }, shard.letter);

/** @param {Member} member */
export const link = (member) => element("a.address", { href: `#${member.id}` }, member.address);

/**
 * @param {string} name
 * @param {boolean} isCut
 */
export const code = (name, isCut) => element("code", { dir: "ltr" }, name, isCut && "…");

/** @param {(string | false)[]} words */
export const details = (words) => element("span.quiet.under", {}, words.filter(Boolean).join(" · "));

/**
 * @param {string | undefined} name As in a report, which omits the names that the user may not see.
 * @param {boolean} isCut
 */
export const keyName = (name, isCut) => (name === undefined ? element("em", {}, "a key that your user may not read")
    : code(format.name(isCut ? format.wholeCharacters(name) : name), isCut));

/**
 * Describes a client, apart from its name.
 * @param {Omit<ClientIdentity, "name">} client
 */
export const clientWords = ({ host, user, library }) =>
    [`from ${format.readable(host)}`, `user ${format.readable(user)}`, format.readable(library)];

/**
 * Says what a table leaves out.
 * @param {string} text
 */
export const caveat = (text) => element("p.caveat", {}, icon("warning"), text);

/** @param {string} text */
export const remark = (text) => element("p.remark", {}, text);

/** @param {string} command */
export const forbidden = (command) => remark(`Your user may not run ${command}.`);

/** @param {number} share From 0 to 1. */
export function gauge(share) {
    return element("svg.gauge", { "aria-hidden": "true" },
        element("rect.track", { width: "100%", height: "100%" }),
        element("rect", { width: `${(100 * Math.min(share, 1)).toFixed(1)}%`, height: "100%" }));
}

/**
 * @param {string} id
 * @param {string} title
 * @param {Child} aside Stands beside the title.
 * @param {Child[]} content
 */
export function section(id, title, aside, ...content) {
    return element("section.card", { id, "aria-labelledby": `${id}-title` },
        element("div.heading", {}, element("h2", { id: `${id}-title`, tabindex: -1 }, title),
            typeof aside === "string" ? element("span.quiet", {}, aside) : aside),
        content);
}

/**
 * A button that shows or hides the content. The view keeps the choice across updates.
 * @param {View} view
 * @param {string} name
 * @param {string} title
 * @param {Child} content
 */
export function fold(view, name, title, content) {
    const isOpen = view.unfolded.has(name);
    return element("div.fold", {},
        element("button", { type: "button", "data-fold": name, "aria-expanded": String(isOpen) }, title),
        isOpen && content);
}

/**
 * @param {[title: string, classes: string][]} columns The classes are for all cells: ".number".
 * @param {(Child | Child[])[][][]} groups Of rows, of cells. A line stands between two groups.
 */
export function table(columns, groups) {
    return element("table", {},
        element("thead", {}, element("tr", {},
            columns.map(([title, classes]) => element(`th${classes}`, { scope: "col" }, title)))),
        groups.map((rows) => element("tbody", {}, rows.map((cells) => element("tr", {},
            cells.map((cell, i) => element(`td${columns[i][1]}`, { "data-title": columns[i][0] }, cell)))))));
}

/**
 * A table of the first rows, with a button that shows the rest.
 * @param {View} view
 * @param {{name: string, shown?: number}} options The name is that of the fold.
 * @param {[title: string, classes: string][]} columns
 * @param {(Child | Child[])[][]} rows
 */
export function shortTable(view, { name, shown = ROWS_SHOWN }, columns, rows) {
    const isOpen = view.unfolded.has(name);
    return element("div.short", {}, table(columns, (isOpen ? rows : rows.slice(0, shown)).map((row) => [row])),
        rows.length > shown && fold(view, name, isOpen ? "Show fewer" : `${rows.length - shown} more`, false));
}
