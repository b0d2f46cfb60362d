// The status page for administrators: the cluster's health, its problems and next steps, and its nodes and drives.

import { administrationView, keepFresh, replaceContent } from "./administration.js";
import { commandText, openDialog, openForm, openSecrets } from "./dialogs.js";
import { logsLink } from "./logs.js";
import { element, icon, iconButton, nameOf } from "./dom.js";
import { addDrive, factList, hardwareFacts, openDrive } from "./drives.js";
import { activityOf, drainState, progressViews } from "./progress.js";
import { countText, durationText, roleText, sizeText, timeText } from "./text.js";
import { toleranceSection } from "./tolerance.js";

/**
 * The response to GET /api/v1/cluster.
 *
 * @typedef {{name: string, problem: string, size_bytes: number, free_bytes: number, partitions: number,
 *     quarantined: number, errors: number, leaving: number, is_drained: boolean, is_unused?: boolean, sharing?: number,
 *     damaged?: number, stale_partitions?: number, progress?: Transfer | null, assigned?: Record<string, number>, hardware?: Hardware | null}} Drive
 * @typedef {{mount_point: string, disks: {device: string, model: string, serial: string}[]}} Hardware
 * @typedef {{kind: string, done_bytes: number, total_bytes: number | null, bytes_per_s: number | null,
 *     left_s: number | null}} Transfer The progress of a "rebuild" or a "rebalance". Unknown figures are null.
 * @typedef {{name: string, state: string, began_s: number | null, took_s: number | null, failures: number | null}} Daemon
 * @typedef {{name: string, state: string, problem?: string, is_down?: boolean, drives: Drive[], daemons: Daemon[]}} ClusterNode
 * @typedef {{severity: string, what: string, node: string, text: string, step: string, machine: string}} Reason
 * @typedef {{partitions: number, left_s: number | null, steps: string}} Moving left_s is null while it is unknown
 * @typedef {{directory: string, has_users: boolean, takes_nodes: boolean, health: string, reasons: Reason[], moving: Moving, change: {text: string} | null,
 *     causes: number[], requests: {state: string, text: string}, consistency: string[], machines_text: string, shared_disk_texts: string[], nodes: ClusterNode[],
 *     event_targets: {target: string, backlog: number, error: string}[],
 *     capacity: {policy: string, scheme: string, is_default: boolean, size_bytes: number, free_bytes: number}[],
 *     verification: {known_age_s: number | null, drives: number, unverified: string[], unknown: string[]},
 *     progress: (Transfer & {drives: string[]})[], totals: {size_bytes: number}, policies: import("./tolerance.js").PolicyState[], reconstruction: import("./tolerance.js").Progress}} ClusterReport
 */

const REFRESH_MS = 10000;
const MEANINGS = /** @type {Record<string, string>} */ ({
    OK: "The cluster is healthy.",
    DEGRADED: "The cluster needs attention.",
    "DATA AT RISK": "Another failure may make data unavailable or lose it.",
});
const STATES = /** @type {Record<string, string>} */ ({ ready: "running", held: "stopped", silent: "unresponsive", late: "state unknown" });
const DRAIN_TEXTS = /** @type {Record<string, string>} */ ({ draining: "Draining: data is left to move", drained: "Drained: empty" });
/** Kinds of problems whose text begins with a short sentence, such as "drive n2/d1 is missing". */
const HEADLINES = ["disk", "node", "process", "unreachable", "removed", "unusable", "full", "near-full"];

/**
 * Summarizes the health in one line, such as "Drive n2/d1 is missing. Requests are served by the remaining replicas."
 *
 * @param {ClusterReport} report
 */
export function summary({ health: verdict, reasons, causes, requests, change }) {
    const first = reasons[causes[0]];
    const cause = HEADLINES.includes(first?.what) || first?.text.startsWith("the state of node ") ? first.text.split(/[:;] | \(/)[0] : "";
    const headline = cause && `${cause[0].toUpperCase()}${cause.slice(1)}.`;
    const meaning = headline && verdict === "DEGRADED" ? "" : MEANINGS[verdict];
    return [headline, meaning, verdict === "OK" && requests.state === "served" ? "" : requests.text, change && `A change is in progress: ${change.text}.`].filter(Boolean).join(" ");
}

/**
 * Creates a label in the colour of a health state.
 *
 * @param {string} verdict
 * @param {string} [text]
 */
export function verdictMark(verdict, text = verdict) {
    return element("span", { class: `mark ${verdict === "OK" ? "good" : verdict === "DEGRADED" ? "doubtful" : "bad"}` }, text);
}

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function clusterView(administration) {
    const content = element("div", { class: "sheet" }, element("p", { class: "faint" }, "Loading …"));
    const refresh = keepFresh(content, REFRESH_MS, async () => replaceContent(content, sheet(await administration.cluster())));

    /** @param {Reason[]} reasons */
    function openConsequences(reasons) {
        openDialog("Consequences", element("ul", { class: "reasons" }, ...reasons.map(reasonItem))).classList.add("wide");
    }

    /** @param {ClusterReport} report */
    function sheet(report) {
        const { health: verdict, reasons, causes, consistency, moving, nodes, takes_nodes: takesNodes } = report;
        const rest = reasons.filter((_, index) => !causes.includes(index));
        const more = element("button", { type: "button", class: "link", "aria-label": "Show the consequences", click: () => openConsequences(rest) }, `Show ${countText(rest.length, "consequence")}`);
        const add = element("button", { type: "button", click: () => void addNode(administration) }, icon("add"), "Add a node");
        return [
            element("p", { class: "verdict" }, verdictMark(verdict), summary(report)),
            element("p", { class: "faint" }, consistency.length ? `Consistency is ${consistency.join("; ")}.` : ""),
            element("ul", { class: "reasons", "aria-label": "Causes" }, ...causes.map((index) => reasonItem(reasons[index]))),
            ...(rest.length > 0 ? [element("p", {}, more)] : []),
            ...report.event_targets.filter(({ error }) => error).map(failingTarget),
            ...progressViews(report),
            ...toleranceSection(report.policies, report.shared_disk_texts, report.reconstruction),
            element("div", { class: "bar" }, element("h2", {}, "Nodes"), ...(takesNodes ? [add] : [])),
            ...[report.machines_text, ...movingText(moving, report.progress.length > 0 || Boolean(report.change))].filter(Boolean).map((text) => element("p", {}, text)),
            element("ul", { class: "nodes", "aria-label": "Nodes" }, ...nodes.map(nodeItem)),
        ];
    }

    /** @param {ClusterNode} node */
    function nodeItem({ name, state, problem, is_down: isDown, drives, daemons }) {
        const mark = nodeMark(state, isDown);
        if (problem) {
            return element("li", {}, element("header", {}, element("h3", {}, nameOf(name)), mark), element("p", { class: "wrong" }, problem));
        }
        const open = element("button", { type: "button", class: "link", "aria-label": `Background tasks of ${name}`, click: () => openDaemons(name, daemons) }, nameOf(name));
        const add = iconButton("add", `Add a drive to ${name}`, () => addDrive(administration, name, refresh));
        const head = element("header", {}, element("h3", {}, open), element("span", { class: "line" }, mark, add));
        return element("li", {}, head, ...drives.map((drive) => driveItem(drive, name, state, () => openDrive(administration, name, drive, refresh))));
    }

    return administrationView("Status", content);
}

/**
 * Creates the label for the state of a node.
 *
 * @param {string} state
 * @param {boolean} [isDown] false for a node that has not reported, but does not count as down
 */
export function nodeMark(state, isDown) {
    return verdictMark(state === "ready" ? "OK" : "DEGRADED", STATES[isDown === false ? "late" : state] ?? state);
}

/** Returns the used space in whole percent. @param {Drive} drive */
export function driveUsage({ size_bytes: size, free_bytes: free }) {
    return size > 0 ? Math.round((100 * (size - free)) / size) : 0;
}

/**
 * Creates a join token and shows, only once, the command that uses it.
 *
 * @param {import("./administration.js").Administration} administration
 */
async function addNode(administration) {
    const command = await administration.command("node token");
    openForm({
        title: "Add a node",
        content: [element("p", {}, "A new node joins by running a command with a token. The token can be used once and expires after an hour."), commandText(command)],
        action: "Create token",
        async run() {
            const made = await administration.ask("POST", "node-tokens");
            openSecrets("Run on the new node", { Command: made.command });
        },
    });
}

/**
 * @param {Moving} moving
 * @param {boolean} hasProgress whether the page already shows the remaining time
 */
function movingText({ partitions, left_s: left, steps }, hasProgress) {
    const when = left === null || hasProgress ? "" : `, about ${durationText(left)} remaining`;
    const moving = partitions > 0 ? [`Moving data to other drives${when}.`] : [];
    return steps ? [...moving, `Next step of the last change: ${steps}.`] : moving;
}

/** @param {ClusterReport["event_targets"][number]} queue */
function failingTarget({ target, backlog, error }) {
    return element("p", { class: "wrong" }, `Deliveries to the event target ${target} are failing (${error}), with ${countText(backlog, "event")} queued.`);
}

/** @param {Reason} reason */
function reasonItem({ severity, text, step, machine }) {
    const [, advice, command] = step.match(/^(|.*?: )(objstore .*)$/) ?? ["", step, ""];
    const where = machine ? element("p", { class: "faint" }, "On ", nameOf(machine), ":") : null;
    return element("li", {}, verdictMark(severity), element("div", {}, element("p", {}, text), where, advice ? element("p", { class: "faint" }, advice) : null, command ? element("code", { class: "faint" }, command) : null, logsLink(command)));
}

/**
 * Shows a node's daemons and the result of each one's last pass.
 *
 * @param {string} node
 * @param {Daemon[]} daemons
 */
function openDaemons(node, daemons) {
    const head = ["Task", "State", "Last pass", "Duration", "Failures"].map((text) => element("th", { scope: "col" }, text));
    const rows = daemons.map(({ name, state, began_s: began, took_s: took, failures }) => {
        const cells = [state, began === null ? "none yet" : timeText(began), took === null ? "–" : `${took.toFixed(1)} s`, String(failures ?? "–")];
        return element("tr", {}, element("th", { scope: "row", title: name }, roleText(name)), ...cells.map((text) => element("td", {}, text)));
    });
    const table = element("table", {}, element("thead", {}, element("tr", {}, ...head)), element("tbody", {}, ...rows));
    openDialog("Background tasks", element("p", {}, nameOf(node, "whole")), element("div", { class: "scrolled" }, table));
}

/**
 * @param {Drive} drive
 * @param {string} node
 * @param {string} state that of the node
 * @param {() => void} open
 */
function driveItem(drive, node, state, open) {
    const { name, problem, size_bytes, free_bytes, leaving } = drive;
    const title = element("button", { type: "button", class: "link", "aria-label": `Drive ${node}/${name}`, click: open }, nameOf(name));
    if (problem) {
        return element("div", { class: "drive" }, element("div", { class: "line" }, title), element("p", { class: "wrong" }, problem), drive.hardware ? factList(hardwareFacts(drive)) : null);
    }
    const percent = driveUsage(drive);
    const meter = element("meter", { min: 0, max: 100, high: 90, optimum: 0, value: percent, "aria-label": `Space used on ${name}` });
    const activity = state === "ready" ? activityOf(drive) : "";
    const moving = DRAIN_TEXTS[drainState(drive)] ?? (leaving > 0 ? "Some data is left to move" : "");
    return element(
        "div",
        { class: "drive" },
        element("div", { class: "line" }, title, element("span", {}, `${percent} % used`)),
        meter,
        element("p", { class: "faint" }, `${sizeText(free_bytes)} free of ${sizeText(size_bytes)}`),
        activity ? element("p", { class: "doubtful" }, `${activity[0].toUpperCase()}${activity.slice(1)}`) : null,
        moving ? element("p", {}, moving) : null,
    );
}
