// The state of the shown data: loading, live, paused, partial or failed. The header shows it for the whole view.

import { prose } from "./parts.js";

/**
 * The state of the data in one place of a view.
 * @typedef {object} State
 * @property {number} [at] When the shown data were read; missing while there are none.
 * @property {string} [pause] Why they are not updated, as the end of the sentence "Paused at 12:00:00 …".
 * @property {boolean} [is_partial] Whether they are incomplete. The place itself says what is missing.
 * @property {string} [failure] Why the last read has failed.
 */

/// A view has the first of these that one of its places has.
const WORDS = /** @type {const} */ (["failed", "partial", "paused", "loading", "live"]);

/** @type {Map<HTMLElement, State>} */
const places = new Map();

/** @param {number} at */
const clock = (at) => new Date(at).toLocaleTimeString("en-GB");

/**
 * @param {State} state
 * @returns {typeof WORDS[number]}
 */
function word_of({ at, pause, is_partial, failure }) {
  if (failure !== undefined) return "failed";
  if (at === undefined) return "loading";
  if (is_partial) return "partial";
  return pause ? "paused" : "live";
}

/**
 * @param {typeof WORDS[number]} word
 * @param {State[]} states
 * @returns {string}
 */
function label(word, states) {
  if (word === "failed") {
    const at = states.find((state) => state.failure !== undefined)?.at;
    return at === undefined ? "Failed" : `Failed; last read at ${clock(at)}`;
  }
  const { at, pause } = states.find((state) => state.pause && state.at !== undefined) ?? {};
  if (at !== undefined) return `${word === "partial" ? "Partial; paused" : "Paused"} at ${clock(at)} ${pause}`;
  return word[0].toUpperCase() + word.slice(1);
}

function show() {
  const states = [...places.values()];
  const word = WORDS.find((word) => states.some((state) => word_of(state) === word)) ?? "loading";
  const sign = /** @type {HTMLElement} */ (document.getElementById("state"));
  sign.dataset.state = word;
  sign.textContent = label(word, states);

  const trouble = /** @type {HTMLElement} */ (document.getElementById("trouble"));
  const failure = states.find((state) => state.failure !== undefined)?.failure ?? "";
  trouble.hidden = !failure;
  // Writing the same again would end a selection of the message, and make screen readers repeat it.
  if (trouble.dataset.failure === failure) return;
  trouble.dataset.failure = failure;
  trouble.replaceChildren(...prose(failure));
}

/**
 * Sets the state of a place; `undefined` if it no longer shows data.
 * @param {HTMLElement} place
 * @param {State | undefined} state
 */
export function set_state(place, state) {
  if (state) places.set(place, state);
  else places.delete(place);
  place.classList.toggle("stale", Boolean(state?.pause || state?.failure));
  place.classList.toggle("failed", state?.failure !== undefined);
  place.classList.toggle("unread", state !== undefined && state.at === undefined);
  show();
}
