// The search field of the Tree view: finds names anywhere, children of one znode, or values.

import { ask, el, link, number, plural, prose, refusal } from "./parts.js";
import { join, normalized, parent_of } from "./paths.js";
import { set_state } from "./state.js";
import { name_label } from "./tree_layout.js";

/** @typedef {{ title: unknown[], paths: string[], is_partial: boolean }} Found */

/// As many names as one search finds.
const FOUND_MAX = 200;
/// How long a search waits for the next key.
const TYPING_MS = 150;

/**
 * Finds children of the path before the last slash.
 * @param {string} text
 * @returns {Promise<Found>}
 */
async function find_children(text) {
  const path = text.startsWith("/") ? text : `/${text}`;
  const above = normalized(parent_of(path));
  const answer = await ask("children", { path: above, find: path.slice(path.lastIndexOf("/") + 1) }).catch(refusal);
  if (answer.refused) return { title: prose(answer.refused), paths: [], is_partial: answer.status === 403 };
  const { found, all, listed = all } = answer;
  const paths = answer.children.map((/** @type {{ name: string }} */ child) => join(above, child.name));
  if (listed >= all) return { title: [`${number(found)} of ${number(all)} below ${above}`], paths, is_partial: false };
  const title = `${number(found)} found in ${number(listed)} of the ${number(all)} children of ${above}. `
    + "The others are found by their full names, or with `zkctl ui`.";
  return { title: prose(title), paths, is_partial: true };
}

/**
 * Finds names or values in the whole tree, for a moment or, if `long`, for some seconds.
 * @param {string} text
 * @param {boolean} in_values
 * @param {boolean} long
 * @param {HTMLElement} goes_on The button that starts the long search.
 * @returns {Promise<Found>}
 */
async function find_anywhere(text, in_values, long, goes_on) {
  const { found, seen, is_whole, unreadable } = await ask(in_values ? "find-values" : "find", { find: text, long });
  if (found.length >= FOUND_MAX) return { title: [`The first ${number(found.length)} that were found`], paths: found, is_partial: true };
  const without = unreadable ? `, excluding ${plural(unreadable, "unreadable subtree")}` : "";
  if (is_whole) return { title: [`${number(found.length)} found in ${number(seen)} znodes${without}`], paths: found, is_partial: unreadable > 0 };
  const further = in_values
    ? "to search all znodes, use zkctl data find --contains"
    : "to search the children of one znode, enter a path such as /app/name";
  const title = [`${number(found.length)} found in the first ${number(seen)} znodes${without}. `, long ? `There are more znodes; ${further}` : goes_on];
  return { title, paths: found, is_partial: true };
}

/**
 * The znode that Enter opens. A path is opened even if it was not found: its page says why.
 * @param {string} text
 * @param {boolean} in_values
 * @param {string[]} paths
 * @returns {string | undefined}
 */
function best_match(text, in_values, paths) {
  if (in_values) return paths[0];
  if (!text.includes("/")) return paths.find((path) => path.endsWith(`/${text}`)) ?? paths[0];
  return (text.endsWith("/") ? undefined : paths[0]) ?? normalized(text);
}

/**
 * `results` takes the place of `tree` while the field has a text.
 * @param {{ subtrees?: boolean }} about
 * @param {AbortSignal} signal
 * @param {HTMLElement} tree
 * @returns {{ bar: HTMLElement, results: HTMLElement, clear: () => void }}
 */
export function tree_search(about, signal, tree) {
  const field = el("input", {
    type: "search", placeholder: "Find a name or a path", "aria-label": "Find a path",
    autocapitalize: "off", autocomplete: "off", spellcheck: "false", oninput: typed, onkeydown: pressed,
  });
  const in_values = el("input", { type: "checkbox", name: "values", onchange: typed });
  const results = el("div.list.results", { hidden: true });
  const goes_on = el("button.link", { onclick: () => search(true) }, "Continue searching");
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  /** The search for what the field holds now, once it has begun. @type {Promise<Found | undefined> | undefined} */
  let current;

  /** @param {unknown[]} children */
  function show(...children) {
    results.replaceChildren(...children);
    results.hidden = children.length === 0;
    tree.hidden = !results.hidden;
  }

  function cancel() {
    clearTimeout(timer);
    current = undefined;
  }

  function clear() {
    cancel();
    field.value = "";
    show();
    set_state(results, undefined);
  }

  function typed() {
    cancel();
    if (field.value.trim()) {
      timer = setTimeout(search, TYPING_MS);
    } else {
      show();
      set_state(results, undefined);
    }
  }

  /**
   * Searches, and shows the result. There is none if the search fails, or if the field has changed meanwhile.
   * @param {boolean} long
   * @returns {Promise<Found | undefined>}
   */
  function search(long = false) {
    cancel();
    const text = field.value.trim();
    const finding = in_values.checked || !text.includes("/") ? find_anywhere(text, in_values.checked, long, goes_on) : find_children(text);
    if (long || results.hidden) show(el("p.muted", {}, "Searching …"));
    set_state(results, {});
    /** @type {Promise<Found | undefined>} */
    const own = finding.then((found) => {
      if (current !== own) return undefined;
      const rows = found.paths.map((path) => el("a.row", { href: link(path), "data-path": path }, name_label(path)));
      show(el("p.muted", {}, found.title), ...rows);
      set_state(results, { at: Date.now(), pause: "for the search", is_partial: found.is_partial });
      return found;
    }, (error) => {
      if (current !== own) return undefined;
      current = undefined;
      set_state(results, { failure: `The search has failed. ${error.message}` });
      return undefined;
    });
    current = own;
    return own;
  }

  /** @param {KeyboardEvent} event */
  async function pressed(event) {
    const text = field.value.trim();
    if (event.key === "Escape") {
      clear();
    } else if (event.key === "Enter" && text) {
      const found = await (current ?? search());
      const path = found && best_match(text, in_values.checked, found.paths);
      if (!path) return;
      clear();
      location.hash = link(path);
    } else if (event.key === "ArrowDown") {
      event.preventDefault();
      if (text && !await (current ?? search())) return;
      /** @type {HTMLElement | null} */
      const row = text ? results.querySelector(".row") : tree.querySelector(".row[tabindex='0']");
      row?.focus();
    }
  }

  signal.addEventListener("abort", clear);
  return { bar: el("div.bar", {}, field, about.subtrees && el("label.check", {}, in_values, "in values")), results, clear };
}
