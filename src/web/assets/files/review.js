// The review of an edit: the lines in which the text to be stored differs from the stored one, with their invisible characters.

import { diff } from "./edits.js";
import { el, plural } from "./parts.js";

/// Unchanged lines around each change.
const CONTEXT = 3;
/// The position after a line end.
const LINE_START = /(?<=\n|\r(?!\n))/;
/// Control and format characters, all whitespace but the plain space, and a space at the end of the text.
const INVISIBLE = /([\p{Cc}\p{Cf}]|[^\S ]| $)/u;
/** @type {Record<string, string>} */
const SIGNS = { "\n": "↵", "\r": "\\r", "\t": "→", " ": "·" };

/**
 * The text, in which the style sheet puts a sign before each invisible character.
 * @param {string} text
 * @returns {(string | HTMLElement)[]}
 */
function visible(text) {
  return text.split(INVISIBLE).map((part, at) => {
    if (at % 2 === 0) return part;
    const code = (part.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
    return el("span", { "data-sign": SIGNS[part] ?? `U+${code}` }, part);
  });
}

/**
 * A line in which the part between the first and the last difference from `other` is marked. JSON often has one long line.
 * @param {string} line
 * @param {string} other
 * @returns {(string | HTMLElement)[]}
 */
function marked(line, other) {
  const [own, others] = [[...line], [...other]];
  const shorter = Math.min(own.length, others.length);
  let [start, end] = [0, 0];
  while (start < shorter && own[start] === others[start]) start += 1;
  while (start + end < shorter && own.at(-1 - end) === others.at(-1 - end)) end += 1;
  /** @type {(from: number, to?: number) => (string | HTMLElement)[]} */
  const part = (from, to) => visible(own.slice(from, to).join(""));
  return [...part(0, start), el("mark", {}, part(start, own.length - end)), ...part(own.length - end)];
}

/**
 * The changed lines with their numbers and their context.
 * @param {string} stored
 * @param {string} data The text to be stored.
 * @returns {HTMLElement}
 */
export function review_of(stored, data) {
  const [old, edited] = [stored, data].map((text) => (text ? text.split(LINE_START) : []));
  const lines = diff(old, edited).map((step) => {
    if (step.edited === undefined) return { tag: "del", number: (step.old ?? 0) + 1, text: old[step.old ?? 0] };
    return { tag: step.old === undefined ? "ins" : "span", number: step.edited + 1, text: edited[step.edited] };
  });
  const [added, removed] = ["ins", "del"].map((tag) => lines.filter((line) => line.tag === tag));
  const is_one_line = added.length === 1 && removed.length === 1;
  const list = el("pre", { tabindex: 0 });
  let last = -1;
  for (const [at, { tag, number, text }] of lines.entries()) {
    if (lines.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).every((line) => line.tag === "span")) continue;
    if (at > last + 1) list.append(el("span.muted", {}, "…"));
    const content = is_one_line && tag !== "span" ? marked(text, (tag === "ins" ? removed : added)[0].text) : visible(text);
    list.append(el(tag, { "data-line": number }, content));
    last = at;
  }
  const size = plural(new TextEncoder().encode(data).length, "byte");
  const summary = `${plural(added.length, "line")} added, ${plural(removed.length, "line")} removed; the new value has ${size}`;
  return el("div.diff", {}, el("p", {}, summary), list);
}
