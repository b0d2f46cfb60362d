// A folder of a versioned bucket as it was at a time, and the restore of that state.

import { objstore } from "./commands.js";
import { commandText, openDialog, openForm } from "./dialogs.js";
import { element, icon, iconButton, nameOf } from "./dom.js";
import { downloadObject } from "./downloads.js";
import { RequestError } from "./requests.js";
import { RowList } from "./row_list.js";
import { keyOf } from "./selection.js";
import { countText, dateText, sizeText } from "./text.js";

/** @typedef {import("./account.js").Account} Account */
/** @typedef {import("./account.js").ObjectRow & {version_id: string}} EarlierRow */
/** @typedef {EarlierRow & {action: keyof typeof ACTIONS, latest: string}} Step */

const ACTIONS = { undelete: "Bring back", revert: "Revert", delete: "Delete" };
const STEPS_MAX = 100000;
const STEPS_SHOWN = 10;
const CONCURRENCY = 4;

/** @type {Map<string, string>} The chosen time of each bucket, which stays while the user changes folders. */
const chosenTimes = new Map();

/**
 * Creates the field for the time, the list for that time, and the button that restores it.
 *
 * @param {Account} account
 * @param {string} container
 * @param {string} folder
 * @param {object} view
 * @param {() => string} view.filter returns the beginning of the wanted names within the folder
 * @param {(folder: string) => string} view.addressOf
 * @param {() => void} view.changed called when the time is set or cleared
 */
export function earlierState(account, container, folder, { filter, addressOf, changed }) {
    const bucket = `${account.name}/${container}`;
    const input = element("input", { type: "datetime-local", step: 1, value: chosenTimes.get(bucket) ?? "", change: choose });
    const at = () => String(new Date(input.value).getTime() / 1000);

    /** @type {RowList<EarlierRow | import("./account.js").FolderRow>} */
    const list = new RowList({
        label: "Earlier objects",
        noun: "item",
        columns: ["Name", "Size", "Modified", ""],
        cells,
        more: async (last) => (await nextRows(account, container, { at: at(), prefix: folder + filter(), delimiter: "/" }, last ? keyOf(last) : "")).rows,
        empty: () => element("div", { class: "nothing" }, icon("search"), element("p", {}, "No objects existed here at that time.")),
    });

    function choose() {
        chosenTimes.set(bucket, input.value);
        changed();
    }

    function leave() {
        input.value = "";
        choose();
    }

    /** @param {EarlierRow | import("./account.js").FolderRow} row */
    function cells(row) {
        const name = keyOf(row).slice(folder.length) || keyOf(row);
        const isObject = "name" in row;
        return [
            element("span", { class: "main-cell" }, icon(isObject ? "object" : "folder"), isObject ? nameOf(name) : element("a", { href: addressOf(row.subdir) }, nameOf(name))),
            element("span", { class: "number" }, isObject ? sizeText(row.bytes) : ""),
            element("span", { class: "date" }, isObject ? dateText(row.last_modified) : ""),
            element("span", { class: "actions" }, isObject ? iconButton("download", `Download ${name}`, () => void downloadObject(account, container, row, false, row.version_id)) : null),
        ];
    }

    const restore = element("button", { type: "button", class: "main", click: () => openRestore(account, container, folder, at(), leave) }, "Restore this state");
    return {
        list,
        restore,
        field: element("label", { class: "check secondary", hidden: true }, "As of", input),
        back: element("button", { type: "button", click: leave }, "Back to now"),
        isChosen: () => input.value !== "",
    };
}

/**
 * Returns the next rows of a listing with a time, which are empty only at its end, and the time as the proxy has it.
 *
 * @param {Account} account
 * @param {string} container
 * @param {Record<string, string>} query
 * @param {string} marker
 */
async function nextRows(account, container, query, marker) {
    for (;;) {
        const response = await account.ask("GET", container, { query: { format: "json", limit: "1000", ...query, marker } });
        const [rows, at] = [await response.json(), response.headers.get("x-objstore-at")];
        if (at === null) {
            throw new Error("This proxy cannot show an earlier state.");
        }
        marker = decodeURIComponent(response.headers.get("x-objstore-next-marker") ?? "");
        if (rows.length > 0 || !marker) {
            return { rows, at };
        }
    }
}

/**
 * Opens the form that shows the plan of a restore, and executes exactly that plan.
 *
 * @param {Account} account
 * @param {string} container
 * @param {string} folder
 * @param {string} at in Unix seconds
 * @param {() => void} restored
 */
function openRestore(account, container, folder, at, restored) {
    /** @type {Step[]} */
    const steps = [];
    /** @type {string[]} */
    const leftOut = [];
    let [isPlanned, began] = [false, ""];
    const plan = element("div", {}, element("p", {}, "Planning …"));
    const command = (/** @type {string} */ time) => objstore(account, "restore", `s3://${container}/${folder}`, "--to", time);
    const dialog = openForm({
        title: "Restore this state?",
        content: [
            element("p", {}, nameOf(`${container}/${folder}`, "whole"), ` as of ${dateText(new Date(Number(at) * 1000).toISOString())}`),
            plan,
            element("p", { class: "faint" }, "The current objects are kept as versions. Permanently deleted versions cannot be restored, and an object that has lost its version of that time counts as new."),
            commandText(command(at)),
        ],
        action: "Restore",
        whyDisabled: () => (!isPlanned ? "There is no plan yet." : steps.length > 0 ? "" : "The plan is empty."),
        async run(say) {
            began ||= (await nextRows(account, container, { at: "now", prefix: folder, limit: "0" }, "")).at;
            await execute(account, container, steps, leftOut, () => dialog.open, say);
            restored();
            const changed = `Left out, because a client has changed them since the plan was made: ${leftOut.slice(0, STEPS_SHOWN).join(", ")} (${countText(leftOut.length, "object")}).`;
            const undo = element("p", {}, `To undo it, restore the state as of ${new Date(Number(began) * 1000).toLocaleString("en-GB")}.`);
            openDialog(steps.length > 0 ? "The restore was stopped" : "Restored", leftOut.length > 0 ? element("p", { class: "wrong" }, changed) : null, undo, commandText(command(began)));
        },
    });

    async function makePlan() {
        for (let rows; dialog.open && (rows = (await nextRows(account, container, { at, changes: "", prefix: folder }, steps.at(-1)?.name ?? "")).rows).length > 0;) {
            if (steps.push(...rows) > STEPS_MAX) {
                throw new Error(`The plan has more than ${countText(STEPS_MAX, "change")}. Use the command.`);
            }
        }
        const lines = Object.entries(Object.groupBy(steps, ({ action }) => ACTIONS[action])).map(([verb, rows = []]) => {
            const names = rows.slice(0, STEPS_SHOWN).map(({ name }) => name.slice(folder.length));
            return element("p", {}, element("strong", {}, `${verb} ${countText(rows.length, "object")}: `), nameOf(names.join(", ") + (rows.length > STEPS_SHOWN ? ", …" : ""), "whole"));
        });
        plan.replaceChildren(...(lines.length > 0 ? lines : [element("p", {}, "There is nothing to restore.")]));
        isPlanned = true;
        plan.dispatchEvent(new Event("change", { bubbles: true }));
    }

    makePlan().catch((/** @type {Error} */ error) => plan.replaceChildren(element("p", { class: "wrong" }, error.message)));
}

/**
 * Executes steps and removes each from their list when it is done, so that another attempt continues with the others.
 *
 * @param {Account} account
 * @param {string} container
 * @param {Step[]} steps
 * @param {string[]} leftOut receives the names that a client has changed since the plan
 * @param {() => boolean} isWanted
 * @param {(text: string) => void} say
 */
async function execute(account, container, steps, leftOut, isWanted, say) {
    /** @param {Step} step */
    async function one({ action, name, version_id: id, latest }) {
        const query = { "if-latest": latest, ...(action !== "delete" && { "version-id": id, restore: "" }) };
        try {
            await account.ask(action === "delete" ? "DELETE" : "PUT", `${container}/${name}`, { query });
        } catch (error) {
            if (!(error instanceof RequestError && error.status === 412)) {
                throw error;
            }
            leftOut.push(name);
        }
    }

    while (steps.length > 0 && isWanted()) {
        say(`${countText(steps.length, "change")} left …`);
        const batch = steps.splice(-CONCURRENCY);
        const running = batch.map(one);
        const results = await Promise.allSettled(running);
        steps.push(...batch.filter((_, index) => results[index].status === "rejected"));
        await Promise.all(running);
    }
}
