// The last hour of each server. zkctl's servers keep it, second by second, and the web UI asks only for what is new.

import { ask, el } from "./parts.js";
import { SCALES, legend, plot } from "./plot.js";

const HOUR = 3600;
/// Points of a line.
const POINTS = 180;
/// Seconds that make a current number.
const NOW = 10;
/// The columns of a server's history. Older servers tell only the first five.
const [AT, ANSWERED, LATENCY, CLIENTS, OUTSTANDING, ZNODES, DATA, SYNC, FREE, EPOCH, HIGHEST] = Array(11).keys();

const sum = (values) => values.reduce((all, value) => all + value, 0);
const most = (values) => Math.max(...values);
const least = (values) => Math.min(...values);
const mean = (values) => sum(values) / values.length;
const known = (values) => values.filter((value) => value !== undefined && value !== null);
/// Makes one number of some values, if any is known.
const joined = (values, join) => (known(values).length ? join(known(values)) : undefined);
const column = (at, join, divisor = 1) => (seconds) => joined(seconds.map((second) => second[at]), (values) => join(values) / divisor);

function latency(seconds) {
  const answered = sum(seconds.map((second) => second[ANSWERED]));
  return answered ? sum(seconds.map((second) => second[ANSWERED] * second[LATENCY])) / answered / 1000 : undefined;
}

/// Title, scale, the value of some seconds of one server, and how the servers' values make that of the ensemble. Without that, it is
/// the value of the seconds of all servers.
const CHARTS = [
  ["Requests per second", SCALES.count, column(ANSWERED, mean), sum],
  ["Latency, mean", SCALES.ms, latency],
  ["Latency, highest", SCALES.ms, column(HIGHEST, most, 1000), most],
  ["Outstanding requests, mean", SCALES.count, column(OUTSTANDING, mean), sum],
  ["Clients", SCALES.count, column(CLIENTS, (values) => values.at(-1)), sum],
  ["Znodes", SCALES.count, column(ZNODES, (values) => values.at(-1)), most],
  ["Data size", SCALES.bytes, column(DATA, (values) => values.at(-1)), most],
  ["fsync time, mean", SCALES.ms, column(SYNC, mean, 1000)],
  ["Free disk, lowest", SCALES.bytes, column(FREE, least), least],
];

/// The last hour of all servers.
export class Hour {
  /// For each server its seconds, oldest first.
  servers = new Map();
  counters = new Map();
  /// The servers that have told a history, and whether the others answer `mntr`.
  keepers = new Set();
  mntr = true;
  /// The leader's epoch, if that server has started within the hour.
  young_epoch = undefined;
  /// Why the last update has failed.
  failure = undefined;

  /// Asks for what is new. A server that hangs holds up the lines, and nothing else.
  update(nodes) {
    const leader = nodes.find((node) => node.mode === "leader" && node.zxid && (node.uptime_ms ?? Infinity) < HOUR * 1000);
    this.young_epoch = leader && this.keepers.has(leader.node) ? Number(BigInt(leader.zxid) >> 32n) : undefined;
    this.updating ??= this.ask(nodes).then(() => undefined, (error) => error.message).then((failure) => {
      this.failure = failure;
      this.updating = undefined;
    });
    return Promise.race([this.updating, new Promise((done) => { setTimeout(done, 1000); })]);
  }

  async ask(nodes) {
    // A server whose clock is ahead tells some seconds again.
    const lasts = [...this.servers.values()].filter((seconds) => seconds.length).map((seconds) => seconds.at(-1)[AT]);
    const last = lasts.length ? Math.min(...lasts.filter((at) => at > Math.max(...lasts) - NOW)) : 0;
    const answer = await ask("history", { after: last });
    Object.keys(answer).forEach((name) => { this.keepers.add(name); this.counters.delete(name); });
    const others = nodes.filter((node) => !this.keepers.has(node.node) && node.received !== null);
    // An admin port does not ask the other servers for these.
    const gauges = others.length ? await ask("gauges", { nodes: others.map((node) => node.node), mntr: this.mntr }).catch(() => ({})) : {};
    const told = Object.values(gauges);
    if (told.length && told.length === others.length) this.mntr = told.some((of) => "data" in of);
    this.servers = new Map(nodes.map((node) => {
      const told = answer[node.node] ?? (others.includes(node) ? this.guess(node, gauges[node.node] ?? {}) : []);
      const before = this.servers.get(node.node) ?? [];
      const newest = before.at(-1)?.[AT] ?? 0;
      const all = [...before, ...told.filter(([at]) => at > newest)];
      return [node.node, all.filter(([at]) => at > all.at(-1)[AT] - HOUR)];
    }));
  }

  /// What can be said of a server that keeps no history, such as Apache's: how it is now, and how many packets have arrived since
  /// it was asked before. Its latencies are those since its start.
  guess({ node, received, latency_ms, clients, outstanding, zxid }, { znodes, data, free, syncs, sync_ms }) {
    const now = Date.now() / 1000;
    const before = this.counters.get(node);
    this.counters.set(node, { received, syncs, sync_ms, at: now });
    if (!before || received < before.received) return [];
    const rate = (received - before.received) / (now - before.at);
    const sync = syncs > (before.syncs ?? Infinity) ? (sync_ms - before.sync_ms) * 1000 / (syncs - before.syncs) : null;
    return [[Math.floor(now), rate, latency_ms[1] * 1000, clients, outstanding, znodes, data, sync, free, Number(BigInt(zxid) >> 32n), latency_ms[2] * 1000]];
  }

  /// The seconds that are shown, up to the last of which all servers that run have told, and those of elections.
  span() {
    const all = [...this.servers.values()].filter((seconds) => seconds.length);
    const newest = Math.max(...all.map((seconds) => seconds.at(-1)[AT]));
    const to = all.length ? Math.min(...all.map((seconds) => seconds.at(-1)[AT]).filter((at) => at > newest - NOW)) : Math.floor(Date.now() / 1000);
    // An election is when the first server has a new epoch.
    const begins = new Map();
    for (const second of all.flat().filter((second) => second[EPOCH])) {
      begins.set(second[EPOCH], Math.min(second[AT], begins.get(second[EPOCH]) ?? Infinity));
    }
    const first = Math.min(...begins.values());
    // After a restart of all servers no history has the epoch before. But a leader is elected after its start, and its history begins
    // there. The first election founds the ensemble.
    const is_seen = ([epoch, at]) => at > first || (epoch === this.young_epoch && epoch > 1);
    const elections = [...begins].filter(is_seen).map(([, at]) => at).sort((a, b) => a - b);
    return { from: Math.min(to - 60, ...all.map((seconds) => seconds[0][AT])), to, elections };
  }

  /// The legend and the charts. One for which no server has told anything is named below them.
  draw() {
    const span = this.span();
    const size = Math.ceil((span.to - span.from) / POINTS);
    const parts = [...this.servers.values()].map((seconds) => {
      const own = Array.from({ length: Math.floor((span.to - span.from) / size) + 1 }, () => []);
      for (const second of seconds) own[Math.floor((second[AT] - span.from) / size)]?.push(second);
      return own;
    });
    const recent = [...this.servers.values()].map((seconds) => seconds.filter(([at]) => at > span.to - NOW));
    const [figures, untold] = [[], []];
    for (const [title, scale, value, join] of CHARTS) {
      const lines = parts.map((own) => own.map(value));
      const parts_of_now = /, (highest|lowest)$/.test(title) ? [...this.servers.values()] : recent;
      const now = join ? joined(parts_of_now.map(value), join) : value(recent.flat());
      if (!known(lines.flat()).length && figures.length >= 4) untold.push(title.split(",")[0]);
      else figures.push(el("div", {}, el("dt", {}, title), el("dd", {}, now === undefined ? "–" : scale.text(now)), el("dd", {}, plot(lines, scale, span, [...this.servers.keys()]))));
    }
    return el("section.hour", {}, legend([...this.servers.keys()], span), el("dl.figures", {}, figures),
      this.counters.size > 0 && el("p.muted", {}, `The latencies of ${[...this.counters.keys()].join(", ")} cover the whole time since each server started.`),
      untold.length > 0 && el("p.muted", {}, `No values from the servers so far: ${untold.join(", ")}.`));
  }
}
