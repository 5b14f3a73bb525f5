// What all views use: elements, questions to the server, dialogs, and numbers for people.

/// Makes an element. `name` is a tag with classes, such as "p.muted". Text becomes text, never HTML: names and data of znodes
/// come from anybody.
export function el(name, attributes = {}, ...children) {
  const [tag, ...classes] = name.split(".");
  const element = document.createElement(tag);
  if (classes.length) element.className = classes.join(" ");
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on")) element.addEventListener(key.slice(2), value);
    else if (value !== undefined && value !== null && value !== false) element.setAttribute(key, value === true ? "" : value);
  }
  element.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

/// Text in which commands stand between backticks.
export const prose = (text) => text.split("`").map((part, at) => (at % 2 ? el("code", {}, part) : part));

/// A cell of a table that becomes a card on a phone, where it has its own label.
export const cell = (label, value) => el(value === "–" ? "td.none" : "td", { "data-label": label }, value);

const ENDED = "There is no answer. If `zkctl ui` has exited, run it again, and open the address that it prints.";

/// The response to a request, unless it is a refusal.
export async function fetched(request) {
  const response = await request.catch(() => { throw new Error(ENDED); });
  if (response.ok) return response;
  const text = await response.text();
  let why;
  try { why = JSON.parse(text).error; } catch { /* plain text */ }
  // Only an answer in JSON is about what was asked for. Others refuse the browser.
  throw why === undefined ? new Error(text.trim() || response.statusText) : Object.assign(new Error(why), { status: response.status });
}

/// For `catch`: makes an answer of the error that a path is invalid, protected or missing. After other errors nothing is known.
export function refusal(error) {
  if (![400, 403, 404].includes(error.status)) throw error;
  return { refused: error.message, status: error.status };
}

const answer = async (request) => (await fetched(request)).json();

/// Asks for something.
export const ask = (what, query = {}) => answer(fetch(`/api/${what}?${new URLSearchParams(query)}`));

/// Lets something be done.
export const order = (what, body = {}) => answer(fetch(`/api/${what}`, {
  method: "POST",
  headers: { "Content-Type": "application/json" },
  body: JSON.stringify(body),
}));

/// Says for some seconds what was done.
export function notice(text) {
  const place = document.getElementById("notice");
  place.textContent = text;
  clearTimeout(notice.timer);
  notice.timer = setTimeout(() => { place.textContent = ""; }, 5000);
}

/// Gives the focus to the button with this text, after a place was drawn anew.
function focus_again(place, text) {
  if (text) [...place.querySelectorAll("button:not(:disabled)")].find((button) => button.textContent === text)?.focus();
}

/**
 * Asks for a decision. `act` does it; what it throws is shown, and the dialog stays with all that was typed. It may return a
 * warning instead, and is told when the user insists on the same input.
 * @param {{ question: string, text?: string, fields?: unknown[], button: string, danger?: boolean,
 *           act: (input: any, insists: boolean) => Promise<string | void> }} decision
 */
export function decide({ question, text, fields = [], button, danger = false, act }) {
  let warning;
  const dialog = document.getElementById("dialog");
  const why = el("p.problem", { role: "alert" });
  // The second half of a double click must not confirm a warning.
  const submit = el(danger ? "button.danger" : "button.primary", { onclick: (event) => event.detail > 1 && warning && event.preventDefault() }, button);
  const warn = (text) => {
    warning = text;
    why.textContent = text ?? "";
    submit.textContent = text ? "Save it anyway" : button;
  };
  const form = el("form", {
    oninput: () => warning && warn(undefined),
    onsubmit: async (event) => {
      event.preventDefault();
      submit.disabled = true;
      why.textContent = "";
      try {
        warn(await act(Object.fromEntries(new FormData(form)), Boolean(warning)));
        if (!warning) dialog.close();
      } catch (error) {
        why.replaceChildren(...prose(error.message));
      }
      submit.disabled = false;
    },
  },
  el("h2", { id: "question" }, question),
  text && el("p.muted", {}, text),
  fields,
  why,
  el("div.buttons", {}, el("button", { type: "button", onclick: () => dialog.close() }, "Cancel"), submit));
  dialog.replaceChildren(form);
  // Escape must not discard what was typed.
  dialog.onkeydown = (event) => {
    if (event.key === "Escape" && [...form.querySelectorAll("textarea")].some((text) => text.value !== text.defaultValue)) event.preventDefault();
  };
  const opener = document.activeElement?.textContent;
  dialog.onclose = () => {
    // Its fields may hold a password.
    if (!dialog.open) dialog.replaceChildren();
    // What has opened the dialog may have been drawn anew.
    if (document.activeElement === document.body) focus_again(document.querySelector("main"), opener);
  };
  dialog.showModal();
}

/// A labelled input for `decide`.
export function field(label, input) {
  return el("label.field", {}, el("span", {}, label), input);
}

export const number = (value) => (value === null || value === undefined ? "–" : value.toLocaleString("en"));

export const plural = (count, one, more = `${one}s`) => `${number(count)} ${count === 1 ? one : more}`;

export function bytes(count) {
  if (count < 1024) return plural(count, "byte");
  const [unit, size] = count < 1 << 20 ? ["KB", 1024] : count < 1 << 30 ? ["MB", 1 << 20] : ["GB", 1 << 30];
  return `${(count / size).toFixed(count / size < 10 ? 1 : 0)} ${unit}`;
}

/// How long something has lasted, in its two largest units.
export function duration(ms) {
  if (ms === null || ms === undefined) return "–";
  const seconds = Math.floor(ms / 1000);
  const units = [["d", 86400], ["h", 3600], ["min", 60], ["s", 1]];
  const first = units.findIndex(([, size]) => seconds >= size);
  if (first < 0) return "0 s";
  const [[unit, size], next] = [units[first], units[first + 1]];
  const rest = next ? Math.floor((seconds % size) / next[1]) : 0;
  return `${Math.floor(seconds / size)} ${unit}${rest ? ` ${rest} ${next[0]}` : ""}`;
}

export const time = (ms) => new Date(ms).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "medium" });

/// The address of a znode in the web UI.
export const link = (path) => `#/tree${path.split("/").map(encodeURIComponent).join("/")}`;
