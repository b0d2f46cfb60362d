// The limits on a bucket's size and on its number of objects.

import { element } from "../dom.js";
import { countText, sizeText } from "../text.js";
import { openHeaderForm, storedHeaders } from "./header_form.js";

/** @typedef {import("./table.js").Feature} Feature */

const MIB = 1024 * 1024;

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const { quota_bytes: bytes, quota_count: count } = await account.summary(bucket);
    return [...(bytes === null ? [] : [sizeText(bytes)]), ...(count === null ? [] : [countText(count, "object")])].join(", ") || "No limit";
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const known = await storedHeaders(account, bucket);
    const bytes = known("x-container-meta-quota-bytes");
    const size = element("input", { type: "number", min: 0, step: "any", placeholder: "no limit", value: bytes && Number(bytes) / MIB });
    const count = element("input", { type: "number", min: 0, placeholder: "no limit", value: known("x-container-meta-quota-count") });
    openHeaderForm(account, bucket, {
        title: "Quota",
        fields: [element("label", {}, "Quota (MiB)", size), element("label", {}, "Quota (objects)", count)],
        wanted: () => ({
            "X-Container-Meta-Quota-Bytes": size.value && String(Math.round(Number(size.value) * MIB)),
            "X-Container-Meta-Quota-Count": count.value,
        }),
        problem: () => ([size, count].some((each) => each.valueAsNumber === 0) ? "A quota of 0 would refuse every upload. To remove it, empty the field." : ""),
        saved: changed,
    });
}
