// The administration page for users and their access keys. A key or secret is shown only once, when it is created.

import { openAccessOf } from "./access_dialog.js";
import { Account } from "./account.js";
import { administrationView } from "./administration.js";
import { commandNote, confirmRemoval, openDialog, openForm, openSecrets } from "./dialogs.js";
import { element, icon, iconButton, nameOf, searchField } from "./dom.js";
import { RowList } from "./row_list.js";
import { countText, dateText } from "./text.js";

/**
 * @typedef {{id: string, user: string, name: string, until: string | null, is_valid: boolean}} AccessKey
 * @typedef {{user: string, groups: string[], keys: AccessKey[]}} UserRow
 * @typedef {import("./administration.js").Administration} Administration
 */

const RIGHTS = /** @type {Record<string, string>} */ ({
    ".admin": "Account owner, with full access to the account",
    ".reseller_reader": "Read access to all accounts",
    ".reseller_admin": "Administrator of all accounts and the cluster",
});
const LIFETIMES = { "Until revoked": 0, "30 days": 30 * 86400, "90 days": 90 * 86400, "1 year": 365 * 86400 };

/**
 * @param {Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function usersView(administration) {
    /** @type {RowList<UserRow>} */
    const list = new RowList({
        label: "Users",
        noun: "user",
        columns: ["User", "Access keys", "Permissions", ""],
        cells,
        more: async (last) => (last ? [] : rows()),
        empty: () => element("div", { class: "nothing" }, icon("user"), element("p", {}, search.input.value ? "No user or access key matches." : "No users.")),
    });
    const search = searchField("Search by name or access key", () => void list.load());
    const again = () => void list.load({ isSame: true });

    /** @returns {Promise<UserRow[]>} */
    async function rows() {
        const { users, access_keys: keys } = await administration.ask("GET", "users");
        const wanted = search.input.value.trim();
        /** @type {Map<string, AccessKey[]>} */
        const keysOf = Map.groupBy(keys, (/** @type {AccessKey} */ key) => key.user);
        /** @type {UserRow[]} */
        const all = users.map((/** @type {UserRow} */ row) => ({ ...row, keys: keysOf.get(row.user) ?? [] }));
        return all.filter(({ user, keys }) => user.includes(wanted) || keys.some(({ id }) => id === wanted));
    }

    /** @param {UserRow} row */
    function cells(row) {
        const open = element("button", { type: "button", class: "link", click: () => openUser(administration, row, again) }, nameOf(row.user));
        return [
            element("span", { class: "main-cell" }, icon("user"), open),
            element("span", { class: "number" }, countText(row.keys.length, "key")),
            element("span", { class: "date" }, shortRights(row.groups)),
            element("span", { class: "actions" }, iconButton("remove", `Delete ${row.user}`, () => remove(row))),
        ];
    }

    /** @param {UserRow} row */
    async function remove({ user }) {
        confirmRemoval({
            title: "Delete this user?",
            name: user,
            explanation: "All of the user's access keys are revoked. The account's data is kept.",
            holdsSomething: true,
            command: await administration.command("user remove", user),
            async run() {
                showMissedNodes(await administration.ask("DELETE", `users/${encodeURIComponent(user)}`));
                again();
            },
        });
    }

    function make() {
        const name = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", required: true, placeholder: "account:user" });
        const rights = rightsFields([".admin"]);
        const command = commandNote(() => administration.command("user add", name.value || "ACCOUNT:USER", ...groupWords(rights.groups())));
        openForm({
            title: "New user",
            content: [element("label", {}, "Name", name), ...rights.nodes, command.node],
            action: "Create",
            isReady: () => (command.update(), /^[^:]+:./.test(name.value)),
            async run() {
                const made = await administration.ask("POST", "users", { user: name.value, groups: rights.groups() });
                openSecrets(`Key of ${name.value}`, { User: name.value, Key: made.key });
                showMissedNodes(made);
                await list.load();
            },
        });
    }

    const add = element("button", { type: "button", class: "main", click: make }, icon("add"), "New user");
    void list.load();
    return administrationView("Users", element("div", { class: "bar tools" }, search.node, add), list.node);
}

/** @param {string[]} groups */
function shortRights(groups) {
    if (groups.includes(".reseller_admin")) {
        return "Cluster administrator";
    }
    const all = groups.includes(".reseller_reader") ? ["reads all accounts"] : [];
    const text = [...(groups.includes(".admin") ? ["Account owner"] : []), ...all].join(", ");
    return text || "ACLs only";
}

/** @param {string[]} groups */
function groupWords(groups) {
    return groups.length > 0 ? groups.flatMap((group) => ["--group", group]) : ["--no-groups"];
}

/**
 * Creates the fields for a user's groups, with a labelled checkbox for each group that grants permissions.
 *
 * @param {string[]} groups
 */
function rightsFields(groups) {
    const boxes = Object.entries(RIGHTS).map(([group, text]) => {
        const box = element("input", { type: "checkbox", name: group, checked: groups.includes(group) });
        return { box, node: element("label", { class: "check" }, box, text) };
    });
    const others = groups.filter((group) => !(group in RIGHTS));
    const more = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", value: others.join(" "), placeholder: "none" });
    return {
        nodes: [...boxes.map(({ node }) => node), element("label", {}, "Other groups, for use in ACLs", more)],
        groups: () => [...boxes.filter(({ box }) => box.checked).map(({ box }) => box.name), ...more.value.split(/\s+/).filter(Boolean)],
    };
}

/**
 * Opens the dialog for one user's permissions, key and access keys.
 *
 * @param {Administration} administration
 * @param {UserRow} row
 * @param {() => void} changed
 */
function openUser(administration, { user, groups, keys }, changed) {
    const path = `users/${encodeURIComponent(user)}`;
    const items = element("ul", { class: "versions" }, ...keys.map(keyItem));
    const button = (/** @type {string} */ text, /** @type {() => void} */ click) => element("button", { type: "button", click }, text);
    const footer = element("footer", {}, button("Change permissions", changeRights), button("New key", newKey), button("New access key", newAccessKey), button("Access", access));
    const heading = element("h3", {}, "S3 access keys");
    const dialog = openDialog("User", element("p", {}, nameOf(user, "whole")), element("p", {}, rightsText(groups)), heading, items, footer);

    /** @param {AccessKey} key */
    function keyItem({ id, name, until, is_valid: isValid }) {
        const when = until ? `${isValid ? "expires" : "expired"} ${dateText(until)}` : "";
        const revoke = element("button", { type: "button", "aria-label": `Revoke ${id}`, click: () => revokeKey(id) }, "Revoke");
        return element("li", {}, element("div", { class: "two-lines" }, element("code", {}, id), element("span", { class: "faint" }, [name, when].filter(Boolean).join(", "))), revoke);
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

    function changeRights() {
        dialog.close();
        const rights = rightsFields(groups);
        const command = commandNote(() => administration.command("user groups", user, ...groupWords(rights.groups())));
        openForm({
            title: `Change permissions of ${user}`,
            content: [...rights.nodes, command.node],
            action: "Change",
            isReady: () => (command.update(), true),
            async run() {
                showMissedNodes(await administration.ask("PUT", path, { groups: rights.groups() }));
                changed();
            },
        });
    }

    function newKey() {
        dialog.close();
        const command = commandNote(() => administration.command("user passwd", user));
        command.update();
        openForm({
            title: `New key for ${user}`,
            content: [element("p", {}, "The old key stops working immediately, as do all sessions and the first access key, which are derived from it."), command.node],
            action: "Create new key",
            async run() {
                const made = await administration.ask("POST", path);
                openSecrets(`Key of ${user}`, { User: user, Key: made.key });
                showMissedNodes(made);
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
            isReady: () => (command.update(), true),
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
    const others = groups.filter((group) => !(group in RIGHTS));
    const lists = others.length > 0 ? `, including through the groups ${others.join(", ")}` : "";
    return [...texts, `Has the access that ACLs grant${lists}`].join(". ") + ".";
}

/**
 * Shows which nodes have not received a change.
 *
 * @param {{notes: string[]}} response
 */
function showMissedNodes({ notes }) {
    if (notes.length > 0) {
        openDialog("Some nodes have not received the change", ...notes.map((note) => element("p", {}, note)));
    }
}
