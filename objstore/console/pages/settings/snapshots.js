// The snapshots of a bucket and their schedule (proxy/s3/operations/snapshots.py).

import { objstore } from "../commands.js";
import { commandNote, openDialog, openForm, unlessEntered } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { s3Request } from "../s3.js";
import { checkUnchanged, settingWriter } from "../stale.js";
import { countText, dateText } from "../text.js";
import { choiceField, textField, textIn } from "./fields.js";
import { openSnapshot } from "./snapshot_content.js";

/** @typedef {import("./table.js").Feature} Feature */
/** @typedef {import("../account.js").Account} Account */
/** @typedef {{every: number, keep: number, keepFor: number}} Schedule times are in seconds, and 0 means none */

const DAY_S = 86400;
/** @type {Record<string, string>} */
const INTERVALS = { 0: "Never", 900: "Every 15 minutes", 3600: "Every hour", 86400: "Every day", 604800: "Every week" };

/** @param {number} seconds */
const intervalText = (seconds) => INTERVALS[seconds] ?? `Every ${countText(Math.round(seconds / 60), "minute")}`;

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const { snapshots, schedule } = await stored(account, bucket);
    const count = snapshots.length === 0 ? "None" : countText(snapshots.length, "snapshot");
    return schedule.every ? `${count}; a new one ${intervalText(schedule.every).toLowerCase()}` : count;
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    let current = await stored(account, bucket);
    const list = element("ul", { class: "features" });

    async function reload() {
        changed();
        current = await stored(account, bucket);
        show();
    }

    function show() {
        const rows = current.snapshots.map(({ name, alias, created, isReady }) => {
            const detail = isReady ? `${dateText(created)}, readable as the bucket ${alias}` : "Unfinished";
            const remove = element("button", { type: "button", "aria-label": `Delete ${name}`, click: () => openDeletion(account, bucket, name, reload) }, "Delete");
            const browse = isReady ? element("button", { type: "button", "aria-label": `Browse ${name}`, click: () => openSnapshot(account, bucket, name) }, "Browse") : null;
            return element("li", {}, element("div", {}, element("strong", {}, name), element("span", { class: "faint" }, detail)), browse, remove);
        });
        list.replaceChildren(...rows.reverse());
    }

    const create = element("button", { type: "button", click: () => openCreation(account, bucket, reload) }, "Create a snapshot");
    const schedule = element("button", { type: "button", click: async () => openSchedule(account, bucket, (await stored(account, bucket)).schedule, reload) }, "Edit the schedule");
    const note = element("p", { class: "faint" }, "A snapshot keeps the current version of every object. The bucket must have versioning.");
    openDialog("Snapshots", element("p", {}, nameOf(bucket, "whole")), note, element("p", {}, create, " ", schedule), list);
    show();
}

/** @type {(account: Account, bucket: string, changed: () => Promise<void>) => void} */
function openCreation(account, bucket, changed) {
    const name = textField("Name", "", "before-upgrade");
    const command = commandNote(async () => (name.value() ? objstore(account, "snapshot", "create", bucket, name.value()) : []));
    openForm({
        title: "New snapshot",
        content: [name.node, command.node],
        action: "Create",
        whyDisabled: () => (command.update(), unlessEntered(name.value(), "a name")),
        run: () => s3Request(account, "PUT", bucket, "snapshots", { name: name.value() }).then(changed),
    });
}

/** @type {(account: Account, bucket: string, name: string, changed: () => Promise<void>) => void} */
function openDeletion(account, bucket, name, changed) {
    openForm({
        title: "Delete the snapshot",
        content: [element("p", {}, nameOf(name, "whole")), element("p", { class: "doubtful" }, "This cannot be undone. The versions that only this snapshot keeps can then be deleted or expire.")],
        action: "Delete",
        isDangerous: true,
        run: () => s3Request(account, "DELETE", bucket, "snapshots", { name }).then(changed),
    });
}

/** @type {(account: Account, bucket: string, before: Schedule, changed: () => Promise<void>) => void} */
function openSchedule(account, bucket, before, changed) {
    const every = choiceField("Create a snapshot", { ...INTERVALS, [before.every]: intervalText(before.every) }, String(before.every));
    const count = element("input", { type: "number", min: 1, placeholder: "no limit", value: before.keep || "" });
    const days = element("input", { type: "number", min: 0, step: "any", placeholder: "no limit", value: before.keepFor / DAY_S || "" });
    const limits = element("div", { class: "fields" }, element("label", {}, "Snapshots to keep", count), element("label", {}, "Days to keep them", days));
    const wanted = () => ({ every: every.value(), keep: String(count.valueAsNumber || 0), "keep-for": String(Math.round(days.valueAsNumber * DAY_S) || 0) });
    const isOff = () => every.value() === "0";
    openForm({
        title: "Schedule of snapshots",
        content: [every.node, limits],
        action: "Save",
        whyDisabled: () => ((limits.hidden = isOff()), isOff() ? "" : unlessEntered(count.value + days.value, "a number of snapshots or of days")),
        async run() {
            const write = await settingWriter(account, bucket, "snapshot-schedule", { shownBy: "snapshots" });
            checkUnchanged(before, (await stored(account, bucket)).schedule);
            await write(isOff() ? { body: "" } : wanted());
            await changed();
        },
    });
}

/**
 * @param {Account} account
 * @param {string} bucket
 */
async function stored(account, bucket) {
    const { xml } = await s3Request(account, "GET", bucket, "snapshots");
    const snapshots = [...(xml?.querySelectorAll("Snapshot") ?? [])].map((each) => ({
        name: textIn(each, "Name"),
        alias: textIn(each, "Bucket"),
        created: textIn(each, "CreationDate"),
        isReady: textIn(each, "IsReady") === "true",
    }));
    const [every, keep, keepFor] = ["EverySeconds", "KeepCount", "KeepSeconds"].map((name) => Number(textIn(xml, name)));
    return { snapshots, schedule: { every, keep, keepFor } };
}
