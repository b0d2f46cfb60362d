// The list of users. It has the IAM users of the account and, for a cluster administrator, also the users in the
// cluster's configuration and the IAM users of their accounts.

import { element, icon, iconButton, nameOf, searchField } from "../dom.js";
import { RequestError, orIfForbidden } from "../requests.js";
import { RowList } from "../row_list.js";
import { S3Error } from "../s3.js";
import { countText } from "../text.js";
import { clusterUsers, iamOf, openUser, removeUser, shortRights } from "./cluster_users.js";
import { openIdentity, removeIdentity } from "./identity.js";
import { openNewUser } from "./new_user.js";

/** @typedef {import("./iam.js").Iam} Iam */
/** @typedef {{name: string, keys: string[] | null, hasPassword?: boolean, rights: string, open: () => void, remove?: () => unknown}} ListedUser */

/** The most accounts whose IAM users are listed without a search for their account, because each costs a request. */
const ACCOUNTS_MAX = 50;

/**
 * Returns the toolbar, a note and the list.
 *
 * @param {Iam} iam
 * @param {import("../administration.js").Administration} administration
 */
export function userList(iam, administration) {
    /** @type {Promise<ListedUser[]> | null} */
    let all = null;
    /** The accounts whose IAM users are not in `all`, with those users once a search has named the account.
     * @type {Map<string, Promise<ListedUser[]> | null>} */
    let unlisted = new Map();
    const search = searchField("Search by name or access key", () => void list.load());
    const again = () => ((all = null), void list.load({ isSame: true }));
    const note = element("p", { class: "faint", hidden: true });
    const add = element("button", { type: "button", class: "main", hidden: true }, icon("add"), "New user");

    /** @type {RowList<ListedUser>} */
    const list = new RowList({
        label: "Users",
        noun: "user",
        columns: ["User", "Credentials", "Permissions", ""],
        cells,
        async more(last) {
            if (last) {
                return [];
            }
            const listed = await (all ??= load().catch((error) => ((all = null), Promise.reject(error))));
            const wanted = search.input.value.trim();
            const rows = withoutNamesakes([...listed, ...(await ofSearchedAccount(wanted))]).sort(byName);
            const found = rows.filter(({ name, keys }) => name.toLowerCase().includes(wanted.toLowerCase()) || keys?.includes(wanted));
            return found.length > 0 || !wanted ? found : holdersOf(wanted, listed);
        },
        empty() {
            const none = "No users yet. Create one to give a person or an application its own keys.";
            return element("div", { class: "nothing" }, icon("user"), element("p", {}, search.input.value ? "No user or access key matches." : none));
        },
    });

    async function load() {
        const report = administration.report ?? (await administration.cluster().catch(orIfRefused));
        return report?.has_users ? ofCluster() : ofAccount(report === null);
    }

    /**
     * @param {boolean} isLimited whether the user is no cluster administrator
     * @returns {Promise<ListedUser[]>}
     */
    async function ofAccount(isLimited) {
        try {
            const rows = await iamUsers(iam, "");
            offerNewUser(null, true);
            say(isLimited ? "These are the IAM users of your account. Only a cluster administrator sees the users in the cluster's configuration, such as the account's owners." : "");
            return rows;
        } catch (error) {
            // A user who may not list the others may still manage the user's own keys.
            if (!(error instanceof S3Error && error.code === "AccessDenied") || !(await iam.isAvailable())) {
                throw error;
            }
            const name = iam.account.session.user.replace(/^[^:]*:/, "");
            return [{ name, keys: null, rights: "IAM policies", open: () => openIdentity(iam, "User", name) }];
        }
    }

    /** @returns {Promise<ListedUser[]>} */
    async function ofCluster() {
        const users = await clusterUsers(administration);
        const own = iam.account.shortName;
        const accounts = [...new Set([own, ...users.map(({ user }) => user.split(":")[0])])];
        const asked = accounts.length > ACCOUNTS_MAX ? [own] : accounts;
        const results = await Promise.allSettled(asked.map((name) => iamUsers(name === own ? iam : iamOf(administration, name), `${name}:`)));
        const missing = accounts.length - results.filter(({ status }) => status === "fulfilled").length;
        unlisted = new Map(accounts.slice(asked.length).map((name) => [name, null]));
        const advice = unlisted.size > 0 ? " To see those of one account, search for its name followed by a colon." : "";
        say(missing > 0 ? `The IAM users of ${countText(missing, "account")} are not listed.${advice}` : "");
        offerNewUser(accounts, results[0].status === "fulfilled");
        const configured = users.map((row) => ({
            name: row.user,
            keys: row.keys.map(({ id }) => id),
            hasPassword: row.has_password,
            rights: shortRights(row.groups),
            open: () => openUser(administration, row.user, again),
            remove: () => removeUser(administration, row.user, again),
        }));
        return [...configured, ...results.flatMap((each) => (each.status === "fulfilled" ? each.value : []))];
    }

    /**
     * Returns the IAM users who have an access key. IAM's list of users does not include their keys.
     *
     * @param {string} key
     * @param {ListedUser[]} listed
     */
    async function holdersOf(key, listed) {
        if (administration.report?.has_users) {
            /** @type {{users: {account: string, user: string, access_keys: string[]}[]}} */
            const { users } = await administration.ask("GET", "iam-users");
            return users.filter((each) => each.access_keys.includes(key)).map(({ account, user }) => iamUser(iamOf(administration, account), `${account}:`, user));
        }
        for (const row of listed) {
            if (search.input.value.trim() !== key) {
                break;
            }
            if ((await iam.list("ListAccessKeys", { UserName: row.name }).catch(orIfForbidden([]))).some(({ AccessKeyId }) => AccessKeyId === key)) {
                return [row];
            }
        }
        return [];
    }

    /**
     * Returns the IAM users of an unlisted account if the search begins with its name and a colon.
     *
     * @param {string} wanted
     * @returns {Promise<ListedUser[]>}
     */
    async function ofSearchedAccount(wanted) {
        const [name, user] = wanted.split(":");
        if (user === undefined || !unlisted.has(name)) {
            return [];
        }
        const rows = unlisted.get(name) ?? iamUsers(iamOf(administration, name), `${name}:`);
        unlisted.set(name, rows);
        return rows.catch((error) => (unlisted.set(name, null), Promise.reject(error)));
    }

    /**
     * @param {Iam} client
     * @param {string} prefix precedes each name
     * @returns {Promise<ListedUser[]>}
     */
    async function iamUsers(client, prefix) {
        return (await client.list("ListUsers")).map(({ UserName }) => iamUser(client, prefix, UserName));
    }

    /** @type {(client: Iam, prefix: string, name: string) => ListedUser} */
    function iamUser(client, prefix, name) {
        return { name: prefix + name, keys: null, rights: "IAM policies", open: () => openIdentity(client, "User", name), remove: () => removeIdentity(client, "User", name, again) };
    }

    /** @param {string[] | null} accounts @param {boolean} hasIam */
    function offerNewUser(accounts, hasIam) {
        add.onclick = () => openNewUser({ iam, hasIam, administration, accounts }, again);
        add.hidden = false;
    }

    /** @param {string} text */
    function say(text) {
        Object.assign(note, { textContent: text, hidden: text === "" });
    }

    list.node.classList.add("users");
    void list.load();
    return [element("div", { class: "bar tools" }, search.node, add), note, list.node];
}

/**
 * Folds each IAM user that holds the groups and policies of a cluster's user into the row of that user.
 *
 * @param {ListedUser[]} rows
 */
function withoutNamesakes(rows) {
    const namesOf = (/** @type {boolean} */ isIam) => new Set(rows.filter(({ keys }) => (keys === null) === isIam).map(({ name }) => name.toLowerCase()));
    const [ofIam, ofCluster] = [namesOf(true), namesOf(false)];
    return rows.flatMap((row) => {
        const name = row.name.toLowerCase();
        return !(ofIam.has(name) && ofCluster.has(name)) ? [row] : row.keys ? [{ ...row, rights: `${row.rights.replace(" only", "")}, IAM policies` }] : [];
    });
}

/** @param {ListedUser} one @param {ListedUser} other */
function byName(one, other) {
    return one.name < other.name ? -1 : Number(one.name > other.name);
}

/** @param {ListedUser} row */
function cells({ name, keys, hasPassword, rights, open, remove }) {
    const credentials = [...(hasPassword ? ["Password"] : []), ...(keys?.length ? [countText(keys.length, "key")] : [])];
    return [
        element("span", { class: "main-cell" }, icon("user"), element("button", { type: "button", class: "link", click: open }, nameOf(name))),
        element("span", { class: "number" }, keys ? credentials.join(", ") || "None" : ""),
        element("span", { class: "date" }, rights),
        element("span", { class: "actions" }, remove ? iconButton("remove", `Delete ${name}`, remove) : null),
    ];
}

/** Returns null if the user is no cluster administrator, or the console administers no cluster. @param {unknown} error */
export function orIfRefused(error) {
    if (error instanceof RequestError && [401, 403, 404, 501].includes(error.status)) {
        return null;
    }
    throw error;
}
