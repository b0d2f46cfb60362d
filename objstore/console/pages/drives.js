// The dialogs for a drive's details and for changes of drives, which show a plan before anything moves.

import { commandText, openDialog, openForm, unlessEntered } from "./dialogs.js";
import { element, nameOf } from "./dom.js";
import { drainState, progressView } from "./progress.js";
import { countText, durationText, sizeText } from "./text.js";

/**
 * The request and response of POST /api/v1/drive-plans.
 *
 * @typedef {{action: string, node: string, drive: string, by?: string, is_lost?: boolean}} Change
 * @typedef {{name: string, gains: number, gives: number, bytes: number}} PlannedDrive
 * @typedef {{version: number, refusals: string[], notes: string[], moves: number, bytes: number, steps: number,
 *     is_more: boolean, copying_s: number, drives: PlannedDrive[], command: string}} Plan
 * @typedef {import("./administration.js").Administration} Administration
 */

const ROWS_MAX = 100;
const RECORDED = "The node recorded the hardware while the drive worked. Go by the serial number, because device names can change.";
const UNRECORDED = "The hardware is not known, because the node has not recorded it while the drive worked.";

/**
 * @param {Administration} administration
 * @param {string} node
 * @param {import("./cluster.js").Drive} drive
 * @param {() => void} changed
 */
export function openDrive(administration, node, drive, changed) {
    const { name, problem, size_bytes: size, free_bytes: free, quarantined, damaged, errors, is_drained: isDrained } = drive;
    const state = problem
        ? { Problem: problem }
        : { Size: sizeText(size), Free: sizeText(free), "Damaged or lost": damaged ? countText(damaged, "item") : "nothing known", Quarantine: quarantined ? countText(quarantined, "item") : "empty", "Drive errors": errors ? String(errors) : "none known" };
    const facts = factList([...Object.entries(state), ...(drainState(drive) === "draining" ? [["State", "Draining. Keep the drive connected until it is empty."]] : []), ...hardwareFacts(drive)]);
    const note = problem ? element("p", { class: "faint" }, drive.hardware ? RECORDED : UNRECORDED) : null;
    const button = (/** @type {string} */ text, /** @type {() => void} */ click) => element("button", { type: "button", click: () => (dialog.close(), click()) }, text);
    const drain = button("Drain", () => void openPlan(administration, "Drain this drive?", { action: "drain", node, drive: name }, changed));
    const footer = element("footer", {}, button("Remove", remove), button("Replace", replace), ...(isDrained ? [] : [drain]));
    const dialog = openDialog("Drive", element("p", {}, nameOf(`${node}/${name}`, "whole")), facts, drive.progress ? progressView(drive.progress, []) : null, note, footer);

    function remove() {
        const lost = lostBox(problem !== "");
        openForm({
            title: `Remove ${node}/${name}`,
            content: [element("p", {}, "A drive can be removed once it is drained and empty."), lost.node],
            action: "Show the plan",
            run: () => openPlan(administration, "Remove this drive?", { action: "remove", node, drive: name, is_lost: lost.box.checked }, changed),
        });
    }

    function replace() {
        const by = driveField();
        const lost = lostBox(problem !== "");
        openForm({
            title: `Replace ${node}/${name}`,
            content: [element("p", {}, "Another drive of the same node takes over all its data."), element("label", {}, "New drive", by), placeHint(node, " For a new drive at the place of a failed one, enter that place."), lost.node],
            action: "Show the plan",
            whyDisabled: () => unlessEntered(by.value.trim(), "the new drive"),
            run: () => openPlan(administration, "Replace this drive?", { action: "replace", node, drive: name, by: by.value.trim(), is_lost: lost.box.checked }, changed),
        });
    }
}

/**
 * Returns the labels and values by which an operator finds a drive. A RAID or a logical volume has several disks.
 *
 * @param {import("./cluster.js").Drive} drive
 */
export function hardwareFacts({ hardware }) {
    const disks = hardware?.disks.flatMap(({ device, model, serial }) => [["Device", device], ["Model", model || "not reported"], ["Serial number", serial || "not reported"]]);
    return hardware && disks ? [["Mount point", hardware.mount_point], ...disks] : [];
}

/** @param {string[][]} facts pairs of a label and a value */
export function factList(facts) {
    return element("dl", {}, ...facts.flatMap(([label, value]) => [element("dt", {}, label), element("dd", {}, value)]));
}

/**
 * @param {Administration} administration
 * @param {string} node
 * @param {() => void} changed
 */
export function addDrive(administration, node, changed) {
    const drive = driveField();
    openForm({
        title: `Add a drive to ${node}`,
        content: [element("p", {}, "The new drive receives its share of all data."), element("label", {}, "New drive", drive), placeHint(node)],
        action: "Show the plan",
        whyDisabled: () => unlessEntered(drive.value.trim(), "the new drive"),
        run: () => openPlan(administration, "Add this drive?", { action: "add", node, drive: drive.value.trim() }, changed),
    });
}

function driveField() {
    return element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", placeholder: "path, such as /mnt/e" });
}

/** @param {string} node @param {string} [more] */
function placeHint(node, more = "") {
    return element("p", { class: "faint" }, `Enter the path on ${node} at which the drive is mounted. A store whose drives are folders in its own directory takes a name, such as d2.${more}`);
}

/** @param {boolean} isDead whether the box is initially checked */
function lostBox(isDead) {
    const box = element("input", { type: "checkbox", checked: isDead });
    return { box, node: element("label", { class: "check" }, box, "The drive is dead, and its data will never be read again") };
}

/**
 * Shows the plan for a change, and applies it if the user confirms. Throws RequestError.
 *
 * @param {Administration} administration
 * @param {string} title
 * @param {Change} change
 * @param {() => void} changed
 */
async function openPlan(administration, title, change, changed) {
    /** @type {Plan} */
    const plan = await administration.ask("POST", "drive-plans", change);
    const name = element("p", {}, nameOf(`${change.node}${change.drive.includes("/") ? ": " : "/"}${change.drive}${change.by ? ` → ${change.by}` : ""}`, "whole"));
    if (plan.refusals.length > 0) {
        openDialog("The change was refused", name, ...plan.refusals.map((refusal) => element("p", {}, refusal)));
        return;
    }
    const notes = element("div", { class: "notes" }, ...plan.notes.map((note) => element("p", {}, note)));
    openForm({
        title,
        content: [name, element("p", {}, change.by && plan.steps === 0 ? "The rings stay as they are." : costText(plan)), ...(plan.drives.length > 0 ? [drivesTable(plan.drives)] : []), notes, commandText(plan.command)],
        action: `${change.action[0].toUpperCase()}${change.action.slice(1)}`,
        isDangerous: change.action === "remove",
        async run() {
            await administration.ask("POST", "drive-changes", { ...change, version: plan.version });
            changed();
        },
    });
}

/** @param {Plan} plan */
function costText({ moves, bytes, steps, is_more: isMore, copying_s: copying }) {
    if (moves === 0) {
        return "No data has to move.";
    }
    const more = isMore ? " or more" : "";
    const copied = bytes > 0 ? `About ${sizeText(bytes)}${more} will move, which takes about ${durationText(copying)} of copying.` : "Data will move between these drives.";
    const later = steps > 1 ? ` One copy of the data moves at a time, in ${steps}${more} steps. Each step starts automatically when replication has finished.` : "";
    return copied + later;
}

/** @param {PlannedDrive[]} drives */
function drivesTable(drives) {
    // `bytes` covers both directions, whose shares are `gains` and `gives`.
    const cell = (/** @type {number} */ share, /** @type {PlannedDrive} */ { gains, gives, bytes }) => element("td", {}, share === 0 ? "–" : bytes > 0 ? sizeText(Math.round((bytes * share) / (gains + gives))) : "yes");
    const rows = drives.slice(0, ROWS_MAX).map((each) => element("tr", {}, element("th", { scope: "row" }, nameOf(each.name)), cell(each.gains, each), cell(each.gives, each)));
    const head = ["Drive", "Receives", "Gives up"].map((text) => element("th", { scope: "col" }, text));
    const more = drives.length > ROWS_MAX ? element("p", { class: "faint" }, `and ${drives.length - ROWS_MAX} more`) : null;
    return element("div", { class: "scrolled" }, element("table", {}, element("thead", {}, element("tr", {}, ...head)), element("tbody", {}, ...rows)), more);
}
