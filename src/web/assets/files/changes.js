// What was changed last, by which session.

import { Feed } from "./feed.js";
import { ask, cell, el, link, number, plural } from "./parts.js";
import { parent_of } from "./paths.js";
import { recover_command, recover_commands } from "./recover.js";

const EVERY = 3000;
const PAGE = 100;
/// If a session has deleted more children of one znode than this, they are one row, as in the list of `zkctl recover`.
const SIBLINGS = 5;
const WORDS = { created: "created", changed: "changed", deleted: "deleted", acl: "ACL changed", ended: "deleted with its session" };

const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");
const day = (ms) => new Date(ms).toLocaleDateString("en-GB", { weekday: "long", day: "numeric", month: "long" });

/// Whether `zkctl recover` may undo it. The servers themselves, as session 0, delete empty containers and expired TTL znodes.
const is_recoverable = (change) => change.what === "deleted" && !change.was_ephemeral && change.session !== "0x0";
/// Whether the log leaves open that the deleted znode was ephemeral.
const may_be_ephemeral = (change) => change.was_ephemeral === undefined;
const UNKNOWN_KIND = "The last changes do not show whether it was ephemeral. If it was not, this brings it back:";

function row(change, command) {
  const what = change.what === "children" ? `${number(change.times)} children deleted`
    : `${WORDS[change.what] ?? change.what}${change.times > 1 ? `, ${number(change.times)} times` : ""}`;
  return el("tr", {},
    el("th", { scope: "row" }, change.what === "deleted" || change.what === "ended" ? change.path : el("a", { href: link(change.path) }, change.path), command),
    cell("What", what),
    cell("When", el("time", { datetime: new Date(change.time).toISOString(), title: day(change.time) }, clock(change.time))),
    cell("Session", change.session === "0x0" ? "–" : el("a", { href: `#/sessions/${change.session}` }, change.session)),
    cell("Zxid", change.zxid));
}

/// Makes the deletions of many children changes of their parent.
function by_parent(changes) {
  const key = (change) => JSON.stringify([parent_of(change.path), change.session]);
  const siblings = new Map();
  for (const change of changes.filter(is_recoverable)) siblings.set(key(change), (siblings.get(key(change)) ?? new Set()).add(change.path));
  const is_one_of_many = (change) => is_recoverable(change) && siblings.get(key(change)).size > SIBLINGS;
  return changes.map((change) => (is_one_of_many(change) ? { ...change, path: parent_of(change.path), what: "children" } : change));
}

/// The same change again and again is one row, with the time of the last.
function joined(changes) {
  const rows = new Map();
  for (const change of changes) {
    const key = JSON.stringify([change.path, change.what, change.session]);
    const row = rows.get(key);
    if (row) row.times += 1;
    else rows.set(key, { ...change, times: 1 });
  }
  return [...rows.values()];
}

export function changes(view, about, signal) {
  let limit = PAGE;
  const command_for = recover_commands(about);
  const find = el("input", { type: "search", placeholder: "Path or session", "aria-label": "Find changes", oninput: () => feed.redraw() });
  const place = el("div", {}, el("p.muted", {}, "Reading the log …"));
  view.append(el("div.bar", {}, find), place);

  function show({ changes, hidden }) {
    const all = [...changes].reverse();
    const text = find.value.trim();
    const found = all.filter((change) => change.path.includes(text) || change.session.includes(text));
    const rows = joined(by_parent(found));
    // The command finds the last deletion of a path. `all` begins with the newest change.
    const command = (change) => {
      if (change.what === "children") {
        return [el("small.note", {}, "This prints the command that brings back those that were not ephemeral:"), recover_command(about)];
      }
      if (!is_recoverable(change)) return false;
      const own = all.filter(({ path }) => path === change.path);
      const at = own.findIndex(({ what }) => what === "deleted" || what === "ended");
      if (own[at].zxid !== change.zxid) return false;
      return [may_be_ephemeral(change) && el("small.note", {}, UNKNOWN_KIND), command_for(change.path, at > 0)];
    };
    const more = rows.length - limit;
    const heads = ["Path", "What", "When", "Session", "Zxid"];
    place.replaceChildren(...[
      el("p.muted", {}, `The last ${number(all.length)} changes of znodes${text ? `, ${number(found.length)} of them with “${text}”` : ""}`),
      el("p.muted", {}, "For older deletions, this lists the largest of the last day, each with the command that undoes it:", recover_command(about)),
      hidden > 0 && el("p.hint", {}, `Not shown: ${plural(hidden, "change")} below znodes that are deleted, or that you may not read.`),
      rows.length > 0 && el("table.changes", {},
        el("thead", {}, el("tr", {}, heads.map((head) => el("th", { scope: "col" }, head)))),
        el("tbody", {}, rows.slice(0, limit).map((change) => row(change, command(change))))),
      more > 0 && el("button", { onclick: () => { limit += PAGE; feed.redraw(); } }, `Show more (${number(more)} remaining)`),
    ].filter(Boolean));
  }

  const feed = new Feed({ place, signal, every: EVERY, read: () => ask("changes"), draw: show, is_partial: ({ hidden }) => hidden > 0 });
}
