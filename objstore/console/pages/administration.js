// The client of the console's administration API, and the frame that the administration pages share.

import { quoted } from "./commands.js";
import { element } from "./dom.js";
import { CONSOLE, RequestError, fetchOk, pause } from "./requests.js";

/** A report takes up to about half of this time if nodes hang. */
const REPORT_MS = 45000;

/** The client of the administration API. Every request can throw RequestError. */
export class Administration {
    /**
     * @param {import("./account.js").Session} session
     * @param {(report: import("./cluster.js").ClusterReport) => void} seen called with each new status report, or with the
     *     last one and the health UNKNOWN if a request has failed
     * @param {() => Promise<boolean>} checkSession as Account.checkSession()
     */
    constructor(session, seen, checkSession) {
        this.seen = seen;
        this.checkSession = checkSession;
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
        const silence = pause(REPORT_MS).then(() => Promise.reject(new RequestError("The cluster has not reported its status.", 504)));
        try {
            const report = await Promise.race([this.ask("GET", "cluster"), silence]);
            this.report = report;
            this.seen(report);
            return report;
        } catch (error) {
            if (this.report) {
                this.seen({ ...this.report, health: "UNKNOWN" });
            }
            throw error;
        }
    }

    /**
     * @param {string} method
     * @param {string} path relative to /api/v1/, with names percent-encoded
     * @param {object} [body]
     * @returns {Promise<any>} the parsed JSON response
     */
    async ask(method, path, body) {
        const headers = { "X-Auth-Token": this.session.token };
        try {
            return await (await fetchOk(`${CONSOLE}/api/v1/${path}`, { method, headers, body: body && JSON.stringify(body) })).json();
        } catch (error) {
            // The console cannot verify the tokens of IAM users and roles, which are never administrators.
            if (error instanceof RequestError && error.status === 401 && (await this.checkSession())) {
                if (headers["X-Auth-Token"] !== this.session.token) {
                    return this.ask(method, path, body);
                }
                throw new RequestError("Only a cluster administrator may access the cluster.", 403);
            }
            throw error;
        }
    }

    /**
     * Returns the command that is equivalent to an action, quoted for a shell.
     *
     * @param {string} command such as "user add"; the option for the cluster follows it
     * @param {...string} words
     */
    async command(command, ...words) {
        const { directory } = this.report ?? (await this.cluster());
        return `objstore ${command} --cluster ${[directory, ...words].map(quoted).join(" ")}`;
    }
}

/**
 * Creates an administration page.
 *
 * @param {string} title
 * @param {...HTMLElement} content
 * @returns {import("./workspace.js").View}
 */
export function administrationView(title, ...content) {
    return { title, node: element("div", { class: "view" }, element("div", { class: "bar" }, element("h1", {}, title)), ...content) };
}

/**
 * Calls fill() now, and again after each pause for as long as `content` is in the document. An error replaces the
 * content. Returns a function that refreshes the content at once.
 *
 * @param {HTMLElement} content
 * @param {number} interval in milliseconds
 * @param {() => Promise<void>} fill
 */
export function keepFresh(content, interval, fill) {
    async function refresh() {
        try {
            await fill();
        } catch (error) {
            content.replaceChildren(element("p", { class: "wrong", role: "alert" }, error instanceof Error ? error.message : String(error)));
        }
    }

    /** @param {boolean} isWanted a hidden tab sends no requests */
    async function poll(isWanted) {
        await (isWanted && refresh());
        window.setTimeout(() => content.isConnected && poll(!document.hidden), interval);
    }

    void poll(true);
    return refresh;
}

/**
 * Replaces the content and preserves the keyboard focus.
 *
 * @param {HTMLElement} content
 * @param {HTMLElement[]} children
 */
export function replaceContent(content, children) {
    const focused = content.contains(document.activeElement) ? document.activeElement?.getAttribute("aria-label") : null;
    content.replaceChildren(...children);
    if (focused) {
        /** @type {HTMLElement | null} */ (content.querySelector(`[aria-label="${CSS.escape(focused)}"]`))?.focus();
    }
}
