// The session, and the client of the Swift API at the proxy's address.

import { resellerPrefix } from "./account_names.js";
import { NEEDS_HTTPS, consoleTakesPasswords, loginSignature, proxyTakesPasswords } from "./credentials.js";
import { CONSOLE, RequestError, fetchOk, orIfStatus } from "./requests.js";

/**
 * A login session. The token is kept in sessionStorage, so it belongs to this tab and ends with it.
 * `storageUrl` is where the pages send requests, which may be the console. `endpoint` is the proxy's address for other
 * clients, or "" if it is unknown. `accessKey` or `role` names what the user has logged in with, if not a password.
 *
 * @typedef {{user: string, token: string, storageUrl: string, endpoint?: string, forwards?: boolean, accessKey?: string, role?: string}} Session
 * @typedef {{endpoint: string, logins: string[], password_transport: string | null, forwards?: boolean, is_port_mapped?: boolean}} StorageInfo
 */

/** @typedef {{name: string, count: number, bytes: number, last_modified: string}} ContainerRow */

/**
 * A listing row: an object or, if it has only `subdir`, a common prefix.
 *
 * @typedef {{subdir: string}} FolderRow
 * @typedef {{name: string, bytes: number, content_type: string, last_modified: string, hash: string, slo_etag?: string}} ObjectRow
 */

/**
 * @typedef {ObjectRow & {version_id: string, is_latest: boolean}} VersionRow
 */

/**
 * A bucket's main settings, and the user's rights in it: "list", "read", "write" and "delete".
 *
 * @typedef {{rights: string[], folders?: string[], is_owner: boolean, can_sign: boolean, is_public: boolean, is_versioned: boolean,
 *     has_object_lock?: boolean, may_have_public_objects: boolean, quota_bytes: number | null, quota_count: number | null,
 *     has_versions?: boolean, trash_days?: number | null, storage_policy?: string, move?: Move | null}} Summary
 * @typedef {{from: string, to: string, objects_left?: number, bytes_left?: number}} Move Only owners get the figures.
 */

const SESSION = "objstore.session";
const PAGE_ROWS = 1000;
const META = "x-object-meta-";
/** Matches a name with an empty segment, a dot segment or a control character. */
const CHANGED_BY_GATEWAYS = /\/\/|\/\.\.?(\/|$)|\p{Cc}/u;
const LINK_S = 3600;
const TAG_ATTEMPTS = 5;
/** Settles when no change of the user's own password is under way. @type {Promise<unknown>} */
let renewal = Promise.resolve();

/** @param {VersionRow} version */
export const isDeleteMarker = (version) => version.content_type.startsWith("application/x-deleted");

/** @returns {Session | null} */
export function savedSession() {
    return JSON.parse(sessionStorage.getItem(SESSION) ?? "null");
}

export function forgetSession() {
    sessionStorage.removeItem(SESSION);
}

/**
 * Ends a session on all nodes. Returns "", or a notice for the user if it may still be valid.
 *
 * @param {Session} session
 */
export async function logOut({ token }) {
    forgetSession();
    const outcome = "This tab has forgotten the session, but";
    try {
        // With keepalive, the request is completed even if the user closes the tab at once.
        const response = await fetchOk(`${CONSOLE}/api/v1/session`, { method: "DELETE", headers: { "X-Auth-Token": token }, keepalive: true });
        const { missed_nodes: missed } = await response.json();
        return missed.length > 0 ? `${outcome} these nodes have not confirmed its end: ${missed.join(", ")}.` : "";
    } catch (error) {
        return `${outcome} it may stay valid until it expires. ${/** @type {Error} */ (error).message}`;
    }
}

/**
 * Returns the Swift API's address and the login methods ("key", "keystone", "openid"). Throws RequestError.
 *
 * @returns {Promise<StorageInfo>}
 */
export async function storage() {
    return (await fetchOk(`${CONSOLE}/api/v1/storage`)).json();
}

/**
 * Throws RequestError.
 *
 * @param {string} user a user as account:user, or an S3 access key
 * @param {string} key the user's key, or the secret key
 * @returns {Promise<Session>}
 */
export async function logIn(user, key) {
    const info = await storage();
    const { challenge, is_access_key: isAccessKey } = await (await fetchOk(`${CONSOLE}/api/v1/challenges`, { method: "POST", body: JSON.stringify({ user }) })).json();
    if (!isAccessKey && !proxyTakesPasswords(info)) {
        throw new RequestError(NEEDS_HTTPS, 403);
    }
    /** @type {Record<string, string>} */
    const proof = isAccessKey ? { "X-Auth-Signature": await loginSignature(key, challenge) } : { "X-Auth-Key": wireText(key) };
    const headers = { "X-Auth-User": wireText(user), "X-Auth-Challenge": challenge, ...proof };
    const response = await fetchOk(`${rootOf(info)}/auth/v1.0`, { headers }, { 401: "Incorrect user or key." });
    const name = decodeURIComponent(response.headers.get("x-objstore-user") ?? "") || user;
    const url = response.headers.get("x-storage-url") ?? "";
    return startSession(name, response.headers.get("x-auth-token") ?? "", info.forwards ? CONSOLE + new URL(url).pathname : url, info, name === user ? {} : { accessKey: user });
}

/**
 * Continues a session across a change of its user's password, which invalidates its token. Throws what change() throws.
 *
 * @param {Session} session
 * @param {() => Promise<[string, string]>} change returns the name and the secret for the new login
 */
export async function renewSession(session, change) {
    // If the login fails, the next request ends the session.
    const renewed = change().then((login) => logIn(...login).then((next) => Object.assign(session, { accessKey: undefined }, next), () => {}));
    renewal = renewed.catch(() => {});
    await renewed;
}

/**
 * Throws RequestError.
 *
 * @param {{user: string, password: string, project: string, domain: string}} who a domain of "" selects the default
 * @returns {Promise<Session>}
 */
export async function logInAtKeystone(who) {
    const info = await storage();
    if (!consoleTakesPasswords(info)) {
        throw new RequestError(NEEDS_HTTPS, 403);
    }
    const { token, path } = await (await fetchOk(`${CONSOLE}/api/v1/logins`, { method: "POST", body: JSON.stringify(who) })).json();
    return startSession(who.user, token, rootOf(info) + path, info);
}

/** Returns the address to which the pages send their Swift API requests. @param {StorageInfo} info */
export function rootOf({ endpoint, forwards }) {
    return forwards ? CONSOLE : endpoint;
}

/**
 * @param {string} user
 * @param {string} token
 * @param {string} storageUrl
 * @param {StorageInfo} info
 * @param {{accessKey?: string, role?: string}} [credential]
 * @returns {Session}
 */
export function startSession(user, token, storageUrl, info, credential = {}) {
    const endpoint = !info.forwards ? new URL(storageUrl).origin : info.is_port_mapped ? "" : info.endpoint;
    const session = { user, token, storageUrl, endpoint, forwards: info.forwards, ...credential };
    sessionStorage.setItem(SESSION, JSON.stringify(session));
    return session;
}

/** The account of a session. Every request can throw RequestError. */
export class Account {
    /**
     * @param {Session} session
     * @param {() => void} expired called when the token is no longer valid
     * @param {boolean} [isOwn] whether the user belongs to the account
     */
    constructor(session, expired, isOwn = true) {
        this.isOwn = isOwn;
        this.session = session;
        this.expired = expired;
    }

    get name() {
        return decodeURIComponent(this.session.storageUrl.split("/").at(-1) ?? "");
    }

    /** The proxy's address for other clients, or "" if it is unknown. */
    get endpoint() {
        return this.session.endpoint ?? new URL(this.session.storageUrl).origin;
    }

    /** The address to which the pages send their Swift API requests. */
    get #root() {
        return this.session.forwards ? CONSOLE : new URL(this.session.storageUrl).origin;
    }

    /** The account's path in the Swift API, such as /v1/AUTH_test. */
    get #path() {
        return this.session.forwards ? this.session.storageUrl.slice(CONSOLE.length) : new URL(this.session.storageUrl).pathname;
    }

    /** The name without the reseller prefix, as in user names. */
    get shortName() {
        return this.name.slice(resellerPrefix(this.session).length);
    }

    /** Returns false, and ends the session in the page, if the proxy no longer accepts the token. */
    checkSession() {
        return this.ask("HEAD", "").then(() => true, (/** @type {RequestError} */ error) => error.status !== 401);
    }

    /** Returns another account, accessed as the same user. @param {string} name */
    other(name) {
        const storageUrl = new URL(encodeURIComponent(name), this.session.storageUrl).href;
        // The token is inherited, so that its renewal reaches every account.
        return new Account(Object.assign(Object.create(this.session), { storageUrl }), this.expired, this.isOwn && name === this.name);
    }

    /**
     * Returns the buckets in which the user has a right, except those that containers() returns.
     *
     * @param {string} prefix
     * @returns {Promise<{buckets: {name: string, account: string}[], is_complete: boolean}>}
     */
    async shared(prefix) {
        return (await this.ask("GET", "", { query: { "shared-buckets": "", prefix } })).json();
    }

    /**
     * @param {string} container
     * @param {string} [folder] the prefix of the objects for which the rights are reported
     * @returns {Promise<Summary>}
     */
    async summary(container, folder = "") {
        return (await this.ask("GET", container, { query: { "bucket-summary": "", ...(folder && { prefix: folder }) } })).json();
    }

    /**
     * Returns one page of the account's containers.
     *
     * @param {{prefix?: string, marker?: string}} from
     * @returns {Promise<ContainerRow[]>}
     */
    async containers({ prefix = "", marker = "" }) {
        return (await this.#listed("", { prefix, marker })).json();
    }

    /**
     * Returns one page of a container's objects, with common prefixes rolled up into folders.
     *
     * @param {string} container
     * @param {{prefix?: string, marker?: string, delimiter?: string}} from
     * @returns {Promise<(ObjectRow | FolderRow)[]>}
     */
    async objects(container, { prefix = "", marker = "", delimiter = "/" }) {
        return (await this.#listed(container, { prefix, marker, delimiter })).json();
    }

    /**
     * Yields all objects whose names start with a prefix, page by page.
     *
     * @param {string} container
     * @param {string} prefix
     */
    async *pagesBelow(container, prefix) {
        for (let marker = ""; ;) {
            const rows = /** @type {ObjectRow[]} */ (await this.objects(container, { prefix, marker, delimiter: "" }));
            if (rows.length === 0) {
                return;
            }
            yield rows;
            marker = rows[rows.length - 1].name;
        }
    }

    /**
     * @param {string} path "" for the account
     * @param {Record<string, string>} query
     */
    #listed(path, query) {
        return this.ask("GET", path, { query: { ...query, format: "json", limit: String(PAGE_ROWS) } });
    }

    /**
     * Returns the storage policies that a new container can have, or none if the proxy does not publish them.
     *
     * @returns {Promise<{name: string, default?: boolean}[]>}
     */
    async storagePolicies() {
        return (await this.#capabilities()).swift?.policies ?? [];
    }

    /** Returns what the proxy publishes about itself, which may be nothing. */
    #capabilities() {
        return fetchOk(`${this.#root}/info`).then((response) => response.json()).catch(() => ({}));
    }

    /**
     * Sets headers of a container and leaves the others unchanged. An empty value removes a header.
     *
     * @param {string} container
     * @param {Record<string, string>} headers
     */
    async change(container, headers) {
        return this.ask("POST", container, { headers: Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, wireText(value)])) });
    }

    /**
     * Returns the headers of an object or container, or null if it does not exist.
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
     * Returns a temporary URL for reading an object. It is signed with the container's key, which is created if
     * necessary.
     *
     * @param {string} container
     * @param {string} name
     */
    async link(container, name) {
        return `${this.urlOf(`${container}/${name}`)}?${await this.#signedQuery(container, name, LINK_S)}`;
    }

    /**
     * Returns such a URL for other people. They may be unable to reach the console, so it names the proxy if that
     * address is known. It has the account's short name if the proxy accepts that.
     *
     * @param {string} container
     * @param {string} name
     * @param {number} seconds
     */
    async sharedLink(container, name, seconds) {
        const [query, { tempurl }] = await Promise.all([this.#signedQuery(container, name, seconds), this.#capabilities()]);
        const prefix = tempurl?.optional_account_prefix;
        const short = prefix && this.name.startsWith(prefix) ? this.name.slice(prefix.length) : "";
        const account = short && !short.startsWith(".") && !short.startsWith(prefix) ? this.other(short) : this;
        return `${account.urlOf(`${container}/${name}`, this.endpoint)}?${query}`;
    }

    /**
     * @param {string} container
     * @param {string} name
     * @param {number} seconds
     * @returns {Promise<string>}
     */
    async #signedQuery(container, name, seconds) {
        const key = await this.#signingKey(container);
        const path = `${decodeURIComponent(this.#path)}/${container}/${name}`;
        const body = JSON.stringify({ path, key, expires: Math.floor(Date.now() / 1000) + seconds });
        return (await (await fetchOk(`${CONSOLE}/api/v1/links`, { method: "POST", body })).json()).query;
    }

    /**
     * Returns a container's number of objects and its size including earlier versions, or null if the proxy does not
     * expose these headers to pages.
     *
     * @param {string} container
     */
    async usage(container) {
        const { headers } = await this.ask("HEAD", container);
        const [count, bytes] = [headers.get("x-container-object-count"), headers.get("x-container-bytes-used")];
        return count === null || bytes === null ? null : { count: Number(count), bytes: Number(bytes) };
    }

    /**
     * @param {string} container
     * @param {string} name
     * @param {AbortSignal} [signal]
     * @param {string} [version]
     */
    async content(container, name, signal, version) {
        return (await this.read(container, name, { signal, version })).blob();
    }

    /**
     * Requests an object's bytes as they are stored. The console keeps the browser from decoding a Content-Encoding.
     *
     * @param {string} container
     * @param {string} name
     * @param {{signal?: AbortSignal, version?: string, headers?: Record<string, string>}} more
     */
    read(container, name, { version, ...more }) {
        return this.ask("GET", `${container}/${name}`, { ...more, query: { "as-stored": "", ...(version && { "version-id": version }) } });
    }

    /**
     * Returns an object's user metadata, with names in lower case and without their prefix, and its expiry as a Unix
     * time, or 0.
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
     * @param {string} name the object's name, or "" for the container itself
     * @returns {Promise<Record<string, string>>}
     */
    async tags(container, name) {
        return (await this.ask("GET", container, { query: { "tags-of": name } })).json();
    }

    /**
     * Replaces the tags, and starts again if another client has changed them since they were read.
     *
     * @param {string} container
     * @param {string} name as for tags()
     * @param {(current: Record<string, string>) => Record<string, string>} change returns the complete new set
     */
    async changeTags(container, name, change) {
        const query = { "tags-of": name };
        for (let attempt = 1; ; attempt++) {
            const current = await this.ask("GET", container, { query });
            const [headers, body] = [{ "If-Match": current.headers.get("etag") ?? "" }, JSON.stringify(change(await current.json()))];
            if (await this.ask("POST", container, { query, headers, body }).catch(orIfStatus(412, null))) {
                return;
            }
            if (attempt === TAG_ATTEMPTS) {
                throw new RequestError("Other clients keep changing these tags. Try again.", 412);
            }
        }
    }

    /**
     * Returns a user's permissions, each with the reason for it.
     *
     * @param {string} container
     * @param {string} name the object's name, or "" for an object that no rule names
     * @param {string} user "" for anonymous clients
     * @returns {Promise<{knows_users: boolean, rights: import("./access_dialog.js").Right[]}>}
     */
    async access(container, name, user) {
        return (await this.ask("GET", container, { query: { "access-of": name, user } })).json();
    }

    /**
     * Returns an object's versions, newest first. Without versioning there is only one.
     *
     * @param {string} container
     * @param {string} name
     * @returns {Promise<VersionRow[]>}
     */
    async versions(container, name) {
        const response = await this.#listed(container, { prefix: name, versions: "" });
        const rows = /** @type {VersionRow[]} */ (await response.json());
        return rows.filter((row) => row.name === name);
    }

    /**
     * Returns one page of all versions of all objects, or of the objects if the container has no versioning.
     *
     * @param {string} container
     * @param {VersionRow} [last] the last row of the previous page
     * @param {{prefix?: string, marker?: string}} [names] the names to list
     * @returns {Promise<VersionRow[]>}
     */
    async allVersions(container, last, names = {}) {
        /** @type {Record<string, string>} */
        const from = last ? { marker: last.name, version_marker: last.version_id } : {};
        return (await this.#listed(container, { versions: "", ...names, ...from })).json();
    }

    /**
     * Adds an earlier version again as the newest one. While versioning is suspended, the old one becomes current.
     *
     * @param {string} container
     * @param {VersionRow} version
     */
    async restore(container, version) {
        const asNew = /** @type {Record<string, string>} */ ((await this.summary(container)).is_versioned ? { restore: "" } : {});
        return this.ask("PUT", `${container}/${version.name}`, { query: { "version-id": version.version_id, ...asNew } });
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
     * Returns the URL of a container or object. Browsers remove a `..` segment and its predecessor however it is
     * encoded, so a name with a dot segment is sent as one segment with encoded slashes. A gateway that rewrites
     * the path would still turn such a name into another object's, so the console receives it encoded twice.
     *
     * @param {string} path CONTAINER or CONTAINER/OBJECT, not encoded, or "" for the account
     * @param {string} [endpoint] the proxy's address, for a URL that the pages do not use themselves
     */
    urlOf(path, endpoint = "") {
        if (path === "") {
            return this.session.storageUrl;
        }
        if (this.session.forwards && !endpoint && CHANGED_BY_GATEWAYS.test(path)) {
            return `${CONSOLE}/escaped${this.#path}/${encodeURIComponent(encodeURIComponent(path))}`;
        }
        const segments = path.split("/");
        const slash = segments.some((segment) => segment === "." || segment === "..") ? "%2F" : "/";
        return [endpoint ? endpoint + this.#path : this.session.storageUrl, ...segments.map(encodeURIComponent)].join(slash);
    }

    /**
     * @param {string} method
     * @param {string} path as for urlOf()
     * @param {{query?: Record<string, string>, headers?: Record<string, string>, body?: string | Blob, signal?: AbortSignal}} [more]
     */
    async ask(method, path, { query = {}, headers = {}, body, signal } = {}) {
        const parameters = new URLSearchParams(query).toString();
        const url = this.urlOf(path) + (parameters && `?${parameters}`);
        for (;;) {
            const { token } = this.session;
            try {
                return await fetchOk(url, { method, headers: { "X-Auth-Token": token, ...headers }, body, signal });
            } catch (error) {
                if (!(error instanceof RequestError && error.status === 401 && (await this.hasReplaced(token)))) {
                    throw error;
                }
            }
        }
    }

    /**
     * Returns whether the session has a newer token than one that the proxy has refused. Otherwise it ends the session.
     *
     * @param {string} token
     */
    async hasReplaced(token) {
        await renewal;
        if (token === this.session.token) {
            this.expired();
        }
        return token !== this.session.token;
    }
}

/**
 * Encodes text as UTF-8 with one character per byte, as header values require.
 *
 * @param {string} text
 */
function wireText(text) {
    return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

/**
 * Decodes a header value. This is the inverse of wireText().
 *
 * @param {string} wire
 */
export function textOf(wire) {
    return new TextDecoder().decode(Uint8Array.from(wire, (character) => character.charCodeAt(0)));
}
