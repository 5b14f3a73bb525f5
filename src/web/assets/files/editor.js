// Edits a znode's text in the whole pane, and shows the changes before it saves them.

import { with_line_ends } from "./edits.js";
import { decide, el, notice, order, prose } from "./parts.js";
import { review_of } from "./review.js";

/** @typedef {{ path: string, stat: { version: number, czxid: string } }} Znode */

/**
 * The open editors by path. One stays open while other znodes or views are shown.
 * @type {Map<string, { element: HTMLElement, is_changed: () => boolean }>}
 */
const editors = new Map();

/** The paths of the znodes whose editors have changes that are not saved. */
export const unsaved_paths = () => [...editors].filter(([, editor]) => editor.is_changed()).map(([path]) => path);

export const discard_editors = () => editors.clear();

addEventListener("beforeunload", (event) => {
  if (unsaved_paths().length) event.preventDefault();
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
 * @param {HTMLElement} pane
 * @param {Znode} znode
 * @param {string} stored Its text.
 * @param {boolean} is_json Whether that is JSON.
 */
export function open_editor(pane, { path, stat: { version, czxid } }, stored, is_json) {
  const field = el("textarea", { name: "data", "aria-label": "Data", spellcheck: "false" }, stored);
  const original = field.value;
  const [review, buttons, problem] = [el("div.review"), el("div.buttons"), el("p.problem", { role: "alert" })];
  const hint = `Saving replaces version ${version}, and fails if another client has changed the data in the meantime.`;
  const element = el("div.editor", {}, el("h1.path", {}, `Edit ${path}`),
    el("p.muted", {}, hint), field, review, problem, buttons);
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
    // The review shows `data`, and nothing changes it from there to the server.
    const data = with_line_ends(stored, field.value);
    if (data === stored) return notice("Nothing has changed");
    const why = is_json && json_error(data);
    review.replaceChildren(review_of(stored, data));
    [field.hidden, review.hidden, problem.textContent] = [true, false, why ? `The stored data is valid JSON, but the edited data is not: ${why}` : ""];
    const saves = el("button.primary", { onclick: (/** @type {MouseEvent} */ click) => save(click, data) }, why ? "Save it anyway" : "Replace the data");
    buttons.replaceChildren(el("button", { onclick: show_field }, "Back to the editor"), saves, el("button", { onclick: cancel }, "Cancel"));
    review.querySelector("pre").focus();
    review.querySelector("ins mark")?.scrollIntoView({ block: "nearest" });
  }

  editors.set(path, { element, is_changed });
  shows_editor(pane, path);
  show_field();
}
