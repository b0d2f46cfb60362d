// The editor of a bucket's policy. The server validates the policy when it is saved, and stores only a valid one.

import { aws } from "../commands.js";
import { commandNote, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { orIfAbsent, s3Request } from "../s3.js";
import { checkUnchanged, settingWriter } from "../stale.js";
import { countText } from "../text.js";

/** @typedef {import("./table.js").Feature} Feature */

const USER = { AWS: "arn:aws:iam::ACCOUNT:user/USER" };
const READS = ["s3:ListBucket", "s3:GetObject"];
const EXAMPLES = {
    "Anyone may download": { Principal: "*", Action: ["s3:GetObject"] },
    "One user may read": { Principal: USER, Action: READS },
    "One user may read and write": { Principal: USER, Action: [...READS, "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"] },
};

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const text = await storedPolicy(account, bucket);
    return text ? countText([JSON.parse(text).Statement].flat().length, "statement") : "No policy";
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const before = await storedPolicy(account, bucket);
    const editor = element("textarea", { rows: 16, wrap: "off", spellcheck: "false", autocapitalize: "none", placeholder: "The bucket has no policy. Paste one, or add an example." });
    editor.value = before;
    // trim() also removes the byte order mark of a pasted file.
    const wanted = () => editor.value.trim();
    const options = Object.keys(EXAMPLES).map((text) => element("option", {}, text));
    const example = element("select", { change: addExample }, element("option", { value: "" }, "Choose …"), ...options);
    const note = element("p", { class: "faint" });
    const command = commandNote(async () =>
        before && !wanted()
            ? aws(account, bucket, "s3api", "delete-bucket-policy", "--bucket", bucket)
            : aws(account, bucket, "s3api", "put-bucket-policy", "--bucket", bucket, "--policy", "file://policy.json"),
    );

    function addExample() {
        const chosen = EXAMPLES[/** @type {keyof typeof EXAMPLES} */ (example.value)];
        example.value = "";
        try {
            const policy = wanted() ? JSON.parse(wanted()) : { Version: "2012-10-17" };
            const Resource = [...(chosen.Action.includes("s3:ListBucket") ? [`arn:aws:s3:::${bucket}`] : []), `arn:aws:s3:::${bucket}/*`];
            policy.Statement = [policy.Statement ?? [], { Effect: "Allow", ...chosen, Resource }].flat();
            editor.value = JSON.stringify(policy, null, 2);
            note.textContent = chosen.Principal === USER ? "Replace ACCOUNT and USER with the two parts of the user's name." : "";
        } catch {
            note.textContent = "An example can be added only to an empty editor or to a valid JSON object.";
        }
    }

    const dialog = openForm({
        title: "Bucket policy",
        content: [element("p", {}, nameOf(bucket, "whole")), element("label", {}, "Policy", editor), element("label", {}, "Add an example statement", example), note, command.node],
        action: "Save",
        whyDisabled: () => (command.update(), unlessChanged(wanted() !== before)),
        async run() {
            if (wanted().includes(USER.AWS)) {
                throw new Error("Replace ACCOUNT and USER with the two parts of the user's name.");
            }
            const write = await settingWriter(account, bucket, "policy");
            checkUnchanged(before, await storedPolicy(account, bucket));
            await write({ body: wanted() });
            changed();
        },
    });
    dialog.classList.add("wide");
    editor.setSelectionRange(0, 0);
}

/**
 * Returns the policy, or "" if there is none. A policy that was stored as one line is indented.
 *
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 */
async function storedPolicy(account, bucket) {
    const text = (await s3Request(account, "GET", bucket, "policy").catch(orIfAbsent("NoSuchBucketPolicy")))?.text.trim() ?? "";
    return text === "" || text.includes("\n") ? text.replaceAll("\r\n", "\n") : JSON.stringify(JSON.parse(text), null, 2);
}
