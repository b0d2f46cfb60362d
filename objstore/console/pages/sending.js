// The upload of one file, either whole or as the segments and manifest of a static large object. Segments that an
// earlier attempt uploaded are not sent again.

import { containerOfPieces, ownPieces, prefixOfPieces } from "./pieces.js";
import { removeNames } from "./removal.js";
import { RequestError, meaningOf, orIfForbidden, withRetries } from "./requests.js";

const MIB = 1024 * 1024;
const PIECES_MAX = 1000;
const NAME_BYTES_MAX = 1024;

/** `whole` is the largest file that is sent without segments. This is an object so that tests can lower the sizes. */
export const SIZES = { whole: 1024 * MIB, piece: 256 * MIB };

/** @typedef {{path: string, etag: string, size_bytes: number}} Piece */

export class Sending {
    /** @type {XMLHttpRequest | null} */
    #request = null;
    #isStopped = false;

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

    /** Aborts the upload, which makes run() fail. */
    stop() {
        this.#isStopped = true;
        this.#request?.abort();
    }

    /**
     * Uploads the file. Returns false if the object exists and may not be replaced. Throws RequestError.
     *
     * @param {boolean} replaces
     */
    async run(replaces) {
        const path = `${this.container}/${this.name}`;
        // A user who may write but not read cannot find out whether the object exists.
        if (!replaces && (await this.#withRetries(() => this.account.head(path).catch(orIfForbidden(null))))) {
            return false;
        }
        const old = replaces ? await ownPieces(this.account, this.container, this.name) : [];
        /** @type {Piece[]} */
        let pieces = [];
        // Only an owner can create the container for the segments.
        if (this.file.size <= SIZES.whole || !(await this.#withRetries(() => this.account.summary(this.container))).is_owner) {
            await this.#put(path, this.file, 0);
        } else {
            pieces = await this.#putPieces();
            const query = { "multipart-manifest": "put" };
            /** @type {Record<string, string>} */
            const headers = this.file.type ? { "Content-Type": this.file.type } : {};
            const body = JSON.stringify(pieces);
            await this.#withRetries(() => this.account.ask("PUT", path, { query, headers, body }));
        }
        const kept = new Set(pieces.map((piece) => piece.path.slice(1)));
        await removeNames(this.account, old.filter((piece) => !kept.has(piece)));
        return true;
    }

    /** @returns {Promise<Piece[]>} */
    async #putPieces() {
        const { size, lastModified } = this.file;
        const each = Math.max(SIZES.piece, Math.ceil(size / PIECES_MAX));
        const container = await containerOfPieces(this.account, this.container);
        const prefix = `${prefixOfPieces(this.name)}${lastModified}-${size}-${each}/`;
        if (new TextEncoder().encode(prefix).length + 8 > NAME_BYTES_MAX) {
            throw new RequestError("The name is too long for a file that must be uploaded in segments.", 0);
        }
        const rows = await this.account.objects(container, { prefix, delimiter: "" });
        const there = new Map(rows.flatMap((row) => ("name" in row ? [[row.name, row]] : [])));
        /** @type {Piece[]} */
        const pieces = [];
        for (let start = 0; start < size; start += each) {
            const name = prefix + String(pieces.length).padStart(8, "0");
            const part = this.file.slice(start, start + each);
            const known = there.get(name);
            const etag = known?.bytes === part.size ? known.hash : await this.#put(`${container}/${name}`, part, start);
            this.progress(start + part.size);
            pieces.push({ path: `/${container}/${name}`, etag, size_bytes: part.size });
        }
        return pieces;
    }

    /**
     * Uploads data as one object, and retries if the connection is lost.
     *
     * @param {string} path
     * @param {Blob} data
     * @param {number} before the number of bytes of the file that were sent earlier
     * @returns {Promise<string>} the object's ETag
     */
    #put(path, data, before) {
        return this.#withRetries(async () => {
            const { token } = this.account.session;
            const request = await this.#sent(path, data, before);
            const { status } = request;
            if (status >= 200 && status < 300) {
                return request.getResponseHeader("etag")?.replaceAll('"', "") ?? "";
            }
            if (status === 401 && (await this.account.hasReplaced(token))) {
                throw new RequestError("The session was renewed during the upload.", 0);
            }
            throw new RequestError(status === 0 ? "The connection was lost." : meaningOf(status), status);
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
     * Sends a PUT through XMLHttpRequest, because fetch() does not report upload progress.
     *
     * @param {string} path
     * @param {Blob} data
     * @param {number} before
     * @returns {Promise<XMLHttpRequest>} the finished request, with status 0 if there was no response
     */
    #sent(path, data, before) {
        const request = new XMLHttpRequest();
        this.#request = request;
        return new Promise((resolve) => {
            request.upload.addEventListener("progress", ({ loaded }) => this.progress(before + loaded));
            request.addEventListener("loadend", () => resolve(request));
            request.open("PUT", this.account.urlOf(path));
            request.setRequestHeader("X-Auth-Token", this.account.session.token);
            request.send(data);
        });
    }
}
