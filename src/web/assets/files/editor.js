// Edits a znode's text in the whole pane, and shows the changes before it saves them.

import { diff, lines_of, with_line_ends, with_spacing } from "./edits.js";
import { decide, el, notice, order, plural, prose } from "./parts.js";

/** @typedef {{ path: string, stat: { version: number, czxid: string } }} Znode */

/// Unchanged lines around each change.
const CONTEXT = 3;

/**
 * The open editors by path. One stays open while other znodes or views are shown.
 * @type {Map<string, { element: HTMLElement, is_changed: () => boolean }>}
 */
const editors = new Map();

addEventListener("beforeunload", (event) => {
  if ([...editors.values()].some((editor) => editor.is_changed())) event.preventDefault();
});

/**
 * Shows the editor of this znode in the pane, if one is open. When it closes, the pane gets the event `editorclosed`.
 * @param {HTMLElement} pane
 * @param {string} path
 */
export function shows_editor(pane, path) {
  const element = editors.get(path)?.element;
  if (element && element.parentNode !== pane) pane.replaceChildren(element);
  return Boolean(element);
}

/**
 * Why a text is no JSON; `undefined` if it is.
 * @param {string} text
 */
function json_error(text) {
  try {
    return void JSON.parse(text);
  } catch (error) {
    return /** @type {Error} */ (error).message;
  }
}

/**
 * The changed lines with their numbers and their context.
 * @param {string} before
 * @param {string} after
 * @returns {HTMLElement}
 */
function changes(before, after) {
  const [old, edited] = [lines_of(before), lines_of(after)];
  const steps = diff(old, edited);
  const tags = steps.map((step) => (step.old === undefined ? "ins" : step.edited === undefined ? "del" : "span"));
  const list = el("pre", { tabindex: 0 });
  let last = -1;
  for (const [at, step] of steps.entries()) {
    if (tags.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).every((tag) => tag === "span")) continue;
    if (at > last + 1) list.append(el("span.muted", {}, "…"));
    const line = step.edited ?? step.old ?? 0;
    list.append(el(tags[at], { "data-line": line + 1 }, (step.edited === undefined ? old : edited)[line]));
    last = at;
  }
  const [added, removed] = ["ins", "del"].map((wanted) => plural(tags.filter((tag) => tag === wanted).length, "line"));
  return el("div.diff", {}, el("p", {}, `${added} added, ${removed} removed`), list);
}

/**
 * @param {HTMLElement} pane
 * @param {Znode} znode
 * @param {string} stored Its text.
 * @param {string | undefined} indented The same on several lines, if it is JSON.
 */
export function open_editor(pane, { path, stat: { version, czxid } }, stored, indented) {
  const is_reformatted = indented !== undefined && lines_of(stored.trim()).length === 1;
  const field = el("textarea", { name: "data", "aria-label": "Data", spellcheck: "false" }, is_reformatted ? indented : stored);
  const original = field.value;
  const [review, buttons, problem] = [el("div.review"), el("div.buttons"), el("p.problem", { role: "alert" })];
  const hint = `Saving replaces version ${version}, and fails if another client has changed the data in the meantime.`;
  const element = el("div.editor", {}, el("h1.path", {}, `Edit ${path}`),
    el("p.muted", {}, hint, is_reformatted && " The JSON is stored on one line, like the current value."), field, review, problem, buttons);
  const is_changed = () => field.value !== original;

  function close() {
    editors.delete(path);
    element.dispatchEvent(new CustomEvent("editorclosed", { bubbles: true, detail: path }));
  }

  function cancel() {
    if (!is_changed()) return close();
    decide({ question: `Discard your changes to ${path}?`, button: "Discard them", danger: true, act: async () => close() });
  }

  /**
   * @param {MouseEvent} click
   * @param {string} data
   */
  async function save(click, data) {
    // The second half of a double click must not skip the review.
    if (click.detail > 1) return;
    buttons.inert = true;
    try {
      notice(`${path} has version ${(await order("set", { path, data, version, czxid })).version} now`);
      close();
    } catch (error) {
      problem.replaceChildren(...prose(/** @type {Error} */ (error).message));
    }
    buttons.inert = false;
  }

  function show_field() {
    [field.hidden, review.hidden, problem.textContent] = [false, true, ""];
    buttons.replaceChildren(el("button.primary", { onclick: show_review }, "Review the changes"), el("button", { onclick: cancel }, "Cancel"));
    field.focus();
  }

  function show_review() {
    const why = indented !== undefined && json_error(field.value);
    const data = is_reformatted && !why ? with_spacing(stored, field.value) : with_line_ends(stored, field.value);
    if (data === stored) return notice("Nothing has changed");
    review.replaceChildren(changes(is_reformatted && !why ? original : stored, field.value));
    [field.hidden, review.hidden, problem.textContent] = [true, false, why ? `The stored data is valid JSON, but the edited data is not: ${why}` : ""];
    const saves = el("button.primary", { onclick: (/** @type {MouseEvent} */ click) => save(click, data) }, why ? "Save it anyway" : "Replace the data");
    buttons.replaceChildren(el("button", { onclick: show_field }, "Back to the editor"), saves, el("button", { onclick: cancel }, "Cancel"));
    review.querySelector("pre").focus();
  }

  editors.set(path, { element, is_changed });
  shows_editor(pane, path);
  show_field();
}
