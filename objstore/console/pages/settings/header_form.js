// The editor of settings that are headers of the container in the Swift API.

import { textOf } from "../account.js";
import { quoted } from "../commands.js";
import { loadSha256 } from "../credentials.js";
import { commandNote, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { segmentsContainer } from "../pieces.js";
import { explainStale, mergedSet } from "../stale.js";

/** Splits the text of an ACL. @param {string} text */
export const entriesOf = (text) => text.split(/[\s,]+/).filter(Boolean);

/**
 * Returns a function that gives the value of a container's header, or "". Throws RequestError.
 *
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 */
export async function storedHeaders(account, bucket) {
    const { headers } = await account.ask("HEAD", bucket);
    return (/** @type {string} */ name) => textOf(headers.get(name) ?? "");
}

/**
 * Opens a form that saves only the headers that the user has changed.
 *
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 * @param {object} options
 * @param {string} options.title
 * @param {HTMLElement[]} options.fields
 * @param {() => Record<string, string>} options.wanted returns the values of the fields by header name
 * @param {() => string[]} [options.commands] returns equivalent commands, which are shown before that of `swift`
 * @param {string[]} [options.lists] the headers of ACLs, of which the user changes single entries.
 *     As `objstore share` does, the form also changes them in the container with the segments of large files.
 * @param {() => string} [options.problem] returns why the values cannot be saved, or ""
 * @param {(response: Response) => void} options.saved
 */
export function openHeaderForm(account, bucket, { title, fields, wanted, commands = () => [], lists = [], problem = () => "", saved }) {
    const before = wanted();
    const changes = () => Object.entries(wanted()).filter(([name, value]) => value !== before[name]);
    const command = commandNote(async () => {
        const swift = ["swift post", quoted(bucket), ...changes().map(([name, value]) => `-H ${quoted(`${name}: ${value}`)}`)].join(" ");
        return changes().length > 0 ? [...commands(), ...(account.isOwn ? [swift] : [])] : [];
    });
    openForm({
        title,
        content: [element("p", {}, nameOf(bucket, "whole")), ...fields, command.node],
        action: "Save",
        whyDisabled: () => (command.update(), unlessChanged(changes().length > 0) || problem()),
        async run() {
            const response = await apply(bucket);
            if (lists.length > 0 && (await account.head(segmentsContainer(bucket)))) {
                await apply(segmentsContainer(bucket));
            }
            saved(response);
        },
    });

    /** @param {string} container */
    async function apply(container) {
        const current = await storedHeaders(account, container);
        const merged = changes().map(([name, value]) => [name, lists.includes(name) ? mergedSet(entriesOf(before[name]), entriesOf(value), entriesOf(current(name))).join(",") : value]);
        const sha256 = await loadSha256();
        const conditions = lists.map((name) => [name.replace(/^X-Container-(.+)/, "X-Objstore-If-$1-Sha256"), sha256(current(name))]);
        return account.change(container, Object.fromEntries([...merged, ...conditions])).catch(explainStale);
    }
}
