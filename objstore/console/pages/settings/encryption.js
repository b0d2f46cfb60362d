// A bucket's default encryption, and the description of an object's encryption.

import { objstore } from "../commands.js";
import { commandNote, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { escaped, orIfAbsent, s3Request, serialized, tag } from "../s3.js";
import { checkUnchanged, settingWriter } from "../stale.js";

/** @typedef {import("./table.js").Feature} Feature */
/** @typedef {{mode: string, key: string}} Encryption mode is "" or S3's name of the algorithm */

const KMS = "aws:kms";
const DEFAULT = "ApplyServerSideEncryptionByDefault";
/** @type {Record<string, string>} */
const MODES = { "": "Not encrypted", AES256: "The cluster's key (SSE-S3)", [KMS]: "A named key (SSE-KMS)" };

/**
 * @param {Document | null | undefined} xml
 * @returns {Encryption}
 */
function encryptionIn(xml) {
    const field = (/** @type {string} */ name) => xml?.querySelector(name)?.textContent ?? "";
    return { mode: field("SSEAlgorithm"), key: field("KMSMasterKeyID") };
}

/** @param {Encryption} encryption */
function described({ mode, key }) {
    return mode === KMS && key ? `The key ${key} (SSE-KMS)` : mode === "SSE-C" ? "The client's own key (SSE-C)" : MODES[mode];
}

/**
 * Describes how an object is encrypted. Throws S3Error.
 *
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 * @param {string} key
 */
export async function encryptionOf(account, bucket, key) {
    const encryption = encryptionIn((await s3Request(account, "GET", bucket, "objectEncryption", { key })).xml);
    return { text: described(encryption), needsClientKey: encryption.mode === "SSE-C" };
}

/**
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 */
async function storedConfiguration(account, bucket) {
    return (await s3Request(account, "GET", bucket, "encryption").catch(orIfAbsent("ServerSideEncryptionConfigurationNotFoundError")))?.xml;
}

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    return described(encryptionIn(await storedConfiguration(account, bucket)));
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const before = encryptionIn(await storedConfiguration(account, bucket));
    const mode = element("select", {}, ...Object.entries(MODES).map(([value, text]) => element("option", { value, selected: value === before.mode }, text)));
    const keyField = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", placeholder: "alias/aws/s3", value: before.key });
    const keyLabel = element("label", {}, "Key name", keyField);
    const key = () => (mode.value === KMS ? keyField.value.trim() : "");
    const isChanged = () => mode.value !== before.mode || key() !== before.key;
    const option = () => (mode.value === KMS ? `kms:${key() || keyField.placeholder}` : mode.value ? "on" : "off");
    const command = commandNote(async () => (isChanged() ? objstore(account, "bucket", "set", bucket, "--encryption", option()) : []));
    const note = element("p", { class: "faint" }, "This applies to new objects whose upload states no encryption. Existing objects do not change.");
    openForm({
        title: "Default encryption",
        content: [element("p", {}, nameOf(bucket, "whole")), element("label", {}, "Encryption", mode), keyLabel, note, command.node],
        action: "Save",
        whyDisabled() {
            keyLabel.hidden = mode.value !== KMS;
            command.update();
            return unlessChanged(isChanged());
        },
        async run() {
            const write = await settingWriter(account, bucket, "encryption");
            const stored = await storedConfiguration(account, bucket);
            checkUnchanged(before, encryptionIn(stored));
            // The form does not show the rest of the rule, such as a block on SSE-C, which must be kept.
            const others = [...(stored?.querySelector("Rule")?.children ?? [])].filter((each) => each.localName !== DEFAULT);
            const applied = mode.value && tag(DEFAULT, tag("SSEAlgorithm", mode.value) + (key() && tag("KMSMasterKeyID", escaped(key()))));
            const body = tag("ServerSideEncryptionConfiguration", tag("Rule", applied + others.map(serialized).join("")));
            const isNeeded = applied || stored?.querySelector("BlockedEncryptionTypes");
            await write({ body: isNeeded ? body : "" });
            changed();
            if (!applied && encryptionIn(await storedConfiguration(account, bucket)).mode) {
                throw new Error("The default was removed, but this cluster encrypts every object.");
            }
        },
    });
}
