// The list of the account's containers.

import { quoted } from "./administration.js";
import { commandNote, confirmRemoval, openForm } from "./dialogs.js";
import { element, icon, iconButton, nameOf } from "./dom.js";
import { addressOf } from "./objects.js";
import { removeContainer } from "./removal.js";
import { RowList } from "./row_list.js";
import { countText, dateText, sizeText } from "./text.js";

/** @typedef {import("./account.js").ContainerRow} ContainerRow */

/**
 * @param {import("./account.js").Account} account
 * @returns {import("./workspace.js").View}
 */
export function containersView(account) {
    /** @type {RowList<ContainerRow>} */
    const list = new RowList({
        label: "Containers",
        noun: "container",
        columns: ["Name", "Objects", "Size", "Modified", ""],
        cells,
        more: (last) => account.containers({ marker: last?.name ?? "" }),
        empty: () => element("div", { class: "nothing" }, icon("container"), element("p", {}, "No containers yet. Create one to upload files.")),
    });

    /** @param {ContainerRow} row */
    function cells(row) {
        return [
            element("span", { class: "main-cell" }, icon("container"), element("a", { href: addressOf(row.name) }, nameOf(row.name))),
            element("span", { class: "number" }, countText(row.count, "object")),
            sizeCell(row),
            element("span", { class: "date" }, dateText(row.last_modified)),
            element("span", { class: "actions" }, iconButton("remove", `Delete ${row.name}`, () => remove(row))),
        ];
    }

    /**
     * Creates the size cell. Swift's account servers list 0 bytes for a versioned container, so its size is requested
     * from the container itself.
     *
     * @param {ContainerRow} row
     */
    function sizeCell(row) {
        const cell = element("span", { class: "number" }, sizeText(row.bytes));
        if (row.count > 0 && row.bytes === 0) {
            account.bytesOf(row.name).then(
                (bytes) => {
                    row.bytes = bytes;
                    cell.textContent = sizeText(bytes);
                },
                () => {}, // Keep the size from the listing.
            );
        }
        return cell;
    }

    /** @param {ContainerRow} row */
    async function remove(row) {
        // List the container, because the counts in an account listing lag behind.
        const [first] = await account.allVersions(row.name);
        confirmRemoval({
            title: "Delete this container?",
            name: row.name,
            explanation: first ? "All its objects, including earlier versions, will be permanently deleted." : "The container is empty.",
            holdsSomething: first !== undefined,
            command: `objstore rm -r ${quoted(row.name)}`,
            async run(say) {
                await removeContainer(account, row.name, (count) => say(`${countText(count, "object")} deleted …`));
                list.drop(row);
            },
        });
    }

    function make() {
        const name = element("input", { autocomplete: "off", spellcheck: "false", required: true, dir: "auto" });
        const versions = element("input", { type: "checkbox" });
        const command = commandNote(async () => ["swift post", quoted(name.value || "NAME"), ...(versions.checked ? ["-H 'X-Versions-Enabled: true'"] : [])].join(" "));
        openForm({
            title: "New container",
            content: [
                element("label", {}, "Name", name),
                element("label", { class: "check" }, versions, "Keep earlier versions of replaced and deleted objects"),
                command.node,
            ],
            action: "Create",
            isReady: () => (command.update(), name.value !== ""),
            async run() {
                if (name.value.includes("/")) {
                    throw new Error("A container name cannot contain a slash.");
                }
                await account.makeContainer(name.value, versions.checked);
                await list.load();
            },
        });
    }

    const add = element("button", { type: "button", class: "main", click: make }, icon("add"), "New container");
    void list.load();
    return {
        title: "Containers",
        node: element("div", { class: "view" }, element("div", { class: "bar" }, element("h1", {}, "Containers"), add), list.node),
    };
}
