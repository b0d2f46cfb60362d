// The upload queue, which sends a few files at a time and shows progress in a panel that persists across views.

import { aws, objstore } from "./commands.js";
import { commandText } from "./dialogs.js";
import { announce, element, iconButton, nameOf } from "./dom.js";
import { Sending } from "./sending.js";
import { countText, durationText, sizeText } from "./text.js";

const AT_ONCE = 4;
const PACE_S = 2;
const PACE_S_MAX = 30; // After a longer gap, the measurement of the rate starts again.
const NAMED = 5; // The most files that the equivalent command names.
const SHOWN = 50; // The most unfinished uploads that are listed. The summary counts all.

/**
 * `state` is waiting, sending, there (the object exists, and the user must decide whether to replace it), failed or
 * done.
 *
 * @typedef {{account: import("./account.js").Account, container: string, name: string, file: File, state: string, sent: number, replaces: boolean, error: string,
 *     sending: Sending | null}} Upload
 */

export class Uploads {
    /** @type {Upload[]} */
    #all = [];
    /** @type {WeakMap<Upload, HTMLElement>} */
    #lines = new WeakMap();
    #isDrawing = false;
    /** The last measurement: its time, the bytes sent by then, and the rate per second, or 0 if it is unknown. */
    #pace = { at: 0, sent: 0, rate: 0 };

    /** @param {(upload: Upload) => void} arrived */
    constructor(arrived) {
        this.arrived = arrived;
        this.title = element("h2");
        this.bar = element("progress", { "aria-label": "All uploads" });
        this.total = element("p", { class: "faint" });
        this.list = element("ul");
        this.command = element("div");
        this.replaceAll = element("button", { type: "button", click: () => this.#replaceAll() });
        const close = iconButton("close", "Cancel uploads and close", () => this.stop());
        this.node = element(
            "section",
            { class: "uploads", "aria-label": "Uploads", hidden: true },
            element("header", {}, this.title, close),
            this.bar,
            this.total,
            this.replaceAll,
            this.list,
            this.command,
        );
    }

    /** Whether leaving the page would interrupt an upload. */
    get isBusy() {
        return this.#all.some(({ state }) => state === "waiting" || state === "sending");
    }

    /**
     * @param {import("./account.js").Account} account
     * @param {string} container
     * @param {string} folder "" or a name that ends with a slash
     * @param {{path: string, file: File}[]} files
     */
    add(account, container, folder, files) {
        for (const { path, file } of files) {
            const fresh = { state: "waiting", sent: 0, replaces: false, error: "", sending: null };
            this.#all.push({ account, container, name: folder + path, file, ...fresh });
        }
        if (files.length > 0) {
            this.command.replaceChildren(commandText(commandOf(account, container, folder, files.map(({ path }) => path))));
        }
        this.#next();
    }

    /** Cancels all uploads and clears the list. */
    stop() {
        const all = this.#all;
        this.#all = [];
        all.forEach(({ sending }) => sending?.stop());
        this.#draw();
    }

    #next() {
        let free = AT_ONCE - this.#all.filter(({ state }) => state === "sending").length;
        for (const upload of this.#all) {
            if (free > 0 && upload.state === "waiting") {
                free--;
                upload.state = "sending";
                void this.#run(upload);
            }
        }
        this.#draw();
    }

    /** @param {Upload} upload */
    async #run(upload) {
        try {
            upload.sending = new Sending(upload.account, upload.container, upload.name, upload.file, (sent) => {
                upload.sent = sent;
                this.#draw();
            });
            upload.state = (await upload.sending.run(upload.replaces)) ? "done" : "there";
        } catch (error) {
            upload.state = "failed";
            upload.error = error instanceof Error ? error.message : String(error);
        }
        if (upload.state === "done") {
            upload.sending = null; // That of a failed upload stays, so that closing the panel discards its parts.
            this.arrived(upload);
        }
        if (!this.isBusy && this.#all.length > 0) {
            announce(this.#summary());
        }
        this.#next();
    }

    #summary() {
        const done = this.#all.filter(({ state }) => state === "done").length;
        const failed = this.#all.filter(({ state }) => state === "failed").length;
        const text = `${done} of ${countText(this.#all.length, "file")} uploaded`;
        return failed > 0 ? `${text}, ${failed} failed` : text;
    }

    /** Schedules a redraw, at most once per animation frame. */
    #draw() {
        if (!this.#isDrawing) {
            this.#isDrawing = true;
            requestAnimationFrame(() => {
                this.#isDrawing = false;
                this.#drawNow();
            });
        }
    }

    #drawNow() {
        this.node.hidden = this.#all.length === 0;
        const size = this.#all.reduce((sum, { file }) => sum + file.size, 0);
        const sent = this.#all.reduce((sum, { file, sent, state }) => sum + (state === "done" ? file.size : sent), 0);
        const there = this.#all.filter(({ state }) => state === "there").length;
        this.title.textContent = this.#summary();
        this.bar.max = Math.max(size, 1);
        this.bar.value = Math.min(sent, size);
        this.total.textContent = `${sizeText(Math.min(sent, size))} of ${sizeText(size)}${this.#rateText(sent, size)}`;
        this.replaceAll.hidden = there < 2;
        this.replaceAll.textContent = `Replace all ${there}`;
        const open = this.#all.filter(({ state }) => state !== "done").slice(0, SHOWN);
        const lines = open.map((upload) => this.#line(upload));
        // Keep unchanged nodes, because the user may be about to press a button.
        if (lines.length !== this.list.children.length || lines.some((line, at) => line !== this.list.children[at])) {
            this.list.replaceChildren(...lines);
        }
    }

    /**
     * Returns the rate and the remaining time, estimated from the last few seconds.
     *
     * @param {number} sent
     * @param {number} size
     */
    #rateText(sent, size) {
        const { at, sent: before } = this.#pace;
        const seconds = (performance.now() - at) / 1000;
        if (!this.isBusy || sent < before || seconds > PACE_S_MAX) {
            this.#pace = { at: performance.now(), sent, rate: 0 };
        } else if (seconds >= PACE_S) {
            this.#pace = { at: performance.now(), sent, rate: (sent - before) / seconds };
        }
        const { rate } = this.#pace;
        return rate > 0 ? `, ${sizeText(Math.round(rate))}/s, ${durationText((size - sent) / rate)} left` : "";
    }

    /**
     * Returns the line of an upload, which is recreated when its state changes.
     *
     * @param {Upload} upload
     */
    #line(upload) {
        const { state, file, sent, name, error } = upload;
        let line = this.#lines.get(upload);
        if (line?.dataset.state !== state) {
            const isOver = state === "there" || state === "failed";
            const click = () => this.#again([upload], state === "there" || upload.replaces);
            const again = element("button", { type: "button", click }, state === "there" ? "Replace" : "Try again");
            const status = element("span", { class: state === "failed" ? "wrong" : "faint" });
            line = element("li", { "data-state": state }, nameOf(name), status, isOver ? again : null);
            this.#lines.set(upload, line);
        }
        const percent = file.size > 0 ? Math.floor((100 * Math.min(sent, file.size)) / file.size) : 0;
        const texts = { waiting: "waiting", sending: `${percent} %`, there: "Already exists.", failed: error };
        line.children[1].textContent = texts[/** @type {keyof typeof texts} */ (state)];
        return line;
    }

    #replaceAll() {
        this.#again(this.#all.filter(({ state }) => state === "there"), true);
    }

    /**
     * @param {Upload[]} uploads
     * @param {boolean} replaces
     */
    #again(uploads, replaces) {
        for (const upload of uploads) {
            Object.assign(upload, { state: "waiting", sent: 0, error: "", replaces });
        }
        this.#next();
    }
}

/**
 * Returns the equivalent command. The content of a single folder is copied directly under the destination.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} folder
 * @param {string[]} paths
 */
function commandOf(account, container, folder, paths) {
    const names = [...new Set(paths.map((path) => path.split("/")[0]))];
    const hasFolder = paths.some((path) => path.includes("/"));
    const place = `${container}/${folder}${hasFolder && names.length === 1 ? names[0] : ""}`;
    const sources = names.length > NAMED ? ["FILE", "..."] : names;
    // The aws command takes a single source.
    const s3 = names.length === 1 ? aws(account, container, "s3", "cp", ...(hasFolder ? ["--recursive"] : []), names[0], `s3://${place}`) : [];
    return s3.length > 0 ? s3 : objstore(account, "cp", ...(hasFolder ? ["-r"] : []), ...sources, `s3://${place}`);
}

/**
 * Returns the dropped files, including those inside folders, with their paths.
 *
 * @param {DataTransfer} transfer
 */
export async function droppedFiles(transfer) {
    // Read the entries immediately, because the transfer is emptied when the event ends.
    const entries = [...transfer.items].map((item) => item.webkitGetAsEntry()).filter((entry) => entry !== null);
    /** @type {{path: string, file: File}[]} */
    const found = [];
    for (const entry of entries) {
        await collect(entry, found);
    }
    return found;
}

/**
 * @param {FileSystemEntry} entry
 * @param {{path: string, file: File}[]} found
 */
async function collect(entry, found) {
    if (entry.isFile) {
        /** @type {File} */
        const file = await new Promise((resolve, reject) => {
            /** @type {FileSystemFileEntry} */ (entry).file(resolve, reject);
        });
        found.push({ path: entry.fullPath.slice(1), file });
        return;
    }
    const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader();
    for (;;) {
        /** @type {FileSystemEntry[]} */
        const some = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
        if (some.length === 0) {
            return;
        }
        for (const each of some) {
            await collect(each, found);
        }
    }
}

/**
 * Returns the files from a file or folder picker, with their paths.
 *
 * @param {FileList} files
 */
export function chosenFiles(files) {
    return [...files].map((file) => ({ path: file.webkitRelativePath || file.name, file }));
}
