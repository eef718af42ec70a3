// The status page: polls one member, or every member when served by the monitor, and displays the results.
// Data from members and users is always inserted as text, never as HTML.

const POLL_INTERVAL_MS = 1000;
const STATUS_TIMEOUT_MS = 3000;
const REQUEST_TIMEOUT_MS = 15000;
const ENTRIES_MAX = 50;
const LINES_MAX = 1000;
const VALUE_LENGTH_MAX = 300;
const MESSAGE_MS = 8000;
const WAITING = "this machine is waiting to join the cluster"; // the start of the error in http/gate.py

// The URL prefix of each member. A single empty string means the member that served this page.
const bases = document.documentElement.dataset.members.split(" ");
const find = (selector) => document.querySelector(selector);
const statuses = new Map(bases.map((base) => [base, null])); // each member's status, or null if unreachable
const waiting = new Map(); // the reason of each machine that responds, but has not joined the cluster yet
const ids = new Map(); // the ID of the member that last responded at each URL prefix
const canStart = "starts" in document.documentElement.dataset;
let token = sessionStorage.getItem("token") ?? "";
let refusedToken = null;
let shownAt = null; // when the displayed status was last confirmed

// --- HTTP requests ---

async function request(base, path, options = {}) {
  const headers = { ...options.headers, ...(token && { authorization: `Bearer ${token}` }) };
  const signal = options.signal ?? AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const response = await fetch(base + path, { ...options, signal, headers });
  if (response.ok) return response;
  const text = await response.json().then((answer) => answer.error, () => response.statusText);
  throw Object.assign(new Error(text), { status: response.status });
}

// Reads server-sent events until the stream ends. Events that arrive while `onOpen` runs are delivered afterward.
async function follow(base, path, signal, onEvents, onOpen = () => {}) {
  const stream = new AbortController();
  const abort = () => stream.abort();
  signal.addEventListener("abort", abort);
  try {
    const response = await request(base, path, { signal: stream.signal });
    await onOpen();
    let rest = "";
    for await (const chunk of chunks(response.body.pipeThrough(new TextDecoderStream()))) {
      const events = (rest + chunk).split("\n\n");
      rest = events.pop();
      onEvents(events.filter((event) => event.startsWith("data: ")).map((event) => JSON.parse(event.slice(6))));
    }
  } catch {
    // The member disconnected or the request was aborted. The caller decides whether to retry.
  } finally {
    signal.removeEventListener("abort", abort);
    abort();
  }
}

async function* chunks(stream) { // not every browser supports async iteration of streams
  const reader = stream.getReader();
  for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
}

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

const sentence = (text) => text && text[0].toUpperCase() + text.slice(1);
const count = (number, noun) => `${whole(number)} ${noun}${number === 1 ? "" : "s"}`;

function duration(seconds) {
  const [unit, size] = [["d", 86400], ["h", 3600], ["min", 60]].find((each) => seconds >= 2 * each[1]) ?? ["s", 1];
  return `${Math.floor(seconds / size)}\u00a0${unit}`;
}

// `target` identifies what the button acts on, so that `update` never keeps a button with an outdated action.
function button(text, target, act, className = "") {
  const element = make("button", text, { type: "button", className, value: target });
  element.addEventListener("click", act);
  return element;
}

// Replaces the children of `parent`, but keeps those that have not changed. Replacing everything once per second
// would drop the keyboard focus, the text selection and any click in progress.
function update(parent, children) {
  const old = [...parent.childNodes];
  old.slice(children.length).forEach((node) => node.remove());
  children.forEach((child, at) => {
    const node = old[at];
    if (node?.isEqualNode(child)) return;
    if (!node) parent.append(child);
    else if (child.tagName === "BUTTON" || !node.cloneNode().isEqualNode(child.cloneNode())) node.replaceWith(child);
    else update(node, [...child.childNodes]);
  });
}

const setText = (selector, text) => update(find(selector), text ? [document.createTextNode(text)] : []);

// --- the service ---

async function pollStatus(base) {
  try {
    const response = await request(base, "/status", { signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) });
    const status = await response.json();
    statuses.set(base, status);
    waiting.delete(base);
    ids.set(base, status.member);
    find("#log-choice").elements.member.options[bases.indexOf(base)].textContent = status.name;
  } catch (error) {
    statuses.set(base, null);
    if (error.message?.startsWith(WAITING)) waiting.set(base, error.message.slice(WAITING.length + 2));
    else waiting.delete(base);
    if (error.status === 401 && refusedToken !== token) { // prompt only once per rejected token
      refusedToken = token;
      askForToken();
    }
  }
  show();
}

const knownStatuses = () => [...statuses.values()].filter(Boolean);

function bestStatus() { // prefer the host's status, which has the best information about the others
  const known = knownStatuses().sort((a, b) => b.term - a.term);
  return known.find((status) => status.epoch) ?? known[0];
}

// Only `failover run` and `failover member` report `service`, and each member's `command` and `down_s`. These
// fields are missing if the member is embedded in a Python program.
function show() {
  const status = bestStatus();
  document.body.classList.toggle("outdated", !status);
  find("main").hidden = !status && (shownAt === null || waiting.size > 0);
  if (!status) {
    showOutage();
    return;
  }
  shownAt = new Date();
  const members = [...status.members].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const host = members.find((member) => member.is_host && member.is_connected);
  const otherCluster = knownStatuses().find((each) => each.other_cluster)?.other_cluster ?? "";
  const warnings = warningsOf(status, members);
  showBanners(otherCluster, status.service?.is_paused, warnings);

  const isUp = status.service?.is_up ?? Boolean(host);
  const needsAttention = warnings.length > 0 || status.service?.is_paused;
  showHeadline(!isUp || otherCluster ? "bad" : needsAttention ? "warn" : "good", ...headlineOf(status, host));
  const online = members.filter((member) => member.is_connected).length;
  const spare = status.failures_survived;
  setText("#detail", [
    `${online} of ${count(members.length, "machine")} online`,
    ...(host && spare !== null ? [spare > 0 ? `can lose ${count(spare, "machine")}` : "cannot lose a machine"] : []),
    `as seen by ${status.name}`,
  ].join(" · "));

  showCommand(status, members, host);
  find("#members").classList.toggle("has-commands", hasCommands(status));
  update(find("#members tbody"), members.map((member) => memberRow(status, member)));
  showChanges(status);
  showEntriesNote();
}

function showOutage() {
  showBanners("", false, []);
  setText("#detail", "");
  if (waiting.size > 0) {
    const reason = [...waiting.values()].find(Boolean) ?? "looking for the other machines";
    showHeadline("warn", "Waiting to join the cluster", sentence(reason));
    setText("#detail", "This page updates as soon as the machine has joined.");
  } else if (refusedToken === token) {
    showHeadline("bad", "Token required", "Select Token, and enter the token from the cluster file.");
  } else {
    const isMonitor = bases.length > 1;
    const headline = isMonitor ? "No machine is responding" : "This machine is not responding";
    showHeadline("bad", headline, isMonitor ? "" : "The service may still be running. Open another machine's page.");
    if (shownAt) setText("#detail", `The information below is from ${clock(shownAt)}.`);
  }
}

function showHeadline(tone, headline, reason = "") {
  find("#headline").className = tone;
  setText("#headline", headline);
  setText("#reason", reason);
  document.title = headline;
}

function headlineOf({ service }, host) { // returns the headline, and optionally an explanation
  if (!service) return [host ? `${host.name} hosts the cluster` : "No host: writes are unavailable"];
  if (!service.is_up) return [`${service.name} is down`, sentence(service.summary.replace(/^down: /, ""))];
  if (host?.command?.state === "running") return [`${service.name} is running on ${host.name}`];
  return [`${service.name} is up`, service.summary];
}

function warningsOf(status, members) { // the pause and a second cluster have banners of their own
  const warnings = status.service?.warnings ?? [
    ...(status.trouble ? [`${status.name} cannot write to its storage: ${status.trouble}`] : []),
    ...members.filter((member) => !member.is_connected).map((member) => `${member.name} is down`),
    ...(status.host && status.failures_survived === 0 ? ["the cluster would not survive the loss of a machine"] : []),
  ];
  return [
    ...warnings.filter((warning) => warning !== status.other_cluster && !warning.startsWith("paused:")),
    ...[...waiting.values()].map((reason) => `a machine is waiting to join the cluster${reason && `: ${reason}`}`),
  ];
}

function showBanners(otherCluster, isPaused, warnings) {
  find("#other-cluster").hidden = !otherCluster;
  setText("#other-cluster p", sentence(otherCluster));
  find("#paused").hidden = !isPaused;
  update(find("#warnings"), warnings.map((warning) => make("li", warning)));
}

// --- the command ---

const TONES = { running: "good", standby: "quiet", unhealthy: "bad", restarting: "bad", failed: "bad" };

const hasCommands = (status) => status.members.some((member) => member.command?.command);

function stateLabel({ state, state_s }) {
  const text = state === "failed" ? `failed ${duration(state_s)} ago` : `${state} for ${duration(state_s)}`;
  return make("span", state === "standby" ? state : text, { className: TONES[state] ?? "warn" });
}

function checkLabel({ check_ago_s, check_error }) {
  if (check_ago_s === null) return make("span", "none so far", { className: "quiet" });
  const ago = `${duration(check_ago_s)} ago`;
  return check_error ? make("span", `failed ${ago}: ${check_error}`, { className: "bad" }) : `passed ${ago}`;
}

function showCommand(status, members, host) {
  find("#command").hidden = !hasCommands(status);
  const lines = new Set(members.map((member) => member.command?.command).filter(Boolean));
  update(find("#command-lines"), [...lines].map((line) => make("pre", line)));
  const report = host?.command;
  const unknown = !host ? "no host to run it" : report ? `${host.name} has no command` : "not reported by the host";
  const className = host && !report ? "quiet" : "bad";
  const facts = !report?.command ? { State: make("span", unknown, { className }) } : {
    "Machine": host.name,
    "State": stateLabel(report),
    "Health check": checkLabel(report),
    "Restarts": whole(report.restarts),
    "Last error": report.last_error || make("span", "none", { className: "quiet" }),
    ...(report.protection && { Protection: report.protection }),
  };
  update(find("#command dl"), Object.entries(facts).flatMap(([name, fact]) => [make("dt", name), make("dd", fact)]));
  find("#restart").disabled = !report?.command || status.service?.is_paused;
  find("#pause").disabled = !host || status.service?.is_paused;
}

// --- machines ---

function memberRow(status, member) {
  const name = make("td", make("b", member.name, { title: member.member }));
  name.append(make("small", addressOf(status, member)));
  const actions = make("td", "", { className: "actions" });
  actions.append(...memberButtons(status, member));
  const row = make("tr", "", { className: member.is_connected ? "" : "down" });
  row.append(name, make("td", roleLabel(status, member)), commandCell(status, member), actions);
  return row;
}

function addressOf(status, member) { // a member reports the address of every member except itself
  const links = [status, ...knownStatuses()].flatMap(({ members }) => members)
    .filter((each) => each.member === member.member && each.link?.address);
  if (links.length > 0) return links[0].link.address;
  return member.member === status.member && bases[0] === "" ? `${location.hostname} (this page)` : "";
}

function roleLabel(status, member) {
  if (!member.is_connected) return make("b", member.down_s == null ? "down" : `down for ${duration(member.down_s)}`);
  if (member.is_host) return make("span", "host", { className: "host" });
  if (member.kind === "witness") return "witness";
  if (!member.votes) return "online, no vote";
  const next = status.host && status.next_hosts.map((id) => status.members.find((each) => each.member === id))
    .find((each) => each && canTakeOver(status, each));
  return next === member ? "online, next host" : "online";
}

function canTakeOver(status, member) {
  const lacksCommand = hasCommands(status) && ["no command", "failed"].includes(member.command?.state);
  return !member.is_host && member.votes && member.kind === "voter" && member.is_connected && !lacksCommand;
}

function commandCell(status, member) {
  const cell = make("td", "", { className: "command" });
  const report = member.command;
  if (!member.is_connected) return cell;
  if (!report?.command) {
    cell.append(make("span", report ? "no command" : "not reported", { className: "quiet" }));
    return cell;
  }
  cell.append(stateLabel(report));
  if (report.restarts > 0) cell.append(` · ${count(report.restarts, "restart")}`);
  if (report.last_error) cell.append(make("small", `last error: ${report.last_error}`));
  return cell;
}

function memberButtons(status, member) {
  const { name } = member;
  const base = bases.find((each) => ids.get(each) === member.member);
  const id = encodeURIComponent(member.member);
  const target = `${id} ${base} ${hasCommands(status)}`;
  const buttons = [];
  if (status.host && canTakeOver(status, member)) {
    const handOver = () => post(`/hand-over?to=${id}`, `Handing over to ${name}`);
    const text = `The command stops on the current host, and then starts on ${name}.`;
    const confirm = () => confirmAction(`Make ${name} the host?`, text, "Make host", handOver, "primary");
    buttons.push(button("Make host", target, hasCommands(status) ? confirm : handOver, "accent"));
  }
  if (statuses.get(base)) {
    const stop = () => post("/stop", `Stopping ${name}`, base);
    const text = `This shuts down failover on ${name}, which remains a member and rejoins when it is started again.`
      + (canStart ? "" : " You cannot start it from this page.");
    buttons.push(button("Stop", target, () => confirmAction(`Stop ${name}?`, text, "Stop", stop), "danger"));
  } else if (base !== undefined && canStart) {
    buttons.push(button("Start", target, () => post("/start", `Starting ${name}`, base), "accent"));
  } else if (status.host && !member.is_connected) {
    const remove = () => post(`/members/${id}/remove`, `${name} was removed`);
    const text = "It can rejoin only as a new member.";
    const confirm = () => confirmAction(`Remove ${name} permanently?`, text, "Remove", remove);
    buttons.push(button("Remove", target, confirm, "danger"));
  }
  return buttons;
}

// --- host migrations ---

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
    }[event.cause];
    const line = make("li");
    line.append(make("time", clock(new Date(Date.now() - ago_s * 1000))), make("span", text));
    if (event.reason !== "founded") line.append(bar(event, longest));
    return line;
  });
  update(find("#changes"), lines.reverse());
}

function bar(event, longest) {
  const element = make("span", "", { className: "bar" });
  for (const part of [event.silence_ms, event.election_ms]) {
    const piece = make("i");
    piece.style.width = `${(30 * part) / longest}%`;
    element.append(piece);
  }
  element.append(`${milliseconds(event.silence_ms)} to detect, ${milliseconds(event.election_ms)} to elect`);
  return element;
}

// --- administrative actions, which require the token ---

// Prefer the member whose status is displayed. Another one may be cut off from the host.
const shownBase = () => bases.find((base) => statuses.get(base) === bestStatus()) ?? bases[0];

let messageTimer;

async function post(path, text, base = shownBase()) {
  let message = { textContent: text, className: "" };
  try {
    await request(base, path, { method: "POST" });
  } catch (error) {
    message = { textContent: sentence(error.message), className: "bad" };
    if (error.status === 401 || error.status === 403) askForToken();
  }
  Object.assign(find("#message"), message);
  clearTimeout(messageTimer);
  messageTimer = setTimeout(() => setText("#message", ""), MESSAGE_MS);
}

function confirmAction(question, text, yes, act, className = "danger") {
  const dialog = find("#sure-dialog");
  dialog.querySelector("h2").textContent = question;
  dialog.querySelector("p").textContent = text;
  Object.assign(dialog.querySelector("[value=yes]"), { textContent: yes, className });
  dialog.onclose = () => dialog.returnValue === "yes" && act();
  dialog.returnValue = "";
  dialog.showModal();
}

function askForToken() {
  const dialog = find("#token-dialog");
  if (dialog.open) return;
  dialog.returnValue = ""; // Escape leaves the previous value in place
  dialog.showModal();
}

function keepToken(text) {
  token = text;
  sessionStorage.setItem("token", text);
}

// --- entries ---

const entries = new Map(); // indexed by key, with the most recently changed entry last
let hasMoreEntries = false;

function keepEntry(entry, at) {
  entries.delete(entry.key);
  entries.set(entry.key, { ...entry, at });
  if (entries.size > ENTRIES_MAX) {
    entries.delete(entries.keys().next().value);
    hasMoreEntries = true;
  }
}

function showEntries() {
  const rows = [...entries.values()].reverse().map((entry) => {
    const row = make("li", make("b", entry.key), { className: Date.now() - entry.at < 2000 ? "new" : "" });
    const value = entry.base64 ? `(base64) ${entry.base64}` : entry.value;
    const text = value?.length > VALUE_LENGTH_MAX ? `${value.slice(0, VALUE_LENGTH_MAX)} …` : value;
    row.append(make("time", entry.at ? `changed ${clock(new Date(entry.at))}` : ""));
    row.append(text == null ? make("span", "deleted", { className: "quiet" }) : make("code", text));
    return row;
  });
  update(find("#entries"), rows);
  showEntriesNote();
}

function showEntriesNote() {
  setText("#entries-note", [
    entries.size === 0 ? "No entries yet." : "",
    hasMoreEntries ? `Only ${entries.size} entries are shown. To list them all, use GET /kv or failover watch.` : "",
    entries.size > 0 && !bestStatus()?.host ? "Without a host, the entries may be out of date." : "",
  ].join(" ").trim());
}

async function loadEntries(base, signal) {
  const page = await (await request(base, `/kv?stale&limit=${ENTRIES_MAX}`, { signal })).json();
  const etags = new Map(page.entries.map((entry) => [entry.key, entry.etag]));
  for (const [key, entry] of entries) { // these may have changed while the page was disconnected
    if (!etags.has(key) || etags.get(key) !== entry.etag) entries.delete(key);
  }
  page.entries.reverse().filter((entry) => !entries.has(entry.key)).forEach((entry) => keepEntry(entry, 0));
  hasMoreEntries = page.next !== null;
  showEntries();
}

let entriesReader = new AbortController();

async function followEntries() {
  entriesReader.abort();
  const { signal } = (entriesReader = new AbortController());
  const onChanges = (changes) => {
    changes.forEach((entry) => keepEntry(entry, Date.now()));
    if (changes.length) showEntries();
  };
  while (!signal.aborted) {
    const base = shownBase();
    // Start watching before listing, so that no write falls between the two.
    await follow(base, "/kv?watch=changes&stale", signal, onChanges, () => loadEntries(base, signal));
    await pause(POLL_INTERVAL_MS);
  }
}

async function write(key, value) {
  const arrivals = find("#arrivals");
  const path = `/kv/${encodeURIComponent(key)}`;
  const began = performance.now();
  arrivals.replaceChildren();
  try {
    const { headers } = await request(shownBase(), path, { method: "PUT", body: value });
    arrivals.append(make("span", `saved in ${milliseconds(performance.now() - began)}`));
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
    arrivals.textContent = sentence(error.message);
    if (error.status === 401 || error.status === 403) askForToken();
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
find("#restart").addEventListener("click", () => {
  const text = "The service is unavailable while the command stops and starts again on the same machine.";
  confirmAction("Restart the command?", text, "Restart", () => post("/restart", "Restarting the command"));
});
find("#pause").addEventListener("click", () => {
  const text = "A running command keeps running, but it is not restarted or failed over until you resume.";
  confirmAction("Pause the service?", text, "Pause", () => post("/pause", "Paused"), "primary");
});
find("#resume").addEventListener("click", () => post("/resume", "Resumed"));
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
