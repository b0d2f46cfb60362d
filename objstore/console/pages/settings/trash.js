// For how long a bucket keeps deleted and overwritten objects.

import { objstore } from "../commands.js";
import { element } from "../dom.js";
import { countText } from "../text.js";
import { openHeaderForm, storedHeaders } from "./header_form.js";

/** @typedef {import("./table.js").Feature} Feature */

const DAYS = "x-versions-trash-days";

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const days = (await storedHeaders(account, bucket))(DAYS);
    return days ? countText(Number(days), "day") : "Off";
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const days = element("input", { type: "number", min: 0, max: 36500, placeholder: "off", value: (await storedHeaders(account, bucket))(DAYS) });
    openHeaderForm(account, bucket, {
        title: "Trash",
        fields: [
            element("label", {}, "Days to keep deleted and overwritten objects", days),
            element("p", { class: "faint" }, "This enables versioning. The trash counts towards the quota, and “Show deleted objects” lists it."),
        ],
        wanted: () => ({ "X-Versions-Trash-Days": String(Number(days.value)) }),
        commands: () => objstore(account, "bucket", "set", bucket, "--trash", Number(days.value) ? `${Number(days.value)}d` : "off"),
        saved: changed,
    });
}
