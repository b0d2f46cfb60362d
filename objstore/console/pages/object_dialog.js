// The dialog for one object: its preview, metadata, versions and links.

import { openAccess } from "./access_dialog.js";
import { isDeleteMarker } from "./account.js";
import { aws, objstore } from "./commands.js";
import { commandNote, commandText, copyButton, openDialog, openForm } from "./dialogs.js";
import { element, icon, iconButton, nameOf } from "./dom.js";
import { downloadObject } from "./downloads.js";
import { openVersion, pairs, previewOf } from "./preview.js";
import { qrPicture } from "./qr_code.js";
import { orIfForbidden } from "./requests.js";
import { MADE_PRIVATE, isMadePrivate } from "./restores.js";
import { s3Request } from "./s3.js";
import { encryptionOf } from "./settings/encryption.js";
import { textIn } from "./settings/fields.js";
import { openTags } from "./tags_dialog.js";
import { dateText, sizeText } from "./text.js";
import { lockFacts, lockOf, openLock, openVersionRemoval } from "./version_lock.js";

/** @typedef {import("./account.js").ObjectRow} ObjectRow */
/** @typedef {import("./account.js").VersionRow} VersionRow */

const PRESIGNED_S_MAX = 7 * 86400;
const LIFETIMES = { "1 hour": 3600, "1 day": 86400, "7 days": 7 * 86400, "30 days": 30 * 86400 };
const EXPIRIES = { "in 1 day": 86400, "in 7 days": 7 * 86400, "in 30 days": 30 * 86400, "in 1 year": 365 * 86400, never: 0 };

/** Formats a duration as a command argument. @param {string} seconds */
const wordOf = (seconds) => (Number(seconds) ? `${Number(seconds) / 3600}h` : "never");

/**
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {ObjectRow} row
 * @param {import("./objects.js").Abilities} may
 * @param {{remove: () => void, changed: () => void}} then remove() asks for confirmation and deletes the object
 */
export function openObject(account, container, row, may, { remove, changed }) {
    const message = element("p", { role: "status" });
    const preview = element("div", { class: "preview" });
    const facts = element("dl", {}, ...pairs({ Size: sizeText(row.bytes), Type: row.content_type, Modified: dateText(row.last_modified) }));
    const lastBasicFact = facts.lastElementChild;
    /** @type {HTMLElement[]} */
    let lockLines = [];
    const versions = element("section", { hidden: true });
    const download = () => attempt(() => downloadObject(account, container, row, may.sign));
    const footer = element(
        "footer",
        {},
        element("button", { type: "button", hidden: !may.remove, click: () => (dialog.close(), remove()) }, icon("remove"), "Delete"),
        element("button", { type: "button", class: "needs-content", hidden: !may.sign, click: () => openShare(account, container, row.name) }, icon("link"), "Share"),
        element("button", { type: "button", class: "main needs-content", click: download }, icon("download"), "Download"),
    );
    const name = element("p", {}, nameOf(row.name, "whole"));
    const expiry = element("button", { type: "button", hidden: !may.write || !may.remove || may.lock, click: () => (dialog.close(), openExpiry(account, container, row.name)) }, "Expire");
    const tags = element("button", { type: "button", hidden: !may.write, click: () => attempt(() => openTags(account, container, row.name, () => dialog.close())) }, "Tags");
    const access = element("button", { type: "button", hidden: !may.own, click: () => openAccess(account, container, row.name) }, "Access");
    footer.prepend(expiry, tags, access);
    const place = `${container}/${row.name}`;
    const commands = [...aws(account, container, "s3", "cp", `s3://${place}`, "."), ...objstore(account, "cp", `s3://${place}`, ".")];
    const dialog = openDialog("Object", name, preview, facts, versions, message, commandText(commands, "Download command"), footer);

    /**
     * Runs an action and displays any error.
     *
     * @param {() => Promise<void>} act
     */
    async function attempt(act) {
        try {
            await act();
        } catch (error) {
            message.className = "wrong";
            message.textContent = error instanceof Error ? error.message : String(error);
        }
    }

    function versionsChanged() {
        dialog.close();
        changed();
    }

    /** @param {Response} response */
    function restored(response) {
        versionsChanged();
        if (isMadePrivate(response)) {
            openDialog("Restored", element("p", {}, nameOf(row.name, "whole")), element("p", { class: "wrong" }, `${MADE_PRIVATE}.`));
        }
    }

    /** Shows the lock of the current version, if the user may read it. */
    async function showLock() {
        const found = may.lock ? await lockOf(account, container, row).catch(orIfForbidden(null)) : null;
        lockLines.forEach((node) => node.remove());
        lockLines = pairs(found ? lockFacts(found) : {});
        facts.append(...lockLines);
    }

    /** @param {VersionRow} version */
    function versionItem(version) {
        const [when, isMarker] = [dateText(version.last_modified, { hasSeconds: true }), isDeleteMarker(version)];
        const name = version.is_latest ? "the current version" : `the version of ${when}`;
        /** @type {(text: string, act: () => Promise<void>) => HTMLElement} */
        const button = (text, act) => element("button", { type: "button", "aria-label": `${text} ${name}`, click: () => attempt(act) }, text);
        const buttons = element(
            "span",
            { class: "version-actions" },
            version.is_latest || isMarker ? null : button("Restore", () => account.restore(container, version).then(restored)),
            may.lock && !isMarker ? button("Lock", () => openLock(account, container, version, () => void attempt(showLock))) : null,
            isMarker ? null : iconButton("preview", `Preview ${name}`, () => openVersion(account, container, version)),
            isMarker ? null : iconButton("download", `Download ${name}`, () => attempt(() => downloadObject(account, container, version, false, version.version_id))),
            may.remove ? iconButton("remove", `Delete ${name}`, () => attempt(() => openVersionRemoval(account, container, version, may.lock && !isMarker, versionsChanged))) : null,
        );
        return element("li", {}, element("span", {}, when), element("span", { class: "faint" }, isMarker ? "Delete marker" : sizeText(version.bytes)), buttons);
    }

    /** @type {(title: string, rows: VersionRow[]) => HTMLElement[]} */
    const versionList = (title, rows) => (rows.length > 0 ? [element("h3", {}, title), element("ul", { class: "versions" }, ...rows.map(versionItem))] : []);

    void attempt(showLock);
    void attempt(async () => {
        // A proxy of an earlier release cannot report these facts. Their lines are then left out.
        const [encryption, storageClass] = await Promise.all([
            encryptionOf(account, container, row.name).catch(() => null),
            s3Request(account, "GET", container, "objectStorageClass", { key: row.name }).catch(() => null),
        ]);
        lastBasicFact?.after(...pairs({ ...(storageClass && { "Storage class": textIn(storageClass.xml, "StorageClass") }), ...(encryption && { Encryption: encryption.text }) }));
        if (encryption?.needsClientKey) {
            message.textContent = "Only an S3 client that has the object's key can read it.";
            footer.querySelectorAll(".needs-content").forEach((button) => button.setAttribute("disabled", ""));
        } else {
            preview.replaceChildren(...(await previewOf(account, container, row, dialog, { canSign: may.sign })));
        }
    });
    void attempt(async () => {
        const { metadata, deletedAt } = await account.metadata(container, row.name);
        const end = /** @type {Record<string, string>} */ (deletedAt ? { Expires: dateText(new Date(deletedAt * 1000).toISOString()) } : {});
        facts.append(...pairs({ ...end, ...metadata }));
        const tagged = Object.entries(await account.tags(container, row.name).catch(orIfForbidden({}))).map(([key, value]) => `${key}=${value}`);
        facts.append(...pairs(tagged.length > 0 ? { Tags: tagged.join(", ") } : {}));
        const all = await account.versions(container, row.name).catch(orIfForbidden([]));
        const [current, older] = [all.filter((version) => may.lock && version.is_latest), all.filter((version) => !version.is_latest)];
        const command = commandText(older.length > 0 ? objstore(account, "versions", `s3://${place}`, "--restore", "ID") : [], "Restore command");
        versions.append(...versionList("Current version", current), ...versionList("Earlier versions", older), command);
        versions.hidden = current.length + older.length === 0;
    });
}

/**
 * Opens the form that sets an object's expiry.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} name
 */
function openExpiry(account, container, name) {
    const options = Object.entries(EXPIRIES).map(([text, seconds]) => element("option", { value: seconds }, text));
    const when = element("select", {}, ...options);
    const command = commandNote(async () => objstore(account, "expire", `s3://${container}/${name}`, wordOf(when.value)));
    openForm({
        title: "Expire",
        content: [element("p", {}, nameOf(name, "whole")), element("label", {}, "Delete the object", when), command.node],
        action: "Save",
        whyDisabled: () => (command.update(), ""),
        async run() {
            if (!(await s3Request(account, "PUT", container, "objectExpiry", { key: name, body: when.value })).xml) {
                throw new Error("This proxy has no S3 filter. Send X-Delete-At with a Swift client.");
            }
        },
    });
}

/**
 * Opens the dialog that creates a temporary URL for sharing.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} name
 */
function openShare(account, container, name) {
    const options = Object.entries(LIFETIMES).map(([text, seconds]) => element("option", { value: seconds }, text));
    const lifetime = element("select", { change: make }, ...options);
    const link = element("input", { readonly: true, focus: () => link.select() });
    const message = element("p", { role: "status" });
    const note = element("p", { class: "faint" }, "Anyone with the link can read the object until the link expires.");
    const code = element("div", {});
    const command = commandNote(async () => [
        ...(Number(lifetime.value) <= PRESIGNED_S_MAX ? aws(account, container, "s3", "presign", `s3://${container}/${name}`, "--expires-in", lifetime.value) : []),
        ...objstore(account, "temp-url", `s3://${container}/${name}`, "--expires", wordOf(lifetime.value)),
    ]);
    const fields = [element("label", {}, "Valid for", lifetime), element("label", {}, "Link", link)];
    openDialog("Share", element("p", {}, nameOf(name, "whole")), ...fields, code, note, command.node, message, element("footer", {}, copyButton(link, message)));

    async function make() {
        command.update();
        link.value = "";
        code.replaceChildren();
        try {
            link.value = await account.sharedLink(container, name, Number(lifetime.value));
            code.replaceChildren((await qrPicture(link.value, "The link as a QR code")) ?? "");
        } catch (error) {
            message.className = "wrong";
            message.textContent = error instanceof Error ? error.message : String(error);
        }
    }

    void make();
}
