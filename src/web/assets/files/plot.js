// Draws a chart: a line for each server, axes with values and times, and a mark at each election.

import { el } from "./parts.js";

/** @typedef {(number | undefined)[]} Points Values at equal distances; `undefined` where a server has told none. */
/** @typedef {{ from: number, to: number, elections: number[] }} Span Seconds since 1970. */
/** @typedef {{ top: (most: number) => number, text: (value: number) => string }} Scale */

const [WIDTH, HEIGHT] = [1000, 100];
/// As many colours as the style sheet has for servers.
const COLOURS = 7;
/// Servers that keep no history are asked every few seconds. A longer silence is a gap in the line.
const GAP_SECONDS = 10;

/**
 * The least round number from `most` on.
 * @param {number} most
 */
function round_up(most) {
  const power = 10 ** Math.floor(Math.log10(most || 1));
  return ([1, 2, 4, 6, 8].find((step) => step * power >= most) ?? 10) * power;
}

const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
/** @param {number} count */
const unit_of = (count) => Math.min(4, Math.floor(Math.log2(Math.max(count, 1)) / 10));

/** @type {Record<"count" | "ms" | "bytes", Scale>} */
export const SCALES = {
  count: { top: (most) => round_up(Math.max(most, 2)), text: (value) => COMPACT.format(value) },
  ms: { top: round_up, text: (value) => `${COMPACT.format(value)}\u00a0ms` },
  bytes: {
    top: (most) => Math.min(1024, round_up(most / 1024 ** unit_of(most))) * 1024 ** unit_of(most),
    text: (value) => `${Number((value / 1024 ** unit_of(value)).toPrecision(3))}\u00a0${["B", "KB", "MB", "GB", "TB"][unit_of(value)]}`,
  },
};

/**
 * @param {string} name
 * @param {Record<string, string>} attributes
 * @param {Element[]} children
 */
function svg(name, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

/**
 * @param {number} second
 * @param {boolean} is_exact Whether seconds are shown.
 */
const clock = (second, is_exact) => new Date(second * 1000).toLocaleTimeString("en-GB", { timeStyle: is_exact ? "medium" : "short" });

/**
 * @param {Points} points
 * @param {number} top
 * @param {Span} span
 */
function path(points, top, { from, to }) {
  const gap = Math.ceil(GAP_SECONDS * points.length / (to - from));
  let [text, last] = ["", -Infinity];
  points.forEach((point, at) => {
    if (point === undefined) return;
    const place = `${(at * WIDTH / (points.length - 1)).toFixed(1)} ${(HEIGHT - point / top * HEIGHT).toFixed(1)}`;
    // A point alone is a line of no length, which its round ends make a dot.
    text += at - last > gap ? `M${place}h0` : `L${place}`;
    last = at;
  });
  return text;
}

/**
 * The time and each server's value at the point that is nearest to the pointer.
 * @param {number} share How far to the right the pointer is, from 0 to 1.
 * @param {Points[]} lines
 * @param {Scale} scale
 * @param {Span} span
 * @param {string[]} names
 * @returns {HTMLElement[]}
 */
function readings(share, lines, scale, { from, to }, names) {
  const last = (lines[0]?.length ?? 1) - 1;
  const [at, reach] = [Math.round(share * last), Math.floor(GAP_SECONDS / 2 * last / (to - from))];
  const offsets = Array.from({ length: reach + 1 }, (_, far) => [-far, far]).flat();
  const rows = lines.map((points, server) => {
    const value = offsets.map((offset) => points[at + offset]).find((point) => point !== undefined);
    return el(`li.s${server % COLOURS}`, {}, `${names[server]}: ${value === undefined ? "–" : scale.text(value)}`);
  });
  return [el("time", {}, clock(from + share * (to - from), true)), el("ul.legend", {}, rows)];
}

/**
 * @param {Points[]} lines One for each server, in the order of the legend.
 * @param {Scale} scale
 * @param {Span} span
 * @param {string[]} names Those of the servers.
 * @returns {HTMLElement}
 */
export function plot(lines, scale, span, names) {
  const { from, to, elections } = span;
  const most = Math.max(0, ...lines.flat().map((point) => point ?? 0));
  const top = scale.top(most);
  const marks = elections.filter((at) => at >= from).map((at) => Math.min(WIDTH, (at - from) * WIDTH / (to - from)));
  const label = `From ${clock(from, true)} to ${clock(to, true)}, at most ${scale.text(most)}`;
  const [cursor, tip] = [svg("path", { class: "cursor" }), el("div.tip", { role: "tooltip" })];
  const picture = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": label },
    svg("path", { d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${WIDTH}`).join(""), class: "grid" }),
    ...marks.map((x) => svg("path", { d: `M${x.toFixed(1)} 0V${HEIGHT}`, class: "election" })),
    ...lines.map((points, at) => svg("path", { d: path(points, top, span), class: `server s${at % COLOURS}` })),
    cursor);
  // A chart is drawn anew under a resting pointer, which then enters it without moving.
  picture.onpointermove = picture.onpointerenter = (event) => {
    const { left, width } = picture.getBoundingClientRect();
    const share = Math.min(1, Math.max(0, (event.clientX - left) / width));
    cursor.setAttribute("d", `M${share * WIDTH} 0V${HEIGHT}`);
    tip.replaceChildren(...readings(share, lines, scale, span, names));
  };
  return el("figure.chart", {},
    el("div.values", {}, [top, top / 2].map((value) => el("span", {}, scale.text(value))), el("span", {}, "0")),
    picture,
    tip,
    el("div.times", {}, [from, (from + to) / 2, to].map((at) => el("span", {}, clock(at, to - from < 600)))));
}

/**
 * @param {string[]} names
 * @param {Span} span
 * @returns {HTMLElement}
 */
export function legend(names, { from, elections }) {
  const times = elections.filter((at) => at >= from).map((at) => clock(at, true));
  return el("ul.legend", {},
    names.map((name, at) => el(`li.s${at % COLOURS}`, {}, name)),
    times.length > 0 && el("li.election", {}, `election at ${times.length > 3 ? "… " : ""}${times.slice(-3).join(", ")}`));
}
