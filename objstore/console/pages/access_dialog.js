// The dialogs that show a user's effective permissions and the rule that decides each one.

import { commandName, fullName } from "./account_names.js";
import { quoted } from "./commands.js";
import { commandNote, openDialog } from "./dialogs.js";
import { element, nameOf, searchField } from "./dom.js";

/** @typedef {{right: string, is_allowed: boolean, text: string, names: string[]}} Right */

const RIGHTS = /** @type {Record<string, string>} */ ({ read: "Read", write: "Write", delete: "Delete", list: "List" });

/**
 * Shows the permissions of a user, or of anonymous clients, on a container or an object.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} [name] the object's name, or "" for an object that no rule names
 */
export function openAccess(account, container, name = "") {
    const place = name ? `${container}/${name}` : container;
    const note = name ? [] : [element("p", { class: "faint" }, "Read, write and delete apply to objects that no rule names. Open an object to see its own permissions.")];
    const user = searchField("User, as account:user", () => void show());
    const report = accessReport();
    openDialog("Permissions", element("p", {}, nameOf(place, "whole")), user.node, report.node, ...note);

    async function show() {
        await report.show(account, container, name, user.input.value.trim());
        user.node.hidden = !report.knowsUsers;
    }

    void show();
}

/**
 * Shows one user's permissions in any account. This is for cluster administrators.
 *
 * @param {import("./account.js").Account} own the administrator's account
 * @param {string} user
 */
export function openAccessOf(own, user) {
    const plain = { autocomplete: "off", autocapitalize: "none", spellcheck: "false", dir: "auto", change: () => void show() };
    const account = element("input", { ...plain, value: own.shortName });
    const place = element("input", { ...plain, placeholder: "bucket/object" });
    const report = accessReport();
    openDialog(`Permissions of ${user}`, element("label", {}, "Account", account), element("label", {}, "Bucket or object", place), report.node);

    async function show() {
        const [container, ...names] = place.value.split("/");
        if (container) {
            await report.show(own.other(fullName(own.session, account.value.trim())), container, names.join("/"), user, ["--account", commandName(own.session, account.value.trim())]);
        }
    }
}

/** Creates the area that shows the result. If requests overlap, only the last one is shown. */
function accessReport() {
    const rights = element("dl", { class: "rights" });
    const message = element("p", { role: "status" });
    let [latest, words] = [0, /** @type {string[]} */ ([])];
    const command = commandNote(async () => ["objstore access", ...words.map(quoted)].join(" "));
    const report = { node: element("div", { class: "report" }, message, rights, command.node), knowsUsers: true, show };

    /**
     * @param {import("./account.js").Account} account
     * @param {string} container
     * @param {string} name
     * @param {string} user "" for anonymous clients
     * @param {string[]} [options] further options of the equivalent command
     */
    async function show(account, container, name, user, options = []) {
        const request = ++latest;
        words = [`s3://${container}${name && `/${name}`}`, ...(user ? [user] : []), ...options];
        command.update();
        try {
            const found = await account.access(container, name, user);
            if (request === latest) {
                report.knowsUsers = found.knows_users;
                message.className = "";
                message.replaceChildren(...(user ? [nameOf(user), " may:"] : ["Anonymous users may:"]));
                rights.replaceChildren(...found.rights.flatMap(rightItems));
            }
        } catch (error) {
            if (request === latest) {
                rights.replaceChildren();
                message.className = "wrong";
                message.textContent = error instanceof Error ? error.message : String(error);
            }
        }
    }

    return report;
}

/** @param {Right} right */
function rightItems({ right, is_allowed: isAllowed, text }) {
    const mark = element("span", { class: `mark ${isAllowed ? "good" : "bad"}` }, isAllowed ? "Yes" : "No");
    return [element("dt", {}, RIGHTS[right]), element("dd", {}, mark, element("span", {}, text))];
}
