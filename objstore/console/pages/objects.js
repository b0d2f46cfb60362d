// The list of a bucket's objects and folders. A folder is a common name prefix that ends with a slash.

import { openAccess } from "./access_dialog.js";
import { shownName } from "./account_names.js";
import { badgesOf, moveText } from "./badges.js";
import { aws, objstore } from "./commands.js";
import { deletedList, deletedObjects } from "./deleted_objects.js";
import { commandNote, openForm, unlessEntered } from "./dialogs.js";
import { element, icon, iconButton, nameOf, revealButton, searchField } from "./dom.js";
import { downloadArchive, downloadObject } from "./downloads.js";
import { earlierState } from "./earlier_state.js";
import { openObject } from "./object_dialog.js";
import { Removal, checkRemoval, confirmObjectRemoval, removeBelow, removeInBatches, removeObjects } from "./removal.js";
import { orIfStatus } from "./requests.js";
import { RowList } from "./row_list.js";
import { orIfAbsent, s3Request } from "./s3.js";
import { Selection, keyOf } from "./selection.js";
import { openSettings } from "./settings/table.js";
import { countText, dateText, sizeText } from "./text.js";
import { chosenFiles, droppedFiles } from "./uploads.js";

/** @typedef {import("./account.js").ObjectRow} ObjectRow */
/** @typedef {import("./account.js").FolderRow} FolderRow */
/** @typedef {{own: boolean, sign: boolean, write: boolean, remove: boolean, lock: boolean}} Abilities the actions that the view offers */

const PAGE_ROWS = 1000;
const PAUSE_MS = 200;
const MOVE_MS = 5000;
const REFRESHED_MAX = 5000; // A longer list is not reloaded after each upload.

/** @type {Set<string>} The buckets whose deleted objects are shown, also after the user changes folders. */
const showingDeleted = new Set();

/**
 * Returns the address of the view of a bucket, or of a folder in it.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} [folder] with a trailing slash
 */
export function addressOf(account, container, folder = "") {
    return `#/${account.isOwn ? "in" : `of/${encodeURIComponent(shownName(account.session, account.name))}`}/${[container, ...folder.split("/")].map(encodeURIComponent).join("/")}`;
}

/**
 * @param {import("./account.js").Account} account
 * @param {import("./uploads.js").Uploads} uploads
 * @param {string} container
 * @param {string} folder "" or a name that ends with a slash
 * @returns {import("./workspace.js").View}
 */
export function objectsView(account, uploads, container, folder) {
    const search = searchField("Filter by prefix", () => (shownSelection().clear(), void shownList().load()));
    const selection = new Selection(() => list.rows, showSelection);
    const badges = element("span", { class: "badges" });
    /** @type {Abilities} */
    const may = { own: false, sign: false, write: true, remove: true, lock: false };
    const move = element("p", { role: "status", hidden: true });
    const ownFolders = element("p", { hidden: true });
    const bucket = `${account.name}/${container}`;
    const showsDeleted = element("input", { type: "checkbox", checked: showingDeleted.has(bucket), change: () => (showingDeleted[showsDeleted.checked ? "add" : "delete"](bucket), showList()) });
    const ofVersions = element("label", { class: "check secondary", hidden: true }, showsDeleted, "Show deleted objects");
    const view = { filter: () => search.input.value, addressOf: (/** @type {string} */ name) => addressOf(account, container, name) };
    const deleted = deletedList(account, container, folder, may, { ...view, selected: showSelection });
    const earlier = earlierState(account, container, folder, { ...view, changed: showList });
    const restoreAll = element("button", { type: "button", class: "main", hidden: true, click: deleted.restoreAll }, "Restore all");
    const ofEarlier = element("div", { class: "buttons", hidden: true }, earlier.back, earlier.restore);
    const described = describe();
    let [timer, moveTimer] = [0, 0];
    /** @type {HTMLElement | null} The note of an empty list, which is kept because it may cost requests. */
    let nothing = null;

    /** @type {RowList<ObjectRow | FolderRow>} */
    const list = new RowList({
        label: "Objects",
        noun: "item",
        columns: [element("span", { class: "main-cell" }, selection.all, "Name"), "Size", "Modified", ""],
        cells: (row) => ("subdir" in row ? folderCells(row) : objectCells(row)),
        async more(last) {
            const [rows] = await Promise.all([account.objects(container, { prefix: folder + search.input.value, marker: last ? keyOf(last) : "" }), described]);
            nothing = null;
            // The empty object that represents this folder is not part of its content.
            return rows.filter((row) => !("name" in row && row.name === folder && row.bytes === 0));
        },
        empty: () => (nothing ??= emptyNote()),
        changed() {
            selection.update();
            nothing = list.length > 0 ? null : nothing;
        },
    });

    function emptyNote() {
        const none = may.write ? "No objects yet. Drop files or folders here, or use the upload buttons." : "No objects yet.";
        const text = element("p", {}, search.input.value ? "No names start with this prefix." : ofVersions.hidden ? none : "");
        if (!text.textContent) {
            const show = element("button", { type: "button", class: "link", click: () => showsDeleted.click() }, "Show them");
            const rows = deletedObjects(account, container, folder, "", () => text.isConnected).catch(() => []);
            void rows.then(({ length }) => text.replaceChildren(...(length > 0 ? ["All objects here are deleted, and can be restored. ", show] : [none])));
        }
        return element("div", { class: "nothing" }, icon("upload"), text);
    }

    function shownList() {
        return earlier.isChosen() ? earlier.list : showsDeleted.checked ? deleted.list : list;
    }

    function shownSelection() {
        return shownList() === deleted.list ? deleted.selection : selection;
    }

    function showList() {
        selection.clear();
        deleted.selection.clear();
        node.lastElementChild?.replaceWith(shownList().node);
        showTools();
        void shownList().load();
    }

    function showTools() {
        const isEarlier = earlier.isChosen();
        ofEarlier.hidden = !isEarlier;
        ofVersions.hidden = (earlier.field.hidden && !showsDeleted.checked) || isEarlier;
        earlier.restore.hidden = !may.write;
        ofWriters.forEach((button) => (button.hidden = !may.write || shownList() !== list));
        restoreAll.hidden = !may.write || shownList() !== deleted.list;
    }

    /** Shows the badges, and hides the actions that the user has no right to. */
    async function describe() {
        const summary = await account.summary(container, folder).catch(() => null); // The list reports the error.
        if (summary) {
            // Without the right to read every object, a policy may still grant rights to some, so nothing is hidden.
            const below = summary.rights.includes("read") ? [] : (summary.folders ?? []).filter((each) => each.startsWith(folder) && each !== folder);
            const has = (/** @type {string} */ right) => summary.is_owner || summary.rights.includes(right) || !(summary.rights.includes("read") || below.length > 0);
            ownFolders.hidden = below.length === 0;
            ownFolders.replaceChildren("You have rights in: ", ...below.flatMap((each) => [element("a", { href: addressOf(account, container, each) }, nameOf(each)), " "]));
            Object.assign(may, { own: summary.is_owner, sign: summary.can_sign, write: has("write"), remove: has("delete"), lock: summary.has_object_lock === true });
            badges.replaceChildren(...badgesOf(summary, true));
            earlier.field.hidden = !(summary.has_versions ?? summary.is_versioned);
            move.hidden = !summary.move;
            move.textContent = summary.move ? moveText(summary.move) : "";
        }
        clearTimeout(moveTimer);
        if (!move.hidden) {
            moveTimer = window.setTimeout(() => node.isConnected && describe(), MOVE_MS);
        }
        ofBucket.hidden = !may.own;
        showTools();
        if (summary && !may.own && !folder) {
            // IAM users and roles are never owners, but their policies may let them change the settings.
            access.hidden = true;
            s3Request(account, "GET", container, "policy").catch(orIfAbsent("NoSuchBucketPolicy")).then(() => (ofBucket.hidden = false), () => {});
        }
    }

    function showSelection() {
        const [count, isDeleted] = [shownSelection().rows.length, shownSelection() !== selection];
        selected.hidden = count === 0;
        tools.hidden = count > 0;
        selectedCount.textContent = `${countText(count, "item")} selected`;
        removeAll.hidden = !may.remove || isDeleted;
        downloadAll.hidden = isDeleted;
        restoreSelected.hidden = !may.write || !isDeleted;
    }

    /** @param {FolderRow} row */
    function folderCells(row) {
        const name = row.subdir.slice(folder.length);
        return [
            element("span", { class: "main-cell" }, selection.box(row, name), icon("folder"), element("a", { href: addressOf(account, container, row.subdir) }, nameOf(name))),
            element("span", { class: "number" }),
            element("span", { class: "date" }),
            element("span", { class: "actions" }, may.remove ? iconButton("remove", `Delete ${name}`, () => removeFolder(row)) : null),
        ];
    }

    /** @param {ObjectRow} row */
    function objectCells(row) {
        const name = row.name.slice(folder.length) || row.name;
        const open = element("button", { type: "button", class: "link", click: () => openObject(account, container, row, may, { remove: () => removeObject(row), changed: refresh }) }, nameOf(name));
        return [
            element("span", { class: "main-cell" }, selection.box(row, name), icon("object"), open),
            element("span", { class: "number" }, sizeText(row.bytes)),
            element("span", { class: "date" }, dateText(row.last_modified)),
            element("span", { class: "actions" }, may.remove ? iconButton("remove", `Delete ${name}`, () => removeObject(row)) : null),
        ];
    }

    /** @param {ObjectRow} row */
    async function removeObject(row) {
        await confirmObjectRemoval(account, container, "The object", {
            title: "Delete this object?",
            name: row.name,
            holdsSomething: false,
            command: [...aws(account, container, "s3", "rm", `s3://${container}/${row.name}`), ...objstore(account, "rm", `s3://${container}/${row.name}`)],
            async run() {
                await removeObjects(account, container, [row]);
                list.drop(row);
            },
        });
    }

    /** @param {FolderRow} row */
    async function removeFolder(row) {
        await confirmObjectRemoval(account, container, "All objects in the folder", {
            title: "Delete this folder?",
            name: row.subdir,
            holdsSomething: true,
            command: [...aws(account, container, "s3", "rm", "--recursive", `s3://${container}/${row.subdir}`), ...objstore(account, "rm", "-r", `s3://${container}/${row.subdir}`)],
            isStoppable: true,
            async run(say, signal) {
                await checkRemoval(account, container, { prefix: row.subdir });
                await removeBelow(account, container, row.subdir, new Removal(say, signal));
                list.drop(row);
            },
        });
    }

    async function removeSelected() {
        const { rows } = selection;
        const [objects, folders] = [rows.filter((row) => "name" in row), rows.filter((row) => "subdir" in row)];
        const counts = [...(objects.length > 0 ? [countText(objects.length, "object")] : []), ...(folders.length > 0 ? [countText(folders.length, "folder")] : [])];
        await confirmObjectRemoval(account, container, `These items${folders.length > 0 ? " and all objects in the folders" : ""}`, {
            title: `Delete ${counts.join(" and ")}?`,
            name: "delete",
            shown: rows.map((row) => keyOf(row).slice(folder.length)).join("\n"),
            holdsSomething: rows.length > 1 || folders.length > 0,
            prompt: "Type “delete” to confirm",
            isStoppable: true,
            async run(say, signal) {
                for (let at = 0; at < objects.length; at += PAGE_ROWS) {
                    await checkRemoval(account, container, { keys: objects.slice(at, at + PAGE_ROWS).map(keyOf) });
                }
                for (const { subdir } of folders) {
                    await checkRemoval(account, container, { prefix: subdir });
                }
                try {
                    const removal = new Removal(say, signal);
                    await removeInBatches(account, container, objects, removal);
                    for (const { subdir } of folders) {
                        await removeBelow(account, container, subdir, removal);
                    }
                    selection.clear();
                } finally {
                    await list.load();
                }
            },
        });
    }

    function downloadSelected() {
        const [first, ...others] = selection.rows;
        return others.length === 0 && "name" in first ? downloadObject(account, container, first, may.sign) : downloadArchive(account, container, folder, selection.rows);
    }

    function refresh() {
        const shown = shownList();
        if (shown.length <= REFRESHED_MAX) {
            void shown.load({ isSame: true });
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
            uploads.add(account, container, folder, chosenFiles(/** @type {FileList} */ (input.files)));
            input.value = "";
        }

        return element("span", { class: isFolder ? "chooser secondary" : "chooser" }, input, button);
    }

    /** @param {DragEvent} event */
    async function drop(event) {
        event.preventDefault();
        node.classList.remove("target");
        if (event.dataTransfer && may.write) {
            uploads.add(account, container, folder, await droppedFiles(event.dataTransfer));
        }
    }

    /** @param {DragEvent} event */
    function over(event) {
        event.preventDefault();
        node.classList.toggle("target", may.write);
    }

    const access = element("button", { type: "button", click: () => openAccess(account, container) }, "Access");
    const ofBucket = element(
        "div",
        { class: "buttons secondary", hidden: true },
        access,
        element("button", { type: "button", click: () => openSettings(account, container, describe) }, "Settings"),
    );
    const newFolder = element("button", { type: "button", class: "secondary", click: () => openNewFolder(account, container, folder) }, icon("add"), "New folder");
    const ofWriters = [newFolder, chooser("Upload folder", true), chooser("Upload files", false)];
    const tools = element("div", { class: "bar tools" }, search.node, ...ofWriters, restoreAll, element("div", { class: "past" }, ofVersions, earlier.field, ofEarlier));
    const selectedCount = element("p", { role: "status" });
    const removeAll = element("button", { type: "button", "aria-label": "Delete the selection", click: removeSelected }, icon("remove"), "Delete");
    const downloadAll = element("button", { type: "button", class: "main", "aria-label": "Download the selection", click: downloadSelected }, icon("download"), "Download");
    const restoreSelected = element("button", { type: "button", class: "main", "aria-label": "Restore the selection", click: deleted.restoreSelected }, "Restore");
    const selected = element(
        "div",
        { class: "bar tools selected", hidden: true },
        selectedCount,
        element("button", { type: "button", "aria-label": "Clear the selection", click: () => shownSelection().clear() }, "Clear"),
        removeAll,
        downloadAll,
        restoreSelected,
    );
    const node = element(
        "div",
        { class: "view", drop, dragover: over, dragleave: () => node.classList.remove("target") },
        element("div", { class: "bar" }, element("div", { class: "title" }, path(account, container, folder), badges), revealButton("more", "More actions"), folder ? null : ofBucket),
        move,
        ownFolders,
        tools,
        selected,
        list.node,
    );
    showList();
    return {
        title: folder || container,
        node,
        uploaded(upload) {
            clearTimeout(timer);
            if (upload.account.name === account.name && upload.container === container && upload.name.startsWith(folder)) {
                timer = window.setTimeout(refresh, PAUSE_MS);
            }
        },
    };
}

/**
 * Opens the form that creates a folder, and then shows that folder. As in S3, an empty object represents it.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} parent
 */
function openNewFolder(account, container, parent) {
    const field = element("input", { autocomplete: "off", spellcheck: "false", required: true, dir: "auto" });
    const names = () => field.value.split("/").map((name) => name.trim()).filter(Boolean);
    const key = () => `${parent}${names().join("/") || "NAME"}/`;
    const command = commandNote(async () => aws(account, container, "s3api", "put-object", "--bucket", container, `--key=${key()}`));
    openForm({
        title: "New folder",
        content: [element("label", {}, "Name", field), command.node],
        action: "Create",
        whyDisabled: () => (command.update(), unlessEntered(names().join(""), "a name")),
        async run() {
            if (names().some((name) => name === "." || name === "..")) {
                throw new Error("A folder cannot be named “.” or “..”.");
            }
            // An existing object of this name may have content, which must not be replaced.
            const marker = { body: new Blob([], { type: "application/x-directory" }), headers: { "If-None-Match": "*" } };
            await account.ask("PUT", `${container}/${key()}`, marker).catch(orIfStatus(412, null));
            location.hash = addressOf(account, container, key());
        },
    });
}

/**
 * Creates the breadcrumb trail, with a link to each parent.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} folder
 */
function path(account, container, folder) {
    const names = folder.split("/").slice(0, -1);
    const places = names.map((name, at) => ({ name, href: addressOf(account, container, `${names.slice(0, at + 1).join("/")}/`) }));
    const all = [{ name: "Buckets", href: "#/" }, { name: container, href: addressOf(account, container) }, ...places];
    const items = all.map(({ name, href }, at) => {
        const isLast = at === all.length - 1;
        return element("li", {}, isLast ? element("h1", {}, nameOf(name)) : element("a", { href }, nameOf(name)));
    });
    return element("nav", { "aria-label": "Breadcrumb" }, element("ol", { class: "path" }, ...items));
}
