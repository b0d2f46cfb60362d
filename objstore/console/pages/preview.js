// Previews of objects and their versions, and the dialog of one version.

import { openDialog } from "./dialogs.js";
import { element, icon, nameOf } from "./dom.js";
import { downloadObject } from "./downloads.js";
import { dateText, sizeText } from "./text.js";

/** @typedef {import("./account.js").Account} Account */

/** The most bytes that a preview loads. This is an object so that tests can lower them. */
export const LIMITS = { text: 65536, whole: 50 * 1024 * 1024 };
const PICTURES = /^image\/(avif|bmp|gif|jpeg|png|svg\+xml|webp)\b/;
const TEXTS = /^(text\/|application\/(json|javascript|xml|yaml|x-yaml|toml|x-sh)\b)/;
const PDF = /^application\/pdf\b/;

/**
 * Opens the dialog that previews and downloads one version.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {import("./account.js").VersionRow} version
 */
export function openVersion(account, bucket, version) {
    const preview = element("div", { class: "preview" }, element("p", { class: "faint" }, "Loading …"));
    const facts = pairs({ Size: sizeText(version.bytes), Type: version.content_type, Modified: dateText(version.last_modified, { hasSeconds: true }), "Version ID": version.version_id });
    const download = element("button", { type: "button", class: "main", click: () => void downloadObject(account, bucket, version, false, version.version_id) }, icon("download"), "Download");
    const dialog = openDialog("Version", element("p", {}, nameOf(version.name, "whole")), preview, element("dl", {}, ...facts), element("footer", {}, download));
    previewOf(account, bucket, version, dialog, { version: version.version_id }).then(
        (nodes) => preview.replaceChildren(...nodes),
        (/** @type {Error} */ error) => preview.replaceChildren(element("p", { class: "wrong", role: "alert" }, error.message)),
    );
}

/** Returns the content of a description list. @param {Record<string, string>} facts */
export function pairs(facts) {
    return Object.entries(facts).flatMap(([name, value]) => [element("dt", {}, name), element("dd", {}, value)]);
}

/**
 * Returns a preview of an image, audio, video, PDF or the beginning of a text, and nothing for other types.
 *
 * The browser streams the content from a temporary URL if the session can sign one. No such URL can name a version, so
 * the page loads the whole content otherwise.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {import("./account.js").ObjectRow} row
 * @param {HTMLDialogElement} dialog closing it cancels the loading, and releases the content
 * @param {{canSign: boolean, version?: undefined} | {canSign?: undefined, version: string}} source
 * @returns {Promise<HTMLElement[]>}
 */
export async function previewOf(account, bucket, { name, bytes, content_type: type }, dialog, { canSign, version }) {
    if (bytes === 0 || !dialog.open) {
        return [];
    }
    if (TEXTS.test(type)) {
        const found = await decodedBeginning(await account.read(bucket, name, { version }), LIMITS.text);
        const more = found?.isCut ? [element("p", { class: "faint" }, `Showing the first ${sizeText(LIMITS.text)}`)] : [];
        return found ? [element("pre", { tabindex: 0, "aria-label": "Preview" }, await found.content.text()), ...more] : undecodable();
    }
    const kind = PICTURES.test(type) ? "img" : PDF.test(type) ? "iframe" : type.startsWith("audio/") ? "audio" : type.startsWith("video/") ? "video" : "";
    if (!kind) {
        return [];
    }
    if (bytes > LIMITS.whole && (kind === "img" || !canSign)) {
        return tooLarge();
    }

    const control = new AbortController();
    dialog.addEventListener("close", () => control.abort());

    /** @param {Blob} content */
    async function urlOf(content) {
        if (kind === "img") {
            return dataUrl(content);
        }
        // A blob URL has the console's origin, so it never gets the stored type, which might be that of a document
        // with scripts. Players recognize the format by themselves.
        const url = URL.createObjectURL(new Blob([content], { type: kind === "iframe" ? "application/pdf" : "application/octet-stream" }));
        control.signal.addEventListener("abort", () => URL.revokeObjectURL(url));
        return url;
    }

    const found = canSign ? null : await decodedBeginning(await account.read(bucket, name, { signal: control.signal, version }), LIMITS.whole);
    if (!canSign && (!found || found.isCut)) {
        return found ? tooLarge() : undecodable();
    }
    const src = found ? await urlOf(found.content) : `${await account.link(bucket, name)}&inline`;
    // A player preloads only the metadata, and fetches the rest in ranges during playback.
    const player = { controls: true, preload: "metadata", "aria-label": "Preview" };
    return [element(kind, { src, ...(kind === "img" ? { alt: "Preview" } : kind === "iframe" ? { title: "Preview" } : player) })];
}

const tooLarge = () => [element("p", { class: "faint" }, `There is no preview above ${sizeText(LIMITS.whole)}. Download the file to see it.`)];
const undecodable = () => [element("p", { class: "faint" }, "There is no preview, because the object's Content-Encoding cannot be decoded.")];

/**
 * Returns the first bytes of a response of Account.read() without their Content-Encoding, or null if it cannot be decoded.
 *
 * @param {Response} response
 * @param {number} limit
 */
async function decodedBeginning(response, limit) {
    const encoding = response.headers.get("x-stored-content-encoding")?.toLowerCase() ?? "identity";
    const body = /** @type {ReadableStream<any>} */ (response.body);
    const pieces = [];
    let size = 0;
    try {
        const format = /** @type {CompressionFormat} */ (encoding === "br" ? "brotli" : encoding);
        // Some clients store a character set or another word here, which browsers ignore too.
        const reader = (/^(gzip|deflate|br|zstd)$/.test(encoding) ? body.pipeThrough(new DecompressionStream(format)) : body).getReader();
        for (let next; size <= limit && !(next = await reader.read()).done; size += next.value.length) {
            pieces.push(next.value);
        }
        void reader.cancel().catch(() => {});
    } catch (error) {
        if (encoding === "identity") {
            throw error;
        }
        void body.cancel().catch(() => {});
        return null;
    }
    return { content: new Blob(pieces).slice(0, limit, response.headers.get("content-type") ?? ""), isCut: size > limit };
}

/**
 * Returns a data URL. An SVG image needs its type, and could run scripts if it were opened with the console's origin.
 *
 * @param {Blob} content
 * @returns {Promise<string>}
 */
function dataUrl(content) {
    return new Promise((resolve) => {
        const reader = new FileReader();
        reader.addEventListener("loadend", () => resolve(String(reader.result ?? "")));
        reader.readAsDataURL(content);
    });
}
