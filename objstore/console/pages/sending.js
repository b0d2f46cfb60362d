// The upload of one file, either whole or as a multipart upload (proxy/s3/token_uploads.py). Parts that an earlier attempt
// uploaded are not sent again.

import { ownPieces } from "./pieces.js";
import { removeNames } from "./removal.js";
import { RequestError, meaningOf, orIfForbidden, orIfStatus, withRetries } from "./requests.js";
import { escaped, tag } from "./s3.js";

const MIB = 1024 * 1024;
const PARTS_MAX = 1000;
const PART_BYTES_MAX = 5120 * MIB;
const RESUMABLE = [401, 408, 412, 429, 498, 499];

/** `whole` is the largest file that is sent without parts. This is an object so that tests can lower the sizes. */
export const SIZES = { whole: 1024 * MIB, piece: 256 * MIB };

/**
 * `before` is the number of the file's bytes that precede `data`, if that is a part of the file.
 *
 * @typedef {{data?: Blob | string, before?: number, headers?: Record<string, string>, isInterruptible?: boolean}} Content
 */

export class Sending {
    /** @type {XMLHttpRequest | null} */
    #request = null;
    #isStopped = false;
    /** The id of the open multipart upload, or "". */
    #uploadId = "";

    /**
     * @param {import("./account.js").Account} account
     * @param {string} container
     * @param {string} name
     * @param {File} file
     * @param {(sent: number) => void} progress called with the number of bytes sent
     */
    constructor(account, container, name, file, progress) {
        this.account = account;
        this.container = container;
        this.name = name;
        this.file = file;
        this.progress = progress;
    }

    /** Cancels the upload, which makes run() fail, and discards its parts. */
    stop() {
        this.#isStopped = true;
        this.#request?.abort();
        this.#discardParts();
    }

    /**
     * Uploads the file. Returns false if the object exists and may not be replaced. Throws RequestError.
     *
     * @param {boolean} replaces
     */
    async run(replaces) {
        const path = `${this.container}/${this.name}`;
        // This only saves the transfer. The condition of the write decides, also for a user who may not read.
        if (!replaces && (await this.#withRetries(() => this.account.head(path).catch(orIfForbidden(null))))) {
            return false;
        }
        const old = replaces ? await ownPieces(this.account, this.container, this.name).catch(orIfForbidden([])) : [];
        const condition = /** @type {Record<string, string>} */ (replaces ? {} : { "If-None-Match": "*" });
        try {
            await (this.file.size <= SIZES.whole ? this.#putWhole(condition) : this.#putParts(condition));
        } catch (error) {
            // After a failure of the network, the cluster or the condition, the parts stay for the next attempt.
            const { status } = /** @type {RequestError} */ (error);
            if (this.#isStopped || (status >= 400 && status < 500 && !RESUMABLE.includes(status))) {
                this.#discardParts();
            }
            return orIfStatus(412, false)(error);
        }
        // The file is stored even if the old segments are protected.
        await removeNames(this.account, old).catch(orIfForbidden(null));
        return true;
    }

    /** @param {Record<string, string>} condition */
    #putWhole(condition) {
        return this.#send("PUT", this.account.urlOf(`${this.container}/${this.name}`), { data: this.file, before: 0, headers: condition });
    }

    /** @param {Record<string, string>} condition */
    async #putParts(condition) {
        const { size, type } = this.file;
        const each = Math.min(Math.max(SIZES.piece, Math.ceil(size / PARTS_MAX)), PART_BYTES_MAX);
        const headers = { "Content-Type": type || "application/octet-stream" };
        // The creation is not interrupted, because only its response names the upload that a cancellation discards.
        const created = await this.#send("POST", this.#urlOf("POST"), { headers, isInterruptible: false });
        this.#uploadId = textIn(created.responseXML, "UploadId");
        if (!this.#uploadId) {
            // A proxy without the S3 filter has taken the request for an empty change of the container.
            await this.#putWhole(condition);
            return;
        }
        const stored = await this.#storedParts();
        let parts = "";
        for (let start = 0, number = 1; start < size; start += each, number++) {
            const data = this.file.slice(start, start + each);
            const known = stored.get(number);
            const url = this.#urlOf("PUT", { partNumber: String(number) });
            const etag = known?.size === data.size ? known.etag : (await this.#send("POST", url, { data, before: start })).getResponseHeader("etag");
            this.progress(start + data.size);
            parts += tag("Part", tag("PartNumber", String(number)) + tag("ETag", escaped(etag ?? "")));
        }
        await this.#send("POST", this.#urlOf("POST"), { data: tag("CompleteMultipartUpload", parts), headers: condition });
        this.#uploadId = "";
    }

    async #storedParts() {
        const listed = await this.#send("POST", this.#urlOf("GET"), {}).catch(orIfForbidden(null));
        const parts = [...(listed?.responseXML?.querySelectorAll("Part") ?? [])];
        return new Map(parts.map((part) => [Number(textIn(part, "PartNumber")), { size: Number(textIn(part, "Size")), etag: textIn(part, "ETag") }]));
    }

    /** Aborts the multipart upload. If that fails, the cluster aborts it when it counts as abandoned. */
    #discardParts() {
        if (this.#uploadId) {
            const headers = { "X-Auth-Token": this.account.session.token };
            fetch(this.#urlOf("DELETE"), { method: "POST", headers, credentials: "omit", keepalive: true }).catch(() => null);
            this.#uploadId = "";
        }
    }

    /**
     * Returns the URL that runs a request of the multipart upload.
     *
     * @param {string} method that of S3's operation
     * @param {Record<string, string>} [more]
     */
    #urlOf(method, more = {}) {
        const resume = [this.file.name, this.file.lastModified, this.file.size, SIZES.piece].join("/");
        const query = { s3: "upload", key: this.name, resume, method, ...(this.#uploadId && { uploadId: this.#uploadId }), ...more };
        return `${this.account.urlOf(this.container)}?${new URLSearchParams(query)}`;
    }

    /**
     * Sends a request, retries it if the connection is lost, and returns it if it has succeeded.
     *
     * @param {string} method
     * @param {string} url
     * @param {Content} content
     */
    #send(method, url, content) {
        return this.#withRetries(async () => {
            if (this.#isStopped) {
                throw new RequestError("The upload was cancelled.", 0);
            }
            const { token } = this.account.session;
            const request = await this.#sent(method, url, content);
            const { status } = request;
            const error = request.responseText.includes("<Error>") ? request.responseXML : null;
            if (status >= 200 && status < 300 && !error) {
                return request;
            }
            if (status === 401 && (await this.account.hasReplaced(token))) {
                throw new RequestError("The session was renewed during the upload.", 0);
            }
            const message = textIn(error, "Message");
            // A slow completion begins its response with 200, and then has its error in the body.
            const late = textIn(error, "Code") === "PreconditionFailed" ? 412 : 503;
            throw new RequestError(status === 0 ? "The connection was lost." : meaningOf(status, message), status === 200 ? late : status);
        });
    }

    /**
     * @template T
     * @param {() => Promise<T>} act
     */
    #withRetries(act) {
        return withRetries(act, () => !this.#isStopped);
    }

    /**
     * Sends a request through XMLHttpRequest, because fetch() does not report upload progress.
     *
     * @param {string} method
     * @param {string} url
     * @param {Content} content
     * @returns {Promise<XMLHttpRequest>} the finished request, with status 0 if there was no response
     */
    #sent(method, url, { data, before, headers = {}, isInterruptible = true }) {
        const request = new XMLHttpRequest();
        this.#request = isInterruptible ? request : null;
        return new Promise((resolve) => {
            if (before !== undefined) {
                request.upload.addEventListener("progress", ({ loaded }) => this.progress(before + loaded));
            }
            request.addEventListener("loadend", () => resolve(request));
            request.open(method, url);
            for (const [name, value] of Object.entries({ ...headers, "X-Auth-Token": this.account.session.token })) {
                request.setRequestHeader(name, value);
            }
            request.send(data);
        });
    }
}

/**
 * @param {ParentNode | null} node
 * @param {string} name
 */
function textIn(node, name) {
    return node?.querySelector(name)?.textContent ?? "";
}
