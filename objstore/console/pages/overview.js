// The overview for administrators: health, capacity, stored objects, current traffic, and a grid of nodes and drives.

import { administrationView, keepFresh, replaceContent } from "./administration.js";
import { driveUsage, nodeMark, summary, verdictMark } from "./cluster.js";
import { element, icon, nameOf } from "./dom.js";
import { openDrive } from "./drives.js";
import { CHARTS, chartOf, fitted, sizeRate } from "./history.js";
import { activityOf, drainState, progressViews } from "./progress.js";
import { countText, durationText, numberText, sizeText, timeText } from "./text.js";

/** @typedef {import("./cluster.js").ClusterReport} ClusterReport */
/** @typedef {import("./history.js").Span} Span */

const STATUS_MS = 10000;
const TOTALS_MS = 15000;
const NEARLY_FULL = 90;
const NAMED = 3;
const rate = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });

/**
 * Each part has its own request, so that a slow or failed one does not hide the others.
 *
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function overviewView(administration) {
    const [health, capacity, stored, traffic] = [tile("Health"), tile("Capacity"), tile("Objects"), tile("Traffic")];
    const grid = element("ul", { class: "grid", "aria-label": "Nodes" });
    const charts = element("div", { class: "charts" });
    const tiles = element("div", { class: "tiles" }, ...[health, capacity, stored, traffic].map((each) => each.parentElement));
    const heading = element("div", { class: "line" }, element("h2", {}, "Nodes and drives"), element("a", { href: "#/cluster" }, "Manage"));
    const progress = element("div", { class: "transfers" });
    const content = element("div", { class: "sheet" }, tiles, element("section", { class: "card" }, heading, progress, grid), charts);

    const refresh = keepFresh(health, STATUS_MS, async () => {
        const report = await administration.cluster().catch((error) => {
            capacity.replaceChildren(figure("–"));
            progress.replaceChildren();
            grid.replaceChildren(element("li", { class: "faint" }, "The state of the nodes and drives is unknown."));
            throw error;
        });
        replaceContent(health, healthOf(report));
        capacity.replaceChildren(...capacityOf(report));
        progress.replaceChildren(...progressViews(report));
        replaceContent(grid, report.nodes.map((node) => nodeItem(node, (drive) => openDrive(administration, node.name, drive, refresh))));
    });
    keepFresh(stored, TOTALS_MS, async () => {
        const { buckets, objects, bytes, is_complete: isComplete } = await administration.ask("GET", "totals");
        const note = isComplete ? "Recent changes appear with a delay." : "Some drives were not counted.";
        stored.replaceChildren(figure(numberText(objects)), detail(`${sizeText(bytes)} in ${countText(buckets, "bucket")}`), detail(note));
    });
    keepFresh(traffic, TOTALS_MS, async () => {
        /** @type {{spans: Span[], notes: string[]}} */
        const { spans, notes } = await administration.ask("GET", "traffic");
        const shown = fitted(spans);
        traffic.replaceChildren(...trafficOf(shown.at(-1)), ...notes.map(detail));
        charts.replaceChildren(...(shown.length > 0 ? [CHARTS.requests, CHARTS.throughput].map((chart) => chartOf(chart, shown)) : []));
    });
    return administrationView("Overview", content);
}

/** Creates a tile and returns its body. @param {string} title */
function tile(title) {
    const body = element("div", {}, detail("Loading …"));
    element("section", { class: "card tile", "aria-label": title }, element("h2", {}, title), body);
    return body;
}

/** @param {...(Node | string)} content */
const figure = (...content) => element("p", { class: "figure" }, ...content);
/** @param {string} text */
const detail = (text) => element("p", { class: "faint" }, text);
/** @param {string} text */
const unit = (text) => element("span", { class: "faint" }, ` ${text}`);

/** @param {ClusterReport} report */
function healthOf(report) {
    const { health: verdict, causes, nodes } = report;
    const drives = nodes.flatMap((node) => node.drives.map((drive) => node.state === "ready" && !drive.problem));
    const running = nodes.filter(({ state }) => state === "ready").length;
    const counts = `${running} of ${countText(nodes.length, "node")} and ${drives.filter(Boolean).length} of ${countText(drives.length, "drive")} online${omitted(nodes)}`;
    const problems = element("a", { href: "#/cluster", "aria-label": "Show the problems" }, `Show ${countText(causes.length, "problem")}`);
    return [figure(verdictMark(verdict)), element("p", {}, summary(report)), detail(counts), detail(verificationText(report.verification)), ...(causes.length > 0 ? [problems] : [])];
}

/** @param {ClusterReport["verification"]} verification */
function verificationText({ known_age_s: age, drives, unverified, unknown }) {
    /** @param {string[]} names */
    const listed = (names) => names.slice(0, NAMED).join(", ") + (names.length > NAMED ? ` and ${names.length - NAMED} more` : "");
    const gaps = [...(unverified.length > 0 ? [`Not verified yet: ${listed(unverified)}.`] : []), ...(unknown.length > 0 ? [`Verification unknown: ${listed(unknown)}.`] : [])];
    const subject = gaps.length > 0 ? `The data on ${countText(drives, "other drive")}` : "All data";
    return [...gaps, ...(age === null ? [] : [`${subject} was verified at most ${durationText(age)} ago.`])].join(" ") || "There is no data to verify yet.";
}

/** @param {ClusterReport} report */
function capacityOf({ capacity, totals, nodes }) {
    const first = capacity.find((each) => each.is_default) ?? capacity[0];
    if (!first) {
        return [figure("–"), detail("No drive has reported its size.")];
    }
    const { size_bytes: size, free_bytes: free } = first;
    const others = capacity.filter((each) => each !== first);
    return [
        figure(sizeText(free), unit("free for objects")),
        element("meter", { min: 0, max: 100, high: NEARLY_FULL, optimum: 0, value: size ? (100 * (size - free)) / size : 0, "aria-label": "Space used" }),
        detail(`${sizeText(size - free)} used of ${sizeText(size)} in ${first.policy}, with ${first.scheme}`),
        ...others.map((each) => detail(`Or ${sizeText(each.free_bytes)} free of ${sizeText(each.size_bytes)} in ${each.policy}, with ${each.scheme}`)),
        detail(`${sizeText(totals.size_bytes)} on the drives${omitted(nodes)}`),
    ];
}

/** Returns a clause about the nodes whose drives are unknown, or "". @param {ClusterReport["nodes"]} nodes */
function omitted(nodes) {
    const count = nodes.filter(({ state }) => state === "silent").length;
    return count > 0 ? `, without the drives of ${countText(count, "unresponsive node")}` : "";
}

/** @param {Span | undefined} minute the most recent minute that has data */
function trafficOf(minute) {
    if (!minute) {
        return [figure("–"), detail("Statistics appear after the first minute.")];
    }
    const { began_s: began, requests, failed, received_bytes: received, sent_bytes: sent } = minute;
    return [
        figure(requests >= 6000 ? numberText(Math.round(requests / 60)) : rate.format(requests / 60), unit("requests/s")),
        detail(`${sizeRate(received / 60)} in, ${sizeRate(sent / 60)} out`),
        element("p", { class: failed > 0 ? "wrong" : "faint" }, `${countText(failed, "failed request")} at ${timeText(began)}`),
    ];
}

/**
 * @param {import("./cluster.js").ClusterNode} node
 * @param {(drive: import("./cluster.js").Drive) => void} open
 */
function nodeItem({ name, state, is_down: isDown, drives }, open) {
    const buttons = drives.map((drive) => {
        const percent = driveUsage(drive);
        const activity = state === "ready" ? activityOf(drive) : "";
        const colour = drive.problem ? "bad" : state !== "ready" || activity || percent >= NEARLY_FULL || drive.is_drained ? "doubtful" : "good";
        const text = drive.problem ? drive.problem.split(":")[0] : drainState(drive) || activity || `${percent} % used`;
        const properties = { type: "button", class: `slot ${colour}`, "aria-label": `Drive ${name}/${drive.name}`, title: drive.problem || null, click: () => open(drive) };
        return element("button", properties, icon("drive"), nameOf(drive.name), element("span", {}, text));
    });
    return element("li", {}, element("div", { class: "line" }, element("h3", {}, nameOf(name)), nodeMark(state, isDown)), element("div", { class: "slots" }, ...buttons));
}
