// Makes room for long names in the tree: they are cut in the middle, and the pane can be resized.

import { el } from "./parts.js";

/// The characters at the end of a name that are always shown: enough to tell sequential znodes apart.
const END = 5;
/// The least width of each pane, and the step of an arrow key, in pixels.
const [WIDTH_MIN, STEP] = [260, 32];

/**
 * @param {string} name
 * @returns {HTMLElement}
 */
export function name_label(name) {
  const letters = [...name];
  if (letters.length <= 2 * END) return el("span.name", { title: name }, name);
  return el("span.name.long", { title: name }, el("span", {}, letters.slice(0, -END).join("")), el("span", {}, letters.slice(-END).join("")));
}

/**
 * The handle at the right edge of the tree's pane.
 * @param {HTMLElement} view
 * @returns {HTMLElement}
 */
export function divider(view) {
  const handle = el("div.divider", { role: "separator", "aria-orientation": "vertical", "aria-label": "Width of the tree", tabindex: 0 });
  /** @param {number} width */
  const resize = (width) => view.style.setProperty("--tree-width", `clamp(${WIDTH_MIN}px, ${width}px, 100vw - ${WIDTH_MIN}px)`);
  handle.onpointerdown = (/** @type {PointerEvent} */ event) => {
    event.preventDefault();
    handle.setPointerCapture(event.pointerId);
  };
  handle.onpointermove = (/** @type {PointerEvent} */ event) => {
    if (handle.hasPointerCapture(event.pointerId)) resize(event.clientX);
  };
  handle.onkeydown = (/** @type {KeyboardEvent} */ event) => {
    const step = { ArrowLeft: -STEP, ArrowRight: STEP }[event.key];
    if (step) resize(handle.parentElement.offsetWidth + step);
  };
  return handle;
}
