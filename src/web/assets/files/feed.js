// Keeps one place of a view up to date, and tells `state.js` whenever it does not.

import { set_state } from "./state.js";

/// After so many milliseconds without an answer, the data no longer count as live.
const OVERDUE_MS = 5000;
/// The longest wait after a failed read.
const RETRY_MS = 2000;
/// How often a feed checks whether the mouse button is still down.
const PRESS_POLL_MS = 50;
const SELECTED = "while text is selected";

/**
 * @template Answer
 * @typedef {object} Source
 * @property {HTMLElement} place What `draw` fills.
 * @property {AbortSignal} signal Ends the feed.
 * @property {number} every Milliseconds from an answer to the next read.
 * @property {() => Promise<Answer>} read
 * @property {(answer: Answer) => void} draw
 * @property {(answer: Answer) => boolean} [is_partial]
 * @property {(shown: Answer, answer: Answer) => boolean} [is_urgent] Whether an answer is drawn even if that ends a selection.
 */

/** @param {HTMLElement} place */
function has_selection(place) {
  const selection = getSelection();
  return selection !== null && !selection.isCollapsed && selection.getRangeAt(0).intersectsNode(place);
}

/**
 * Equal for answers that are drawn alike.
 * @param {unknown} answer
 */
const fingerprint = (answer) => JSON.stringify(answer, (_, value) => (value instanceof Node ? value.textContent : value));

/**
 * The elements of a place that are like this one: links to the same address, buttons with the same text, or others of its tag.
 * @param {HTMLElement} place
 * @param {Element} element
 * @returns {HTMLElement[]}
 */
function alike(place, element) {
  /** @param {Element} of */
  const name = (of) => (of.matches("button") ? of.textContent : of.getAttribute("href"));
  const same_tag = /** @type {NodeListOf<HTMLElement>} */ (place.querySelectorAll(element.localName));
  return [...same_tag].filter((other) => name(other) === name(element));
}

/**
 * Reads at once, and then regularly while the page is visible.
 * @template Answer
 */
export class Feed {
  #source;
  /** @type {import("./state.js").State} */
  #state = {};
  /** @type {Answer | undefined} */
  #shown;
  /// Counts the reads. A later one makes the answers of earlier ones void.
  #turn = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #is_held = false;
  #is_reading = false;
  /// Whether the next read follows the current one at once.
  #is_due = false;

  /** @param {Source<Answer>} source */
  constructor(source) {
    this.#source = source;
    const { place, signal } = source;
    signal.addEventListener("abort", () => {
      this.#cancel();
      set_state(place, undefined);
    });
    document.addEventListener("visibilitychange", () => this.refresh(), { signal });
    document.addEventListener("selectionchange", () => {
      if (this.#state.pause === SELECTED && !has_selection(place)) this.refresh();
    }, { signal });
    this.#set_state({});
    this.refresh();
  }

  /** Reads as soon as possible, and draws the answer if it is new and no text is selected. */
  refresh() {
    if (this.#is_held) this.#pause("on request");
    else if (document.hidden && this.#shown !== undefined) this.#pause("in the background");
    else if (this.#is_reading) this.#is_due = true;
    else this.#read(false);
  }

  /** Reads now and draws the answer, because the user has asked for other data. */
  update() {
    this.#read(true);
  }

  /**
   * Stops or resumes reading.
   * @param {boolean} is_held
   */
  hold(is_held) {
    this.#is_held = is_held;
    this.refresh();
  }

  /** Draws the last answer again. The element that has the focus passes it on to its successor. */
  redraw() {
    if (this.#shown === undefined) return;
    const { place, draw } = this.#source;
    const focused = place.contains(document.activeElement) ? document.activeElement : null;
    const position = focused ? alike(place, focused).findIndex((other) => other === focused) : 0;
    draw(this.#shown);
    if (focused && !focused.isConnected) alike(place, focused)[position]?.focus({ preventScroll: true });
  }

  #cancel() {
    this.#turn += 1;
    this.#is_reading = false;
    this.#is_due = false;
    clearTimeout(this.#timer);
  }

  /** @param {string} pause */
  #pause(pause) {
    this.#cancel();
    this.#set_state({ ...this.#state, pause });
  }

  /** @param {import("./state.js").State} state */
  #set_state(state) {
    this.#state = state;
    if (!this.#source.signal.aborted) set_state(this.#source.place, state);
  }

  /** @param {boolean} is_asked */
  async #read(is_asked) {
    const { place, signal, every, read } = this.#source;
    if (signal.aborted) return;
    this.#cancel();
    this.#is_reading = true;
    const turn = this.#turn;
    this.#timer = setTimeout(() => this.#set_state({ ...this.#state, pause: "while an answer is overdue" }), OVERDUE_MS);
    try {
      const answer = await read();
      // A click is lost if its element is replaced while the button is down.
      while (place.matches(":active")) await new Promise((resolve) => setTimeout(resolve, PRESS_POLL_MS));
      if (turn !== this.#turn) return;
      this.#take(answer, is_asked);
    } catch (error) {
      if (turn !== this.#turn) return;
      this.#set_state({ at: this.#state.at, failure: /** @type {Error} */ (error).message });
    }
    const wait = this.#state.failure === undefined ? every : Math.min(every, RETRY_MS);
    const is_due = this.#is_due;
    this.#cancel();
    this.#timer = setTimeout(() => this.refresh(), is_due ? 0 : wait);
  }

  /**
   * @param {Answer} answer
   * @param {boolean} is_asked
   */
  #take(answer, is_asked) {
    const { place, is_partial, is_urgent } = this.#source;
    const shown = this.#shown;
    const must_draw = is_asked || shown === undefined || is_urgent?.(shown, answer);
    if (must_draw || fingerprint(answer) !== fingerprint(shown)) {
      if (!must_draw && has_selection(place)) return this.#set_state({ ...this.#state, failure: undefined, pause: SELECTED });
      this.#shown = answer;
      this.redraw();
    }
    this.#set_state({ at: Date.now(), is_partial: is_partial?.(answer) });
  }
}
