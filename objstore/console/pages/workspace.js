// The views of a logged-in user, by address:
//
//   #/                          the containers
//   #/in/CONTAINER/FOLDER/…     the objects of a container, with names percent-encoded
//   #/cluster, #/cluster/…      the cluster, for its administrators

import { Account, forgetSession } from "./account.js";
import { Administration } from "./administration.js";
import { clusterView, verdictMark } from "./cluster.js";
import { containersView } from "./containers.js";
import { openDialog } from "./dialogs.js";
import { element, icon, nameOf } from "./dom.js";
import { historyView } from "./history.js";
import { objectsView } from "./objects.js";
import { RequestError } from "./requests.js";
import { ringsView } from "./rings.js";
import { Uploads } from "./uploads.js";
import { usersView } from "./users.js";

/** @typedef {{node: HTMLElement, title: string, uploaded?: (upload: import("./uploads.js").Upload) => void}} View */

const main = element("main", { id: "main", tabindex: "-1" });

/**
 * @param {import("./account.js").Session} session
 * @param {(notice: string) => void} left called after logout; `notice` says why the user has to log in again
 */
export function showAccount(session, left) {
    /** @type {View | null} */
    let view = null;
    const account = new Account(session, () => leave("Your session has ended. Log in again."));
    const uploads = new Uploads(account, (upload) => view?.uploaded?.(upload));
    const administration = new Administration(session);
    const pages = /** @type {Record<string, () => View>} */ ({
        "#/cluster": () => clusterView(administration, mark),
        "#/cluster/requests": () => historyView(administration),
        "#/cluster/rings": () => ringsView(administration),
        "#/cluster/users": () => usersView(administration),
    });

    function show() {
        const ofCluster = pages[location.hash];
        view = ofCluster ? ofCluster() : viewOf(location.hash, account, uploads);
        document.title = `${view.title} – objstore`;
        main.replaceChildren(view.node);
        document.querySelectorAll("dialog").forEach((dialog) => dialog.close());
    }

    /** @param {import("./cluster.js").ClusterReport} report */
    function mark({ verdict }) {
        cluster.replaceChildren(element("a", { href: "#/cluster" }, "Cluster"), verdictMark(verdict));
    }

    function leave(notice = "") {
        uploads.stop();
        forgetSession();
        window.onhashchange = window.onbeforeunload = window.onunhandledrejection = null;
        left(notice);
    }

    const name = nameOf(session.user);
    const cluster = element("nav", { "aria-label": "Administration" });
    const logOut = element("button", { type: "button", class: "quiet", click: () => leave() }, "Log out");
    const home = element("a", { href: "#/", class: "brand" }, icon("container"), "objstore");
    const skip = element("a", { href: "#main", class: "skip", click: toMain }, "Skip to the content");
    document.body.replaceChildren(skip, element("header", { class: "top" }, home, cluster, name, logOut), main, uploads.node);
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
    // The link to the cluster pages appears only if the user is an administrator.
    administration.cluster().then(mark, () => {});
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
    const [kind, container, ...folders] = namesOf(hash);
    return kind === "in" && container ? objectsView(account, uploads, container, folders.join("/")) : containersView(account);
}

/** @param {string} hash */
function namesOf(hash) {
    try {
        return hash.replace(/^#\//, "").split("/").map(decodeURIComponent);
    } catch {
        return []; // The address was typed by hand and is malformed.
    }
}
