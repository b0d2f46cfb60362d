// The page of users, with tabs for the account's IAM groups, roles and managed policies.

import { administrationView } from "../administration.js";
import { element, icon, iconButton, nameOf, searchField } from "../dom.js";
import { RowList } from "../row_list.js";
import { dateText, numberText } from "../text.js";
import { clusterUsers, iamOf } from "./cluster_users.js";
import { openIdentity, openNewIdentity, removeIdentity } from "./identity.js";
import { defaultAccount } from "./new_user.js";
import { isBuiltIn, openNewPolicy, openPolicy, removePolicy } from "./policies.js";
import { orIfRefused, userList } from "./users.js";

/** @typedef {import("./iam.js").Fields} Fields */

export const ADDRESS = "#/identities";
const TABS = /** @type {const} */ ([
    { kind: "Group", text: "Groups", picture: "users", none: "No groups yet. A group gives its policies to all its users." },
    { kind: "Role", text: "Roles", picture: "key", none: "No roles yet. A role gives temporary credentials, for example through single sign-on." },
    { kind: "Policy", text: "Policies", picture: "object", none: "No policies yet." },
]);
/** The account that an administrator has chosen, which stays from tab to tab. @type {WeakMap<object, string>} */
const chosenAccounts = new WeakMap();

/**
 * @param {import("./iam.js").Iam} iam
 * @param {import("../administration.js").Administration} administration
 * @param {string} hash
 * @returns {import("../workspace.js").View}
 */
export function identitiesView(iam, administration, hash) {
    const addressOf = (/** @type {string} */ text) => `${ADDRESS}/${text.toLowerCase()}`;
    const tab = TABS.find(({ text }) => addressOf(text) === hash);
    const titles = ["Users", ...TABS.map(({ text }) => text)];
    const tabs = titles.map((text) => element("button", { type: "button", "aria-pressed": String(text === (tab?.text ?? "Users")), click: () => location.assign(addressOf(text)) }, text));
    const view = administrationView("Users", ...(tab ? iamList(iam, administration, tab) : userList(iam, administration)));
    view.node.firstElementChild?.append(element("div", { class: "choice", role: "group", "aria-label": "Kind" }, ...tabs));
    return view;
}

/**
 * Returns the toolbar and the list of an account's groups, roles or policies. A cluster administrator chooses the account.
 *
 * @param {import("./iam.js").Iam} own
 * @param {import("../administration.js").Administration} administration
 * @param {(typeof TABS)[number]} tab
 */
function iamList(own, administration, { kind, text: title, picture, none }) {
    let iam = own;
    /** A row stays visible while another account is loaded, and must still act on its own. @type {WeakMap<Fields, typeof iam>} */
    const clients = new WeakMap();
    const accounts = element("select", { "aria-label": "Account", hidden: true, change: () => (chosenAccounts.set(administration, accounts.value), void list.load()) });
    const note = element("p", { class: "faint" });
    const noun = kind.toLowerCase();
    const nameIn = (/** @type {Fields} */ row) => row[`${kind}Name`];
    const search = searchField("Search by name", () => void list.load());
    const again = () => void list.load({ isSame: true });

    /** @type {RowList<Fields>} */
    const list = new RowList({
        label: title,
        noun,
        nouns: title.toLowerCase(),
        columns: ["Name", kind === "Policy" ? "Attachments" : "Path", "Created", ""],
        cells,
        more: async (last) => (last ? [] : (await rows()).filter((row) => nameIn(row).toLowerCase().includes(search.input.value.trim().toLowerCase()))),
        empty: () => element("div", { class: "nothing" }, icon(picture), element("p", {}, search.input.value ? "No name matches." : none)),
    });

    /** Makes `iam` the client of the chosen account, and lists that account. */
    async function rows() {
        add.disabled = true;
        const report = administration.report ?? (await administration.cluster().catch(orIfRefused));
        if (report?.has_users) {
            const users = await clusterUsers(administration);
            const names = [...new Set([own.account.shortName, ...users.map(({ user }) => user.split(":")[0])])].sort();
            const chosen = chosenAccounts.get(administration) ?? defaultAccount(own.account.shortName, names);
            accounts.replaceChildren(...names.map((name) => element("option", { selected: name === chosen }, name)));
            accounts.hidden = false;
            iam = iamOf(administration, chosen, users);
        }
        note.textContent = `These are the ${title.toLowerCase()} of the account ${iam.account.shortName}.`;
        add.disabled = false;
        const client = iam;
        const found = await client.list(`List${title}`);
        found.forEach((row) => clients.set(row, client));
        return found;
    }

    /** @param {Fields} row */
    function cells(row) {
        const [name, client] = [nameIn(row), clients.get(row) ?? iam];
        const open = () => (kind === "Policy" ? openPolicy(client, row.Arn, again) : openIdentity(client, kind, name));
        const remove = () => (kind === "Policy" ? removePolicy(client, row, again) : removeIdentity(client, kind, name, again));
        const isFixed = isBuiltIn(row.Arn);
        return [
            element("span", { class: "main-cell" }, icon(picture), element("button", { type: "button", class: "link", click: open }, nameOf(name))),
            element("span", { class: "number" }, kind === "Policy" ? numberText(Number(row.AttachmentCount)) : (row.Path ?? "")),
            element("span", { class: "date" }, isFixed ? "Built in" : dateText(row.CreateDate)),
            element("span", { class: "actions" }, isFixed ? null : iconButton("remove", `Delete ${name}`, remove)),
        ];
    }

    const create = () => (kind === "Policy" ? openNewPolicy(iam, again) : openNewIdentity(iam, kind, again));
    const add = element("button", { type: "button", class: "main", disabled: true, click: create }, icon("add"), `New ${noun}`);
    void list.load();
    return [element("div", { class: "bar tools" }, search.node, accounts, add), note, list.node];
}
