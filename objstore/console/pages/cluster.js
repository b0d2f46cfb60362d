// How the cluster is, for its administrators: the verdict, what speaks against it and what helps, nodes and drives.

import { administrationView } from "./administration.js";
import { commandText, openDialog, openForm, openSecrets } from "./dialogs.js";
import { element, icon, iconButton, nameOf } from "./dom.js";
import { addDrive, openDrive } from "./drives.js";
import { countText, durationText, sizeText, timeText } from "./text.js";

/**
 * What GET /api/v1/cluster answers.
 *
 * @typedef {{name: string, problem: string, size_bytes: number, free_bytes: number, partitions: number,
 *     quarantined: number, errors: number, leaving: number, is_drained: boolean}} Drive
 * @typedef {{name: string, state: string, began_s: number | null, took_s: number | null, failures: number | null}} Daemon
 * @typedef {{name: string, state: string, problem?: string, drives: Drive[], daemons: Daemon[]}} ClusterNode
 * @typedef {{severity: string, what: string, node: string, text: string, step: string, machine: string}} Reason
 * @typedef {{partitions: number, left_s: number | null, steps: string}} Moving left_s: null while nobody can tell
 * @typedef {{directory: string, has_users: boolean, takes_nodes: boolean, verdict: string, reasons: Reason[], moving: Moving,
 *     consistency: string[], nodes: ClusterNode[]}} ClusterReport
 */

const AGAIN_MS = 10000;
const MEANINGS = /** @type {Record<string, string>} */ ({
    OK: "Nothing to do",
    DEGRADED: "Somebody should look; there are copies to spare",
    "DATA AT RISK": "The next fault may lose or hide data",
});
const STATES = /** @type {Record<string, string>} */ ({ ready: "runs", held: "held down", silent: "does not answer" });

/**
 * A word and a colour for a verdict.
 *
 * @param {string} verdict
 * @param {string} [text]
 */
export function verdictMark(verdict, text = verdict) {
    return element("span", { class: `mark ${verdict === "OK" ? "good" : verdict === "DEGRADED" ? "doubtful" : "bad"}` }, text);
}

/**
 * @param {import("./administration.js").Administration} administration
 * @param {(report: ClusterReport) => void} seen called with each new state
 * @returns {import("./workspace.js").View}
 */
export function clusterView(administration, seen) {
    const content = element("div", { class: "sheet" }, element("p", { class: "faint" }, "Loading …"));

    async function look() {
        try {
            const report = await administration.cluster();
            replaceContent(content, sheet(report));
            seen(report);
        } catch (error) {
            content.replaceChildren(element("p", { class: "wrong", role: "alert" }, error instanceof Error ? error.message : String(error)));
        }
    }

    async function keepLooking() {
        await look();
        window.setTimeout(() => content.isConnected && keepLooking(), AGAIN_MS);
    }

    /** @param {ClusterReport} report */
    function sheet({ verdict, reasons, consistency, moving, nodes, takes_nodes: takesNodes }) {
        const add = element("button", { type: "button", click: () => void addNode(administration) }, icon("add"), "Add a node");
        return [
            element("p", { class: "verdict" }, verdictMark(verdict), MEANINGS[verdict] ?? ""),
            element("p", { class: "faint" }, consistency.length ? `Consistency is ${consistency.join("; ")}.` : ""),
            element("ul", { class: "reasons", "aria-label": "Reasons" }, ...reasons.map(reasonItem)),
            element("div", { class: "bar" }, element("h2", {}, "Nodes"), ...(takesNodes ? [add] : [])),
            ...movingText(moving).map((text) => element("p", {}, text)),
            element("ul", { class: "nodes", "aria-label": "Nodes" }, ...nodes.map(nodeItem)),
        ];
    }

    /** @param {ClusterNode} node */
    function nodeItem({ name, state, problem, drives, daemons }) {
        const mark = verdictMark(state === "ready" ? "OK" : "DEGRADED", STATES[state] ?? state);
        if (problem) {
            return element("li", {}, element("header", {}, element("h3", {}, nameOf(name)), mark), element("p", { class: "wrong" }, problem));
        }
        const open = element("button", { type: "button", class: "link", "aria-label": `Daemons of ${name}`, click: () => openDaemons(name, daemons) }, nameOf(name));
        const add = iconButton("add", `Add a drive to ${name}`, () => addDrive(administration, name, look));
        const head = element("header", {}, element("h3", {}, open), element("span", { class: "line" }, mark, add));
        return element("li", {}, head, ...drives.map((drive) => driveItem(drive, name, () => openDrive(administration, name, drive, look))));
    }

    void keepLooking();
    return administrationView(administration, "Status", content);
}

/**
 * Draw anew, and leave the keyboard where it is.
 *
 * @param {HTMLElement} content
 * @param {HTMLElement[]} children
 */
function replaceContent(content, children) {
    const focused = content.contains(document.activeElement) ? document.activeElement?.getAttribute("aria-label") : null;
    content.replaceChildren(...children);
    if (focused) {
        /** @type {HTMLElement | null} */ (content.querySelector(`[aria-label="${CSS.escape(focused)}"]`))?.focus();
    }
}

/**
 * Another machine joins by a command, which has a token that is told once.
 *
 * @param {import("./administration.js").Administration} administration
 */
async function addNode(administration) {
    const command = await administration.command("node token");
    openForm({
        title: "Add a node",
        content: [element("p", {}, "A machine joins by a command with a token, which is good once, within an hour."), commandText(command)],
        action: "Make a token",
        async run() {
            const made = await administration.ask("POST", "node-tokens");
            openSecrets("On the new machine", { Command: made.command });
        },
    });
}

/** @param {Moving} moving */
function movingText({ partitions, left_s: left, steps }) {
    const when = left === null ? "" : `, for about ${durationText(left)} more`;
    const moving = partitions > 0 ? [`${countText(partitions, "partition")} move to other drives${when}.`] : [];
    return steps ? [...moving, `Next step of the last change: ${steps}.`] : moving;
}

/** @param {Reason} reason */
function reasonItem({ severity, text, step, machine }) {
    const isCommand = step.startsWith("objstore ");
    const where = machine ? element("p", { class: "faint" }, "On ", nameOf(machine), ":") : null;
    return element("li", {}, verdictMark(severity), element("div", {}, element("p", {}, text), where, element(isCommand ? "code" : "p", { class: "faint" }, step)));
}

/**
 * What works in the background of a node, and how its last pass went.
 *
 * @param {string} node
 * @param {Daemon[]} daemons
 */
function openDaemons(node, daemons) {
    const head = ["Daemon", "State", "Last pass", "Took", "Failures"].map((text) => element("th", { scope: "col" }, text));
    const rows = daemons.map(({ name, state, began_s: began, took_s: took, failures }) => {
        const cells = [state, began === null ? "none yet" : timeText(began), took === null ? "–" : `${took.toFixed(1)} s`, String(failures ?? "–")];
        return element("tr", {}, element("th", { scope: "row" }, name), ...cells.map((text) => element("td", {}, text)));
    });
    const table = element("table", {}, element("thead", {}, element("tr", {}, ...head)), element("tbody", {}, ...rows));
    openDialog("Daemons", element("p", {}, nameOf(node, "whole")), element("div", { class: "scrolled" }, table));
}

/**
 * @param {Drive} drive
 * @param {string} node
 * @param {() => void} open
 */
function driveItem({ name, problem, size_bytes, free_bytes, partitions, leaving, is_drained }, node, open) {
    const title = element("button", { type: "button", class: "link", "aria-label": `Drive ${node}/${name}`, click: open }, nameOf(name));
    if (problem) {
        return element("div", { class: "drive" }, element("div", { class: "line" }, title), element("p", { class: "wrong" }, problem));
    }
    const used = size_bytes - free_bytes;
    const percent = size_bytes > 0 ? Math.round((100 * used) / size_bytes) : 0;
    const meter = element("meter", { min: 0, max: 100, high: 90, optimum: 0, value: percent, "aria-label": `Used of ${name}` });
    const moving = leaving > 0 ? `${countText(leaving, "partition")} to move away` : "empty";
    return element(
        "div",
        { class: "drive" },
        element("div", { class: "line" }, title, element("span", {}, `${countText(partitions, "partition")}, ${percent} %`)),
        meter,
        element("p", { class: "faint" }, `${sizeText(free_bytes)} free of ${sizeText(size_bytes)}`),
        is_drained || leaving > 0 ? element("p", {}, is_drained ? `Drained: ${moving}` : moving) : null,
    );
}
