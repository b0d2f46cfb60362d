// The segments that belong to one large object alone, and can be deleted when it is replaced.
//
// `objstore cp` and earlier releases of the console name them as follows:
// CONTAINER_segments/OBJECT/objstore/<modified>-<size>-<segment size>/<number>

import { mayKeepVersions } from "./removal.js";

/** @typedef {import("./account.js").Account} Account */

const ENDING = "_segments";
const CONTAINER_NAME_MAX = 256;

/** @param {string} container */
export function segmentsContainer(container) {
    return container.slice(0, CONTAINER_NAME_MAX - ENDING.length) + ENDING;
}

/**
 * Returns the segments, as CONTAINER/OBJECT, that were uploaded for this object alone and that nothing else can use.
 *
 * @param {Account} account
 * @param {string} container
 * @param {string} name
 * @returns {Promise<string[]>}
 */
export async function ownPieces(account, container, name) {
    const path = `${container}/${name}`;
    const isLarge = (await account.head(path))?.get("x-static-large-object");
    if (!isLarge || (await mayKeepVersions(account, container))) {
        return [];
    }
    const response = await account.ask("GET", path, { query: { "multipart-manifest": "get" } });
    const pieces = /** @type {{name?: string}[]} */ (await response.json());
    const own = `/${segmentsContainer(container)}/${name}/objstore/`;
    // Anyone who may write the object can have written its manifest. Longer paths belong to other objects.
    const isOwn = (/** @type {string} */ each) => each.startsWith(own) && each.slice(own.length).split("/").length === 2;
    return pieces.flatMap((piece) => (piece.name && isOwn(piece.name) ? [piece.name.slice(1)] : []));
}
