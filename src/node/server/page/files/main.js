// Asks the server again and again, draws the page, and follows pointer and keyboard.

import { hotKeysSection, movesSection } from "./activity.js";
import { chartsSection, firstPeriod } from "./charts.js";
import { element, update } from "./dom.js";
import { eventsSection } from "./events.js";
import * as format from "./format.js";
import { forwardingSection, orderingSection } from "./forwarding.js";
import { healthSection, judge } from "./health.js";
import { indexesSection } from "./indexes.js";
import { GROUP_SLOTS, Memory, PERIOD_MS, SLOTS, warns } from "./model.js";
import { detailsSection, nodesSection, replicasSection } from "./nodes.js";
import { scriptsSection, slowSection } from "./requests.js";
import { sitesSection } from "./sites.js";
import { slotsSection } from "./slots.js";
import { cacheSection, coldSection, compressionSection, storageSection } from "./storage.js";
import { clientsSection, commandsSection, errorSamplesSection, errorsSection } from "./traffic.js";
import { largestSection, patternsSection } from "./usage.js";
import { mergeUsage, UsageSource } from "./usage_model.js";

const PATIENCE_MS = 8000;
const BAR_PIXELS_MIN = 4;
// A large cluster is asked less often: one more period for so many nodes.
const NODES_PER_PERIOD = 100;

/** @type {Record<string, number>} */
const KEY_STEPS = { ArrowLeft: -1, ArrowRight: 1, PageUp: 10, PageDown: -10, Home: -Infinity, End: Infinity };

// The sections that the navigation bar offers, if they are present.
const SHORTCUTS = {
    "slow": "Slow commands", "events": "Events", "command-table": "Commands", "errors": "Errors", "client-table": "Clients",
    "patterns": "Memory", "largest": "Largest keys", "hot-keys": "Hot keys", "indexes": "Indexes",
    "nodes": "Nodes", "replicas": "Replicas", "sites": "Sites", "slots": "Slots", "storage": "Disk",
};

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

const content = byId("content");
const scope = /** @type {HTMLSelectElement} */ (byId("scope"));
const memory = new Memory();
const usageSource = new UsageSource();
/** @type {Model | undefined} */
let model;
/** @type {View} */
const view = { bars: SLOTS / GROUP_SLOTS, measure: "commands", order: "Size", slowOrder: "Newest", unfolded: new Set() };
let isPaused = false;
let isAsking = false;
let timer = 0;

// ---- drawing ----

/**
 * Returns the sections in the order of an investigation: symptoms, likely causes, and then topology and capacity.
 * @param {Model} shown
 */
function sections(shown) {
    const { cluster, self } = shown;
    const single = shown.shards.length === 0 ? self : view.member;
    const members = single ? [single] : shown.members;
    const keys = { source: usageSource, usage: mergeUsage(usageSource.lines, members), members };
    const sites = !single && sitesSection(shown);
    const areSitesUrgent = cluster?.sites?.is_switching || warns(self.report, "home_unreachable");
    return [
        healthSection(shown),
        element("div", {}, scriptsSection(members)),
        element("div", {}, view.member && detailsSection(shown, view.member), areSitesUrgent && sites),
        chartsSection(shown, view),
        element("div.pair", {}, slowSection(shown, view, members), eventsSection(shown, view)),
        element("div.pair", {}, commandsSection(view, members), errorsSection(view, members)),
        element("div", {}, errorSamplesSection(view, members)),
        clientsSection(view, members),
        patternsSection(shown, view, keys),
        element("div.pair", {}, largestSection(view, keys), hotKeysSection(view, members)),
        element("div", {}, indexesSection(shown, view, members)),
        shown.shards.length > 0 ? nodesSection(shown, view) : replicasSection(self.report),
        element("div", {}, !areSitesUrgent && sites),
        element("div", {}, cluster && slotsSection(shown, view, cluster)),
        element("div", {}, cluster && movesSection(shown, view, cluster)),
        element("div", {}, storageSection(shown, members)),
        element("div", {}, cacheSection(shown, members)),
        element("div", {}, compressionSection(shown, members)),
        element("div", {}, coldSection(shown, members)),
        element("div", {}, forwardingSection(shown, members)),
        element("div", {}, orderingSection(members)),
        element("div", {}, shown.shards.length === 0 && detailsSection(shown, self)),
    ];
}

/** Updates the document to match the model and the view. */
function draw() {
    if (model === undefined) {
        return;
    }
    view.member = model.members.find((member) => member.facts && `#${member.id}` === location.hash);
    view.bars = SLOTS / GROUP_SLOTS;
    while (view.bars > 1 && view.bars * BAR_PIXELS_MIN > content.clientWidth) {
        view.bars /= 2;
    }
    update(content, sections(model));
    update(byId("shortcuts"), Object.entries(SHORTCUTS).filter(([id]) => byId(id))
        .map(([id, title]) => element("button", { type: "button", "data-section": id }, title)));
    update(scope, [
        element("option", { value: "" }, "Whole cluster"),
        ...model.members.map(({ id, shard, address }) => element("option", { value: id }, `${shard?.letter} · ${address}`)),
    ]);
    scope.hidden = model.shards.length === 0;
    if (scope.value !== (view.member?.id ?? "")) {
        scope.value = view.member?.id ?? "";
    }
    document.title = `${judge(model).title} · Tarn`;
}

/** @param {string} trouble Empty: the server has answered. */
function showTrouble(trouble) {
    const since = model ? ` Showing data from ${format.clock(memory.answeredMs)}.` : "";
    update(byId("trouble"), [new Text(trouble && trouble + since)]);
    byId("trouble").hidden = trouble === "";
    content.classList.toggle("stale", trouble !== "");
    if (trouble !== "") {
        document.title = "No response · Tarn";
    }
}

// ---- asking ----

/**
 * Fetches a route of the serving node. Throws after a network error or timeout.
 * @param {string} route
 */
async function request(route) {
    const abort = new AbortController();
    const limit = setTimeout(() => abort.abort(), PATIENCE_MS);
    try {
        // fetch() refuses an address with a password in it, and location.origin has none.
        const response = await fetch(new URL(route, location.origin + location.pathname), { signal: abort.signal });
        return { ok: response.ok, status: response.status, body: await response.text() };
    } finally {
        clearTimeout(limit);
    }
}

/** Returns what went wrong, or an empty string. */
async function fetchModel() {
    const samples = memory.samplesWanted();
    try {
        const { ok, status, body } = await request(`data?samples=${samples}`);
        if (!ok) {
            isPaused ||= status === 401; // Each new try would ask for the password again.
            return `The server returned HTTP ${status}: ${body.trim()}`;
        }
        model = memory.take(body, samples);
        return "";
    } catch {
        return `${location.host} is not responding.${model?.cluster ? " Try the web UI of another node." : ""}`;
    }
}

const refreshUsage = () => usageSource.refresh(() => request("memory"), draw);

const isUsageVisible = () =>
    byId("patterns").getBoundingClientRect().top < innerHeight && byId("largest").getBoundingClientRect().bottom > 0;

/** Asks now, and again after a period. A page that is paused or hidden asks nothing. */
async function ask() {
    clearTimeout(timer);
    if (!isPaused && !isAsking && (!document.hidden || model === undefined)) {
        isAsking = true;
        const trouble = await fetchModel();
        isAsking = false;
        timer = setTimeout(ask, PERIOD_MS * Math.ceil((model?.members.length ?? 1) / NODES_PER_PERIOD));
        draw();
        showTrouble(trouble);
        if (trouble === "" && usageSource.isDue(isUsageVisible())) {
            refreshUsage();
        }
    }
    byId("clock").textContent = model ? `${isPaused ? "Paused at" : "Updated"} ${format.clock(memory.answeredMs)}` : "";
    byId("pause").textContent = isPaused ? "Resume" : "Pause";
}

// ---- pointer and keyboard ----

/** @param {Event} event */
const plotOf = (event) => (event.target instanceof Element ? event.target.closest("[data-cursor]") : null);

/**
 * Puts the cursor of the charts, or of the slots' picture, at a place.
 * @param {Element} plot
 * @param {number | undefined} place Undefined takes the cursor away.
 */
function moveCursor(plot, place) {
    const last = Number(plot.getAttribute("aria-valuemax"));
    const at = place === undefined ? undefined : Math.min(Math.max(Math.round(place), 0), last);
    const { bar, period } = view;
    if (plot.getAttribute("data-cursor") === "slots") {
        view.bar = at;
    } else if (model !== undefined) {
        view.period = at === undefined ? undefined : firstPeriod(model) + at;
    }
    if (bar !== view.bar || period !== view.period) {
        draw();
    }
}

/** @param {PointerEvent} event */
function followPointer(event) {
    const plot = plotOf(event);
    if (plot !== null) {
        const { left, width } = plot.getBoundingClientRect();
        const places = Number(plot.getAttribute("aria-valuemax")) + 1;
        moveCursor(plot, ((event.clientX - left) / width) * places - 0.5);
    }
}

/** @param {PointerEvent | FocusEvent} event */
function leavePlot(event) {
    const plot = plotOf(event);
    // A finger that is lifted leaves the cursor, so that the figures can be read.
    const isFinger = event instanceof PointerEvent && event.pointerType === "touch";
    if (plot !== null && !isFinger && !(event.relatedTarget instanceof Node && plot.contains(event.relatedTarget))) {
        moveCursor(plot, undefined);
    }
}

/** @param {KeyboardEvent} event */
function followKey(event) {
    const plot = plotOf(event);
    if (plot !== null && !event.altKey && !event.metaKey && (event.key in KEY_STEPS || event.key === "Escape")) {
        event.preventDefault();
        moveCursor(plot, event.key === "Escape" ? undefined : Number(plot.getAttribute("aria-valuenow")) + KEY_STEPS[event.key]);
    }
}

content.addEventListener("pointerdown", followPointer);
content.addEventListener("pointermove", followPointer);
content.addEventListener("pointerout", leavePlot);
content.addEventListener("focusout", leavePlot);
content.addEventListener("keydown", followKey);
content.addEventListener("click", ({ target }) => {
    if (target instanceof HTMLElement && target.dataset.measure !== undefined) {
        view.measure = target.dataset.measure;
        draw();
    } else if (target instanceof HTMLElement && target.dataset.order !== undefined) {
        view.order = target.dataset.order;
        draw();
    } else if (target instanceof HTMLElement && target.dataset.slowOrder !== undefined) {
        view.slowOrder = target.dataset.slowOrder;
        draw();
    } else if (target === byId("resample")) {
        refreshUsage();
    } else if (target instanceof HTMLElement && target.dataset.fold !== undefined) {
        if (!view.unfolded.delete(target.dataset.fold)) {
            view.unfolded.add(target.dataset.fold);
        }
        draw();
    }
});
// The shortcuts are not links, because the URL's fragment selects the node.
document.body.addEventListener("click", ({ target }) => {
    if (target instanceof HTMLElement && target.dataset.section !== undefined) {
        byId(target.dataset.section).scrollIntoView();
        byId(`${target.dataset.section}-title`).focus({ preventScroll: true });
    }
});
scope.addEventListener("change", () => (location.hash = scope.value));
byId("pause").addEventListener("click", () => {
    isPaused = !isPaused;
    ask();
});
addEventListener("hashchange", () => {
    draw();
    scrollTo(0, 0);
});
addEventListener("resize", draw);
document.addEventListener("visibilitychange", ask);
ask();
