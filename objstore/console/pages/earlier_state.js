// A folder of a versioned bucket as it was at a time, and the restore of that state.

import { objstore } from "./commands.js";
import { commandText } from "./dialogs.js";
import { element, icon, iconButton, nameOf } from "./dom.js";
import { downloadObject } from "./downloads.js";
import { nextRows, openRestore, plannedSteps } from "./restores.js";
import { RowList } from "./row_list.js";
import { keyOf } from "./selection.js";
import { dateText, sizeText } from "./text.js";

/** @typedef {import("./account.js").Account} Account */
/** @typedef {import("./account.js").ObjectRow & {version_id: string}} EarlierRow */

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

    const restore = element("button", { type: "button", class: "main", click: () => restoreState(account, container, folder, at(), leave) }, "Restore this state");
    return {
        list,
        restore,
        field: element("label", { class: "check secondary", hidden: true }, "As of", input),
        back: element("button", { type: "button", click: leave }, "Back to now"),
        isChosen: () => input.value !== "",
    };
}

/**
 * @param {Account} account
 * @param {string} container
 * @param {string} folder
 * @param {string} at in Unix seconds
 * @param {() => void} restored
 */
function restoreState(account, container, folder, at, restored) {
    const command = (/** @type {string} */ time) => objstore(account, "restore", `s3://${container}/${folder}`, "--to", time);
    const shown = (/** @type {string} */ time) => dateText(new Date(Number(time) * 1000).toISOString(), { hasSeconds: true });
    openRestore(account, container, folder, {
        title: "Restore this state?",
        subject: element("p", {}, nameOf(`${container}/${folder}`, "whole"), ` as of ${shown(at)}`),
        note: "The current objects are kept as versions. An object also counts as new if a user has permanently deleted its version of that time.",
        command: command(at),
        plan: stepsTo(account, container, { at, prefix: folder }),
        undo: (began) => [element("p", {}, `To undo it, restore the state as of ${shown(began)}.`), commandText(command(began))],
        restored,
    });
}

/**
 * Yields the steps to a state, as `objstore restore` plans them. The cluster checks the segments of the versions that
 * the steps restore. Each other object of that state that has lost a segment gets a step that fails.
 *
 * @param {Account} account
 * @param {string} container
 * @param {{at: string, prefix: string}} state
 * @returns {AsyncGenerator<import("./restores.js").Step[]>}
 */
async function* stepsTo(account, container, state) {
    const restored = new Set();
    for await (const steps of plannedSteps(account, container, { ...state, changes: "" })) {
        steps.forEach(({ name }) => restored.add(name));
        yield steps;
    }
    for await (const rows of plannedSteps(account, container, { ...state, changes: "all" })) {
        yield []; // The caller can end the search after each page.
        for (const row of rows.filter((each) => each.slo_etag && !("s3_etag" in each) && !restored.has(each.name))) {
            yield (await lacksSegment(account, container, row)) ? [{ ...row, action: "missing" }] : [];
        }
    }
}

/**
 * Reads a byte of each segment through the manifest, which needs no permission for the segments' container.
 *
 * @param {Account} account
 * @param {string} container
 * @param {EarlierRow} row
 */
async function lacksSegment(account, container, { name, version_id: version }) {
    try {
        const manifest = await account.ask("GET", `${container}/${name}`, { query: { "version-id": version, "multipart-manifest": "get" } });
        let start = 0;
        for (const { bytes, range, data } of await manifest.json()) {
            await (await account.read(container, name, { version, headers: { Range: `bytes=${start}-${start}` } })).blob();
            const [first, last] = range?.split("-").map(Number) ?? [0, (bytes ?? atob(data).length) - 1];
            start += last - first + 1;
        }
        return false;
    } catch (error) {
        const { status } = /** @type {import("./requests.js").RequestError} */ (error);
        if (![403, 404, 409].includes(status)) {
            throw error;
        }
        return status === 409;
    }
}
