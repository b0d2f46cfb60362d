// The plan of a restore, to an earlier state or from the trash, and its execution. The proxy computes the plan.

import { commandText, openDialog, openForm } from "./dialogs.js";
import { element, nameOf } from "./dom.js";
import { RequestError } from "./requests.js";
import { countText } from "./text.js";

/** @typedef {import("./account.js").Account} Account */
/** @typedef {import("./account.js").VersionRow & {action: keyof typeof ACTIONS, latest: string}} Step */
/** @typedef {{changed: string[], madePrivate: string[], failures: string[]}} Outcomes names, and for failures also the reasons */

const ACTIONS = { undelete: "Bring back", revert: "Revert", delete: "Delete", missing: "Cannot repair" };
/** The statuses that concern one object. Any other failure interrupts the restore. */
const REFUSALS = [403, 404, 409, 413];
export const MADE_PRIVATE = "Private now, because the bucket's settings or your permissions refuse the earlier ACL";
const STEPS_MAX = 100000;
const STEPS_SHOWN = 10;
const CONCURRENCY = 4;

/** @param {Response} response that of a restore */
export const isMadePrivate = (response) => response.headers.has("x-objstore-made-private");

/**
 * Returns the next rows of a listing with a time, which are empty only at its end, and the time as the proxy has it.
 *
 * @param {Account} account
 * @param {string} container
 * @param {Record<string, string>} query
 * @param {string} marker
 */
export async function nextRows(account, container, query, marker) {
    for (;;) {
        const response = await account.ask("GET", container, { query: { format: "json", limit: "1000", ...query, marker } });
        const [rows, at] = [await response.json(), response.headers.get("x-objstore-at")];
        if (at === null) {
            throw new Error("This proxy cannot show an earlier state.");
        }
        marker = decodeURIComponent(response.headers.get("x-objstore-next-marker") ?? "");
        if (rows.length > 0 || !marker) {
            return { rows, at };
        }
    }
}

/**
 * Yields the steps of a listing of changes, page by page. With a delimiter, it leaves out the folders.
 *
 * @param {Account} account
 * @param {string} container
 * @param {Record<string, string>} query
 * @returns {AsyncGenerator<Step[]>}
 */
export async function* plannedSteps(account, container, query) {
    for (let rows, marker = ""; (rows = (await nextRows(account, container, query, marker)).rows).length > 0;) {
        marker = rows.at(-1).name ?? rows.at(-1).subdir;
        yield rows.filter((/** @type {object} */ row) => "name" in row);
    }
}

/**
 * Opens the form that shows the plan of a restore, and executes exactly that plan.
 *
 * @param {Account} account
 * @param {string} container
 * @param {string} folder the names are shown relative to it
 * @param {object} options
 * @param {string} options.title
 * @param {HTMLElement} options.subject
 * @param {string} options.note
 * @param {string[]} options.command
 * @param {AsyncIterable<Step[]>} options.plan
 * @param {(began: string) => HTMLElement[]} [options.undo] says how to return to the state of this Unix time
 * @param {() => void} [options.restored] called unless the restore has failed
 */
export function openRestore(account, container, folder, { title, subject, note, command, plan, undo, restored }) {
    /** @type {Step[]} */
    const steps = [];
    /** @type {Outcomes} */
    const outcomes = { changed: [], madePrivate: [], failures: [] };
    let [isPlanned, began] = [false, ""];
    const shown = element("div", {}, element("p", {}, "Planning …"));
    const dialog = openForm({
        title,
        content: [subject, shown, element("p", { class: "faint" }, note), commandText(command)],
        action: "Restore",
        isStoppable: true,
        whyDisabled: () => (!isPlanned ? "There is no plan yet." : steps.length > 0 ? "" : "The plan is empty."),
        async run(say) {
            began ||= undo ? (await nextRows(account, container, { at: "now", prefix: folder, limit: "0" }, "")).at : "";
            const isSuspended = !undo && !(await account.summary(container)).is_versioned;
            await execute(steps, (step) => (isSuspended ? revive : apply)(account, container, step), outcomes, () => dialog.open, say);
            restored?.();
            const notes = [...outcomeNotes(outcomes), ...(undo?.(began) ?? [])];
            if (steps.length > 0) {
                openDialog("The restore was stopped", element("p", {}, `Not made: ${countText(steps.length, "change")}.`), ...notes);
            } else if (notes.length > 0) {
                openDialog(outcomes.changed.length + outcomes.failures.length > 0 ? "The restore is incomplete" : "Restored", ...notes);
            }
        },
    });

    async function makePlan() {
        for await (const rows of plan) {
            if (!dialog.open) {
                return;
            }
            if (steps.push(...rows) > STEPS_MAX) {
                throw new Error(`The plan has more than ${countText(STEPS_MAX, "change")}. Restore less at once, or use the command.`);
            }
        }
        const lines = Object.entries(Object.groupBy(steps, ({ action }) => ACTIONS[action])).map(([verb, rows = []]) => {
            const names = rows.slice(0, STEPS_SHOWN).map(({ name }) => name.slice(folder.length) || name);
            return element("p", {}, element("strong", {}, `${verb} ${countText(rows.length, "object")}: `), nameOf(names.join(", ") + (rows.length > STEPS_SHOWN ? ", …" : ""), "whole"));
        });
        shown.replaceChildren(...(lines.length > 0 ? lines : [element("p", {}, "There is nothing to restore.")]));
        isPlanned = true;
        shown.dispatchEvent(new Event("change", { bubbles: true }));
    }

    makePlan().catch((/** @type {Error} */ error) => shown.replaceChildren(element("p", { class: "wrong" }, error.message)));
    return dialog;
}

/**
 * Returns the warnings about the objects that were not restored unchanged.
 *
 * @param {Outcomes} outcomes
 */
function outcomeNotes({ changed, madePrivate, failures }) {
    const listed = (/** @type {string[]} */ names) => `${names.slice(0, STEPS_SHOWN).join(", ")} (${countText(names.length, "object")})`;
    const texts = [
        ...(failures.length > 0 ? [`Not restored: ${countText(failures.length, "object")}.`, ...failures.slice(0, STEPS_SHOWN)] : []),
        changed.length > 0 ? `Left out, because a client has changed them since the plan was made: ${listed(changed)}.` : "",
        madePrivate.length > 0 ? `${MADE_PRIVATE}: ${listed(madePrivate)}.` : "",
    ];
    return texts.filter(Boolean).map((text) => element("p", { class: "wrong" }, text));
}

/**
 * Executes steps and removes each from their list when it is done, so that another attempt continues with the others.
 * The refusal of one object does not stop the others.
 *
 * @param {Step[]} steps
 * @param {(step: Step) => Promise<Response>} act
 * @param {Outcomes} outcomes
 * @param {() => boolean} isWanted
 * @param {(text: string) => void} say
 */
async function execute(steps, act, outcomes, isWanted, say) {
    /** @param {Step} step */
    async function run(step) {
        try {
            if (isMadePrivate(await act(step))) {
                outcomes.madePrivate.push(step.name);
            }
        } catch (error) {
            const { status, message } = /** @type {RequestError} */ (error);
            if (status === 412) {
                outcomes.changed.push(step.name);
            } else if (REFUSALS.includes(status)) {
                outcomes.failures.push(`${step.name}: ${message}`);
            } else {
                throw error;
            }
        }
    }

    while (steps.length > 0 && isWanted()) {
        say(`${countText(steps.length, "change")} left …`);
        const batch = steps.splice(-CONCURRENCY);
        const running = batch.map(run);
        const results = await Promise.allSettled(running);
        steps.push(...batch.filter((_, index) => results[index].status === "rejected"));
        await Promise.all(running);
    }
}

/** Executes a step on the condition that its key is unchanged. @type {(account: Account, container: string, step: Step) => Promise<Response>} */
async function apply(account, container, { action, name, version_id: id, latest }) {
    if (action === "missing") {
        throw new RequestError("It cannot be read, because segments are missing or changed.", 409);
    }
    const query = { "if-latest": latest, ...(action !== "delete" && { "version-id": id, restore: "" }) };
    return account.ask(action === "delete" ? "DELETE" : "PUT", `${container}/${name}`, { query });
}

/** Brings back a deleted object while versioning is suspended, when the proxy refuses `if-latest`. @type {typeof apply} */
function revive(account, container, { name, version_id: id }) {
    return account.ask("PUT", `${container}/${name}`, { query: { "version-id": id }, headers: { "If-None-Match": "*" } });
}
