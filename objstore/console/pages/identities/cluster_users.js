// The dialogs for the users in the cluster's configuration, whom its administrators manage. A key or secret is shown
// only once, when it is created.

import { openAccessOf } from "../access_dialog.js";
import { Account, renewSession } from "../account.js";
import { resellerPrefix } from "../account_names.js";
import { commandNote, confirmRemoval, openDialog, openForm, openSecrets, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { RequestError } from "../requests.js";
import { mergedMap, mergedSet } from "../stale.js";
import { countText, dateText } from "../text.js";
import { grantFields, grantGroups, grantsIn, grantsProblem, isGrant } from "./bucket_rights.js";
import { IAM_NAME, Iam } from "./iam.js";
import { openIdentity } from "./identity.js";

/**
 * @typedef {{id: string, user: string, name: string, until: string | null, is_valid: boolean, is_default: boolean, is_chosen: boolean}} AccessKey
 * @typedef {{user: string, groups: string[], has_password: boolean, keys: AccessKey[]}} UserRow
 * @typedef {import("../administration.js").Administration} Administration
 */

const RIGHTS = /** @type {Record<string, string>} */ ({
    ".admin": "Account owner, with full access to the account",
    ".reseller_reader": "Read access to all accounts",
    ".reseller_admin": "Administrator of all accounts and the cluster",
});
const LIFETIMES = { "Until revoked": 0, "30 days": 30 * 86400, "90 days": 90 * 86400, "1 year": 365 * 86400 };

/**
 * @param {Administration} administration
 * @returns {Promise<UserRow[]>}
 */
export async function clusterUsers(administration) {
    const { users, access_keys: keys } = await administration.ask("GET", "users");
    /** @type {Map<string, AccessKey[]>} */
    const keysOf = Map.groupBy(keys, (/** @type {AccessKey} */ key) => key.user);
    return users.map((/** @type {UserRow} */ row) => ({ ...row, keys: keysOf.get(row.user) ?? [] }));
}

/**
 * Returns a user as the cluster has it now. Throws RequestError.
 *
 * @param {Administration} administration
 * @param {string} name
 */
async function currentUser(administration, name) {
    const found = (await clusterUsers(administration)).find(({ user }) => user === name);
    if (!found) {
        throw new RequestError(`The user ${name} no longer exists.`, 404);
    }
    return found;
}

/** Spells the rights in buckets as the form does, with one group for each bucket. @param {string[]} groups */
const normalized = (groups) => [...groups.filter((group) => !isGrant(group)), ...grantGroups(grantsIn(groups))];

/**
 * Returns the account of a user, accessed as the administrator.
 *
 * @param {Administration} administration
 * @param {string} user as account:user, or only the account
 */
function accountOf(administration, user) {
    return new Account(administration.session, () => {}).other(resellerPrefix(administration.session) + user.split(":")[0]);
}

/**
 * Returns the IAM client of an account.
 *
 * @param {Administration} administration
 * @param {string} account
 * @param {{user: string}[]} [users] the cluster's users, who can then get groups and policies through it
 */
export function iamOf(administration, account, users = []) {
    const names = users.filter(({ user }) => user.startsWith(`${account}:`)).map(({ user }) => user.slice(account.length + 1));
    return new Iam(accountOf(administration, account), names.filter((name) => IAM_NAME.test(name)));
}

/**
 * Returns a sentence about the rights that a cluster's user has through IAM, or "".
 *
 * @param {Iam} iam
 * @param {string} UserName
 */
async function iamRightsText(iam, UserName) {
    const [keys, groups, ...policies] = await Promise.all(["ListAccessKeys", "ListGroupsForUser", "ListAttachedUserPolicies", "ListUserPolicies"].map((action) => iam.list(action, { UserName })));
    const names = policies.flat().map((each) => each.PolicyName ?? each.text);
    const parts = [
        ...(groups.length > 0 ? [`is in the group${groups.length > 1 ? "s" : ""} ${groups.map((each) => each.GroupName).join(", ")}`] : []),
        ...(names.length > 0 ? [`has the ${names.length > 1 ? "policies" : "policy"} ${names.join(", ")}`] : []),
        ...(keys.length > 0 ? [`shares the name with the holder of ${keys.map((each) => each.AccessKeyId).join(", ")}`] : []),
    ];
    return parts.length > 0 ? `Through IAM, the user ${parts.join(", and ")}.` : "";
}

/**
 * @param {Administration} administration
 * @param {string} user
 * @param {() => void} changed
 */
export async function removeUser(administration, user, changed) {
    confirmRemoval({
        title: "Delete this user?",
        name: user,
        explanation: "All of the user's access keys are revoked. The account's data is kept.",
        holdsSomething: true,
        command: await administration.command("user remove", user),
        async run() {
            showMissedNodes(await administration.ask("DELETE", `users/${encodeURIComponent(user)}`));
            changed();
        },
    });
}

/** @param {string[]} groups */
export function shortRights(groups) {
    if (groups.includes(".reseller_admin")) {
        return "Cluster administrator";
    }
    const { size } = grantsIn(groups);
    const own = groups.includes(".admin") ? ["Account owner"] : size > 0 ? [countText(size, "bucket")] : [];
    return [...own, ...(groups.includes(".reseller_reader") ? ["reads all accounts"] : [])].join(", ") || "ACLs only";
}

/** @param {string[]} groups */
export function groupWords(groups) {
    const grants = [...grantsIn(groups)].flatMap(([bucket, right]) => [`--${right}`, bucket]);
    return groups.length > 0 ? [...groups.filter((group) => !isGrant(group)).flatMap((group) => ["--group", group]), ...grants] : ["--no-groups"];
}

/**
 * Creates the fields for a user's groups: a checkbox for each group that grants permissions, and the rights in buckets.
 *
 * @param {string[]} initial
 * @param {() => Account} owner returns the user's account
 */
function rightsFields(initial, owner) {
    const boxes = Object.entries(RIGHTS).map(([group, text]) => {
        const box = element("input", { type: "checkbox", name: group, checked: initial.includes(group) });
        return { box, node: element("label", { class: "check" }, box, text) };
    });
    const buckets = grantFields(grantsIn(initial), owner);
    // Naming a bucket limits the user, who must then not remain an owner unnoticed.
    buckets.node.addEventListener("input", () => buckets.grants().size > 0 && (boxes[0].box.checked = false));
    const others = initial.filter((group) => !(group in RIGHTS) && !isGrant(group));
    const more = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", value: others.join(" "), placeholder: "none" });
    const broad = () => boxes.filter(({ box }) => box.checked).map(({ box }) => box.name);
    const groups = () => [...broad(), ...more.value.split(/\s+/).filter(Boolean), ...grantGroups(buckets.grants())];

    /** Returns why groups() would not do what it seems to, or "". */
    function problem() {
        const isMixed = buckets.grants().size > 0 && broad().length > 0;
        return grantsProblem(buckets.grants()) || (isMixed ? "The ticked permission grants more than the rights in buckets. Use one or the other." : "");
    }

    return { nodes: [...boxes.map(({ node }) => node), buckets.node, element("label", {}, "Other groups, for use in ACLs", more)], groups, problem, check: buckets.check };
}

/**
 * Opens the dialog for one user's permissions, key and access keys.
 *
 * @param {Administration} administration
 * @param {string} user
 * @param {() => void} changed
 */
export async function openUser(administration, user, changed) {
    const { groups, has_password: hasPassword, keys } = await currentUser(administration, user);
    const isOwn = user === administration.session.user;
    const derived = keys.filter((key) => key.is_default).map(({ id }) => id);
    const path = `users/${encodeURIComponent(user)}`;
    const items = element("ul", { class: "versions" }, passwordItem(), ...keys.map(keyItem));
    const button = (/** @type {string} */ text, /** @type {() => void} */ click) => element("button", { type: "button", click }, text);
    const iam = iamOf(administration, user.split(":")[0], [{ user }]);
    const [iamName] = iam.clusterUsers;
    const ofIam = element("p", {});
    const groupsButton = iamName ? button("Groups and policies", () => (dialog.close(), openIdentity(iam, "User", iamName).addEventListener("close", changed))) : null;
    if (iamName) {
        void iamRightsText(iam, iamName).catch((error) => `The rights through IAM are unknown. ${error.message}`).then((text) => (ofIam.textContent = text));
    }
    const footer = element("footer", {}, button("Change permissions", changeRights), groupsButton, button("New password", newKey), button("New access key", newAccessKey), button("Access", access));
    const heading = element("h3", {}, "Credentials");
    const dialog = openDialog("User", element("p", {}, nameOf(user, "whole")), element("p", {}, rightsText(groups)), ofIam, heading, items, footer);

    function passwordItem() {
        const detail = hasPassword ? `For the console and Swift, and for S3 with ${user} as the access key` : "Disabled";
        const disable = hasPassword && !isOwn ? element("button", { type: "button", "aria-label": "Disable the password", click: disablePassword }, "Disable") : null;
        return element("li", {}, element("div", { class: "two-lines" }, element("span", {}, "Password"), element("span", { class: "faint" }, detail)), disable);
    }

    /** Says which credentials end with the password, and which do not. */
    function passwordEffect() {
        const others = keys.filter((key) => key.is_valid && !key.is_default).map(({ id }) => id);
        const ending = derived.length > 0 ? ` So does the access key ${derived.join(", ")}, which is derived from it.` : "";
        return `The current password stops working immediately, with ${isOwn ? "your other" : "its"} sessions.${ending}${others.length > 0 ? ` These access keys keep working: ${others.join(", ")}.` : ""}`;
    }

    function disablePassword() {
        dialog.close();
        confirmRemoval({
            title: "Disable this user's password?",
            name: user,
            explanation: passwordEffect(),
            holdsSomething: false,
            action: "Disable",
            async run() {
                showMissedNodes(await administration.ask("DELETE", `passwords/${encodeURIComponent(user)}`));
                changed();
            },
        });
    }

    /** @param {AccessKey} key */
    function keyItem({ id, name, until, is_valid: isValid, is_default: isDefault, is_chosen: isChosen }) {
        const origin = isDefault ? "Access key, derived from the password" : isChosen ? "Access key, which only a restart with other variables replaces" : name || "Access key";
        const when = until ? `${isValid ? "expires" : "expired"} ${dateText(until)}` : "";
        const revoke = isChosen ? null : element("button", { type: "button", "aria-label": `Revoke ${id}`, click: () => revokeKey(id) }, "Revoke");
        return element("li", {}, element("div", { class: "two-lines" }, element("code", {}, id), element("span", { class: "faint" }, [origin, when].filter(Boolean).join(", "))), revoke);
    }

    /** @param {string} id */
    async function revokeKey(id) {
        dialog.close();
        confirmRemoval({
            title: "Revoke this access key?",
            name: id,
            explanation: "Requests with this key will be refused within a second. This cannot be undone.",
            holdsSomething: false,
            action: "Revoke",
            command: await administration.command("user revoke-key", id),
            async run() {
                showMissedNodes(await administration.ask("DELETE", `access-keys/${id}`));
                changed();
            },
        });
    }

    function access() {
        dialog.close();
        openAccessOf(new Account(administration.session, () => {}), user);
    }

    async function changeRights() {
        const opened = normalized((await currentUser(administration, user)).groups);
        dialog.close();
        const rights = rightsFields(opened, () => accountOf(administration, user));
        const command = commandNote(() => administration.command("user groups", user, ...groupWords(rights.groups())));
        openForm({
            title: `Change permissions of ${user}`,
            content: [...rights.nodes, command.node],
            action: "Change",
            whyDisabled: () => (command.update(), rights.problem() || unlessChanged(String(rights.groups().sort()) !== String([...opened].sort()))),
            async run() {
                await rights.check();
                const { groups: current } = await currentUser(administration, user);
                const others = mergedSet(opened, rights.groups(), current).filter((group) => !isGrant(group));
                const grants = mergedMap(grantsIn(opened), grantsIn(rights.groups()), grantsIn(current));
                showMissedNodes(await administration.ask("PUT", path, { groups: [...others, ...grantGroups(grants)], if_groups: current }));
                changed();
            },
        });
    }

    function newKey() {
        dialog.close();
        const command = commandNote(() => administration.command("user passwd", user));
        command.update();
        const { accessKey } = administration.session;
        const endsSession = isOwn && (accessKey === undefined || derived.includes(accessKey));

        /** Returns the new login of the session's kind, because the connection may not carry a password. @returns {Promise<[string, string]>} */
        async function change() {
            const made = await administration.ask("POST", path);
            showCredentials(user, made);
            return accessKey ? [made.access_key, made.secret_key] : [user, made.key];
        }

        openForm({
            title: `New password for ${user}`,
            content: [element("p", {}, hasPassword ? passwordEffect() : "", " The new password comes with a new access key.", isOwn ? " This is your own user. You stay logged in." : ""), command.node],
            action: "Create new password",
            async run() {
                await (endsSession ? renewSession(administration.session, change) : change());
                changed();
            },
        });
    }

    function newAccessKey() {
        dialog.close();
        const name = element("input", { autocomplete: "off", maxlength: 100 });
        const options = Object.entries(LIFETIMES).map(([text, seconds]) => element("option", { value: seconds }, text));
        const lifetime = element("select", {}, ...options);
        const words = () => [...(name.value ? ["--name", name.value] : []), ...(Number(lifetime.value) ? ["--expires", `${Number(lifetime.value) / 86400}d`] : [])];
        const command = commandNote(() => administration.command("user add-key", user, ...words()));
        openForm({
            title: `New access key for ${user}`,
            content: [element("label", {}, "Description", name), element("label", {}, "Valid for", lifetime), command.node],
            action: "Create",
            whyDisabled: () => (command.update(), ""),
            async run() {
                const seconds = Number(lifetime.value);
                const expires = seconds ? Math.floor(Date.now() / 1000) + seconds : null;
                const made = await administration.ask("POST", "access-keys", { user, name: name.value, expires });
                openSecrets(`Access key of ${user}`, { "Access key": made.id, "Secret key": made.secret });
                showMissedNodes(made);
                changed();
            },
        });
    }
}

/** @param {string[]} groups */
function rightsText(groups) {
    const texts = groups.filter((group) => group in RIGHTS).map((group) => RIGHTS[group]);
    const grants = [...grantsIn(groups)].map(([bucket, right]) => `May ${right === "read" ? "read" : "read and write"} the bucket ${bucket}`);
    const others = groups.filter((group) => !(group in RIGHTS) && !isGrant(group));
    const lists = others.length > 0 ? `, including through the groups ${others.join(", ")}` : "";
    return [...texts, ...grants, `Has the access that ACLs grant${lists}`].join(". ") + ".";
}

/**
 * Shows a new password, and the access key that is derived from it.
 *
 * @param {string} user
 * @param {{key: string, access_key: string, secret_key: string, notes: string[]}} made
 */
export function showCredentials(user, made) {
    openSecrets(`Keys of ${user}`, { "Access key": made.access_key, "Secret key": made.secret_key, "User for the console and Swift": user, Password: made.key });
    showMissedNodes(made);
}

/**
 * Shows which nodes have not received a change.
 *
 * @param {{notes: string[]}} response
 */
export function showMissedNodes({ notes }) {
    if (notes.length > 0) {
        openDialog("Some nodes have not received the change", ...notes.map((note) => element("p", {}, note)));
    }
}
