// Form fields that several editors use, and the list of a form that edits rules.

import { element, nameOf } from "../dom.js";
import { serialized } from "../s3.js";
import { staleError } from "../stale.js";

/** @typedef {{node: HTMLElement, xml: () => string}} RuleForm */

/**
 * Returns the text of the first matching element, or "".
 *
 * @param {ParentNode | null | undefined} parent
 * @param {string} selector
 */
export const textIn = (parent, selector) => parent?.querySelector(selector)?.textContent ?? "";

/**
 * Creates a labelled text field. An input drops line breaks, so value() returns the stored text unless it was edited.
 *
 * @param {string} label
 * @param {string} stored
 * @param {string} [placeholder]
 */
export function textField(label, stored, placeholder = "") {
    const input = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", placeholder, value: stored });
    const shown = input.value;
    return { node: element("label", {}, label, input), value: () => (input.value === shown ? stored : input.value) };
}

/**
 * Creates a labelled choice. A stored value that is not among the options is added to them, so that saving keeps it.
 *
 * @param {string} label
 * @param {Record<string, string>} options the texts by value
 * @param {string} stored
 */
export function choiceField(label, options, stored) {
    const offered = Object.entries({ ...options, [stored]: options[stored] ?? stored });
    const input = element("select", {}, ...offered.map(([value, text]) => element("option", { value, selected: value === stored }, text)));
    return { node: element("label", {}, label, input), input, value: () => input.value };
}

/**
 * @param {string} label
 * @param {boolean} [checked]
 */
export function checkField(label, checked = false) {
    const input = element("input", { type: "checkbox", checked });
    const node = element("label", { class: "check" }, input, label);
    return { node, input, isOn: () => input.checked && !node.hidden };
}

/**
 * @param {string} name
 * @param {...HTMLElement} content
 */
export const ruleBox = (name, ...content) => element("fieldset", { class: "rule" }, element("legend", {}, nameOf(name)), ...content);

/**
 * Creates a list in which the user adds and removes rules.
 *
 * @template {RuleForm} Form
 * @param {Element[]} stored
 * @param {(stored: Element | null) => Form} formOf null stands for a new rule
 * @param {string} [addLabel]
 */
export function ruleList(stored, formOf, addLabel = "Add a rule") {
    /** @type {Set<Form>} */
    const rules = new Set();
    /** The stored rules, each with its form and what that gave before any edit. @type {{text: string, rule: Form, unedited: string}[]} */
    const opened = [];
    const node = element("div", { class: "fields" });
    const changed = () => node.dispatchEvent(new Event("input", { bubbles: true }));
    const addButton = element("button", { type: "button", click: () => add(null) }, addLabel);

    /** @param {Element | null} each */
    function add(each) {
        const rule = formOf(each);
        const remove = () => (rules.delete(rule), rule.node.remove(), addButton.focus(), changed());
        rule.node.append(element("button", { type: "button", click: remove }, "Remove the rule"));
        rules.add(rule);
        if (each) {
            opened.push({ text: serialized(each), rule, unedited: rule.xml() });
        }
        addButton.before(rule.node);
        changed();
        /** @type {HTMLElement | null} */ (rule.node.querySelector("input, select"))?.focus();
    }

    /**
     * Returns the current rules with the user's additions, edits and removals. Throws if a rule that the user has edited
     * or removed is no longer stored as the form showed it.
     *
     * @param {Element[]} current
     */
    function merged(current) {
        const texts = current.map(serialized);
        const result = [...texts];
        for (const { text, rule, unedited } of opened) {
            const [at, wanted] = [texts.indexOf(text), rules.has(rule) ? rule.xml() : ""];
            if (at >= 0) {
                [texts[at], result[at]] = ["", wanted === unedited ? text : wanted];
            } else if (wanted !== unedited) {
                throw staleError();
            }
        }
        const added = [...rules].filter((rule) => !opened.some((each) => each.rule === rule));
        return [...result, ...added.map((rule) => rule.xml())].join("");
    }

    node.append(addButton);
    stored.forEach(add);
    return { node, addButton, merged, forms: () => [...rules], xml: () => [...rules].map((rule) => rule.xml()).join("") };
}
