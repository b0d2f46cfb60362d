// The list of a versioned bucket's deleted objects, each of which can be restored from its newest version.

import { isDeleteMarker } from "./account.js";
import { objstore } from "./commands.js";
import { commandText, openForm } from "./dialogs.js";
import { element, icon, nameOf } from "./dom.js";
import { RowList } from "./row_list.js";
import { dateText, sizeText } from "./text.js";

/** @typedef {import("./account.js").VersionRow} VersionRow */
/** @typedef {{version: VersionRow, deleted: string}} DeletedRow `deleted` is the date of the delete marker, or "" */

/**
 * Returns the next deleted objects below a prefix, in all folders. The result is empty only at the end.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} prefix
 * @param {string} [after] the last name of the previous result
 * @param {() => boolean} [isWanted] ends the search, which may have to read many versions of other objects
 */
export async function deletedObjects(account, container, prefix, after = "", isWanted = () => true) {
    /** @type {DeletedRow[]} */
    let found = [];
    /** @type {VersionRow[]} The versions of the last name, which may continue on the next page. */
    let open = [];
    do {
        const page = await account.allVersions(container, open.at(-1), { prefix, marker: after });
        const names = [...Map.groupBy([...open, ...page], ({ name }) => name).values()];
        open = page.length > 0 ? (names.pop() ?? []) : [];
        found = names.flatMap(deletedRow);
    } while (found.length === 0 && open.length > 0 && isWanted());
    return found;
}

/**
 * @param {VersionRow[]} versions those of one name, newest first
 * @returns {DeletedRow[]} nothing if the object exists, or has no version to restore
 */
function deletedRow(versions) {
    const kept = versions.filter((each) => !isDeleteMarker(each));
    const isDeleted = kept.length > 0 && !kept.some((each) => each.is_latest);
    return isDeleted ? [{ version: kept[0], deleted: isDeleteMarker(versions[0]) ? versions[0].last_modified : "" }] : [];
}

/**
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} folder
 * @param {() => string} filter returns the beginning of the wanted names within the folder
 * @param {import("./objects.js").Abilities} may
 */
export function deletedList(account, container, folder, filter, may) {
    /** @type {RowList<DeletedRow>} */
    const list = new RowList({
        label: "Deleted objects",
        noun: "deleted object",
        columns: ["Name", "Size", "Deleted", ""],
        cells,
        more: (last) => deletedObjects(account, container, folder + filter(), last?.version.name, () => list.node.isConnected),
        empty: () => element("div", { class: "nothing" }, icon("remove"), element("p", {}, filter() ? "No deleted names start with this prefix." : "No deleted objects.")),
    });
    list.node.classList.add("deleted");

    /** @param {DeletedRow} row */
    function cells(row) {
        const name = row.version.name.slice(folder.length) || row.version.name;
        const button = element("button", { type: "button", class: "link", "aria-label": `Restore ${name}`, click: () => restore(row) }, "Restore");
        return [
            element("span", { class: "main-cell" }, icon("object"), element("span", {}, nameOf(name))),
            element("span", { class: "number" }, sizeText(row.version.bytes)),
            element("span", { class: "date" }, dateText(row.deleted)),
            element("span", { class: "actions" }, may.write ? button : null),
        ];
    }

    /** @param {DeletedRow} row */
    function restore(row) {
        const { name, last_modified: modified, version_id: id } = row.version;
        openForm({
            title: "Restore this object?",
            content: [
                element("p", {}, nameOf(name, "whole")),
                element("p", {}, `Its version of ${dateText(modified)} becomes the current one. All other versions are kept.`),
                commandText(objstore(account, "versions", `s3://${container}/${name}`, "--restore", id)),
            ],
            action: "Restore",
            async run() {
                await account.restore(container, row.version);
                list.drop(row);
            },
        });
    }

    return list;
}
