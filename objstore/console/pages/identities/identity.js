// The dialogs that show and delete an IAM user, group or role, and that create a group or a role.

import { replaceContent } from "../administration.js";
import { commandNote, confirmRemoval, openDialog, openForm, unlessEntered } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { grantFields, grantPolicy, policyProblem } from "./bucket_rights.js";
import { withRepair } from "./iam.js";
import { nameField, openEditor, policyText } from "./policies.js";
import { sectionsOf } from "./sections.js";

/**
 * @typedef {import("./iam.js").Iam} Iam
 * @typedef {import("./iam.js").Kind} Kind
 */

const TRUST = policyText({ Effect: "Allow", Principal: { AWS: "arn:aws:iam:::root" }, Action: "sts:AssumeRole" });
export const GRANTS = "bucket-rights";
const LOSSES = {
    User: "The user's access keys are revoked, and the user's inline policies are deleted. The account's data is kept.",
    Group: "Its users lose the group's permissions, and its inline policies are deleted.",
    Role: "Its sessions end, and its inline policies are deleted.",
};

/**
 * @param {Iam} iam
 * @param {"Group" | "Role"} kind
 * @param {() => void} changed
 */
export function openNewIdentity(iam, kind, changed) {
    const lower = kind.toLowerCase();
    const command = (/** @type {string} */ name, /** @type {string[]} */ ...more) => iam.command(`create-${lower}`, `--${lower}-name`, name, ...more);

    /** @param {string} name */
    async function create(name, more = {}, PolicyDocument = "") {
        await iam.call(`Create${kind}`, { [`${kind}Name`]: name, ...more });
        try {
            await (PolicyDocument && iam.call(`Put${kind}Policy`, { [`${kind}Name`]: name, PolicyName: GRANTS, PolicyDocument }));
        } catch (error) {
            throw new Error(`The ${lower} was created without rights in the buckets. ${/** @type {Error} */ (error).message}`);
        } finally {
            changed();
        }
        // A new identity has no policies or members, so its dialog follows as soon as the form has closed.
        window.setTimeout(() => openIdentity(iam, kind, name));
    }

    if (kind === "Role") {
        openEditor({
            title: "New role",
            example: TRUST,
            label: "Trust policy",
            note: "This example trusts the account's owners, and its users who have the permission sts:AssumeRole.",
            command: (name) => command(name, "--assume-role-policy-document", "file://trust.json"),
            save: (name, AssumeRolePolicyDocument) => create(name, { AssumeRolePolicyDocument }),
        });
        return;
    }
    const field = nameField();
    const { node: buckets, grants, check } = grantFields(new Map(), () => iam.account);
    const equivalent = commandNote(async () => {
        const name = field.value.trim() || "NAME";
        const put = iam.command(`put-${lower}-policy`, `--${lower}-name`, name, "--policy-name", GRANTS, "--policy-document", "file://policy.json");
        return grants().size > 0 ? `${command(name)}\n${put}` : command(name);
    });
    openForm({
        title: `New ${lower}`,
        content: [element("label", {}, "Name", field), buckets, equivalent.node],
        action: "Create",
        whyDisabled: () => (equivalent.update(), unlessEntered(field.value.trim(), "a name") || policyProblem(grants())),
        run: () => check().then(() => create(field.value.trim(), {}, grants().size > 0 ? grantPolicy(grants()) : "")),
    });
}

/**
 * @param {Iam} iam
 * @param {Kind} kind
 * @param {string} name
 */
export function openIdentity(iam, kind, name) {
    const reload = () => parts.forEach((part) => void part.load());
    const parts = sectionsOf(iam, kind, name, reload).map(sectionView);
    const dialog = openDialog(kind, element("p", {}, nameOf(name, "whole")), ...parts.map((part) => part.node));
    dialog.classList.add("wide");
    reload();
    return dialog;
}

/**
 * Creates a section. One that cannot be read or changed shows its error, and does not affect the others.
 *
 * @param {import("./sections.js").Section} section
 */
function sectionView({ title, items, buttons }) {
    const list = element("ul", { class: "features" });
    const message = element("p", { class: "wrong", role: "alert", hidden: true });
    let [latest, isBusy] = [0, false];

    /** @param {Error} error */
    function fail(error) {
        message.textContent = error.message;
        message.hidden = false;
    }

    async function load() {
        const request = ++latest;
        const found = await items().catch(fail);
        if (found && request === latest) {
            replaceContent(list, found.length > 0 ? found.map(row) : [element("li", { class: "faint" }, "None")]);
        }
    }

    /**
     * @param {string} label
     * @param {() => Promise<unknown>} act
     * @param {string} [name] the item that the button acts on
     */
    function button(label, act, name) {
        async function click() {
            if (!isBusy) {
                isBusy = message.hidden = true;
                await act().then(() => void load(), fail);
                isBusy = false;
            }
        }

        return element("button", { type: "button", "aria-label": name ? `${label} ${name}` : null, click }, label);
    }

    /** @param {import("./sections.js").Item} item */
    function row({ name, detail, buttons: own = {}, removal }) {
        const actions = Object.entries(own);
        if (removal) {
            const { label: action, noun, warning: explanation, run } = removal;
            const confirm = async () => confirmRemoval({ title: `${action} this ${noun}?`, name, explanation: explanation ?? "", holdsSomething: false, action, run: () => run().then(load) });
            actions.push([action, explanation ? confirm : run]);
        }
        const text = element("div", {}, element("bdi", {}, name), detail ? element("span", { class: "faint" }, detail) : null);
        return element("li", {}, text, ...actions.map(([label, act]) => button(label, act, name)));
    }

    const bar = element("div", { class: "bar" }, element("h3", {}, title), ...Object.entries(buttons).map(([label, act]) => button(label, act)));
    return { node: element("section", { class: "part", "aria-label": title }, bar, message, list), load };
}

/**
 * @param {Iam} iam
 * @param {Kind} kind
 * @param {string} name
 * @param {() => void} changed
 */
export function removeIdentity(iam, kind, name, changed) {
    const { accessKey, role } = iam.account.session;

    // IAM deletes only an identity that has nothing left. The conflict shows that the user may delete this one.
    async function empty() {
        const items = await Promise.all(sectionsOf(iam, kind, name, () => {}).map((section) => section.items()));
        // The deletion would lose its own rights halfway, and leave the rest behind.
        if (kind === "Role" ? name === role : kind === "User" && items[0].some((each) => each.name === accessKey)) {
            throw new Error(`You are logged in as this ${kind.toLowerCase()}. Ask the account's owner to delete it.`);
        }
        for (const { removal } of items.flat()) {
            await removal?.run();
        }
    }

    confirmRemoval({
        title: `Delete this ${kind.toLowerCase()}?`,
        name,
        explanation: LOSSES[kind],
        holdsSomething: true,
        run: () => withRepair(() => iam.call(`Delete${kind}`, { [`${kind}Name`]: name }), "DeleteConflict", empty).then(changed),
    });
}
