// The rings page, which shows each drive's share of the data and the dispersion of the replicas.

import { administrationView } from "./administration.js";
import { drawing, element, nameOf } from "./dom.js";
import { percentText, roleText } from "./text.js";

/**
 * The response to GET /api/v1/rings. `wanted` is the number of partition replicas that a drive's weight entitles it to,
 * and `leaving` the number that are moving away from it.
 *
 * @typedef {{node: string, drive: string, zone: number, partitions: number, wanted: number, leaving: number}} Share
 * @typedef {{ring: string, version: number | null, drives: number, replicas: number, balance: number, dispersion: number,
 *     draining: number, differs: string[], shares: Share[]}} Ring
 */

const HUES = 8;
const GAP = 0.004;
const RADIUS = 42;
const PERCENT = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function ringsView(administration) {
    const content = element("div", { class: "sheet" }, element("p", { class: "faint" }, "Loading …"));

    async function refresh() {
        try {
            const { rings, notes } = await administration.ask("GET", "rings");
            const texts = notes.map((/** @type {string} */ note) => element("p", {}, note));
            content.replaceChildren(...texts, element("ul", { class: "rings", "aria-label": "Rings" }, ...rings.map(ringItem)));
        } catch (error) {
            content.replaceChildren(element("p", { class: "wrong", role: "alert" }, error instanceof Error ? error.message : String(error)));
        }
    }

    void refresh();
    return administrationView("Rings", content);
}

/** @param {Share[]} shares */
const totalOf = (shares) => shares.reduce((sum, share) => sum + share.partitions, 0) || 1;
/** @param {Share[]} shares */
const leavingOf = (shares) => shares.reduce((sum, share) => sum + share.leaving, 0);

/** @param {Ring} ring */
function ringItem(ring) {
    const { replicas, drives, balance, dispersion, draining, differs, shares } = ring;
    const moving = leavingOf(shares);
    const undrained = draining + leavingOf(shares.filter(({ wanted }) => wanted === 0));
    const facts = [
        ["Replicas", String(replicas)],
        ["Drives", String(drives)],
        ["Balance", balance < 0.005 ? "even" : `up to ${percentText(balance)} off target`],
        ["Dispersion", dispersion < 0.005 ? "as far apart as the nodes and zones allow" : `${percentText(dispersion)} share a failure domain`],
        ...(moving ? [["Moving", `${percentText((100 * moving) / totalOf(shares))} of the data`]] : []),
        ...(undrained ? [["Draining", `${percentText((100 * undrained) / totalOf(shares))} of the data is left to move`]] : []),
        ...(differs.length > 0 ? [["Differs on", differs.join(", ")]] : []),
    ].flatMap(([name, text]) => [element("dt", {}, name), element("dd", {}, text)]);
    const hues = new Map([...new Set(shares.map((share) => share.node))].map((node, index) => [node, `hue-${index % HUES}`]));
    const head = element("div", { class: "ring" }, circle(shares, hues), element("div", {}, element("h2", { title: ring.ring }, nameOf(roleText(ring.ring))), element("dl", {}, ...facts)));
    return element("li", {}, head, element("div", { class: "scrolled" }, sharesTable(shares, hues)));
}

/**
 * Draws one arc for each drive, in proportion to its share. The table beside it has the same data.
 *
 * @param {Share[]} shares
 * @param {Map<string, string>} hues
 */
function circle(shares, hues) {
    const total = totalOf(shares);
    let start = 0;
    const arcs = shares.map(({ node, drive, partitions }) => {
        const part = partitions / total;
        const dash = `${Math.max(part - GAP, part / 2)} 1`;
        const title = drawing("title", {}, `${node}/${drive}: ${percentText(100 * part)}`);
        const arc = drawing("circle", { r: RADIUS, pathLength: 1, class: hues.get(node) ?? "", "stroke-dasharray": dash, "stroke-dashoffset": -start }, title);
        start += part;
        return arc;
    });
    return drawing("svg", { viewBox: "-50 -50 100 100", class: "circle", "aria-hidden": "true" }, ...arcs);
}

/**
 * @param {Share[]} shares
 * @param {Map<string, string>} hues
 */
function sharesTable(shares, hues) {
    const head = ["Drive", "Zone", "Share", "Target"].map((text) => element("th", { scope: "col" }, text));
    const total = totalOf(shares);
    const part = (/** @type {number} */ count) => `${PERCENT.format((100 * count) / total)} %`;
    const cell = (/** @type {string | number} */ text) => element("td", {}, String(text));
    const rows = shares.map(({ node, drive, zone, partitions, wanted }) => {
        const name = element("th", { scope: "row" }, element("span", { class: `swatch ${hues.get(node)}` }), nameOf(`${node}/${drive}`));
        return element("tr", {}, name, cell(zone), cell(part(partitions)), cell(wanted === 0 ? "none" : part(wanted)));
    });
    return element("table", {}, element("thead", {}, element("tr", {}, ...head)), element("tbody", {}, ...rows));
}
