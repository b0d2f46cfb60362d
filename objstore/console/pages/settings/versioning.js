// Whether a bucket keeps the earlier versions of its objects.

import { aws } from "../commands.js";
import { openDialog } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { openHeaderForm, storedHeaders } from "./header_form.js";

/** @typedef {import("./table.js").Feature} Feature */

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const known = await storedHeaders(account, bucket);
    const archive = known("x-versions-location") || known("x-history-location");
    return archive ? `Earlier versions are kept in ${archive}` : ({ true: "On", false: "Suspended" }[known("x-versions-enabled").toLowerCase()] ?? "Off");
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const { has_object_lock: hasLock, trash_days: trashDays } = await account.summary(bucket);
    if (hasLock || trashDays) {
        const reason = hasLock ? "the bucket has object lock" : "the trash needs it. Turn the trash off first";
        openDialog("Versioning", element("p", {}, nameOf(bucket, "whole")), element("p", {}, `Versioning is on. It cannot be suspended, because ${reason}.`));
        return;
    }
    const known = await storedHeaders(account, bucket);
    const isOn = element("input", { type: "checkbox", checked: known("x-versions-enabled").toLowerCase() === "true" });
    openHeaderForm(account, bucket, {
        title: "Versioning",
        fields: [
            element("label", { class: "check" }, isOn, "Keep earlier versions of replaced and deleted objects"),
            element("p", { class: "faint" }, "Turning this off suspends versioning. Existing versions are kept."),
        ],
        wanted: () => ({ "X-Versions-Enabled": String(isOn.checked) }),
        commands: () => aws(account, bucket, "s3api", "put-bucket-versioning", "--bucket", bucket, "--versioning-configuration", `Status=${isOn.checked ? "Enabled" : "Suspended"}`),
        saved: changed,
    });
}
