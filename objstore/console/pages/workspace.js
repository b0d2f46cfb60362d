// The views of a logged-in user, by address:
//
//   #/                                the buckets
//   #/in/BUCKET/FOLDER/…              the objects of a bucket, with names percent-encoded
//   #/of/ACCOUNT/BUCKET/FOLDER/…      the same in another account
//   #/identities, #/identities/…      users, and the account's IAM groups, roles and policies
//   #/cluster, #/cluster/…            the cluster, for its administrators

import { Account, forgetSession, logOut } from "./account.js";
import { fullName } from "./account_names.js";
import { Administration } from "./administration.js";
import { bucketsView } from "./buckets.js";
import { checkView } from "./check.js";
import { clusterView, verdictMark } from "./cluster.js";
import { configurationView } from "./configuration.js";
import { closeDialogs, openDialog } from "./dialogs.js";
import { element, icon, nameOf, revealButton } from "./dom.js";
import { eventTargetsView } from "./event_targets.js";
import { historyView } from "./history.js";
import { Iam } from "./identities/iam.js";
import { ADDRESS as IDENTITIES, identitiesView } from "./identities/view.js";
import { logsView } from "./logs.js";
import { objectsView } from "./objects.js";
import { overviewView } from "./overview.js";
import { recordsView } from "./records.js";
import { targetsView } from "./replication_targets.js";
import { RequestError } from "./requests.js";
import { ringsView } from "./rings.js";
import { siteView } from "./site.js";
import { Uploads } from "./uploads.js";
import { usageView } from "./usage.js";

/** @typedef {{node: HTMLElement, title: string, uploaded?: (upload: import("./uploads.js").Upload) => void}} View */

const HEALTH_MS = 30000;
const main = element("main", { id: "main", tabindex: "-1" });
/** The pages for cluster administrators. */
const PAGES = /** @type {const} */ ([
    { href: "#/cluster/overview", text: "Overview", picture: "overview", view: overviewView },
    { href: "#/cluster", text: "Status", picture: "nodes", view: clusterView },
    { href: "#/cluster/requests", text: "Requests", picture: "chart", view: historyView },
    { href: "#/cluster/usage", text: "Usage", picture: "gauge", view: usageView },
    { href: "#/cluster/check", text: "Check", picture: "drive", view: checkView },
    { href: "#/cluster/activity", text: "Activity", picture: "search", view: recordsView },
    { href: "#/cluster/logs", text: "Logs", picture: "object", view: logsView },
    { href: "#/cluster/rings", text: "Rings", picture: "ring", view: ringsView },
    { href: "#/cluster/site", text: "Second site", picture: "link", view: siteView },
    { href: "#/cluster/replication", text: "Replication", picture: "upload", view: targetsView },
    { href: "#/cluster/events", text: "Events", picture: "link", view: eventTargetsView },
    { href: "#/cluster/configuration", text: "Configuration", picture: "sliders", view: configurationView },
]);

/**
 * @param {import("./account.js").Session} session
 * @param {(notice: string) => void} left called after logout; `notice` says why the user has to log in again
 */
export function showAccount(session, left) {
    /** @type {View | null} */
    let view = null;
    let hasLeft = false;
    const expired = () => void (logOutButton.disabled || leave("Your session has ended. Log in again."));
    const account = new Account(session, expired);
    const uploads = new Uploads((upload) => view?.uploaded?.(upload));
    const administration = new Administration(session, showCluster, () => account.checkSession());
    const iam = new Iam(account);
    const isAtIdentities = () => location.hash.startsWith(IDENTITIES) || location.hash === "#/cluster/users";

    function show() {
        const page = PAGES.find(({ href }) => href === location.hash.split("?")[0]);
        view = page ? page.view(administration) : isAtIdentities() ? identitiesView(iam, administration, location.hash) : viewOf(location.hash, account, uploads);
        document.title = `${view.title} – objstore`;
        main.replaceChildren(view.node);
        closeDialogs();
        markCurrent();
    }

    function markCurrent() {
        const current = PAGES.find(({ href }) => href === location.hash.split("?")[0])?.href ?? (isAtIdentities() ? IDENTITIES : "#/");
        links.querySelectorAll("a").forEach((link) => link.setAttribute("aria-current", link.hash === current ? "page" : "false"));
    }

    /** Adds the cluster's pages to the navigation. @param {import("./cluster.js").ClusterReport} report */
    function showCluster({ health: verdict, has_users: hasUsers }) {
        health.replaceChildren("Cluster", verdictMark(verdict));
        alarm.replaceChildren(verdictMark(verdict));
        alarm.hidden = verdict === "OK";
        identities.hidden &&= !hasUsers;
        if (!health.isConnected) {
            links.append(health, ...PAGES.map(({ href, text, picture }) => element("a", { href }, icon(picture), text)));
            menu.before(alarm);
            markCurrent();
            window.setTimeout(refreshHealth, HEALTH_MS);
        }
    }

    async function refreshHealth() {
        if (health.isConnected) {
            await (document.hidden || administration.cluster().catch(() => {}));
            window.setTimeout(refreshHealth, HEALTH_MS);
        }
    }

    async function endSession() {
        logOutButton.disabled = true;
        uploads.stop();
        leave(await logOut(session));
    }

    function leave(notice = "") {
        if (hasLeft) {
            return; // Other requests of the ended session were still under way.
        }
        hasLeft = true;
        uploads.stop();
        forgetSession();
        window.onhashchange = window.onbeforeunload = window.onunhandledrejection = null;
        left(notice);
    }

    const health = element("p", { class: "group" });
    const identities = element("a", { href: IDENTITIES, hidden: true }, icon("user"), "Users");
    const links = element("nav", { "aria-label": "Pages" }, element("a", { href: "#/" }, icon("bucket"), "Buckets"), identities);
    // On a small screen, the menu hides the links and the health beside them.
    const menu = revealButton("menu", "Menu");
    const alarm = element("a", { href: "#/cluster", class: "alarm", hidden: true });
    const closeMenu = () => (menu.ariaExpanded = "false");
    const logOutButton = element("button", { type: "button", class: "quiet", click: endSession }, "Log out");
    const home = element("a", { href: "#/", class: "brand" }, icon("logo"), "objstore");
    const skip = element("a", { href: "#main", class: "skip", click: toMain }, "Skip to the content");
    const who = element("div", { class: "who" }, nameOf(session.user), logOutButton);
    const side = element("header", { class: "side" }, home, menu, links, who);
    side.onclick = ({ target }) => void (/** @type {Element} */ (target).closest("a") && closeMenu());
    side.onkeydown = ({ key }) => void (key === "Escape" && (closeMenu(), menu.focus()));
    document.body.replaceChildren(skip, side, element("div", { class: "work" }, main, uploads.node));
    window.onhashchange = show;
    window.onunhandledrejection = ({ reason }) => {
        // A button's request failed before it opened a dialog that could show the error.
        if (reason instanceof RequestError && reason.status !== 401) {
            openDialog("The request failed", element("p", { class: "wrong", role: "alert" }, reason.message));
        }
    };
    window.onbeforeunload = (event) => {
        // Return nothing. Any return value, even false, would make the browser ask for confirmation.
        if (uploads.isBusy) {
            event.preventDefault();
        }
    };
    // The links to the cluster pages appear only if the user is an administrator.
    administration.cluster().catch(() => {});
    void iam.isAvailable().then((isAvailable) => (identities.hidden &&= !isAvailable));
    show();
}

/** @param {Event} event */
function toMain(event) {
    event.preventDefault();
    main.focus();
}

/**
 * @param {string} hash
 * @param {Account} account
 * @param {Uploads} uploads
 * @returns {View}
 */
function viewOf(hash, account, uploads) {
    const [kind, ...names] = namesOf(hash);
    const owner = kind === "of" ? account.other(fullName(account.session, names.shift() ?? "")) : account;
    const [container, ...folders] = names;
    // An address that was typed may lack the final slash, without which the folder would become a part of new names.
    const folder = folders.length === 0 || folders.at(-1) === "" ? folders.join("/") : `${folders.join("/")}/`;
    return ["in", "of"].includes(kind) && container ? objectsView(owner, uploads, container, folder) : bucketsView(account);
}

/** @param {string} hash */
function namesOf(hash) {
    try {
        return hash.replace(/^#\//, "").split("/").map(decodeURIComponent);
    } catch {
        return []; // The address was typed by hand and is malformed.
    }
}
