// Which view is shown, and who is logged in.

import { ask, decide, el, field, notice, order, prose } from "./parts.js";
import { changes } from "./changes.js";
import { discard_editors, unsaved_paths } from "./editor.js";
import { ensemble } from "./ensemble.js";
import { decoded } from "./paths.js";
import { sessions } from "./sessions.js";
import { top } from "./top.js";
import { tree } from "./tree.js";

const VIEWS = { ensemble, top, tree, sessions, changes };
const view = document.getElementById("view");
const identity = document.getElementById("identity");
/// All tabs read as the same user, and tell each other when that changes.
const tabs = new BroadcastChannel("identity");
let shown = { name: "", ended: new AbortController(), go: undefined };
let about = {};

/// Shows what the address names: `#/ensemble`, `#/tree/app/config`, `#/sessions/0x1000`.
function show() {
  const [, name = "", rest = ""] = location.hash.match(/^#\/(\w+)(.*)$/) ?? [];
  if (!Object.hasOwn(VIEWS, name) || (name === "top" && !about.top) || (name === "changes" && !about.hosts)) return location.replace("#/ensemble");
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash.startsWith(`#/${name}`)) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  if (shown.name !== name) {
    shown.ended.abort();
    view.replaceChildren();
    view.className = name;
    const ended = new AbortController();
    shown = { name, ended, go: VIEWS[name](view, about, ended.signal) };
  }
  const place = decoded(rest);
  document.title = `${name === "tree" ? place : name} – ${about.cluster}`;
  shown.go?.(place);
}

/// Shows a view anew, for example with the permissions of another user.
async function restart() {
  about = await ask("about");
  document.getElementById("cluster").textContent = about.cluster;
  document.getElementById("top").hidden = !about.top;
  document.getElementById("changes").hidden = !about.hosts;
  identity.hidden = !about.can_log_in;
  identity.textContent = about.user ? `${about.user} – sign out` : "Authenticate";
  shown.ended.abort();
  shown = { name: "", ended: new AbortController(), go: undefined };
  show();
}

/// Empties the page at once. The reload that must follow drops all else that the scripts have read.
function blank() {
  shown.ended.abort();
  discard_editors();
  document.body.replaceChildren();
}

async function sign_out() {
  blank();
  try {
    await order("logout");
  } finally {
    tabs.postMessage("signed out");
    location.reload();
  }
}

tabs.onmessage = ({ data }) => {
  if (data === "authenticated") return restart();
  blank();
  location.reload();
};

identity.addEventListener("click", () => {
  if (about.user) {
    const unsaved = unsaved_paths().join(", ");
    if (!unsaved) return sign_out();
    return decide({ question: `Discard your changes to ${unsaved}?`, button: "Discard them and sign out", danger: true, act: sign_out });
  }
  decide({
    question: "Authenticate",
    text: "Znodes are then read and changed as this user. Servers do not check the password: with a wrong password, you do not get this user's permissions.",
    fields: [
      field("User", el("input", { name: "user", required: true, autocomplete: "username" })),
      field("Password", el("input", { name: "password", type: "password", autocomplete: "current-password" })),
    ],
    button: "Authenticate",
    act: async (login) => {
      await order("login", login);
      tabs.postMessage("authenticated");
      await restart();
      notice(`Znodes are read as ${login.user} now`);
    },
  });
});

addEventListener("hashchange", show);
// As in many programs, a slash begins a search.
addEventListener("keydown", (event) => {
  const field = view.querySelector("[type=search]");
  if (event.key !== "/" || event.ctrlKey || event.metaKey || !field || document.activeElement.matches("input, textarea")) return;
  event.preventDefault();
  field.focus();
});
restart().catch((error) => view.replaceChildren(el("p.problem", {}, prose(error.message))));
