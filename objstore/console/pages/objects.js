// The list of a container's objects and folders. A folder is a common name prefix that ends with a slash.

import { openAccess } from "./access_dialog.js";
import { quoted } from "./administration.js";
import { openContainer } from "./container_dialog.js";
import { confirmRemoval } from "./dialogs.js";
import { element, icon, iconButton, nameOf, searchField } from "./dom.js";
import { openObject } from "./object_dialog.js";
import { removeBelow, removeObjects } from "./removal.js";
import { RowList } from "./row_list.js";
import { openTags } from "./tags_dialog.js";
import { countText, dateText, sizeText } from "./text.js";
import { chosenFiles, droppedFiles } from "./uploads.js";

/** @typedef {import("./account.js").ObjectRow} ObjectRow */
/** @typedef {import("./account.js").FolderRow} FolderRow */

const PAUSE_MS = 200;
const REFRESHED_MAX = 5000; // A longer list is not reloaded after each upload.

/**
 * Returns the address of the view of a container, or of a folder in it.
 *
 * @param {string} container
 * @param {string} [folder] with a trailing slash
 */
export function addressOf(container, folder = "") {
    return `#/in/${[container, ...folder.split("/")].map(encodeURIComponent).join("/")}`;
}

/**
 * @param {import("./account.js").Account} account
 * @param {import("./uploads.js").Uploads} uploads
 * @param {string} container
 * @param {string} folder "" or a name that ends with a slash
 * @returns {import("./workspace.js").View}
 */
export function objectsView(account, uploads, container, folder) {
    const search = searchField("Filter by prefix", () => void list.load());
    let timer = 0;

    /** @type {RowList<ObjectRow | FolderRow>} */
    const list = new RowList({
        label: "Objects",
        noun: "item",
        columns: ["Name", "Size", "Modified", ""],
        cells: (row) => ("subdir" in row ? folderCells(row) : objectCells(row)),
        more: (last) => account.objects(container, { prefix: folder + search.input.value, marker: last ? keyOf(last) : "" }),
        empty: () => element("div", { class: "nothing" }, icon("upload"), element("p", {}, search.input.value ? "No names start with this prefix." : "No objects yet. Drop files or folders here, or use the upload buttons.")),
    });

    /** @param {FolderRow} row */
    function folderCells(row) {
        const name = row.subdir.slice(folder.length);
        return [
            element("span", { class: "main-cell" }, icon("folder"), element("a", { href: addressOf(container, row.subdir) }, nameOf(name))),
            element("span", { class: "number" }),
            element("span", { class: "date" }),
            element("span", { class: "actions" }, iconButton("remove", `Delete ${name}`, () => removeFolder(row))),
        ];
    }

    /** @param {ObjectRow} row */
    function objectCells(row) {
        const name = row.name.slice(folder.length);
        const open = element("button", { type: "button", class: "link", click: () => openObject(account, container, row, { remove: () => removeObject(row), changed: refresh }) }, nameOf(name));
        return [
            element("span", { class: "main-cell" }, icon("object"), open),
            element("span", { class: "number" }, sizeText(row.bytes)),
            element("span", { class: "date" }, dateText(row.last_modified)),
            element("span", { class: "actions" }, iconButton("remove", `Delete ${name}`, () => removeObject(row))),
        ];
    }

    /** @param {ObjectRow} row */
    function removeObject(row) {
        confirmRemoval({
            title: "Delete this object?",
            name: row.name,
            explanation: "The object will be permanently deleted, unless its container keeps versions.",
            holdsSomething: false,
            command: `objstore rm ${quoted(`${container}/${row.name}`)}`,
            async run() {
                await removeObjects(account, container, [row]);
                list.drop(row);
            },
        });
    }

    /** @param {FolderRow} row */
    function removeFolder(row) {
        confirmRemoval({
            title: "Delete this folder?",
            name: row.subdir,
            explanation: "All objects in the folder will be permanently deleted, unless the container keeps versions.",
            holdsSomething: true,
            command: `objstore rm -r ${quoted(`${container}/${row.subdir}`)}`,
            async run(say) {
                await removeBelow(account, container, row.subdir, (count) => say(`${countText(count, "object")} deleted …`));
                list.drop(row);
            },
        });
    }

    function refresh() {
        if (list.length <= REFRESHED_MAX) {
            void list.load({ isSame: true });
        }
    }

    /**
     * Creates a button that opens the browser's file or folder picker.
     *
     * @param {string} text
     * @param {boolean} isFolder
     */
    function chooser(text, isFolder) {
        const input = element("input", { type: "file", multiple: true, webkitdirectory: isFolder, hidden: true, change: take });
        const picture = icon(isFolder ? "folder" : "upload");
        const button = element("button", { type: "button", class: isFolder ? "" : "main", click: () => input.click() }, picture, text);

        function take() {
            uploads.add(container, folder, chosenFiles(/** @type {FileList} */ (input.files)));
            input.value = "";
        }

        return [input, button];
    }

    /** @param {DragEvent} event */
    async function drop(event) {
        event.preventDefault();
        node.classList.remove("target");
        if (event.dataTransfer) {
            uploads.add(container, folder, await droppedFiles(event.dataTransfer));
        }
    }

    /** @param {DragEvent} event */
    function over(event) {
        event.preventDefault();
        node.classList.add("target");
    }

    const ofContainer = element(
        "div",
        { class: "buttons" },
        element("button", { type: "button", click: () => void openTags(account, container) }, "Tags"),
        element("button", { type: "button", click: () => openAccess(account, container) }, "Access"),
        element("button", { type: "button", click: () => void openContainer(account, container) }, "Settings"),
    );

    const node = element(
        "div",
        { class: "view", drop, dragover: over, dragleave: () => node.classList.remove("target") },
        element("div", { class: "bar" }, path(container, folder), folder ? null : ofContainer),
        element(
            "div",
            { class: "bar tools" },
            search.node,
            ...chooser("Upload folder", true),
            ...chooser("Upload files", false),
        ),
        list.node,
    );
    void list.load();
    return {
        title: folder || container,
        node,
        uploaded(upload) {
            clearTimeout(timer);
            if (upload.container === container && upload.name.startsWith(folder)) {
                timer = window.setTimeout(refresh, PAUSE_MS);
            }
        },
    };
}

/** @param {ObjectRow | FolderRow} row */
function keyOf(row) {
    return "subdir" in row ? row.subdir : row.name;
}

/**
 * Creates the breadcrumb trail, with a link to each parent.
 *
 * @param {string} container
 * @param {string} folder
 */
function path(container, folder) {
    const names = folder.split("/").slice(0, -1);
    const places = names.map((name, at) => ({ name, href: addressOf(container, `${names.slice(0, at + 1).join("/")}/`) }));
    const all = [{ name: "Containers", href: "#/" }, { name: container, href: addressOf(container) }, ...places];
    const items = all.map(({ name, href }, at) => {
        const isLast = at === all.length - 1;
        return element("li", {}, isLast ? element("h1", {}, nameOf(name)) : element("a", { href }, nameOf(name)));
    });
    return element("nav", { "aria-label": "Breadcrumb" }, element("ol", { class: "path" }, ...items));
}
