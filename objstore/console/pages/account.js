// Who is logged in, and the account: the public storage API at the proxy's own address.

import { RequestError, answerOf } from "./requests.js";

/**
 * Who is logged in. The token is kept by this tab alone: sessionStorage ends with it.
 *
 * @typedef {{user: string, token: string, storageUrl: string}} Session
 */

/** @typedef {{name: string, count: number, bytes: number, last_modified: string}} ContainerRow */

/**
 * An object, or with `subdir` alone all whose names begin so.
 *
 * @typedef {{subdir: string}} FolderRow
 * @typedef {{name: string, bytes: number, content_type: string, last_modified: string, hash: string, slo_etag?: string}} ObjectRow
 */

/**
 * @typedef {{name: string, version_id: string, is_latest: boolean, bytes: number, last_modified: string,
 *     slo_etag?: string}} VersionRow
 */

const SESSION = "objstore.session";
const PAGE_ROWS = 1000;
const META = "x-object-meta-";
const KEPT = ["cache-control", "content-disposition", "content-encoding", "content-language", "expires", "x-robots-tag"];
const LINK_S = 3600;

/** @returns {Session | null} */
export function savedSession() {
    return JSON.parse(sessionStorage.getItem(SESSION) ?? "null");
}

export function forgetSession() {
    sessionStorage.removeItem(SESSION);
}

/**
 * Where the storage API is, and how people log in: "key", "keystone". Raises RequestError.
 *
 * @returns {Promise<{endpoint: string, logins: string[]}>}
 */
export async function storage() {
    return (await answerOf("/api/v1/storage")).json();
}

/**
 * Raises RequestError.
 *
 * @param {string} user
 * @param {string} key
 * @returns {Promise<Session>}
 */
export async function logIn(user, key) {
    const { endpoint } = await storage();
    const headers = { "X-Auth-User": wireText(user), "X-Auth-Key": wireText(key) };
    const answer = await answerOf(`${endpoint}/auth/v1.0`, { headers }, { 401: "This user and key do not fit together." });
    return begun(user, answer.headers.get("x-auth-token") ?? "", answer.headers.get("x-storage-url") ?? "");
}

/**
 * Raises RequestError.
 *
 * @param {{user: string, password: string, project: string, domain: string}} who domain: "" for the default one
 * @returns {Promise<Session>}
 */
export async function logInAtKeystone(who) {
    const { endpoint } = await storage();
    const { token, path } = await (await answerOf("/api/v1/logins", { method: "POST", body: JSON.stringify(who) })).json();
    return begun(who.user, token, endpoint + path);
}

/**
 * @param {string} user
 * @param {string} token
 * @param {string} storageUrl
 * @returns {Session}
 */
function begun(user, token, storageUrl) {
    const session = { user, token, storageUrl };
    sessionStorage.setItem(SESSION, JSON.stringify(session));
    return session;
}

/** The account of a session. All that it does raises RequestError. */
export class Account {
    /**
     * @param {Session} session
     * @param {() => void} expired called when the token is worth nothing any more
     */
    constructor(session, expired) {
        this.session = session;
        this.expired = expired;
    }

    get name() {
        return decodeURIComponent(this.session.storageUrl.split("/").at(-1) ?? "");
    }

    /** Another account, as the same user. @param {string} name */
    other(name) {
        const storageUrl = new URL(encodeURIComponent(name), this.session.storageUrl).href;
        return new Account({ ...this.session, storageUrl }, this.expired);
    }

    /**
     * One page of the containers.
     *
     * @param {{prefix?: string, marker?: string}} from
     * @returns {Promise<ContainerRow[]>}
     */
    async containers({ prefix = "", marker = "" }) {
        return (await this.#listed("", { prefix, marker })).json();
    }

    /**
     * One page of what is in a container, folders rolled up.
     *
     * @param {string} container
     * @param {{prefix?: string, marker?: string, delimiter?: string}} from
     * @returns {Promise<(ObjectRow | FolderRow)[]>}
     */
    async objects(container, { prefix = "", marker = "", delimiter = "/" }) {
        return (await this.#listed(container, { prefix, marker, delimiter })).json();
    }

    /**
     * @param {string} path "" for the account
     * @param {Record<string, string>} query
     */
    #listed(path, query) {
        return this.ask("GET", path, { query: { ...query, format: "json", limit: String(PAGE_ROWS) } });
    }

    /**
     * @param {string} name
     * @param {boolean} keepsVersions of what is replaced or deleted in it
     */
    async makeContainer(name, keepsVersions) {
        await this.ask("PUT", name, { headers: keepsVersions ? { "X-Versions-Enabled": "true" } : {} });
    }

    /**
     * Set headers of a container; the others stay. "" takes one away.
     *
     * @param {string} container
     * @param {Record<string, string>} headers
     */
    async change(container, headers) {
        return this.ask("POST", container, { headers: Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, wireText(value)])) });
    }

    /**
     * Have an object delete itself, or not. What else is known of it stays.
     *
     * @param {string} container
     * @param {string} name
     * @param {number} [seconds] from now; 0: never
     */
    async expire(container, name, seconds = 0) {
        const path = `${container}/${name}`;
        const known = (await this.ask("HEAD", path)).headers;
        // A POST replaces them all.
        const kept = [...known].filter(([header]) => header.startsWith(META) || KEPT.includes(header));
        const when = /** @type {Record<string, string>} */ (seconds ? { "X-Delete-After": String(seconds) } : {});
        await this.ask("POST", path, { headers: { ...Object.fromEntries(kept), ...when } });
    }

    /**
     * The headers of an object or container; null when it is not there.
     *
     * @param {string} path
     */
    async head(path) {
        try {
            return (await this.ask("HEAD", path)).headers;
        } catch (error) {
            if (error instanceof RequestError && error.status === 404) {
                return null;
            }
            throw error;
        }
    }

    /**
     * A URL that reads an object for whoever has it, for a time. It is signed with a key of the container, which is made
     * when there is none.
     *
     * @param {string} container
     * @param {string} name
     * @param {number} [seconds]
     */
    async link(container, name, seconds = LINK_S) {
        const key = await this.#signingKey(container);
        const url = this.urlOf(`${container}/${name}`);
        const path = `${decodeURIComponent(new URL(this.session.storageUrl).pathname)}/${container}/${name}`;
        const body = JSON.stringify({ path, key, expires: Math.floor(Date.now() / 1000) + seconds });
        const { query } = await (await answerOf("/api/v1/links", { method: "POST", body })).json();
        return `${url}?${query}`;
    }

    /**
     * What a container holds, earlier versions included; 0 also where a proxy does not tell pages.
     *
     * @param {string} container
     */
    async bytesOf(container) {
        return Number((await this.ask("HEAD", container)).headers.get("x-container-bytes-used"));
    }

    /**
     * What its owner has said of an object: names in lower case, without their prefix; and when it deletes itself, in
     * seconds since 1970, or 0.
     *
     * @param {string} container
     * @param {string} name
     */
    async metadata(container, name) {
        const { headers } = await this.ask("HEAD", `${container}/${name}`);
        const own = [...headers].filter(([key]) => key.startsWith(META));
        const metadata = Object.fromEntries(own.map(([key, value]) => [key.slice(META.length), textOf(value)]));
        return { metadata, deletedAt: Number(headers.get("x-delete-at")) };
    }

    /**
     * @param {string} container
     * @param {string} name of an object; "" is the container itself
     * @returns {Promise<Record<string, string>>}
     */
    async tags(container, name) {
        return (await this.ask("GET", container, { query: { "tags-of": name } })).json();
    }

    /**
     * @param {string} container
     * @param {string} name as for tags()
     * @param {Record<string, string>} tags all that there are then
     */
    async replaceTags(container, name, tags) {
        await this.ask("POST", container, { query: { "tags-of": name }, body: JSON.stringify(tags) });
    }

    /**
     * Who may do what, and why.
     *
     * @param {string} container
     * @param {string} name of an object; "": of one that no rule names
     * @param {string} user "": everybody
     * @returns {Promise<{knows_users: boolean, rights: import("./access_dialog.js").Right[]}>}
     */
    async access(container, name, user) {
        return (await this.ask("GET", container, { query: { "access-of": name, user } })).json();
    }

    /**
     * The first bytes of an object, as text.
     *
     * @param {string} container
     * @param {string} name
     * @param {number} bytes
     */
    async beginning(container, name, bytes) {
        const headers = { Range: `bytes=0-${bytes - 1}` };
        return (await this.ask("GET", `${container}/${name}`, { headers })).text();
    }

    /**
     * All versions that there are of an object, the newest first; the one there is where none are kept.
     *
     * @param {string} container
     * @param {string} name
     * @returns {Promise<VersionRow[]>}
     */
    async versions(container, name) {
        const answer = await this.#listed(container, { prefix: name, versions: "" });
        const rows = /** @type {VersionRow[]} */ (await answer.json());
        return rows.filter((row) => row.name === name);
    }

    /**
     * One page of all versions of all objects; of objects where none are kept.
     *
     * @param {string} container
     * @param {VersionRow} [last] of the page before
     * @returns {Promise<VersionRow[]>}
     */
    async allVersions(container, last) {
        /** @type {Record<string, string>} */
        const from = last ? { marker: last.name, version_marker: last.version_id } : {};
        return (await this.#listed(container, { versions: "", ...from })).json();
    }

    /**
     * Have an earlier version be the current one.
     *
     * @param {string} container
     * @param {VersionRow} version
     */
    async restore(container, version) {
        await this.ask("PUT", `${container}/${version.name}`, { query: { "version-id": version.version_id } });
    }

    /** @param {string} container */
    async #signingKey(container) {
        const { headers } = await this.ask("HEAD", container);
        const known = headers.get("x-container-meta-temp-url-key") ?? headers.get("x-container-meta-temp-url-key-2");
        if (known) {
            return known;
        }
        const bytes = crypto.getRandomValues(new Uint8Array(24));
        const key = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
        await this.ask("POST", container, { headers: { "X-Container-Meta-Temp-URL-Key": key } });
        return key;
    }

    /**
     * The URL of a container or object. Browsers take a segment of `..` out of a path, with the one before it, however
     * it is written: such names are made one segment with all that is around them.
     *
     * @param {string} path names as they are, CONTAINER or CONTAINER/OBJECT; "" is the account
     */
    urlOf(path) {
        if (path === "") {
            return this.session.storageUrl;
        }
        const segments = path.split("/");
        const slash = segments.some((segment) => segment === "." || segment === "..") ? "%2F" : "/";
        return [this.session.storageUrl, ...segments.map(encodeURIComponent)].join(slash);
    }

    /**
     * @param {string} method
     * @param {string} path as for urlOf()
     * @param {{query?: Record<string, string>, headers?: Record<string, string>, body?: string}} [more]
     */
    async ask(method, path, { query = {}, headers = {}, body } = {}) {
        const parameters = new URLSearchParams(query).toString();
        const url = this.urlOf(path) + (parameters && `?${parameters}`);
        try {
            return await answerOf(url, { method, headers: { "X-Auth-Token": this.session.token, ...headers }, body });
        } catch (error) {
            if (error instanceof RequestError && error.status === 401) {
                this.expired();
            }
            throw error;
        }
    }
}

/**
 * Headers are bytes: those of UTF-8 here.
 *
 * @param {string} text
 */
function wireText(text) {
    return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

/**
 * The inverse: a header's value as text.
 *
 * @param {string} wire
 */
function textOf(wire) {
    return new TextDecoder().decode(Uint8Array.from(wire, (character) => character.charCodeAt(0)));
}
