// Requests to the Swift API and to the console's API, with retries and error messages for users.

/** The console's address without a final slash. It has a path below a gateway. This file is one folder below it. */
export const CONSOLE = new URL("..", import.meta.url).href.slice(0, -1);

const PAUSE_MS = 1000;
const ATTEMPTS_MAX = 6;
const TRANSIENT = [0, 408, 499, 503];

/** A failed request, with a message for the user. `status` is 0 if there was no response. */
export class RequestError extends Error {
    /**
     * @param {string} message
     * @param {number} status
     */
    constructor(message, status) {
        super(message);
        this.status = status;
    }
}

/**
 * Returns the result of act(). Transient failures are retried with exponential backoff for about a minute.
 *
 * @template T
 * @param {() => Promise<T>} act
 * @param {() => boolean} isWanted whether the result is still needed
 */
export async function withRetries(act, isWanted) {
    for (let attempt = 1; ; attempt++) {
        try {
            return await act();
        } catch (error) {
            const isTransient = error instanceof RequestError && TRANSIENT.includes(error.status);
            if (!isTransient || attempt === ATTEMPTS_MAX || !isWanted()) {
                throw error;
            }
        }
        await pause(PAUSE_MS * 2 ** attempt);
    }
}

/**
 * Returns an error handler that yields `value` for a response with this status, and rethrows any other error.
 *
 * @template T
 * @param {number} status
 * @param {T} value
 * @returns {(error: unknown) => T}
 */
export function orIfStatus(status, value) {
    return (error) => {
        if (error instanceof RequestError && error.status === status) {
            return value;
        }
        throw error;
    };
}

/** @template T @param {T} value */
export const orIfForbidden = (value) => orIfStatus(403, value);

/** @param {number} duration in milliseconds */
export function pause(duration) {
    return new Promise((resolve) => setTimeout(resolve, duration));
}

const MEANINGS = /** @type {Record<number, string>} */ ({
    401: "Your session has ended. Log in again.",
    403: "Permission denied.",
    404: "The item no longer exists.",
    409: "The item conflicts with an existing one, or is not empty.",
    413: "The upload is too large, or a quota is exceeded.",
    429: "Too many requests. Try again in a moment.",
    503: "The cluster is temporarily unavailable. Try again.",
    507: "The cluster is out of space.",
});

/**
 * Returns the user's message for an HTTP status.
 *
 * @param {number} status
 * @param {string} [detail] the server's message
 */
export function meaningOf(status, detail = "") {
    return MEANINGS[status] ?? (detail || `The server returned status ${status}.`);
}

/**
 * Sends a request and returns its successful response. Throws RequestError.
 *
 * @param {string} url
 * @param {RequestInit} [request]
 * @param {Record<number, string>} [meanings] messages that override the default ones, by status
 */
export async function fetchOk(url, request = {}, meanings = {}) {
    let response;
    try {
        response = await fetch(url, { ...request, credentials: "omit", cache: "no-store" });
    } catch {
        const { origin } = new URL(url, location.href);
        const why = origin === location.origin ? "" : ` If it is running, its CORS settings do not allow ${location.origin}.`;
        throw new RequestError(`${origin} is not responding.${why}`, 0);
    }
    if (response.ok) {
        return response;
    }
    throw new RequestError(meanings[response.status] ?? (await explanation(response)), response.status);
}

/**
 * Returns the message for an error response. The console sends one in JSON, and the proxy sends one line for an invalid
 * name or for a version that cannot be restored.
 *
 * @param {Response} response
 */
async function explanation(response) {
    if (response.headers.get("content-type")?.startsWith("application/json")) {
        return (await response.json()).error;
    }
    if (response.status === 409 && response.headers.get("content-type")?.startsWith("text/plain")) {
        return (await response.text()).slice(0, 300) || meaningOf(response.status);
    }
    const isLine = response.status === 400 || response.status === 412;
    return meaningOf(response.status, isLine ? (await response.text()).slice(0, 300) : "");
}
