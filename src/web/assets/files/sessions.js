// Sessions, what they watch and which ephemerals they have.

import { Feed } from "./feed.js";
import { ask, cell, duration, el, link, number, plural, prose } from "./parts.js";

const EVERY = 5000;
/// Rows that are shown at first, and added by each click.
const PAGE = 200;

function paths(title, list) {
  if (!list.count) return null;
  const more = list.count - list.first.length;
  return el("div", {}, el("h3", {}, title),
    el("ul.paths", {}, list.first.map((path) => el("li", {}, el("a", { href: link(path) }, path)))),
    more > 0 && el("p.muted", {}, `and ${number(more)} more`));
}

function details(connection) {
  const { watches, ephemerals } = connection;
  return el("tr.remark", {}, el("td", { colspan: 9 }, watches.count || ephemerals.count
    ? el("div.columns", {}, paths("Watches", watches), paths("Ephemeral znodes", ephemerals))
    : "This session has no watches and no ephemeral znodes."));
}

/// What the servers keep to themselves, and the setting that lets them tell it.
function hint(refused, about) {
  if (!refused.length) return null;
  const told = { cons: "sessions", wchc: "watches", dump: "ephemeral znodes" };
  return el("p.hint", {}, `The servers do not report their ${refused.map((word) => told[word]).join(", ")}. `,
    "To see them, add these words to ", el("code", {}, "4lw.commands.whitelist"), about.hosts ? " in the inventory, and deploy: " : " in their zoo.cfg: ",
    el("code", {}, refused.join(", ")));
}

export function sessions(view, about, signal) {
  let open = "";
  let limit = PAGE;
  const find = el("input", { type: "search", placeholder: "Session, client, server or path", "aria-label": "Find sessions", oninput: () => search() });
  const place = el("div", {}, el("p.muted", {}, "Asking the servers …"));
  view.append(el("div.bar", {}, find), place);

  /// `no_address` stands in the row of a session that owns ephemerals, and of which no server has listed a connection.
  function row(connection, no_address) {
    const { session, address } = connection;
    const is_open = open === (session ?? address);
    const toggle = () => { open = is_open ? "" : session ?? address; feed.update(); };
    const name = session ? el("button.link", { "aria-expanded": `${is_open}`, onclick: toggle }, session) : "–";
    return [el("tr", {},
      el("th", { scope: "row" }, name),
      cell("Client", address || no_address),
      cell("TLS", connection.tls === null ? "–" : connection.tls ? "yes" : "no"),
      cell("Server", connection.node || "–"),
      cell("Watches", session && address ? number(connection.watches.count) : "–"),
      cell("Ephemerals", session ? number(connection.ephemerals.count) : "–"),
      cell("Requests", address ? number(connection.received) : "–"),
      cell("Latency", connection.latency === null ? "–" : `${number(connection.latency)} ms`),
      cell("Connected", connection.since === null ? "–" : duration(Date.now() - connection.since))),
    is_open && details(connection)];
  }

  function show(all) {
    const heads = ["Session", "Client", "TLS", "Server", "Watches", "Ephemerals", "Requests", "Latency", "Connected"];
    const more = all.found - all.connections.length;
    const no_address = all.problems.length || all.refused.includes("cons") ? "unknown" : "not connected";
    const counted = plural(all.all - all.unconnected, "connection") + (all.unconnected ? ` and ${plural(all.unconnected, "other session")} with ephemeral znodes` : "");
    place.replaceChildren(...[
      ...all.problems.map((text) => el("p.near", {}, prose(text))),
      hint(all.refused, about),
      el("p.muted", {}, all.found === all.all ? counted : `${number(all.found)} found in ${counted}`),
      all.found > 0 && el("table.sessions", {},
        el("thead", {}, el("tr", {}, heads.map((head) => el("th", { scope: "col" }, head)))),
        el("tbody", {}, all.connections.flatMap((connection) => row(connection, no_address)).filter(Boolean))),
      more > 0 && el("button", { onclick: () => { limit += PAGE; feed.update(); } }, `Show more (${number(more)} remaining)`),
    ].filter(Boolean));
  }

  const feed = new Feed({
    place, signal, every: EVERY,
    read: () => ask("sessions", { find: find.value.trim(), count: limit, open }),
    draw: show,
    is_partial: (all) => all.problems.length > 0 || all.refused.length > 0,
  });

  function search() {
    limit = PAGE;
    clearTimeout(search.timer);
    search.timer = setTimeout(() => feed.update(), 100);
  }

  return (rest) => {
    open = rest.slice(1);
    if (find.value === open) return;
    find.value = open;
    feed.update();
  };
}
