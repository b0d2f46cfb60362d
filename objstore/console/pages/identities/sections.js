// What a user, a group or a role has: access keys, memberships and policies. Each is a section of its dialog.

import { openForm, openSecrets } from "../dialogs.js";
import { element } from "../dom.js";
import { dateText } from "../text.js";
import { isBuiltIn, openEditor, openPolicy } from "./policies.js";

/**
 * @typedef {import("./iam.js").Iam} Iam
 * @typedef {import("./iam.js").Kind} Kind
 *
 * @typedef {object} Item
 * @property {string} name
 * @property {string} [detail]
 * @property {Record<string, () => Promise<unknown>>} [buttons] further actions, by label
 * @property {{label: string, run: () => Promise<unknown>, noun?: string, warning?: string}} [removal] with a noun and a warning, it must be confirmed
 *
 * @typedef {object} Section
 * @property {string} title
 * @property {() => Promise<Item[]>} items
 * @property {Record<string, () => Promise<unknown>>} buttons the actions that add an item, by label
 */

/**
 * @param {Iam} iam
 * @param {Kind} kind
 * @param {string} name
 * @param {() => void} changed called when a form of a section has saved a change
 * @returns {Section[]}
 */
export function sectionsOf(iam, kind, name, changed) {
    const policies = [attachedPolicies(iam, kind, name, changed), inlinePolicies(iam, kind, name, changed)];
    const own = { User: [accessKeys(iam, name), memberships(iam, "User", name, changed)], Group: [memberships(iam, "Group", name, changed)], Role: [trust(iam, name, changed)] };
    return [...own[kind], ...policies];
}

/**
 * @param {Iam} iam
 * @param {string} UserName
 * @returns {Section}
 */
function accessKeys(iam, UserName) {
    /** @param {import("./iam.js").Fields} key @returns {Item} */
    function item({ AccessKeyId, Status, CreateDate }) {
        const [label, other] = Status === "Active" ? ["Deactivate", "Inactive"] : ["Activate", "Active"];
        const warning = "Requests with this key will be refused within a second. This cannot be undone.";
        const detail = `${Status}, created ${dateText(CreateDate)}`;
        if (AccessKeyId === iam.account.session.accessKey) {
            return { name: AccessKeyId, detail: `${detail}. You are logged in with this key. To revoke it, log in with another.` };
        }
        return {
            name: AccessKeyId,
            detail,
            buttons: { [label]: () => iam.call("UpdateAccessKey", { UserName, AccessKeyId, Status: other }) },
            removal: { label: "Revoke", noun: "access key", warning, run: () => iam.call("DeleteAccessKey", { UserName, AccessKeyId }) },
        };
    }

    async function create() {
        const made = await iam.call("CreateAccessKey", { UserName }, "AccessKey");
        openSecrets(`Access key of ${UserName}`, { "Access key": made.AccessKeyId, "Secret key": made.SecretAccessKey });
    }

    return { title: iam.clusterUsers.includes(UserName) ? "IAM access keys" : "Access keys", items: async () => (await iam.list("ListAccessKeys", { UserName })).map(item), buttons: iam.clusterUsers.includes(UserName) ? {} : { "New access key": create } };
}

/**
 * Returns the section with a user's groups or with a group's users.
 *
 * @param {Iam} iam
 * @param {"User" | "Group"} kind
 * @param {string} name
 * @param {() => void} changed
 * @returns {Section}
 */
function memberships(iam, kind, name, changed) {
    const [other, listing, label] = kind === "User" ? ["Group", "ListGroupsForUser", "Add to a group"] : ["User", "GetGroup", "Add a user"];
    const own = { [`${kind}Name`]: name };
    const pair = (/** @type {string} */ chosen) => ({ ...own, [`${other}Name`]: chosen });
    const names = async (/** @type {string} */ action, parameters = {}) => (await iam.list(action, parameters)).map((each) => each[`${other}Name`]);

    async function add() {
        const [all, present] = await Promise.all([names(`List${other}s`), names(listing, own)]);
        const more = kind === "Group" ? iam.clusterUsers.filter((each) => !all.some((known) => known.toLowerCase() === each.toLowerCase())) : [];
        const options = [...all, ...more].sort().filter((each) => !present.includes(each)).map((each) => [each, each]);
        openChoice(label, other, options, "Add", (chosen) => iam.call("AddUserToGroup", pair(chosen)).then(changed));
    }

    const item = (/** @type {string} */ each) => ({ name: each, removal: { label: "Remove", run: () => iam.call("RemoveUserFromGroup", pair(each)) } });
    return { title: `${other}s`, items: async () => (await names(listing, own)).map(item), buttons: { [label]: add } };
}

/**
 * @param {Iam} iam
 * @param {string} RoleName
 * @param {() => void} changed
 * @returns {Section}
 */
function trust(iam, RoleName, changed) {
    async function items() {
        const role = await iam.call("GetRole", { RoleName }, "Role");
        const edit = async () =>
            openEditor({
                title: "Trust policy",
                name: RoleName,
                stored: (await iam.call("GetRole", { RoleName }, "Role")).AssumeRolePolicyDocument,
                note: "Saving ends the role's console sessions from single sign-on.",
                command: () => iam.command("update-assume-role-policy", "--role-name", RoleName, "--policy-document", "file://trust.json"),
                save: (_, PolicyDocument, IfSha256) => iam.call("UpdateAssumeRolePolicy", { RoleName, PolicyDocument, IfSha256 }).then(changed),
            });
        return [{ name: "Trust policy", detail: role.Arn, buttons: { Edit: edit } }];
    }

    return { title: "Who may assume the role", items, buttons: {} };
}

/**
 * @param {Iam} iam
 * @param {Kind} kind
 * @param {string} name
 * @param {() => void} changed
 * @returns {Section}
 */
function attachedPolicies(iam, kind, name, changed) {
    const own = { [`${kind}Name`]: name };
    const attached = () => iam.list(`ListAttached${kind}Policies`, own);

    /** @param {import("./iam.js").Fields} policy @returns {Item} */
    function item({ PolicyName, PolicyArn }) {
        return {
            name: PolicyName,
            buttons: { [isBuiltIn(PolicyArn) ? "View" : "Edit"]: () => openPolicy(iam, PolicyArn, changed) },
            removal: { label: "Detach", run: () => iam.call(`Detach${kind}Policy`, { ...own, PolicyArn }) },
        };
    }

    async function attach() {
        const [all, present] = await Promise.all([iam.list("ListPolicies"), attached()]);
        const free = all.filter(({ Arn }) => !present.some(({ PolicyArn }) => PolicyArn === Arn));
        const options = free.map(({ Arn, PolicyName }) => [Arn, isBuiltIn(Arn) ? `${PolicyName} (built in)` : PolicyName]);
        openChoice("Attach a policy", "Policy", options, "Attach", (PolicyArn) => iam.call(`Attach${kind}Policy`, { ...own, PolicyArn }).then(changed));
    }

    return { title: "Attached policies", items: async () => (await attached()).map(item), buttons: { "Attach a policy": attach } };
}

/**
 * @param {Iam} iam
 * @param {Kind} kind
 * @param {string} name
 * @param {() => void} changed
 * @returns {Section}
 */
function inlinePolicies(iam, kind, name, changed) {
    const own = { [`${kind}Name`]: name };
    const lower = kind.toLowerCase();
    const names = async () => (await iam.list(`List${kind}Policies`, own)).map(({ text }) => text);

    /** @param {string} [existing] */
    async function edit(existing) {
        openEditor({
            title: existing ? "Inline policy" : "New inline policy",
            name: existing,
            stored: existing && (await iam.call(`Get${kind}Policy`, { ...own, PolicyName: existing })).PolicyDocument,
            command: (policy) => iam.command(`put-${lower}-policy`, `--${lower}-name`, name, "--policy-name", policy, "--policy-document", "file://policy.json"),
            save: (PolicyName, PolicyDocument, IfSha256) => iam.call(`Put${kind}Policy`, { ...own, PolicyName, PolicyDocument, IfSha256 }).then(changed),
        });
    }

    /** @param {string} PolicyName @returns {Item} */
    function item(PolicyName) {
        const run = () => iam.call(`Delete${kind}Policy`, { ...own, PolicyName });
        return { name: PolicyName, buttons: { Edit: () => edit(PolicyName) }, removal: { label: "Delete", noun: "inline policy", warning: "It will be permanently deleted.", run } };
    }

    return { title: "Inline policies", items: async () => (await names()).map(item), buttons: { "New inline policy": () => edit() } };
}

/**
 * @param {string} title
 * @param {string} label
 * @param {string[][]} options pairs of a value and its text
 * @param {string} action
 * @param {(value: string) => Promise<void>} run
 */
function openChoice(title, label, options, action, run) {
    const prompt = element("option", { value: "" }, options.length > 0 ? "Choose …" : `There is no further ${label.toLowerCase()}`);
    const select = element("select", {}, prompt, ...options.map(([value, text]) => element("option", { value }, text)));
    openForm({ title, content: [element("label", {}, label, select)], action, whyDisabled: () => (select.value ? "" : `Choose a ${label.toLowerCase()}.`), run: () => run(select.value) });
}
