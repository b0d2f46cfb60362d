// Requests for S3's subresources, such as a bucket's policy or lifecycle rules, with the rights of the logged-in user.
// The proxy runs the S3 operation itself (proxy/s3/swift_subresources.py), so validation and errors are those of the S3 API.

import { RequestError, meaningOf } from "./requests.js";

/** An error of the S3 API. `code` is its name there, such as "NoSuchBucketPolicy". */
export class S3Error extends RequestError {
    /**
     * @param {string} message
     * @param {number} status
     * @param {string} code
     */
    constructor(message, status, code) {
        super(message, status);
        this.code = code;
    }
}

/**
 * Sends the request, and returns the response as text and, if it is XML, as a document. Throws S3Error.
 *
 * @param {import("./account.js").Account} account
 * @param {"GET" | "PUT" | "DELETE"} method
 * @param {string} bucket
 * @param {string} subresource such as "policy"
 * @param {{key?: string, versionId?: string, arn?: string, name?: string, every?: string, body?: string, headers?: Record<string, string>}} [more] key selects an object
 * @returns {Promise<{text: string, xml: Document | null, header: (name: string) => string | null}>}
 */
export async function s3Request(account, method, bucket, subresource, { body, headers = {}, ...target } = {}) {
    const query = new URLSearchParams({ s3: subresource, method, ...target });
    return xmlRequest(account, method === "GET" ? "GET" : "POST", `${account.urlOf(bucket)}?${query}`, body, headers);
}

/**
 * Sends a request with the session's token to an API whose errors are AWS's. Throws S3Error.
 *
 * This uses XMLHttpRequest, because the Content-Security-Policy forbids DOMParser.
 *
 * @param {import("./account.js").Account} account
 * @param {string} method
 * @param {string} url
 * @param {string} [body]
 * @param {Record<string, string>} [headers]
 */
export async function xmlRequest(account, method, url, body, headers = {}) {
    const request = new XMLHttpRequest();
    await new Promise((resolve) => {
        request.addEventListener("loadend", resolve);
        request.open(method, url);
        for (const [name, value] of Object.entries({ ...headers, "X-Auth-Token": account.session.token, "Cache-Control": "no-cache" })) {
            request.setRequestHeader(name, value);
        }
        request.send(body);
    });
    const { status, responseText: text } = request;
    const xml = text.startsWith("<") ? request.responseXML : null; // Parsing an empty body would log an error.
    if (status >= 200 && status < 300) {
        return { text, xml, header: (/** @type {string} */ name) => request.getResponseHeader(name) };
    }
    if (status === 401 || status === 403) {
        await account.checkSession(); // S3 reports an ended session as AccessDenied.
    }
    const field = (/** @type {string} */ name) => xml?.querySelector(name)?.textContent ?? "";
    const message = field("Detail") || field("Message") || (request.getResponseHeader("content-type")?.startsWith("text/plain") ? text.slice(0, 300) : "");
    throw new S3Error(message || (status ? meaningOf(status) : "The connection was lost."), status, field("Code"));
}

/**
 * Returns an error handler that yields null for an S3Error with this code, and rethrows any other error.
 *
 * @param {string} code such as "NoSuchBucketPolicy"
 * @returns {(error: unknown) => null}
 */
export function orIfAbsent(code) {
    return (error) => {
        if (error instanceof S3Error && error.code === code) {
            return null;
        }
        throw error;
    };
}

/**
 * Returns an XML element as text.
 *
 * @param {string} name
 * @param {string} content XML
 */
export const tag = (name, content) => `<${name}>${content}</${name}>`;

/** Escapes text for the content of an XML element. @param {string} text */
export const escaped = (text) => text.replace(/[&<>\r]/g, (character) => `&#${character.charCodeAt(0)};`);

/**
 * Returns an element of a response as text, without namespaces.
 *
 * @param {Element} node
 * @returns {string}
 */
export function serialized(node) {
    return tag(node.localName, node.children.length > 0 ? [...node.children].map(serialized).join("") : escaped(node.textContent ?? ""));
}
