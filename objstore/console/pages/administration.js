// The client of the console's administration API, and the frame that the administration pages share.

import { element } from "./dom.js";
import { fetchOk } from "./requests.js";

const PAGES = /** @type {Record<string, string>} */ ({
    "#/cluster": "Status",
    "#/cluster/requests": "Requests",
    "#/cluster/rings": "Rings",
    "#/cluster/users": "Users",
});

/** The client of the administration API. Every request can throw RequestError. */
export class Administration {
    /** @param {import("./account.js").Session} session */
    constructor(session) {
        this.session = session;
        /** @type {import("./cluster.js").ClusterReport | null} The most recent status report. */
        this.report = null;
    }

    /**
     * Returns the cluster's status. The server refuses users who are not administrators.
     *
     * @returns {Promise<import("./cluster.js").ClusterReport>}
     */
    async cluster() {
        const report = await this.ask("GET", "cluster");
        this.report = report;
        return report;
    }

    /**
     * @param {string} method
     * @param {string} path relative to /api/v1/, with names percent-encoded
     * @param {object} [body]
     * @returns {Promise<any>} the parsed JSON response
     */
    async ask(method, path, body) {
        const headers = { "X-Auth-Token": this.session.token };
        return (await fetchOk(`/api/v1/${path}`, { method, headers, body: body && JSON.stringify(body) })).json();
    }

    /**
     * Returns the command that is equivalent to an action, quoted for a shell.
     *
     * @param {string} command such as "user add"; the cluster directory is appended
     * @param {...string} words
     */
    async command(command, ...words) {
        const { directory } = this.report ?? (await this.cluster());
        return `objstore ${command} ${[directory, ...words].map(quoted).join(" ")}`;
    }
}

/** Quotes a word for a shell. @param {string} word */
export function quoted(word) {
    return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'"'"'`)}'`;
}

/**
 * Creates an administration page with navigation to the others.
 *
 * @param {Administration} administration
 * @param {string} title
 * @param {...HTMLElement} content
 * @returns {import("./workspace.js").View}
 */
export function administrationView(administration, title, ...content) {
    const pages = element("nav", { class: "pages", "aria-label": "Cluster pages" });

    /** @param {import("./cluster.js").ClusterReport} report */
    function fill({ has_users: hasUsers }) {
        const shown = Object.entries(PAGES).filter(([, text]) => hasUsers || text !== "Users");
        const links = shown.map(([href, text]) => element("a", { href, "aria-current": text === title ? "page" : null }, text));
        pages.replaceChildren(...links);
    }

    (administration.report ? Promise.resolve(administration.report) : administration.cluster()).then(fill, () => {});
    const bar = element("div", { class: "bar" }, element("h1", {}, "Cluster"), pages);
    return { title, node: element("div", { class: "view" }, bar, ...content) };
}
