// Modal dialogs, built on the browser's <dialog> element, which keeps the keyboard focus inside.

import { element, iconButton, nameOf } from "./dom.js";

const FIELDS = "input:enabled, select:enabled, textarea:enabled";

/** Returns why a form that edits something cannot be submitted, or "". @param {boolean} isChanged */
export const unlessChanged = (isChanged) => (isChanged ? "" : "Nothing has been changed yet.");

/** Returns why a form cannot be submitted without a text, or "". @param {string} text @param {string} noun */
export const unlessEntered = (text, noun) => (text ? "" : `Enter ${noun}.`);

/**
 * Shows a dialog, which is removed from the document when it closes. Its first field gets the keyboard focus.
 *
 * @param {string} title
 * @param {...(Node | string | null)} content
 */
export function openDialog(title, ...content) {
    const heading = element("h2", {}, title);
    const dialog = element("dialog", { "aria-label": title, close: () => dialog.remove() });
    const close = iconButton("close", "Close", () => dialog.close());
    dialog.append(element("header", {}, heading, close), ...content.filter((each) => each !== null));
    document.body.append(dialog);
    dialog.showModal();
    // The browser would focus the close button, so that typing a name and Enter would close the dialog.
    /** @type {HTMLElement[]} */ ([...dialog.querySelectorAll(FIELDS)]).find((field) => field.offsetParent !== null)?.focus();
    return dialog;
}

/**
 * Shows a form in a dialog. Submitting it runs an action, which either closes the dialog or displays an error.
 *
 * @param {object} options
 * @param {string} options.title
 * @param {Node[]} options.content
 * @param {string} options.action the label of the submit button
 * @param {boolean} [options.isDangerous]
 * @param {boolean} [options.isStoppable] whether run() stops at the signal, which closing the dialog aborts. Any other
 *     action cannot be cancelled once it has begun.
 * @param {(say: (text: string) => void, signal: AbortSignal) => Promise<void>} options.run the action; it can report its
 *     progress through say()
 * @param {() => string} [options.whyDisabled] returns the reason that is shown beside the disabled submit button, or ""
 *     if the form can be submitted; called on each input
 */
export function openForm({ title, content, action, isDangerous = false, isStoppable = false, run, whyDisabled = () => "" }) {
    const message = element("p", { role: "status" });
    const reason = element("p", { class: "faint", "aria-live": "polite" });
    const submit = element("button", { type: "submit", class: isDangerous ? "danger" : "main", click: () => {} }, action); // The listener filters double clicks.
    const cancel = element("button", { type: "button", click: () => dialog.close() }, "Cancel");
    const form = element("form", { submit: done, input: check, change: check }, ...content, message);
    form.append(element("footer", {}, reason, cancel, submit));
    const dialog = openDialog(title, form);
    const control = new AbortController();
    let isRunning = false;
    dialog.addEventListener("close", () => control.abort());
    dialog.addEventListener("cancel", (event) => cancel.disabled && event.preventDefault());

    function check() {
        const text = whyDisabled();
        if (text !== reason.textContent) {
            reason.textContent = text;
        }
        submit.disabled = isRunning || text !== "";
        cancel.disabled = isRunning && !isStoppable;
        dialog.querySelector("header button")?.toggleAttribute("disabled", cancel.disabled);
    }

    /** @param {SubmitEvent} event */
    async function done(event) {
        event.preventDefault();
        isRunning = true;
        check();
        message.className = message.textContent = "";
        try {
            await run((text) => void (message.textContent = text), control.signal);
            dialog.close();
        } catch (error) {
            const [progress, isStopped] = [message.textContent ?? "", error === control.signal.reason];
            message.className = "wrong";
            message.textContent = error instanceof Error ? error.message : String(error);
            message.scrollIntoView({ block: "nearest" });
            isRunning = false;
            check();
            // The user has closed the dialog or left the page, and must still learn the outcome.
            if (control.signal.aborted) {
                openDialog(isStopped ? "Stopped" : "The action failed", isStopped ? element("p", {}, progress.replace(/ …$/, ".") || "Nothing was changed.") : message);
            }
        }
    }

    check();
    if (document.activeElement?.closest("header") && !isDangerous) {
        submit.focus(); // A form without fields is confirmed with Enter, unless it destroys something.
    }
    return dialog;
}

/**
 * Asks for confirmation of a deletion. If the item is not empty, the user must type its name.
 *
 * @param {object} options
 * @param {string} options.title
 * @param {string} options.name
 * @param {string} [options.shown] what is deleted, if that is not the name
 * @param {string} options.explanation
 * @param {boolean} options.holdsSomething
 * @param {string} [options.action] the label of the submit button
 * @param {Node[]} [options.fields] further content, which precedes the field for the name
 * @param {string | string[]} [options.command] the equivalent command
 * @param {string} [options.prompt] the label of the field for the name
 * @param {boolean} [options.isStoppable] as for openForm()
 * @param {(say: (text: string) => void, signal: AbortSignal) => Promise<void>} options.run
 */
export function confirmRemoval({ title, name, shown = name, explanation, holdsSomething, fields = [], action = "Delete", command, prompt = "Type or paste its name to confirm", isStoppable, run }) {
    const typed = element("input", { autocomplete: "off", spellcheck: "false", dir: "auto" });
    const label = element("label", {}, prompt, typed);
    openForm({
        title,
        content: [
            element("p", {}, nameOf(shown, "whole")),
            element("p", {}, explanation),
            ...fields,
            ...(holdsSomething ? [label] : []),
            ...(command ? [commandText(command)] : []),
        ],
        action,
        isDangerous: true,
        isStoppable,
        whyDisabled: () => (!holdsSomething || typed.value === name ? "" : typed.value ? "The text does not match." : "Confirm in the field above."),
        run,
    });
}

/**
 * @param {string | string[]} command the command that is equivalent to an action, or several alternatives
 * @param {string} [title]
 */
export function commandText(command, title = "Equivalent command") {
    const lines = [command].flat().map((line) => element("code", {}, line));
    return element("p", { class: "command" }, ...(lines.length > 0 ? [element("span", { class: "faint" }, title), ...lines] : []));
}

/**
 * Creates a note with the command that is equivalent to a form. update() refreshes it.
 *
 * @param {() => Promise<string | string[]>} command
 */
export function commandNote(command) {
    const node = element("div", {});
    return {
        node,
        update: () => void command().then((text) => node.replaceChildren(commandText(text)), () => node.replaceChildren()),
    };
}

/**
 * Creates a button that copies the content of a field.
 *
 * @param {HTMLInputElement} field
 * @param {HTMLElement} message receives the confirmation
 * @param {string} [name] the label for screen readers
 */
export function copyButton(field, message, name) {
    function copy() {
        field.select();
        // The Clipboard API is unavailable over plain HTTP, but execCommand() works.
        message.textContent = document.execCommand("copy") ? "Copied." : "Press Ctrl+C to copy it.";
    }

    return element("button", { type: "button", class: "main", "aria-label": name ?? null, click: copy }, "Copy");
}

/**
 * Shows secrets that cannot be retrieved again.
 *
 * @param {string} title
 * @param {Record<string, string>} values the secrets by label
 */
export function openSecrets(title, values) {
    const message = element("p", { role: "status" }, "Copy this now. It will not be shown again.");
    const fields = Object.entries(values).map(([label, value]) => {
        const field = element("input", { readonly: true, value, focus: () => field.select() });
        return element("div", { class: "copied" }, element("label", {}, label, field), copyButton(field, message, `Copy ${label}`));
    });
    const dialog = openDialog(title, ...fields, message);
    dialog.classList.add("secrets");
    return dialog;
}

/** Closes the dialogs, except those with secrets, which only the user may close. */
export function closeDialogs() {
    /** @type {NodeListOf<HTMLDialogElement>} */ (document.querySelectorAll("dialog:not(.secrets)")).forEach((dialog) => dialog.close());
}
