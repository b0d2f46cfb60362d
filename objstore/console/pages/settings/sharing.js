// The users whom a bucket's Swift ACLs name. The entries for anonymous clients belong to public_access.js.

import { openDialog } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { RequestError } from "../requests.js";
import { entriesOf, openHeaderForm, storedHeaders } from "./header_form.js";

/** @typedef {import("./table.js").Feature} Feature */

const PUBLIC_ENTRIES = [".r:*", ".rlistings"];
/** Why S3 clients of other accounts cannot reach a shared container, by the result that the server reports. */
const NAMING_PROBLEMS = new Map([
    ["taken", "Another account has an S3 bucket with this name, so other accounts reach this bucket only through the Swift API."],
    ["unavailable", "Too few servers responded to claim the S3 bucket name. Share the bucket again later."],
]);

/**
 * Returns the entries of the ACLs. Throws RequestError.
 *
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 */
async function storedAcls(account, bucket) {
    // The proxy omits the ACLs for other users, so they would appear to be empty.
    if (!(await account.summary(bucket)).is_owner) {
        throw new RequestError("Only the bucket's owners can see this setting.", 403);
    }
    const known = await storedHeaders(account, bucket);
    const all = entriesOf(known("x-container-read"));
    const anonymous = all.filter((each) => PUBLIC_ENTRIES.includes(each));
    return { anonymous, readers: all.filter((each) => !anonymous.includes(each)), writers: entriesOf(known("x-container-write")) };
}

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const { readers, writers } = await storedAcls(account, bucket);
    const parts = Object.entries({ Read: readers, Write: writers }).filter(([, users]) => users.length > 0);
    return parts.map(([right, users]) => `${right}: ${users.join(", ")}`).join("; ") || "No users are listed";
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const { anonymous, readers, writers } = await storedAcls(account, bucket);
    const plain = { autocomplete: "off", autocapitalize: "none", spellcheck: "false", placeholder: "account:user …" };
    const [read, write] = [readers, writers].map((users) => element("input", { ...plain, value: users.join(" ") }));
    openHeaderForm(account, bucket, {
        title: "Sharing",
        fields: [element("label", {}, "Users with read access", read), element("label", {}, "Users with write access", write)],
        wanted: () => ({ "X-Container-Read": [...anonymous, ...entriesOf(read.value)].join(","), "X-Container-Write": entriesOf(write.value).join(",") }),
        lists: ["X-Container-Read", "X-Container-Write"],
        saved(response) {
            changed();
            const problem = NAMING_PROBLEMS.get(response.headers.get("x-objstore-bucket-name") ?? "");
            if (problem) {
                openDialog("Shared, but not through S3", element("p", {}, nameOf(bucket, "whole")), element("p", {}, problem));
            }
        },
    });
}
