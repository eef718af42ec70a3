// The status page: polls one member, or every member when served by the monitor, and displays the results.
// Data from members and users is always inserted as text, never as HTML.

const POLL_INTERVAL_MS = 1000;
const STATUS_TIMEOUT_MS = 3000;
const REQUEST_TIMEOUT_MS = 15000;
const ENTRIES_MAX = 50;
const LINES_MAX = 1000;

// The URL prefix of each member. A single empty string means the member that served this page.
const bases = document.documentElement.dataset.members.split(" ");
const find = (selector) => document.querySelector(selector);
const statuses = new Map(bases.map((base) => [base, null])); // each member's status, or null if unreachable
const ids = new Map(); // the ID of the member that last responded at each URL prefix
const canStart = "starts" in document.documentElement.dataset;
let token = sessionStorage.getItem("token") ?? "";
let refusedToken = null;

// --- HTTP requests ---

async function request(base, path, options = {}) {
  const headers = { ...options.headers, ...(token && { authorization: `Bearer ${token}` }) };
  const signal = options.signal ?? AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const response = await fetch(base + path, { ...options, signal, headers });
  if (response.ok) return response;
  const text = await response.json().then((answer) => answer.error, () => response.statusText);
  throw Object.assign(new Error(text), { status: response.status });
}

async function follow(base, path, signal, onEvents) { // reads server-sent events until the stream ends
  try {
    const response = await request(base, path, { signal });
    let rest = "";
    for await (const chunk of chunks(response.body.pipeThrough(new TextDecoderStream()))) {
      const events = (rest + chunk).split("\n\n");
      rest = events.pop();
      onEvents(events.filter((event) => event.startsWith("data: ")).map((event) => JSON.parse(event.slice(6))));
    }
  } catch {
    // The member disconnected or the request was aborted. The caller decides whether to retry.
  }
}

async function* chunks(stream) { // not every browser supports async iteration of streams
  const reader = stream.getReader();
  for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
}

const reachableBase = () => bases.find((base) => statuses.get(base)) ?? bases[0];

const pause = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

// --- DOM helpers and formatting ---

function make(tag, text = "", properties = {}) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(text);
  return element;
}

const clock = (date) => date.toLocaleTimeString([], { hour12: false });
const whole = (number) => Math.round(number).toLocaleString("en");
const milliseconds = (value) => `${value < 10 ? value.toFixed(1) : whole(value)} ms`;

function button(text, act) {
  const element = make("button", text, { type: "button" });
  element.addEventListener("click", act);
  return element;
}

// --- members ---

async function pollStatus(base) {
  try {
    const response = await request(base, "/status", { signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) });
    const status = await response.json();
    statuses.set(base, status);
    ids.set(base, status.member);
    find("#log-choice").elements.member.options[bases.indexOf(base)].textContent = status.name;
  } catch (error) {
    statuses.set(base, null);
    if (error.status === 401 && refusedToken !== token) { // prompt only once per rejected token
      refusedToken = token;
      askForToken();
    }
  }
  show();
}

function bestStatus() { // prefer the host's status, which has the best information about the others
  const known = [...statuses.values()].filter(Boolean);
  return known.find((status) => status.epoch) ?? known.sort((a, b) => b.term - a.term)[0];
}

function show() {
  const status = bestStatus();
  const headline = find("#headline");
  if (!status) {
    const silence = bases.length > 1 ? "No member is responding" : "The member is not responding";
    headline.textContent = refusedToken === token ? "Token required" : silence;
    headline.className = "bad";
    return;
  }
  const host = status.members.find((member) => member.is_host);
  const connected = status.members.filter((member) => !isUnreachable(status, member)).length;
  const spare = status.failures_survived;
  headline.textContent = host ? `${host.name} hosts the cluster` : "No host: writes are unavailable";
  headline.className = !host ? "bad" : connected < status.members.length || spare === 0 ? "warn" : "good";
  document.title = headline.textContent;
  find("#detail").textContent = [
    status.epoch ? `${connected} of ${status.members.length} members connected` : `${status.members.length} members`,
    ...(spare === null ? [] : [spare > 0 ? `voter failures tolerated: ${spare}` : "no voter failure can be tolerated"]),
    `term ${status.term}`,
    `reported by ${status.name}`,
    ...(status.trouble ? [`storage error: ${status.trouble}`] : []),
  ].join(" · ");
  // Do not replace the rows while a button is pressed, or its click would be lost.
  if (!find("#members button:active")) {
    find("#members tbody").replaceChildren(...status.members.map((member) => memberRow(status, member)));
  }
  showChanges(status);
}

// Members exchange heartbeats only with the host, so only the host can detect that another member is unreachable.
const isUnreachable = (status, member) => !member.is_connected && (status.epoch !== null || member.is_host);

function memberRow(status, member) {
  const base = bases.find((each) => ids.get(each) === member.member);
  const own = statuses.get(base);
  const row = make("tr", "", { className: isUnreachable(status, member) ? "away" : "" });
  const role = make("td");
  if (member.is_host) role.append(make("span", "host", { className: "host" }));
  else role.append(isUnreachable(status, member) ? `${roleLabel(member)}, unreachable` : roleLabel(member));
  const cells = [
    make("td", member.name, { className: "name", title: member.member }),
    role,
    make("td", rankLabel(status, member)),
    make("td", own ? whole(own.applied_index) : "", { className: "number", title: "last applied log entry" }),
    make("td", member.round_trip_ms === null ? "" : milliseconds(member.round_trip_ms), { className: "number" }),
    make("td"),
  ];
  ["", "", "next host:", "index:", "round trip:"].forEach((label, at) => label && (cells[at].dataset.label = label));
  const id = encodeURIComponent(member.member);
  if (!member.is_host && member.votes && !isUnreachable(status, member) && member.kind === "voter") {
    const handOver = () => post(`/hand-over?to=${id}`, `Handing over to ${member.name}`);
    cells[5].append(button("Make host", handOver), " ");
  }
  if (own) {
    const stop = () => post("/stop", `Stopping ${member.name}`, base);
    const text = "It remains a member of the cluster and rejoins when it is restarted.";
    cells[5].append(button("Stop", () => confirmAction(`Stop ${member.name}?`, text, "Stop", stop)));
  } else if (base !== undefined && canStart) {
    cells[5].append(button("Start", () => post("/start", `Starting ${member.name}`, base)));
  } else if (isUnreachable(status, member)) {
    const remove = () => post(`/members/${id}/remove`, `${member.name} was removed`);
    const text = "It can rejoin only as a new member.";
    const question = `Remove ${member.name} permanently?`;
    cells[5].append(button("Remove", () => confirmAction(question, text, "Remove", remove)));
  }
  row.append(...cells);
  return row;
}

const roleLabel = (member) => ({ voter: "voter", learner: "learner (no vote)" })[member.kind] ?? member.kind;

function rankLabel(status, member) { // the member's rank as the next host, as reported by the host
  const place = status.next_hosts.filter((id) => id !== status.host).indexOf(member.member);
  if (member.is_host || place < 0 || isUnreachable(status, member)) return "";
  return `${["first", "second", "third"][place] ?? `${place + 1}th`}, fitness ${member.hint}`;
}

function showChanges(status) {
  const longest = Math.max(...status.timeline.map(({ event }) => event.silence_ms + event.election_ms), 1);
  const lines = status.timeline.map(({ ago_s, event }, at) => {
    const before = status.timeline[at - 1]?.event.name;
    const name = event.name || event.host.slice(0, 8);
    const text = {
      "founded": `${name} was the host when ${status.name} started`,
      "handed over": before ? `${before} handed over to ${name}` : `${name} took over`,
      "silent": `${before ?? "The host"} timed out, ${name} took over`,
      "crashed": `${before ?? "The host"} crashed, ${name} took over`,
    }[event.cause || event.reason]; // older members report no cause
    const line = make("li");
    line.append(make("time", clock(new Date(Date.now() - ago_s * 1000))), make("span", text));
    if (event.reason !== "founded") line.append(bar(event, longest));
    return line;
  });
  find("#changes").replaceChildren(...lines.reverse());
}

function bar(event, longest) {
  const element = make("span", "", { className: "bar" });
  for (const part of [event.silence_ms, event.election_ms]) {
    const piece = make("i");
    piece.style.width = `${(45 * part) / longest}%`;
    element.append(piece);
  }
  element.append(`${milliseconds(event.silence_ms)} to detect, ${milliseconds(event.election_ms)} to elect`);
  return element;
}

// --- administrative actions, which require the token ---

async function post(path, text, base = reachableBase()) {
  const message = find("#message");
  try {
    await request(base, path, { method: "POST" });
    message.textContent = text;
    setTimeout(() => message.textContent === text && message.replaceChildren(), 5000);
  } catch (error) {
    message.textContent = error.message;
    if (error.status === 401) askForToken();
  }
}

function confirmAction(question, text, yes, act) {
  const dialog = find("#sure-dialog");
  dialog.querySelector("h2").textContent = question;
  dialog.querySelector("p").textContent = text;
  dialog.querySelector(".danger").textContent = yes;
  dialog.onclose = () => dialog.returnValue === "yes" && act();
  dialog.returnValue = "";
  dialog.showModal();
}

function askForToken() {
  const dialog = find("#token-dialog");
  if (!dialog.open) dialog.showModal();
}

function keepToken(text) {
  token = text;
  sessionStorage.setItem("token", text);
}

// --- entries ---

const entries = new Map(); // indexed by key, with the most recently changed entry last

function keepEntry(entry, at) {
  entries.delete(entry.key);
  entries.set(entry.key, { ...entry, at });
  if (entries.size > ENTRIES_MAX) entries.delete(entries.keys().next().value);
}

function showEntries() {
  const rows = [...entries.values()].reverse().map((entry) => {
    const row = make("tr", "", { className: entry.at && Date.now() - entry.at < 2000 ? "new" : "" });
    const value = entry.base64 ? `${entry.base64} (base64)` : entry.value ?? "deleted";
    row.append(make("td", entry.key), make("td", value.length > 300 ? `${value.slice(0, 300)} …` : value));
    row.append(make("td", entry.at ? clock(new Date(entry.at)) : "earlier", { className: "number" }));
    return row;
  });
  find("#entries tbody").replaceChildren(...rows);
}

let entriesReader = new AbortController();

async function followEntries() {
  entriesReader.abort();
  const { signal } = (entriesReader = new AbortController());
  while (!signal.aborted) {
    const base = reachableBase();
    const present = await request(base, `/kv?stale&limit=${ENTRIES_MAX}`, { signal })
      .then((response) => response.json(), () => null);
    for (const entry of present?.entries.reverse() ?? []) {
      if (entries.get(entry.key)?.etag !== entry.etag) keepEntry(entry, 0);
    }
    showEntries();
    if (present) await follow(base, "/kv?watch=changes", signal, (changes) => {
      changes.forEach((entry) => keepEntry(entry, Date.now()));
      if (changes.length) showEntries();
    });
    await pause(POLL_INTERVAL_MS);
  }
}

async function write(key, value) {
  const arrivals = find("#arrivals");
  const path = `/kv/${encodeURIComponent(key)}`;
  const began = performance.now();
  arrivals.replaceChildren();
  try {
    const { headers } = await request(reachableBase(), path, { method: "PUT", body: value });
    arrivals.append(make("span", `committed by a majority after ${milliseconds(performance.now() - began)}`));
    await Promise.all(bases.map(async (base) => {
      while (performance.now() - began < STATUS_TIMEOUT_MS) {
        const held = await request(base, `${path}?stale`).then((response) => response.headers.get("etag"), () => null);
        if (held === headers.get("etag")) {
          const name = statuses.get(base)?.name ?? "this member";
          arrivals.append(make("span", `✓ ${name}, ${milliseconds(performance.now() - began)}`));
          return;
        }
        await pause(20);
      }
    }));
  } catch (error) {
    arrivals.textContent = error.message;
  }
}

// --- log ---

let logReader = new AbortController();

async function followLog() {
  const { member, level } = find("#log-choice").elements;
  logReader.abort();
  const { signal } = (logReader = new AbortController());
  while (!signal.aborted) {
    let isFirst = true; // keep showing a stopped member's last lines until it responds again
    await follow(bases[member.selectedIndex], `/log?level=${level.value}`, signal, (lines) => {
      if (isFirst) find("#log").replaceChildren();
      isFirst = false;
      showLines(lines);
    });
    await pause(POLL_INTERVAL_MS);
  }
}

function showLines(lines) {
  const log = find("#log");
  const isAtEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 30;
  for (const line of lines) {
    const item = make("li", "", { className: line.level });
    item.append(make("time", clock(new Date(line.unix_time * 1000))), make("b", line.level), line.text);
    log.append(item);
  }
  while (log.children.length > LINES_MAX) log.firstChild.remove();
  if (isAtEnd) log.scrollTop = log.scrollHeight;
}

// --- startup ---

if (location.hash.startsWith("#token=")) { // a link printed by the CLI; hide the token from the address bar
  keepToken(decodeURIComponent(location.hash.slice(7)));
  history.replaceState(null, "", location.pathname);
}
find("#token-open").addEventListener("click", askForToken);
find("#token-dialog").addEventListener("close", (event) => {
  const field = event.target.querySelector("input");
  if (event.target.returnValue === "keep") {
    keepToken(field.value);
    followLog();
  }
  field.value = "";
});
find("#write").addEventListener("submit", (event) => {
  event.preventDefault();
  write(event.target.elements.key.value, event.target.elements.value.value);
});
find("#log-choice").addEventListener("change", followLog);
find("#log-member-label").hidden = bases.length < 2;
find("#log-choice").elements.member.append(...bases.map((base, at) => make("option", `${at + 1}`)));

bases.forEach(async (base) => {
  for (;;) {
    if (!document.hidden) await pollStatus(base);
    await pause(POLL_INTERVAL_MS);
  }
});

// Browsers allow only six connections per server across all tabs, so hidden tabs close their event streams.
function followWhileVisible() {
  if (document.hidden) {
    entriesReader.abort();
    logReader.abort();
  } else {
    followEntries();
    followLog();
  }
}
document.addEventListener("visibilitychange", followWhileVisible);
followWhileVisible();
