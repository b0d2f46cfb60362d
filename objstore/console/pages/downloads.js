// Downloads of one object, or of several objects and folders as a ZIP archive.

import { aws } from "./commands.js";
import { commandText, openDialog } from "./dialogs.js";
import { element } from "./dom.js";
import { fetchOk } from "./requests.js";
import { countText, dateOf, numberText, sizeText } from "./text.js";
import { ZipArchive } from "./zip.js";

/** @typedef {import("./account.js").Account} Account */
/** @typedef {import("./account.js").ObjectRow} ObjectRow */
/** @typedef {import("./account.js").FolderRow} FolderRow */

/** The limits of a download that the browser must hold before it can save it. This is an object so that tests can lower them. */
export const LIMITS = { bytes: 2 * 1024 ** 3, objects: 10000 };
const KEPT_MS = 60000;

/**
 * Downloads one object. Throws RequestError.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {ObjectRow} row
 * @param {boolean} canSign whether the session can sign a temporary URL, with which the browser streams the object to a file
 * @param {string} [version] the id of a version other than the current one, which no temporary URL can name
 */
export async function downloadObject(account, bucket, row, canSign, version) {
    if (canSign) {
        await stream(`${await account.link(bucket, row.name)}&as-stored`);
        return;
    }
    const words = version ? ["s3api", "get-object", "--bucket", bucket, `--key=${row.name}`, "--version-id", version, "FILE"] : ["s3", "cp", `s3://${bucket}/${row.name}`, "."];
    await withProgress(aws(account, bucket, ...words), async (say, signal) => {
        checkLimits([row]);
        say(`Downloading ${sizeText(row.bytes)} …`);
        save(await account.content(bucket, row.name, signal, version), row.name.split("/").at(-1) || "object");
    });
}

/**
 * Lets the browser save the response to a URL, without leaving the page whatever that response is. Throws RequestError.
 *
 * @param {string} href
 */
async function stream(href) {
    if (new URL(href).origin === location.origin) {
        // The browser would not name the cause of a failure. Only a GET finds a large object's missing segments.
        await (await fetchOk(href, {}, { 409: "The object cannot be read, because a part of it is missing or has changed." })).body?.cancel();
        element("a", { href, download: "" }).click();
    } else {
        // A link to another origin would replace the page with an error, and a frame does not.
        const frame = element("iframe", { src: href, hidden: true });
        document.body.append(frame);
        window.setTimeout(() => frame.remove(), KEPT_MS);
    }
}

/**
 * Downloads objects and whole folders as one archive, with names relative to `folder`.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {string} folder
 * @param {(ObjectRow | FolderRow)[]} rows
 */
export async function downloadArchive(account, bucket, folder, rows) {
    await withProgress(aws(account, bucket, "s3", "cp", "--recursive", `s3://${bucket}/${folder}`, "."), async (say, signal) => {
        say("Listing the objects …");
        const objects = await expanded(account, bucket, rows, signal);
        const archive = new ZipArchive();
        let bytes = 0;
        for (const [index, row] of objects.entries()) {
            say(`Downloading object ${numberText(index + 1)} of ${numberText(objects.length)} …`);
            const content = await account.content(bucket, row.name, signal);
            // A listing shows neither the size of a link's target nor that of a dynamic large object.
            checkLimits([{ bytes: (bytes += content.size) }]);
            await archive.add(row.name.slice(folder.length), content, dateOf(row.last_modified));
        }
        signal.throwIfAborted();
        save(archive.finish(), `${folder.split("/").at(-2) || bucket}.zip`);
    });
}

/**
 * Returns the objects among the rows and in their folders.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {(ObjectRow | FolderRow)[]} rows
 * @param {AbortSignal} signal
 */
async function expanded(account, bucket, rows, signal) {
    const found = rows.filter((row) => "name" in row);
    checkLimits(found);
    for (const { subdir: prefix } of rows.filter((row) => "subdir" in row)) {
        for await (const page of account.pagesBelow(bucket, prefix)) {
            signal.throwIfAborted();
            found.push(...page);
            checkLimits(found);
        }
    }
    return found;
}

/** @param {{bytes: number}[]} objects */
function checkLimits(objects) {
    if (objects.length > LIMITS.objects || objects.reduce((sum, { bytes }) => sum + bytes, 0) > LIMITS.bytes) {
        throw new Error(`The browser can download at most ${countText(LIMITS.objects, "object")} and ${sizeText(LIMITS.bytes)} at once. Select less, or use a command.`);
    }
}

/**
 * Shows a dialog while a download runs. Closing the dialog cancels the download.
 *
 * @param {string[]} commands
 * @param {(say: (text: string) => void, signal: AbortSignal) => Promise<void>} run
 */
async function withProgress(commands, run) {
    const [message, progress, control] = [element("p", { role: "status" }), element("progress", {}), new AbortController()];
    const cancel = element("button", { type: "button", click: () => dialog.close() }, "Cancel");
    const dialog = openDialog("Download", message, progress, commandText(commands, "Download command"), element("footer", {}, cancel));
    dialog.addEventListener("close", () => control.abort());
    try {
        await run((text) => (message.textContent = text), control.signal);
        dialog.close();
    } catch (error) {
        progress.remove();
        message.className = "wrong";
        message.textContent = error instanceof Error ? error.message : String(error);
    }
}

/**
 * Saves a blob as a file. The blob loses its type, because its URL has the console's origin and must never be rendered.
 *
 * @param {Blob} content
 * @param {string} name
 */
function save(content, name) {
    const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
    element("a", { href, download: name }).click();
    window.setTimeout(() => URL.revokeObjectURL(href), KEPT_MS);
}
