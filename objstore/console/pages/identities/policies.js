// The editor of IAM's policy documents, and the actions on managed policies. The server validates every document.

import { loadSha256 } from "../credentials.js";
import { commandNote, confirmRemoval, openDialog, openForm, unlessChanged, unlessEntered } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { CONSOLE, fetchOk } from "../requests.js";
import { S3Error } from "../s3.js";
import { staleError } from "../stale.js";
import { withRepair } from "./iam.js";

/** @typedef {import("./iam.js").Iam} Iam */

const VERSIONS_MAX = 5;
const EXAMPLE = policyText({
    Effect: "Allow",
    Action: ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"],
    Resource: ["arn:aws:s3:::BUCKET", "arn:aws:s3:::BUCKET/*"],
});

/** Returns a policy with one statement. @param {object} statement */
export function policyText(statement) {
    return JSON.stringify({ Version: "2012-10-17", Statement: [statement] }, null, 2);
}

/** Decodes a policy in a response. One that was stored as one line is indented. @param {string} encoded */
function decoded(encoded) {
    const text = decodeURIComponent(encoded).trim().replaceAll("\r\n", "\n");
    return text.includes("\n") ? text : JSON.stringify(JSON.parse(text), null, 2);
}

/** Creates the field for the name of a new entry. */
export function nameField() {
    return element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", required: true });
}

/**
 * @param {object} options
 * @param {string} options.title
 * @param {string} [options.name] without one, the form asks for the name of a new entry
 * @param {string} [options.stored] the document of an existing entry, as a response carries it
 * @param {string} [options.example] the first text of a new entry
 * @param {string} [options.label]
 * @param {string} [options.note]
 * @param {(name: string) => string} options.command
 * @param {(name: string, text: string, IfSha256: string) => Promise<void>} options.save the last is the parameter with
 *     which the server replaces only the stored document
 */
export function openEditor({ title, name, stored = "", example = EXAMPLE, label = "Policy", note = "", command, save }) {
    const text = stored ? decoded(stored) : example;
    const field = nameField();
    const editor = textArea(text);
    const wanted = () => name ?? field.value.trim();
    const equivalent = commandNote(async () => command(wanted() || "NAME"));
    const heading = name ? element("p", {}, nameOf(name, "whole")) : element("label", {}, "Name", field);
    const dialog = openForm({
        title,
        content: [heading, element("label", {}, label, editor), ...(note ? [element("p", { class: "faint" }, note)] : []), equivalent.node],
        action: name ? "Save" : "Create",
        whyDisabled: () => (equivalent.update(), name ? unlessChanged(editor.value !== text) : unlessEntered(wanted(), "a name")),
        async run() {
            if (/:::BUCKET["/]/.test(editor.value)) {
                throw new Error("Replace BUCKET with the name of a bucket.");
            }
            await checkActions(editor.value, text);
            // trim() also removes the byte order mark of a pasted file.
            await save(wanted(), editor.value.trim(), (await loadSha256())(stored)).catch((error) => {
                const isStale = error instanceof S3Error && error.code === "ConcurrentModification";
                throw !isStale ? error : stored ? staleError() : new Error("A policy with this name already exists.");
            });
        },
    });
    dialog.classList.add("wide");
    editor.setSelectionRange(0, 0);
}

/**
 * Throws if the user has added an action of S3 that does not exist. IAM would accept it in an Allow, and grant nothing.
 *
 * @param {string} wanted
 * @param {string} opened
 */
async function checkActions(wanted, opened) {
    const added = actionsIn(wanted).filter((action) => /^s3:/i.test(action) && !actionsIn(opened).includes(action));
    /** @type {string[]} */
    const known = added.length > 0 ? (await (await fetchOk(`${CONSOLE}/api/v1/policy-actions`)).json()).actions : [];
    const patternOf = (/** @type {string} */ action) => new RegExp(`^${action.replace(/[^\w:*?]/g, "-").replaceAll("?", ".").replace(/\*+/g, ".*")}$`, "i");
    const unknown = added.find((action) => !known.some((each) => patternOf(action).test(each)));
    if (unknown) {
        throw new Error(`There is no action ${unknown}.`);
    }
}

/** Returns the actions of a policy, or none if it is malformed, which the server explains. @param {string} text */
function actionsIn(text) {
    try {
        return [JSON.parse(text.trim()).Statement].flat().flatMap(({ Action = [] }) => Action).map(String);
    } catch {
        return [];
    }
}

/** @param {string} text */
function textArea(text) {
    return element("textarea", { rows: 16, wrap: "off", spellcheck: "false", autocapitalize: "none" }, text);
}

/** @param {string} arn */
export const isBuiltIn = (arn) => arn.startsWith("arn:aws:iam::aws:");

/**
 * @param {Iam} iam
 * @param {() => void} changed
 */
export function openNewPolicy(iam, changed) {
    openEditor({
        title: "New policy",
        command: (name) => iam.command("create-policy", "--policy-name", name, "--policy-document", "file://policy.json"),
        save: (PolicyName, PolicyDocument) => iam.call("CreatePolicy", { PolicyName, PolicyDocument }).then(changed),
    });
}

/**
 * Opens the current version of a managed policy. Saving creates a new version.
 *
 * @param {Iam} iam
 * @param {string} PolicyArn
 * @param {() => void} changed
 */
export async function openPolicy(iam, PolicyArn, changed) {
    const { DefaultVersionId: VersionId, PolicyName: name } = await iam.call("GetPolicy", { PolicyArn }, "Policy");
    const { Document: stored } = await iam.call("GetPolicyVersion", { PolicyArn, VersionId }, "PolicyVersion");
    if (isBuiltIn(PolicyArn)) {
        const shown = textArea(decoded(stored));
        shown.readOnly = true;
        openDialog("Built-in policy", element("p", {}, nameOf(name, "whole")), element("label", {}, "Policy", shown)).classList.add("wide");
        return;
    }

    async function dropOldest() {
        const versions = await earlierVersions(iam, PolicyArn);
        if (versions.length + 1 >= VERSIONS_MAX) {
            await iam.call("DeletePolicyVersion", { PolicyArn, VersionId: versions[versions.length - 1] });
        }
    }

    openEditor({
        title: "Policy",
        name,
        stored,
        note: `Saving creates a new version. If the policy has ${VERSIONS_MAX} versions, the oldest is deleted.`,
        command: () => iam.command("create-policy-version", "--policy-arn", PolicyArn, "--policy-document", "file://policy.json", "--set-as-default"),
        async save(_, PolicyDocument, IfSha256) {
            await withRepair(() => iam.call("CreatePolicyVersion", { PolicyArn, PolicyDocument, IfSha256, SetAsDefault: "true" }), "LimitExceeded", dropOldest);
            changed();
        },
    });
}

/**
 * @param {Iam} iam
 * @param {import("./iam.js").Fields} policy
 * @param {() => void} changed
 */
export function removePolicy(iam, { PolicyName: name, Arn: PolicyArn }, changed) {
    async function dropVersions() {
        const { AttachmentCount, PermissionsBoundaryUsageCount } = await iam.call("GetPolicy", { PolicyArn }, "Policy");
        // A policy that is in use keeps its versions, and the second attempt reports why it cannot be deleted.
        const isUsed = Number(AttachmentCount) + Number(PermissionsBoundaryUsageCount) > 0;
        for (const VersionId of isUsed ? [] : await earlierVersions(iam, PolicyArn)) {
            await iam.call("DeletePolicyVersion", { PolicyArn, VersionId });
        }
    }

    confirmRemoval({
        title: "Delete this policy?",
        name,
        explanation: "All its versions are deleted. A policy that is in use must be detached first.",
        holdsSomething: false,
        run: () => withRepair(() => iam.call("DeletePolicy", { PolicyArn }), "DeleteConflict", dropVersions).then(changed),
    });
}

/**
 * Returns the IDs of all versions but the default one, newest first.
 *
 * @param {Iam} iam
 * @param {string} PolicyArn
 */
async function earlierVersions(iam, PolicyArn) {
    const versions = await iam.list("ListPolicyVersions", { PolicyArn });
    return versions.filter((each) => each.IsDefaultVersion !== "true").map((each) => each.VersionId);
}
