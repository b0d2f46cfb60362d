// The settings dialog of a bucket: its ACLs, quotas and versioning.

import { commandNote, openDialog, openForm } from "./dialogs.js";
import { aws, quoted } from "./commands.js";
import { element, nameOf } from "./dom.js";

const PUBLIC_READ = [".r:*", ".rlistings"];
const MIB = 1024 * 1024;
/** Why S3 clients of other accounts cannot reach a shared container, by the result that the server reports. */
const NAMING_PROBLEMS = new Map([
    ["taken", "Another account has an S3 bucket with this name, so other accounts reach this bucket only through the Swift API."],
    ["unavailable", "Too few servers responded to claim the S3 bucket name. Share the bucket again later."],
]);

/**
 * Opens the dialog. Throws RequestError if the settings cannot be read.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {() => void} changed
 */
export async function openSettings(account, container, changed) {
    const headers = await account.head(container);
    const known = (/** @type {string} */ name) => headers?.get(name) ?? "";
    const readers = known("x-container-read").split(",").filter(Boolean);
    const quota = Number(known("x-container-meta-quota-bytes"));
    const plain = { autocomplete: "off", autocapitalize: "none", spellcheck: "false", placeholder: "account:user …" };

    const isPublic = element("input", { type: "checkbox", checked: readers.includes(PUBLIC_READ[0]) });
    const read = element("input", { ...plain, value: readers.filter((each) => !PUBLIC_READ.includes(each)).join(" ") });
    const write = element("input", { ...plain, value: known("x-container-write").split(",").join(" ") });
    const versions = element("input", { type: "checkbox", checked: known("x-versions-enabled").toLowerCase() === "true" });
    const size = element("input", { type: "number", min: 0, step: "any", placeholder: "no limit", value: quota ? quota / MIB : "" });
    const count = element("input", { type: "number", min: 0, placeholder: "no limit", value: known("x-container-meta-quota-count") });

    /** Returns the form's values by header name. @returns {Record<string, string>} */
    function wanted() {
        const listed = (/** @type {HTMLInputElement} */ field) => field.value.split(/[\s,]+/).filter(Boolean);
        return {
            "X-Container-Read": [...(isPublic.checked ? PUBLIC_READ : []), ...listed(read)].join(","),
            "X-Container-Write": listed(write).join(","),
            "X-Container-Meta-Quota-Bytes": size.value && String(Math.round(Number(size.value) * MIB)),
            "X-Container-Meta-Quota-Count": count.value,
            "X-Versions-Enabled": String(versions.checked),
        };
    }

    const before = wanted();
    const changes = () => Object.entries(wanted()).filter(([name, value]) => value !== before[name]);
    const command = commandNote(async () => {
        const swift = ["swift post", quoted(container), ...changes().map(([name, value]) => `-H ${quoted(`${name}: ${value}`)}`)].join(" ");
        // Of these settings, only versioning has the same meaning in the S3 API.
        const isVersioning = changes().map(([name]) => name).join() === "X-Versions-Enabled";
        const status = `Status=${versions.checked ? "Enabled" : "Suspended"}`;
        const s3 = isVersioning ? aws(account, container, "s3api", "put-bucket-versioning", "--bucket", container, "--versioning-configuration", status) : [];
        return changes().length > 0 ? [...s3, ...(account.isOwn ? [swift] : [])] : [];
    });
    openForm({
        title: "Settings",
        content: [
            element("p", {}, nameOf(container, "whole")),
            element("label", { class: "check" }, isPublic, "Allow public read access"),
            element("label", {}, "Users with read access", read),
            element("label", {}, "Users with write access", write),
            element("label", {}, "Quota (MiB)", size),
            element("label", {}, "Quota (objects)", count),
            element("label", { class: "check" }, versions, "Keep earlier versions of replaced and deleted objects"),
            command.node,
        ],
        action: "Save",
        isReady: () => (command.update(), changes().length > 0),
        run: async () => {
            const response = await account.change(container, Object.fromEntries(changes()));
            changed();
            const problem = NAMING_PROBLEMS.get(response.headers.get("x-objstore-bucket-name") ?? "");
            if (problem) {
                openDialog("Shared, but not through S3", element("p", {}, nameOf(container, "whole")), element("p", {}, problem));
            }
        },
    });
}
