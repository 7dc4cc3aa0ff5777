// Draws the search indexes, added up over the shards.

import { element } from "./dom.js";
import * as format from "./format.js";
import { countOnce, sum } from "./model.js";
import { caveat, details, forbidden, icon, keyName, remark, section, shortTable } from "./parts.js";

/** @param {(field: keyof IndexMetrics) => number} total */
function stateCell(total) {
    const left = details([total("keys_to_scan") > 0 && `${format.keys(total("keys_to_scan"))} left`]);
    if (total("paused") > 0) {
        return [element("span.state", {}, icon("warning"), "out of memory"), left];
    }
    return total("keys_to_scan") > 0 ? [element("span.state", {}, icon("note"), "indexing"), left]
        : element("span.state", {}, icon("good"), "ready");
}

/**
 * Returns the cells of one index, and its size. It has metrics only if the user may see them on every shard.
 * @param {SearchIndex[]} parts One for each shard.
 */
function indexRow(parts) {
    const [{ name, is_cut, database }] = parts;
    /** @param {keyof IndexMetrics} field */
    const total = (field) => sum(parts.map(({ metrics }) => metrics?.[field] ?? 0));
    const isDenied = parts.some(({ metrics }) => metrics === undefined);
    const title = [keyName(name, is_cut), details([`database ${database}`, isDenied && "metrics need FT.INFO and access to all of its keys"])];
    if (isDenied) {
        return { bytes: -1, cells: [title, format.UNKNOWN, format.UNKNOWN, format.UNKNOWN] };
    }
    return {
        bytes: total("bytes"),
        cells: [
            title,
            [format.exact(total("documents")), total("failures") > 0 && details([`${format.exact(total("failures"))} failed; see FT.INFO`])],
            [format.bytes(total("bytes")), total("vector_bytes") > 0 && details([`${format.bytes(total("vector_bytes"))} of vectors`])],
            stateCell(total),
        ],
    };
}

/**
 * Lists the indexes, the largest first, if there are any.
 * @param {Model} model
 * @param {View} view
 * @param {Member[]} members
 */
export function indexesSection(model, view, members) {
    const count = Math.max(...members.map(({ report }) => report?.indexes_count ?? 0));
    if (count === 0) {
        return false;
    }
    const { counted, missing } = countOnce(members, ({ report }) => Boolean(report?.indexes?.length));
    /** @type {Map<string, SearchIndex[]>} */
    const groups = new Map();
    for (const index of counted.flatMap(({ report }) => report?.indexes ?? [])) {
        const key = `${index.database} ${index.name_hash} ${index.name}`;
        groups.set(key, [...groups.get(key) ?? [], index]);
    }
    const rows = [...groups.values()].map(indexRow).sort((one, other) => other.bytes - one.bytes).map(({ cells }) => cells);
    if (!members.some(({ report }) => report?.indexes?.length)) {
        return section("indexes", "Search indexes", undefined, forbidden("FT._LIST"));
    }
    const hasReplicas = members.length > 1 && members.length > model.shards.length;
    return section("indexes", "Search indexes", hasReplicas ? "largest first, without replicas" : "largest first",
        element("div", {},
            missing.length > 0 && caveat(`Incomplete: no indexes are reported by ${format.shards(missing)}.`),
            model.cluster !== undefined && model.shards.length === 0 &&
                caveat("Only this node is included, because your user may not run CLUSTER NODES.")),
        rows.length > 0 && shortTable(view, { name: "indexes" },
            [["Index", ".name"], ["Documents", ".number"], ["Memory", ".number"], ["State", ".number"]], rows),
        count > rows.length && remark(`${format.exact(rows.length)} of ${format.exact(count)} indexes are listed. See FT._LIST.`));
}
