// The last hour as small lines. Each server keeps it, second by second, and the page asks only for what is new.

import { ask, duration, el, number } from "./parts.js";

const HOUR = 3600;
/// Points of a line.
const POINTS = 180;
/// Seconds that make a current number.
const NOW = 10;
const HEIGHT = 44;

const sum = (parts, of) => parts.reduce((all, part) => all + of(part), 0);

/// What is drawn: one number of what each server had in the same seconds.
export const CHARTS = {
  requests: (parts) => sum(parts, (part) => part.answered / part.seconds),
  latency: (parts) => sum(parts, (part) => part.waited) / (sum(parts, (part) => part.answered) || 1) / 1000,
  outstanding: (parts) => sum(parts, (part) => part.outstanding),
  clients: (parts) => sum(parts, (part) => part.clients),
};

/// The last hour of all servers.
export class Hour {
  /// For each server its seconds, oldest first: second, requests answered, mean latency in microseconds, clients, outstanding.
  servers = new Map();
  counters = new Map();

  /// Asks for what is new. A server that hangs holds up the lines, and nothing else.
  update(nodes) {
    this.updating ??= this.ask(nodes).catch(() => {}).finally(() => { this.updating = undefined; });
    return Promise.race([this.updating, new Promise((done) => { setTimeout(done, 1000); })]);
  }

  async ask(nodes) {
    // A server whose clock is ahead tells some seconds again.
    const lasts = [...this.servers.values()].filter((seconds) => seconds.length).map((seconds) => seconds.at(-1)[0]);
    const last = lasts.length ? Math.min(...lasts.filter((at) => at > Math.max(...lasts) - NOW)) : 0;
    const answer = await ask("history", { after: last });
    for (const node of nodes) {
      const told = answer[node.node] ?? (node.received === null ? [] : this.guess(node));
      const known = this.servers.get(node.node) ?? [];
      const newest = known.at(-1)?.[0] ?? 0;
      const all = [...known, ...told.filter(([at]) => at > newest)];
      this.servers.set(node.node, all.filter(([at]) => at > all.at(-1)[0] - HOUR));
    }
  }

  /// What can be said of a server that keeps no history, such as Apache's: how it is now, and how many packets have arrived since
  /// it was asked before. Its latency is the mean since its start.
  guess({ node, received, latency_ms, clients, outstanding }) {
    const now = Date.now() / 1000;
    const before = this.counters.get(node);
    this.counters.set(node, { received, at: now });
    if (!before || received < before.received) return [];
    const rate = (received - before.received) / (now - before.at);
    return [[Math.floor(now), rate, latency_ms[1] * 1000, clients, outstanding]];
  }

  /// The first and the last second of which all servers that run have told.
  span() {
    const known = [...this.servers.values()].filter((seconds) => seconds.length);
    if (!known.length) return [0, 0];
    const newest = Math.max(...known.map((seconds) => seconds.at(-1)[0]));
    const lasts = known.map((seconds) => seconds.at(-1)[0]).filter((at) => at > newest - NOW);
    return [Math.min(...known.map((seconds) => seconds[0][0])), Math.min(...lasts)];
  }

  /// Draws in `size` seconds each what all servers had together; `undefined` where none has told.
  lines(from, to, size) {
    const parts = Array.from({ length: Math.ceil((to - from + 1) / size) }, () => []);
    for (const seconds of this.servers.values()) {
      const own = [];
      for (const [at, answered, latency, clients, outstanding] of seconds) {
        if (at < from || at > to) continue;
        const part = own[Math.floor((at - from) / size)] ??= { seconds: 0, answered: 0, waited: 0, clients: Infinity, outstanding: 0 };
        part.seconds += 1;
        part.answered += answered;
        part.waited += answered * latency;
        // The page itself comes and goes.
        part.clients = Math.min(part.clients, clients);
        part.outstanding = Math.max(part.outstanding, outstanding);
      }
      own.forEach((part, at) => parts[at].push(part));
    }
    return Object.fromEntries(Object.entries(CHARTS).map(([name, of]) =>
      [name, parts.map((part) => (part.length ? of(part) : undefined))]));
  }

  /// For each chart its points, the seconds that they span, and its number now.
  draw() {
    const [first, last] = this.span();
    const length = Math.max(last - first, 60);
    const lines = this.lines(last - length, last, Math.ceil(length / POINTS));
    const now = this.lines(last - NOW + 1, last, NOW);
    return Object.fromEntries(Object.keys(CHARTS).map((name) => [name, { points: lines[name], length, now: now[name][0] }]));
  }
}

function svg(name, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

/// Draws a line above zero, and says what its greatest value is.
export function chart({ points, length }, unit) {
  const known = points.filter((point) => point !== undefined);
  const most = Math.max(0, ...known);
  const y = (value) => (HEIGHT - 1 - (value / (most || 1)) * (HEIGHT - 2)).toFixed(1);
  const width = points.length - 1;
  // Apache's servers are asked every two seconds. A longer silence is a gap in the line.
  const gap = Math.ceil(NOW * width / length);
  let [path, last] = ["", -Infinity];
  points.forEach((point, at) => {
    if (point === undefined) return;
    path += `${at - last > gap ? "M" : "L"}${at} ${y(point)}`;
    last = at;
  });
  const text = `${duration(length * 1000)}, at most ${number(Number(most.toPrecision(2)))}${unit && `\u00a0${unit}`}`;
  return el("figure.chart", {},
    svg("svg", { viewBox: `0 0 ${width} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": text },
      svg("path", { d: `M0 ${HEIGHT - 0.5}H${width}`, class: "base" }), svg("path", { d: path })),
    el("figcaption", {}, text));
}
