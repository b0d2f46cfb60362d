// What anonymous clients may do, whether a policy or an ACL allows it. The levels are those of `objstore bucket set --public`.

import { objstore } from "../commands.js";
import { commandNote, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { orIfForbidden } from "../requests.js";
import { s3Request } from "../s3.js";
import { storedPolicy } from "./public_prefixes.js";

/** @typedef {import("./table.js").Feature} Feature */

const LEVELS = {
    no: "Private",
    read: "Anyone can download objects",
    list: "Anyone can list and download objects",
    write: "Anyone can upload or delete objects",
    custom: "The policy or the ACL grants some access to everyone",
};
const SETTABLE = ["no", "read", "list"];

/**
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 * @returns {Promise<{level: keyof typeof LEVELS, mayRead: boolean, hasObjectAcls: boolean}>}
 */
export async function storedLevel(account, bucket) {
    const [report, summary] = await Promise.all([account.access(bucket, "", ""), account.summary(bucket)]);
    const may = (/** @type {string} */ name) => report.rights.some((each) => each.right === name && each.is_allowed);
    const level = may("write") || may("delete") ? "write" : may("read") ? (may("list") ? "list" : "read") : summary.is_public ? "custom" : "no";
    return { level, mayRead: may("read"), hasObjectAcls: summary.may_have_public_objects };
}

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const { level, hasObjectAcls } = await storedLevel(account, bucket);
    if (level !== "no") {
        return LEVELS[level];
    }
    // A statement that is confined to a network, for example, does not count as public.
    const { Statement } = await storedPolicy(account, bucket).catch(orIfForbidden({ Statement: [] }));
    const hasConditions = Statement.some(({ Effect, Principal }) => Effect === "Allow" && [Principal?.AWS ?? Principal].flat().includes("*"));
    const exceptions = [...(hasConditions ? ["clients that meet a condition of the policy"] : []), ...(hasObjectAcls ? ["any objects that have a public ACL"] : [])];
    return LEVELS.no + (exceptions.length > 0 ? `, except for ${exceptions.join(", and ")}` : "");
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const { level, hasObjectAcls } = await storedLevel(account, bucket);
    const offered = Object.entries(LEVELS).filter(([value]) => SETTABLE.includes(value) || value === level);
    const wanted = element("select", {}, ...offered.map(([value, text]) => element("option", { value, selected: value === level }, text)));
    const notes = [
        "Saving replaces everything that the policy and the ACLs grant to everyone. Grants to particular users are kept, and so are shared links.",
        ...(hasObjectAcls ? ["Objects that have a public ACL of their own stay public."] : []),
    ];
    const command = commandNote(async () => (wanted.value === level ? [] : objstore(account, "bucket", "set", bucket, "--public", wanted.value)));
    openForm({
        title: "Public access",
        content: [element("p", {}, nameOf(bucket, "whole")), element("label", {}, "Access without a login", wanted), element("p", { class: "faint" }, notes.join(" ")), command.node],
        action: "Save",
        whyDisabled: () => (command.update(), unlessChanged(wanted.value !== level)),
        async run() {
            await s3Request(account, "PUT", bucket, "publicLevel", { body: wanted.value });
            changed();
            const now = (await storedLevel(account, bucket)).level;
            if (now !== wanted.value) {
                throw new Error(`The setting was saved, but another rule overrides it. The bucket's state is “${LEVELS[now]}”. Open Access to see which rule decides.`);
            }
        },
    });
}
