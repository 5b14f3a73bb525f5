// One znode: its data as what they are, its ACL, and its history in numbers. Changes are made here.

import { ask, bytes, decide, el, field, link, notice, number, order, plural, prose, refusal, time } from "./parts.js";
import { open_editor, shows_editor } from "./editor.js";
import { Feed } from "./feed.js";
import { limits } from "./limits.js";
import { parent_of } from "./paths.js";
import { recover_advice } from "./recover.js";
import { delete_all, download } from "./subtree.js";

const EVERY = 3000;
/// Bytes that are shown in hexadecimal digits.
const HEX_MAX = 16 << 10;
/// Levels of JSON that are indented.
const DEPTH_MAX = 100;
const PERMISSIONS = [[4, "create"], [8, "delete"], [1, "read"], [2, "write"], [16, "admin"]];
/// A znode's quota and limits are read again so often.
const LIMITS_EVERY = 30000;

/// Puts JSON on lines of its own. The text of each value stays as it is: numbers may have more digits than JavaScript keeps.
function indent(json) {
  const tokens = json.match(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g);
  let [out, depth] = ["", 0];
  const line = () => `\n${"  ".repeat(depth)}`;
  tokens.forEach((token, at) => {
    const is_empty = "]}".includes(tokens[at + 1]);
    if ("[{".includes(token)) {
      depth += 1;
      if (depth > DEPTH_MAX) throw new Error("nobody could read that");
      out += token + (is_empty ? "" : line());
    } else if ("]}".includes(token)) {
      depth -= 1;
      out += ("[{".includes(tokens[at - 1]) ? "" : line()) + token;
    } else {
      out += token === "," ? token + line() : token === ":" ? ": " : token;
    }
  });
  return out;
}

function hex(data) {
  const width = innerWidth < 600 ? 8 : 16;
  const lines = [];
  for (let at = 0; at < Math.min(data.length, HEX_MAX); at += width) {
    const part = [...data.subarray(at, at + width)];
    const digits = part.map((byte) => byte.toString(16).padStart(2, "0")).join(" ").padEnd(width * 3 - 1);
    const letters = part.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "·")).join("");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${digits}  ${letters}`);
  }
  const left = data.length - HEX_MAX;
  return lines.join("\n") + (left > 0 ? `\n… and ${bytes(left)} more` : "");
}

/// The text that bytes are, if they are any.
function text_of(data) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data);
    return /[\0-\x08\x0b\x0c\x0e-\x1f\x7f]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/// Ways to show data, the best one first.
function forms(data) {
  const out = [];
  const text = text_of(data);
  if (text !== undefined && /^\s*[[{]/.test(text)) {
    try {
      JSON.parse(text);
      out.push(["JSON", indent(text)]);
    } catch { /* only looks like it */ }
  }
  if (text !== undefined) out.push(["Text", text]);
  const read = { 1: "getInt8", 2: "getInt16", 4: "getInt32", 8: "getBigInt64" }[data.length];
  if (read && text === undefined) {
    const value = new DataView(data.buffer)[read](0);
    out.push(["Number", `${value}`]);
  }
  out.push(["Hex", hex(data)]);
  return out;
}

const permitted = (bits) => PERMISSIONS.filter(([bit]) => bits & bit).map(([, word]) => word);
const letters = (bits) => permitted(bits).map((word) => word[0]).join("");

/// Whether not everybody may do everything.
const is_closed = (entries) => !entries?.some((entry) => entry.scheme === "world" && entry.permissions === 31);

function acl(entries) {
  if (!entries) return el("p.muted", {}, "You do not have permission to read this znode's ACL.");
  return el("dl.facts.acl", {}, entries.flatMap(({ scheme, id, permissions }) => [
    el("dt", { title: `${scheme}:${id}` }, `${scheme}:${scheme === "digest" ? id.split(":")[0] : id}`),
    el("dd", {}, el("code", {}, letters(permissions)), " ", el("small", {}, permitted(permissions).join(", ") || "no permission")),
  ]));
}

function facts(stat, more) {
  const pairs = [
    ...more,
    ["Created", stat.ctime ? time(stat.ctime) : "with the ensemble"],
    ["Changed", stat.version ? `${time(stat.mtime)}, ${plural(stat.version, "time")} in all` : "never"],
    ["Children", number(stat.children)],
    stat.owner && ["Ephemeral of", el("a", { href: `#/sessions/${stat.owner}` }, `session ${stat.owner}`)],
  ].filter(Boolean);
  const numbers = ["version", "cversion", "aversion", "czxid", "mzxid", "pzxid"].map((key) => [key, `${stat[key]}`]);
  const list = (pairs) => el("dl.facts", {}, pairs.flatMap(([name, value]) => [el("dt", {}, name), el("dd", {}, value)]));
  return [list(pairs), el("details", {}, el("summary", {}, "Versions and zxids"), list(numbers))];
}

function crumbs(path) {
  const names = path.split("/").filter(Boolean);
  const links = names.map((name, at) => {
    const here = `/${names.slice(0, at + 1).join("/")}`;
    return ["/", at === names.length - 1 ? el("span", {}, name) : el("a", { href: link(here) }, name)];
  });
  return el("h1.path", {}, names.length ? links.flat() : "/");
}

/// Shows znodes in `pane`. `changed` is told the path whose children are others now.
export function znode(pane, about, signal, changed) {
  let shown = new AbortController();
  let form;
  let feed;

  const edit = (found, text) => open_editor(pane, found, text, new Map(forms(new TextEncoder().encode(text))).has("JSON"));
  pane.addEventListener("editorclosed", (event) => go(event.detail));

  function edit_acl({ path, acl, stat }) {
    const lines = acl.map(({ scheme, id, permissions }) => `${scheme}:${id}:${letters(permissions)}`);
    decide({
      question: `Edit the ACL of ${path}`,
      text: "One scheme:id:perms on each line; auth::cdrwa stands for the authenticated user. The znodes below it keep their own ACLs.",
      fields: [field("ACL", el("textarea", { name: "acl", rows: 6, spellcheck: "false" }, lines.join("\n")))],
      button: "Replace the ACL",
      act: async ({ acl }, force) => {
        const { warning } = await order("acl", { path, acl, aversion: stat.aversion, czxid: stat.czxid, force });
        if (warning) return warning;
        notice(`The ACL of ${path} is replaced`);
        go(path);
        changed(parent_of(path));
      },
    });
  }

  function create(found) {
    decide({
      question: "New znode",
      text: `The new znode is created below ${found.path}.`,
      fields: [
        field("Name", el("input", { name: "name", required: true, autocapitalize: "off", autocomplete: "off", spellcheck: "false" })),
        field("Data", el("textarea", { name: "data", rows: 6, spellcheck: "false" })),
        el("label.check", {}, el("input", { name: "sequential", type: "checkbox" }), "Append a number to the name"),
        about.user
          ? el("label.check", {}, el("input", { name: "own", type: "checkbox", checked: is_closed(found.acl) }), `Only ${about.user} may read and change it`)
          : el("p.muted", {}, "Anyone may read and change the new znode. To restrict it to one user, authenticate first."),
      ],
      button: "Create it",
      act: async ({ name, data, sequential, own }, force) => {
        const path = `${found.path === "/" ? "" : found.path}/${name}`;
        const made = await order("create", { path, data: data.replaceAll("\r\n", "\n"), sequential: sequential === "on", own: own === "on", force });
        if (made.warning) return made.warning;
        notice(`${made.path} is created`);
        changed(found.path);
        location.hash = link(made.path);
      },
    });
  }

  function remove({ path, stat }) {
    const deleted = async () => {
      notice(`${path} is deleted`);
      changed(parent_of(path));
      location.hash = link(parent_of(path));
    };
    if (stat.children) return delete_all(path, deleted).catch((error) => notice(error.message));
    decide({
      question: `Delete ${path}?`,
      text: `Its ${bytes(stat.bytes)} of data are deleted permanently. Nothing is deleted if the znode has changed since version ${stat.version}.`,
      button: "Delete it",
      danger: true,
      act: async () => {
        await order("delete", { path, version: stat.version, czxid: stat.czxid });
        await deleted();
      },
    });
  }

  function buttons(found, text) {
    const save = () => download(found.path).catch((error) => error.message).then(notice);
    const saves = about.subtrees && el("button", { disabled: !!(found.hidden || found.stat.owner), onclick: save }, "Download");
    if (!about.changes) return saves && el("div.buttons", {}, saves);
    const can_edit = text !== undefined && !found.hidden;
    return el("div.buttons", {},
      el("button", { disabled: !can_edit, title: can_edit ? undefined : "Only text can be edited here", onclick: () => edit(found, text) }, "Edit"),
      el("button", { disabled: !!found.stat.owner, onclick: () => create(found) }, "New child"),
      el("button", { disabled: !found.acl, onclick: () => edit_acl(found) }, "Edit ACL"),
      saves,
      el("button.danger", { disabled: found.path === "/", onclick: () => remove(found) }, "Delete"));
  }

  function data_of(found, data) {
    const title = (more) => el("div.title", {}, el("h2", {}, "Data"), el("span.muted", {}, bytes(found.stat.bytes)), more);
    if (found.hidden) return [title(), el("p.problem", {}, prose(found.hidden))];
    if (!data.length) return [title(), el("p.muted", {}, found.data === null ? "None (null)" : "Empty")];
    const all = forms(data);
    const [current, text] = all.find(([name]) => name === form) ?? all[0];
    const choose = (name) => { form = name; feed.redraw(); };
    const choice = all.map(([name]) => el("button", { "aria-pressed": `${name === current}`, onclick: () => choose(name) }, name));
    return [title(el("div.choice", { role: "group", "aria-label": "Shown as" }, choice)), el("pre", { tabindex: 0 }, text)];
  }

  function draw(found, extra) {
    const data = Uint8Array.from(atob(found.data ?? ""), (letter) => letter.charCodeAt(0));
    pane.replaceChildren(...[
      el("a.back", { href: "#/tree" }, "‹ Tree"),
      crumbs(found.path),
      buttons(found, text_of(data)),
      ...(extra?.warnings ?? []).map((text) => el("p.near", {}, text)),
      ...data_of(found, data),
      el("h2", {}, "ACL"),
      acl(found.acl),
      el("h2", {}, "Details"),
      ...facts(found.stat, extra?.facts ?? []),
    ].filter(Boolean));
  }

  function draw_refusal(path, { refused, status }, was_ephemeral) {
    const is_gone = status === 404;
    pane.replaceChildren(el("a.back", { href: "#/tree" }, "‹ Tree"), crumbs(path), el("p.problem", {}, is_gone ? refused : prose(refused)));
    if (is_gone && !was_ephemeral) pane.append(recover_advice(about, path));
  }

  function go(path) {
    shown.abort();
    shown = new AbortController();
    form = undefined;
    /// The znode's last stat, and what `limits` has told of it.
    let stat, extra;
    let limits_due = 0;

    async function read_limits(found) {
      limits_due = Date.now() + LIMITS_EVERY;
      try {
        extra = await limits(found);
      } catch (error) {
        extra = { warnings: [`Its mode, quota and limits are unknown. ${error.message}`], is_partial: true };
        limits_due = Date.now() + EVERY;
      }
      own_feed.refresh();
    }

    async function read() {
      const found = await ask("znode", { path }).catch(refusal);
      if (found.refused) return { found };
      if (stat && stat.cversion !== found.stat.cversion) changed(path);
      stat = found.stat;
      // This may wait for a server that hangs, and must not hold up the data.
      if (Date.now() >= limits_due) read_limits(found);
      return { found, extra };
    }

    if (!shows_editor(pane, path) && !pane.hasChildNodes()) pane.append(el("p.muted", {}, "Reading …"));
    const own_feed = new Feed({
      place: pane, signal: shown.signal, every: EVERY, read,
      draw: ({ found, extra }) => {
        if (shows_editor(pane, path)) return;
        if (found.refused) draw_refusal(path, found, Boolean(stat?.owner));
        else draw(found, extra);
      },
      is_partial: ({ extra }) => Boolean(extra?.is_partial),
    });
    feed = own_feed;
  }

  signal.addEventListener("abort", () => shown.abort(), { once: true });
  return go;
}
