// The dialog that lists and downloads the objects of a snapshot.

import { openDialog } from "../dialogs.js";
import { element, iconButton, nameOf, searchField } from "../dom.js";
import { downloadObject } from "../downloads.js";
import { nextRows } from "../restores.js";
import { dateText, sizeText } from "../text.js";

const PAGE_ROWS = 200;

/**
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 * @param {string} snapshot
 */
export function openSnapshot(account, bucket, snapshot) {
    const search = searchField("Filter by prefix", () => void load(""));
    const list = element("ul", { class: "features" });
    const message = element("p", { role: "status" });
    const more = element("button", { type: "button", hidden: true, click: () => load(marker) }, "Show more");
    let [latest, marker] = [0, ""];

    /** @param {string} after "" to begin anew */
    async function load(after) {
        const request = ++latest;
        const query = { at: "now", changes: "all", snapshot, prefix: search.input.value, limit: String(PAGE_ROWS) };
        /** @type {{rows: import("../account.js").VersionRow[]} | Error} */
        const found = await nextRows(account, bucket, query, after).catch((error) => error);
        if (request !== latest) {
            return;
        }
        const rows = found instanceof Error ? [] : found.rows;
        list.replaceChildren(...(after ? list.children : []), ...rows.map(item));
        marker = rows.at(-1)?.name ?? after;
        // A page can be short without being the last, so only an empty one ends the list.
        more.hidden = rows.length === 0 && !(found instanceof Error);
        message.className = found instanceof Error ? "wrong" : "faint";
        message.textContent = found instanceof Error ? found.message : rows.length > 0 ? "" : after ? "There are no further objects." : "There are no such objects.";
    }

    /** @param {import("../account.js").VersionRow} row */
    function item(row) {
        const facts = element("span", { class: "faint" }, `${sizeText(row.bytes)}, ${dateText(row.last_modified)}`);
        return element("li", {}, element("div", {}, nameOf(row.name), facts), iconButton("download", `Download ${row.name}`, () => downloadObject(account, bucket, row, false, row.version_id)));
    }

    openDialog("Snapshot", element("p", {}, nameOf(`${bucket}: ${snapshot}`, "whole")), search.node, list, message, more).classList.add("wide");
    void load("");
}
