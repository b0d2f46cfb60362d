// A bucket's tags. The editor is the one that objects use.

import { openTags } from "../tags_dialog.js";

/** @typedef {import("./table.js").Feature} Feature */

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const tags = Object.entries(await account.tags(bucket, ""));
    return tags.map(([key, value]) => `${key}=${value}`).join(", ") || "No tags";
}

/** @type {Feature["edit"]} */
export function edit(account, bucket, changed) {
    return openTags(account, bucket, "", changed);
}
