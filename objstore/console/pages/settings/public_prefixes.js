// The prefixes below which anyone may download. They are statements of the bucket's policy, whose others are kept.

import { openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { orIfAbsent, s3Request } from "../s3.js";
import { settingWriter } from "../stale.js";

/** @typedef {import("./table.js").Feature} Feature */
/** @typedef {import("../account.js").Account} Account */

const SPECIAL = /[*?$]/;

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    return prefixesIn(await storedPolicy(account, bucket), bucket).join(", ") || "None";
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const opened = prefixesIn(await storedPolicy(account, bucket), bucket);
    const field = element("textarea", { rows: 5, wrap: "off", spellcheck: "false", autocapitalize: "none", placeholder: "public/" }, opened.join("\n"));
    const wanted = () => [...new Set(field.value.split("\n").map((line) => (opened.includes(line) ? line : line.trim())).filter(Boolean))];
    const [added, removed] = [() => wanted().filter((each) => !opened.includes(each)), () => opened.filter((each) => !wanted().includes(each))];
    const note = "Anyone can download the objects whose names begin with one of these, but cannot list them. End a folder's name with a slash.";
    openForm({
        title: "Public prefixes",
        content: [element("p", {}, nameOf(bucket, "whole")), element("label", {}, "Prefixes, one on each line", field), element("p", { class: "faint" }, note)],
        action: "Save",
        whyDisabled: () => (wanted().some((each) => SPECIAL.test(each)) ? "A prefix cannot contain *, ? or $." : unlessChanged(added().length + removed().length > 0)),
        async run() {
            const write = await settingWriter(account, bucket, "policy");
            const policy = await storedPolicy(account, bucket);
            const arnOf = (/** @type {string} */ prefix) => `arn:aws:s3:::${bucket}/${prefix}*`;
            const kept = policy.Statement.flatMap((each) => {
                const rest = [each.Resource].flat().filter((arn) => !removed().map(arnOf).includes(arn));
                return !isPublicRead(each) ? [each] : rest.length > 0 ? [{ ...each, Resource: rest }] : [];
            });
            const grants = added().length > 0 ? [{ Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: added().map(arnOf) }] : [];
            const Statement = [...kept, ...grants];
            await write({ body: Statement.length > 0 ? JSON.stringify({ ...policy, Statement }, null, 2) : "" });
            changed();
        },
    });
}

/** @type {(account: Account, bucket: string) => Promise<{Statement: Record<string, any>[]}>} */
export async function storedPolicy(account, bucket) {
    const response = await s3Request(account, "GET", bucket, "policy").catch(orIfAbsent("NoSuchBucketPolicy"));
    const policy = response ? JSON.parse(response.text) : { Version: "2012-10-17", Statement: [] };
    return { ...policy, Statement: [policy.Statement].flat() };
}

/** Returns whether a statement lets everyone download its resources, and does nothing else. @param {Record<string, any>} statement */
function isPublicRead({ Effect, Principal, Action, Resource, Condition }) {
    return Effect === "Allow" && String(Principal?.AWS ?? Principal) === "*" && String(Action).toLowerCase() === "s3:getobject" && Boolean(Resource) && !Condition;
}

/** @type {(policy: {Statement: Record<string, any>[]}, bucket: string) => string[]} */
function prefixesIn(policy, bucket) {
    const start = `arn:aws:s3:::${bucket}/`;
    const arns = policy.Statement.filter(isPublicRead).flatMap(({ Resource }) => Resource).filter((arn) => arn.startsWith(start) && arn.endsWith("*"));
    return [...new Set(arns.map((arn) => arn.slice(start.length, -1)))].filter((prefix) => prefix && !SPECIAL.test(prefix) && !prefix.includes("\n"));
}
