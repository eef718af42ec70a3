// Plays in a failover room from a browser. failover.d.ts describes the API.
//
// The page talks to one member at a time, and switches when that one fails. Calls are numbered, so a retry through
// another member is safe. A reload asks the page's own origin for the page, and storage belongs to that origin too.
// After a switch, the page therefore moves to the new member's origin at a quiet moment, and takes its token along.
//
// This file avoids `??=` on private fields, which some releases of iOS 15 get wrong.

const POLL_TIMEOUT_MS = 1700; // a member answers a poll after one second at the latest
const REQUEST_TIMEOUT_MS = 4000;
const BODY_TIMEOUT_MS = 8000;
const PROBE_TIMEOUT_MS = 700;
const OWN_COPY_WAIT_MS = 2 * PROBE_TIMEOUT_MS;
const SPLIT_WAIT_MS = REQUEST_TIMEOUT_MS + OWN_COPY_WAIT_MS; // outlasts a ping that was sent while the Wi-Fi was off
const RETRY_MS = 200;
const NOTICE_AFTER_MS = 1000;
const APPROVAL_POLL_MS = 1000;
const FORMER_COPY_POLL_MS = 1000;
const ANNOUNCEMENT_MS = 10000;
const HOME_GRACE_MS = 30000;
const QUIET_MS = 1000;
const DRAFT_QUIET_MS = 4000; // a move closes the phone's keyboard, so it waits for more than a pause between words
const BODY_SIZE_MAX = 65536;
const KEEPALIVE_MAX = 4096;
const PENDING_MAX = 256;
const SEATS_KEPT = 8;
const BASIS_PATTERN = /^([0-9a-f]{32})?-\d{1,18}$/;
const MOVES_LOST = "The game continued from another copy, so your latest moves were discarded.";
const MAY_RETURN =
  "The game has split, and this copy lacks your latest moves. A missing computer may still have them. " +
  "Wait for it, or make a move to continue here without them.";
const HAS_RETURNED = "You are back in the copy of the game that has your latest moves.";

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const hex = (byte) => byte.toString(16).padStart(2, "0");
const randomHex = (size) => Array.from(crypto.getRandomValues(new Uint8Array(size)), hex).join("");

// A page keeps its scheme, so a token that is protected by HTTPS is never sent without it.
const isSecure = location.origin.startsWith("https:");
const originOf = (address) => `${isSecure ? "https" : "http"}://${address.replace(isSecure ? /:443$/ : /:80$/, "")}`;
const membersIn = (response) => (isSecure ? response.secure_members : response.members) ?? [];

// Storage throws if the user has blocked it. The page then works until it is reloaded.
function load(storage, key, fallback) {
  try {
    return JSON.parse(window[storage].getItem(key)) ?? fallback;
  } catch {
    return fallback;
  }
}

function save(storage, key, value) {
  try {
    window[storage].setItem(key, JSON.stringify(value));
  } catch {}
}

/** Resolves to the response's fields and its `status`, which is 0 if no complete response arrived. */
async function post(origin, path, body, timeoutMs = REQUEST_TIMEOUT_MS, aborter = new AbortController()) {
  let timer = setTimeout(() => aborter.abort(), timeoutMs);
  try {
    // The default content type is plain text, which spares a CORS preflight.
    const options = { method: "POST", body: JSON.stringify(body), signal: aborter.signal };
    options.keepalive = path === "call" && options.body.length < KEEPALIVE_MAX; // outlives a page that is leaving
    const response = await fetch(`${origin}/api/${path}`, options);
    clearTimeout(timer);
    timer = setTimeout(() => aborter.abort(), BODY_TIMEOUT_MS);
    return { ...(await response.json()), status: response.status };
  } catch {
    return { status: 0 };
  } finally {
    clearTimeout(timer);
  }
}

const isFinal = (response) => [200, 400, 403, 409, 410, 413].includes(response.status);
const canPlayAt = (ping) => ping.status === 200 && !ping.is_paused && !ping.is_other_copy;

class Room {
  status = "connecting";
  title = "";
  needsCode = false;
  formerNames = [];
  notice = "";
  missing = [];
  interruption = "";
  phase = "connecting";
  match = 0;
  is_clock_stopped = false;
  view = null;
  lobby = null;
  result = null;
  players = [];
  lineup = [];
  absent = [];
  spectators = [];
  player = null;
  seat = null;
  actions = [];
  rules = null;
  mayReload = true;

  #origin = location.origin;
  #code = location.pathname.slice(1);
  #room = undefined;
  #token = null;
  #newToken = null;
  #formerToken = null;
  #claimToken = null;
  #members = [];
  #connectedMembers = [];
  #revision = null;
  #basis = null;
  #confirmed = 0; // the number of the last accepted move, by which a member detects that its copy lacks it
  #resumedBasis = null; // the last basis of the previous page in this tab
  #formerBasis = null; // from reaching a copy that lacks a move until the next move: the basis of the copy that had it
  #returnNotice = "";
  #event = null;
  #number = 0;
  #timers = [];
  #timersAt = 0;
  #calls = [];
  #listeners = new Set();
  #inFlight = new Set();
  #wakers = [];
  #search = null;
  #searchedAt = -Infinity;
  #usedAt = -Infinity;
  #typedIn = new Set();
  #drafts = new URLSearchParams(); // the text that the previous page had in its fields, by their `data-draft`
  #isMoving = false;
  #leftHomeAt = -Infinity;
  #navigatedAt = -Infinity;
  #isReplaying = false;
  #roomNotice = "";
  #announcement = null;
  #wakeLock = null;

  constructor({ replay = false } = {}) {
    this.#event = replay ? 0 : null;
    this.#isReplaying = replay;
    for (const type of ["pointerdown", "keydown", "input"]) addEventListener(type, () => this.#onUse(), true);
    addEventListener("beforeinput", (event) => this.#typedIn.add(event.target), true);
    addEventListener("pagehide", () => this.#flushCalls());
    document.addEventListener("visibilitychange", () => {
      if (this.player && !document.hidden) this.#keepScreenAwake(); // a hidden page loses its lock
      this.#wake();
    });
    queueMicrotask(() => this.#run());
  }

  get isOwner() {
    return this.player?.is_owner ?? false;
  }

  get pending() {
    return this.#calls.length;
  }

  timeLeft(name) {
    const timer = this.#timers.find((each) => name === undefined || each.name === name);
    const elapsed = Math.min(performance.now() - this.#timersAt, POLL_TIMEOUT_MS) / 1000;
    const isStopped = this.status === "paused" || this.is_clock_stopped;
    return timer ? Math.max(0, timer.seconds - (isStopped ? 0 : elapsed)) : null;
  }

  on(type, listener) {
    const entry = { type, listener };
    this.#listeners.add(entry);
    return () => void this.#listeners.delete(entry);
  }

  send(move, args = {}) {
    return this.#call(move, { type: "move", move, match: this.match, arguments: args });
  }

  act({ move, preset }, inputs = {}) {
    return this.#call(move, { type: "move", move, match: this.match, preset, arguments: inputs });
  }

  ready = (isReady = true) => this.#call("ready", { type: "ready", is_ready: Boolean(isReady) });
  start = () => this.#call("start", { type: "start" });
  watch = () => this.#call("watch", { type: "watch" });
  takeSeat = () => this.#call("take_seat", { type: "take_seat" });
  addBot = (name = "Bot") => this.#call("add_bot", { type: "add_bot", name });
  kick = (player) => this.#call("kick", { type: "kick", player: player.id });
  leave = () => this.#call("leave", { type: "leave" });

  join(name, code = this.#code) {
    this.#keepScreenAwake();
    const joined = this.#join(name, code);
    joined.catch((error) => this.#emit("rejected", { name: "join", reason: error.message }));
    return joined;
  }

  // --- finding a seat ---

  async #run() {
    const fragment = new URLSearchParams(location.hash.slice(1));
    if (fragment.has("token") || fragment.has("route")) history.replaceState(null, "", location.pathname);
    const stored = await this.#findRoom();
    this.#sendCalls();
    this.#watchFormerCopy();
    // Anyone can make a link with a token in it, so that one is stored only if it works or if there is no other.
    if (fragment.has("token") && !stored) this.#saveSeat(fragment.get("token"));
    let refusal = {};
    for (const token of new Set([stored, fragment.get("token")])) {
      if (!token || this.phase !== "connecting") continue;
      this.#resume(token, fragment);
      const latest = await this.#follow();
      // A request that came with a link is its sender's, who would get the seat if this phone showed the number.
      const isForeign = latest.seat_request && token !== load("localStorage", "failover.claim", null);
      if (!isForeign && (latest.has_seat_moved || latest.seat_request)) refusal = { ...latest, token };
    }
    while (this.phase === "connecting" || refusal.has_seat_moved) {
      await this.#forgetSeat();
      await this.#askForName(refusal.token ? "" : fragment.get("route"), refusal);
      await this.#until(() => this.#token);
      refusal = { ...(await this.#follow()), token: this.#token };
      if (!refusal.has_seat_moved) break;
    }
    const hasLeft = this.#calls[0]?.body.type === "leave" || this.status === "left";
    this.#forgetFormerCopy();
    this.#change({ status: hasLeft ? "left" : "removed", notice: this.#fullNotice });
    this.#wakeLock?.then((lock) => lock?.release());
  }

  /** Return to the state before joining. */
  async #forgetSeat() {
    if (this.player) await this.#until(() => !this.#calls.length); // the room rejects each of them
    this.#token = null;
    this.#newToken = null;
    this.#revision = null;
    this.#confirmed = 0;
    this.#forgetFormerCopy();
    this.#calls = [];
    this.#announcement = null;
    const seat = { player: null, seat: null, view: null, actions: [] };
    Object.assign(this, { ...seat, status: "connecting", phase: "connecting" });
  }

  /** Find out which room this is, and return the token that this browser has stored for it, if any. */
  async #findRoom() {
    const seats = load("localStorage", "failover.seats", []);
    for (;;) {
      const { room, status } = await post(this.#origin, "ping", {});
      const seat = room ? seats.find((each) => each.room === room) : seats[0];
      [this.#room, this.#members] = [room ?? seat?.room, seat?.members ?? []];
      if (room) return seat?.token;
      // The page may have come from the cache, and its member may be gone.
      const other = seat && [0, 503].includes(status) && (await this.#firstToAnswer(false));
      if (other) {
        this.#origin = other;
        return seat.token;
      }
      await sleep(RETRY_MS);
    }
  }

  /** Continue where the previous page in this tab has stopped. */
  #resume(token, fragment) {
    const tab = load("sessionStorage", "failover.tab", {});
    const link = fragment.get("token") === token ? fragment : new URLSearchParams();
    const count = (name) => (/^\d{1,15}$/.test(link.get(name)) ? Number(link.get(name)) : null);
    const own = tab.token === token ? tab : { calls: [] };
    this.#token = token;
    this.#revision = count("revision") ?? own.revision ?? null;
    this.#confirmed = count("confirmed") ?? own.confirmed ?? 0;
    this.#resumedBasis = own.basis ?? null;
    this.#drafts = new URLSearchParams(link.get("drafts") ?? "");
    const formerBasis = link.has("token") ? link.get("former") : own.formerBasis;
    this.#formerBasis = BASIS_PATTERN.test(formerBasis) ? formerBasis : null;
    // If a number were used in two copies of the game, each would seem to have the other's move.
    this.#number = count("number") ?? own.number ?? 0;
    if (!this.#isReplaying) this.#event = count("event") ?? own.event ?? null;
    this.#calls = own.calls.map((call) => ({ ...call, isUncertain: "number" in call.body }));
  }

  /** Show the join form. `refusal` is the room's response to this phone's earlier token, if that is of any use. */
  async #askForName(route, refusal) {
    const hello = this.#code ? await this.#askExplained("hello", { code: this.#code }) : { status: 403 };
    if (hello.status === 200) {
      this.#members = membersIn(hello);
      await this.#visitOtherMembers(route, hello.own_addresses);
    }
    this.#formerToken = refusal.former_name ? refusal.token : null;
    this.#change({
      status: "joining",
      needsCode: hello.status !== 200,
      title: hello.title ?? this.title,
      formerNames: refusal.former_name ? [refusal.former_name] : [],
      notice: refusal.error ?? hello.error ?? "",
    });
    if (refusal.seat_request) this.#awaitApproval(refusal.token);
  }

  /** The token may be in another member's storage. Visit each of them, and end at this one again. */
  async #visitOtherMembers(route, ownAddresses) {
    const others = this.#members.filter((each) => !ownAddresses.includes(each));
    const home = this.#members.find((each) => originOf(each) === location.origin);
    const stops = route === null ? [...others, home] : route.split(",");
    const known = stops.filter((each) => this.#members.includes(each));
    const replies = await Promise.all(known.map((each) => this.#ping(originOf(each), PROBE_TIMEOUT_MS)));
    const [next, ...rest] = known.filter((_, index) => replies[index].status === 200);
    if (next && next !== home) {
      location.replace(`${originOf(next)}/${this.#code}#route=${rest.join(",")}`);
      await sleep(REQUEST_TIMEOUT_MS);
      window.stop();
    }
  }

  async #join(name, code) {
    if (this.status !== "joining" || this.#token) throw new Error("You have already joined.");
    // An earlier token may have come from a link, so any other seat gets one that only this page knows.
    if (!this.#newToken) this.#newToken = randomHex(16);
    const isTakingBack = this.formerNames.some((each) => each.toLowerCase() === String(name).trim().toLowerCase());
    const token = isTakingBack ? this.#formerToken : this.#newToken;
    this.#saveSeat(token); // first, so that a reload finds the seat even if the response never arrives
    const response = await this.#askExplained("join", { token, code, name });
    if (response.status === 200) this.#enter(token);
    if (this.#token) return this.#until(() => this.status !== "joining");
    if (response.status === 403) this.#change({ needsCode: true });
    if (response.seat_request) {
      save("localStorage", "failover.claim", token);
      this.#change({ notice: response.error });
      this.#awaitApproval(token);
    } else {
      this.#saveSeat(this.#claimToken ?? this.#formerToken ?? token);
    }
    throw new Error(response.error);
  }

  /** Poll until an owner has answered this phone's request for a seat, or it has joined in another way. */
  async #awaitApproval(token) {
    if (this.#claimToken === token) return;
    this.#claimToken = token;
    for (await sleep(APPROVAL_POLL_MS); this.#claimToken === token; await sleep(APPROVAL_POLL_MS)) {
      await this.#until(() => !document.hidden);
      const response = await this.#askExplained("poll", { token, wait: false });
      if (this.#claimToken !== token) return;
      if (response.status === 200) return this.#enter(token);
      if (response.status !== 410) continue;
      if (!response.seat_request) this.#claimToken = null;
      const notice = response.seat_request ? response.error : "Your request for that seat was not approved.";
      if (notice !== this.notice) this.#change({ notice });
    }
  }

  #enter(token) {
    if (this.#token) return;
    this.#token = token;
    this.#claimToken = null;
    this.#saveSeat(token);
    this.#event = 0;
    this.#isReplaying = false;
    this.#wake();
  }

  #saveSeat(token) {
    const others = load("localStorage", "failover.seats", []).filter((each) => each.room !== this.#room);
    const seat = { room: this.#room, token, members: this.#members };
    save("localStorage", "failover.seats", [seat, ...others].slice(0, SEATS_KEPT));
  }

  #saveTab() {
    const calls = this.#calls.map(({ name, body }) => ({ name, body }));
    const tab = { token: this.#token, revision: this.#revision, event: this.#event, confirmed: this.#confirmed, calls };
    tab.number = this.#number;
    tab.basis = this.#basis;
    tab.formerBasis = this.#formerBasis;
    save("sessionStorage", "failover.tab", this.#isMoving === "navigating" ? {} : tab);
  }

  // --- members ---

  #ping(origin, timeoutMs, aborter) {
    return post(origin, "ping", { room: this.#room, basis: this.#basis }, timeoutMs, aborter);
  }

  /** Send a request, through as many members as it takes. Calls `onRetry` if an attempt may have had an effect. */
  async #ask(path, body, onRetry = () => {}) {
    for (;;) {
      const response = await this.#attempt(path, body, REQUEST_TIMEOUT_MS);
      if (isFinal(response) || (response.status === 429 && path !== "call")) return response;
      if (response.status !== 429) onRetry();
    }
  }

  /** Like `#ask`, for a phone that is not in the room yet. If the request takes long, `notice` shows why. */
  async #askExplained(path, body) {
    let isOver = false;
    let reason = null;
    const before = this.notice;
    const explain = async () => {
      for (await sleep(NOTICE_AFTER_MS); !isOver; await sleep(NOTICE_AFTER_MS)) {
        const reply = await this.#ping(this.#origin, PROBE_TIMEOUT_MS);
        if (isOver) return;
        reason = reply.is_paused ? reply.interruption || "The game is paused." : "Reconnecting…";
        if (reason !== this.notice) this.#change({ notice: reason });
      }
    };
    explain();
    const response = await this.#ask(path, body);
    isOver = true;
    if (reason === this.notice) this.#change({ notice: before });
    return response;
  }

  /** Send a request to the current member. If that fails, switch to another member before returning. */
  async #attempt(path, body, timeoutMs) {
    await this.#search;
    const aborter = new AbortController();
    this.#inFlight.add(aborter);
    const request = { room: this.#room, confirmed: this.#confirmed, ...body };
    const response = await post(this.#origin, path, request, timeoutMs, aborter);
    const wasCurrent = this.#inFlight.delete(aborter);
    if (response.status === 503 && response.is_other_copy) this.#change({ notice: response.error });
    const hasFailed = !isFinal(response) && wasCurrent;
    // WebKit aborts a page's requests when a navigation begins. That is no failure of the member.
    if (response.status === 429 || (hasFailed && this.#isMoving === "navigating")) {
      await sleep(RETRY_MS);
    } else if (hasFailed) {
      if (!this.#search) this.#search = this.#findMember();
      await this.#search;
    }
    return response;
  }

  #use(origin) {
    if (this.#origin === location.origin) this.#leftHomeAt = performance.now();
    this.#origin = origin;
    for (const aborter of this.#inFlight) aborter.abort();
    this.#inFlight.clear();
  }

  async #findMember() {
    this.#stopMoving();
    const isRepeated = performance.now() - this.#searchedAt < RETRY_MS;
    const timer = setTimeout(() => this.player && this.#change({ status: "reconnecting" }), NOTICE_AFTER_MS);
    if (isRepeated) await sleep(RETRY_MS); // a member that answers pings can still fail other requests
    this.#use(await this.#firstToAnswer(true));
    clearTimeout(timer);
    this.#searchedAt = performance.now();
    this.#search = null;
  }

  /**
   * Ping all members, and resolve to the first that is running. With `isPatient`, keep trying until one answers.
   * Another copy of the game may lack this guest's moves, so it is the last resort.
   */
  #firstToAnswer(isPatient) {
    return new Promise((resolve) => {
      let isOver = false;
      const aborters = [];
      const finish = (origin) => {
        isOver = true;
        for (const aborter of aborters) aborter.abort();
        resolve(origin);
      };
      const probe = async (origin, index) => {
        let otherCopyAt = Infinity;
        do {
          const reply = await this.#ping(origin, REQUEST_TIMEOUT_MS, (aborters[index] = new AbortController()));
          if (reply.is_paused) await sleep(PROBE_TIMEOUT_MS); // prefer a member that can reach the host
          otherCopyAt = reply.is_other_copy ? Math.min(otherCopyAt, performance.now()) : Infinity;
          const waitMs = reply.interruption ? SPLIT_WAIT_MS : OWN_COPY_WAIT_MS;
          const isFallback = reply.is_other_copy ? performance.now() - otherCopyAt >= waitMs : reply.status === 200;
          if (canPlayAt(reply) || (isPatient && isFallback)) return finish(origin);
          await sleep(RETRY_MS);
        } while (isPatient && !isOver);
      };
      [...new Set([location.origin, ...this.#members.map(originOf)])].forEach(probe);
      if (!isPatient) setTimeout(finish, PROBE_TIMEOUT_MS, null);
    });
  }

  // --- returning to the copy that has this guest's moves ---

  async #watchFormerCopy() {
    for (;;) {
      await this.#until(() => this.#formerBasis && this.player && !this.#isOut && !document.hidden);
      await this.#checkFormerCopy();
      await sleep(FORMER_COPY_POLL_MS);
    }
  }

  /** Switch to a missing member if it has the moves that the current one lacks, or else tell the player. */
  async #checkFormerCopy() {
    const [origin, basis] = [this.#origin, this.#formerBasis];
    const missing = this.#members.filter((each) => !this.#connectedMembers.includes(each)).map(originOf);
    const ping = (target) => post(target, "ping", { room: this.#room, basis }, POLL_TIMEOUT_MS);
    const isUnchanged = () => origin === this.#origin && basis === this.#formerBasis && !this.#search;
    const current = await ping(origin);
    if (current.status !== 200 || !isUnchanged()) return;
    const wasWaiting = Boolean(this.#returnNotice);
    this.#returnNotice = current.is_other_copy && missing.length ? MAY_RETURN : "";
    if (this.#returnNotice && !wasWaiting) this.#announcement = null; // it would repeat or contradict the notice
    if (current.is_other_copy === false && wasWaiting) this.#announce(HAS_RETURNED);
    const lossShown = current.is_other_copy && !missing.length ? this.#announce(MOVES_LOST) : null;
    this.#refreshNotice();
    if (!missing.length) {
      await lossShown; // if the page moves or reloads meanwhile, the next one announces the loss again
      if (basis === this.#formerBasis) this.#forgetFormerCopy();
      this.#saveTab();
    }
    if (!this.#returnNotice) return;
    const replies = await Promise.all(missing.map(ping));
    const former = missing[replies.findIndex(canPlayAt)];
    if (!former || !isUnchanged() || this.#calls.length || this.#isMoving === "navigating") return;
    this.#stopMoving();
    this.#use(former);
    this.#basis = basis;
    this.#event = null; // each copy numbers its own events
    this.#returnNotice = "";
    this.#announce(HAS_RETURNED);
    this.#emit("missed");
  }

  #onMoveAccepted(number) {
    this.#confirmed = number;
    this.#forgetFormerCopy();
    this.#refreshNotice();
  }

  #forgetFormerCopy() {
    this.#formerBasis = null;
    this.#returnNotice = "";
  }

  #onMovesMissing() {
    this.#confirmed = 0;
    this.#formerBasis = this.#basis ?? this.#resumedBasis;
  }

  // --- the state ---

  /** Poll until the guest is no longer in the room, and return the response that shows that. */
  async #follow() {
    let polled = null;
    let silence = null; // outlasts failed polls, because a member can answer a ping and then fail
    for (;;) {
      if (document.hidden && polled) {
        polled = null; // a locked phone counts as disconnected, even if its browser keeps running
        await this.#until(() => !document.hidden);
      }
      silence ??= setTimeout(() => this.#onSilence(), POLL_TIMEOUT_MS + NOTICE_AFTER_MS);
      await this.#search;
      const origin = this.#origin;
      const body = { token: this.#token, revision: this.#revision, event: this.#event, wait: origin === polled };
      body.confirmed = this.#confirmed;
      body.basis = this.#basis;
      const timeoutMs = body.wait ? POLL_TIMEOUT_MS : REQUEST_TIMEOUT_MS;
      const response = await (this.player ? this.#attempt("poll", body, timeoutMs) : this.#askExplained("poll", body));
      if (isFinal(response)) {
        clearTimeout(silence);
        silence = null;
      }
      if (response.status === 410 || response.status === 400) return response;
      polled = response.status === 200 ? origin : null;
      if (!polled) continue;
      if (!body.wait) this.#keepScreenAwake();
      if (response.has_lost_moves && this.#confirmed === body.confirmed) this.#onMovesMissing();
      this.#update(response);
      if (!this.player) polled = null; // a paused member that is behind has sent no state, so ask for it again
      if (response.is_paused) {
        const running = await this.#firstToAnswer(false);
        if (running && running !== this.#origin) this.#use(running);
      } else if (origin !== location.origin) this.#move();
    }
  }

  #onSilence() {
    if (this.status === "connected") this.#change({ status: "reconnecting" });
  }

  #update({ revision, timers, is_paused: isPaused, missing, interruption, state, basis, ...news }) {
    const { event, events = [], failures = [], announcements = [], has_missed_events } = news;
    [this.#revision, this.#timers, this.#timersAt] = [revision, timers, performance.now()];
    const status = this.status === "left" ? "left" : isPaused ? "paused" : "connected";
    if (state) {
      const { members, secure_members, connected_members = [], number, notice, ...properties } = state;
      this.#number = Math.max(this.#number, number);
      this.#connectedMembers = connected_members;
      if (!this.player || String(membersIn(state)) !== String(this.#members)) {
        this.#members = membersIn(state);
        this.#saveSeat(this.#token);
      }
      const hasMissed = has_missed_events && this.#event !== 0;
      this.#event = event;
      this.#basis = basis;
      this.#saveTab();
      this.#roomNotice = notice;
      if (announcements.length && !this.#isReplaying) this.#announce(announcements.slice(-3).join(" "));
      this.#isReplaying = false;
      const own = { notice: this.#fullNotice, formerNames: [], status, missing, interruption };
      this.#change({ ...properties, ...own });
      this.#restoreDrafts();
      if (hasMissed) this.#emit("missed");
      for (const value of events) this.#emit("event", value);
      for (const message of failures) this.#emit("failure", message);
      for (const message of announcements) this.#emit("announcement", message);
    } else if (status !== this.status || String(missing) !== String(this.missing) || interruption !== this.interruption) {
      this.#change({ status, missing, interruption });
    }
  }

  /** Add a sentence to `notice` for a while, which is where every page shows it. */
  async #announce(text) {
    const announcement = { text };
    this.#announcement = announcement;
    await sleep(ANNOUNCEMENT_MS);
    if (this.#announcement !== announcement) return;
    this.#announcement = null;
    this.#change({ notice: this.#fullNotice });
  }

  #refreshNotice() {
    if (this.notice !== this.#fullNotice) this.#change({ notice: this.#fullNotice });
  }

  get #fullNotice() {
    return [this.#announcement?.text, this.#returnNotice, this.#roomNotice].filter(Boolean).join(" ");
  }

  /** Only a secure page has this API. Safari may refuse until the player taps, so each call tries again. */
  #keepScreenAwake() {
    const api = globalThis.navigator?.wakeLock;
    if (!api || this.#wakeLock || this.#isOut) return;
    const forget = () => void (this.#wakeLock = null);
    this.#wakeLock = api.request("screen").then((lock) => {
      lock.addEventListener("release", forget);
      return lock;
    }, forget);
  }

  #change(properties) {
    Object.assign(this, properties);
    this.#emit("change");
    this.#wake();
  }

  #emit(type, value) {
    for (const entry of [...this.#listeners]) {
      try {
        if (entry.type === type) entry.listener(value);
      } catch (error) {
        console.error(error); // a bug in the page must not stop the connection
      }
    }
  }

  async #until(condition) {
    while (!condition()) await new Promise((resolve) => this.#wakers.push(resolve));
  }

  #wake() {
    for (const resolve of this.#wakers.splice(0)) resolve();
  }

  // --- moving the page to the current member's origin ---

  get #unsentFields() {
    const fields = new Set([...this.#typedIn, ...document.querySelectorAll("[data-draft]")]);
    return [...fields].filter((field) => field.offsetParent && field.value && field.value !== field.defaultValue);
  }

  #isQuiet() {
    if (!this.mayReload || this.#calls.length) return false;
    const fields = this.#unsentFields;
    const isIdle = performance.now() - this.#usedAt > (fields.length ? DRAFT_QUIET_MS : QUIET_MS);
    return isIdle && fields.every((field) => field.dataset.draft);
  }

  /** Only the first state gets the drafts. A field that appears later may belong to another question. */
  #restoreDrafts() {
    for (const [key, text] of this.#drafts) {
      const field = [...document.querySelectorAll("[data-draft]")].find((each) => each.dataset.draft === key);
      if (!field) continue;
      field.value = text;
      field.focus();
      field.dispatchEvent(new Event("input", { bubbles: true }));
    }
    this.#drafts = new URLSearchParams();
  }

  /** Whether the page's own member may only seem to have failed, because downloads are holding up the requests. */
  #isHomeBusy() {
    const isConnected = this.#connectedMembers.some((each) => originOf(each) === location.origin);
    return isConnected && performance.now() - this.#leftHomeAt < HOME_GRACE_MS;
  }

  async #move() {
    if (this.#isMoving || !this.#isQuiet()) return;
    const attempt = (this.#isMoving = {});
    const home = await this.#ping(location.origin, PROBE_TIMEOUT_MS);
    const isHomeBack = canPlayAt(home);
    const target = isHomeBack ? home : await this.#ping(this.#origin, PROBE_TIMEOUT_MS);
    if (this.#isMoving !== attempt) return;
    this.#isMoving = false;
    if (isHomeBack) this.#use(location.origin);
    else if (target.status === 200 && this.#isQuiet() && !this.#isHomeBusy()) this.#navigate();
  }

  async #navigate() {
    if (this.#origin === location.origin) return;
    const began = performance.now();
    this.#navigatedAt = began;
    this.#isMoving = "navigating";
    this.#saveTab();
    const seat = new URLSearchParams({ token: this.#token, revision: this.#revision, event: this.#event });
    seat.set("confirmed", this.#confirmed);
    seat.set("number", this.#number);
    seat.set("drafts", new URLSearchParams(this.#unsentFields.map((field) => [field.dataset.draft, field.value])));
    if (this.#formerBasis) seat.set("former", this.#formerBasis);
    location.replace(`${this.#origin}${location.pathname}#${seat}`);
    await sleep(REQUEST_TIMEOUT_MS);
    if (this.#navigatedAt === began) this.#stopMoving();
  }

  #stopMoving() {
    if (this.#isMoving === "navigating") window.stop();
    this.#isMoving = false;
  }

  /** A tap can come too late to stop the navigation, and the next page cannot read this origin's storage. */
  #flushCalls() {
    if (!this.#calls.length || performance.now() - this.#navigatedAt > 2 * REQUEST_TIMEOUT_MS) return;
    let after = null;
    for (const { body } of this.#calls) {
      body.number ??= ++this.#number;
      post(this.#origin, "call", { ...body, room: this.#room, token: this.#token, after });
      after = body.number;
    }
    this.#saveTab();
  }

  #onUse() {
    this.#usedAt = performance.now();
    for (const field of this.#typedIn) if (!field.isConnected) this.#typedIn.delete(field);
    this.#stopMoving();
  }

  // --- calls ---

  #call(name, body) {
    const result = new Promise((resolve, reject) => {
      const text = JSON.stringify(body);
      const call = { name, body: { ...JSON.parse(text), id: randomHex(8), basis: this.#basis }, resolve, reject };
      if (!this.player || this.#isOut) this.#reject(call, "You are not in this room.");
      else if (new Blob([text]).size > BODY_SIZE_MAX - 256) this.#reject(call, "That move is too large.");
      else if (this.#calls.length >= PENDING_MAX) this.#reject(call, "Too many moves are still pending.");
      else {
        this.#onUse();
        this.#keepScreenAwake();
        this.#calls.push(call);
        this.#saveTab();
        this.#change({});
      }
    });
    result.catch(() => {}); // the "rejected" event reports it too
    return result;
  }

  get #isOut() {
    return this.status === "removed" || this.status === "left";
  }

  #reject(call, reason) {
    call.reject?.(new Error(reason));
    this.#emit("rejected", { name: call.name, reason });
  }

  async #sendCalls() {
    for (;;) {
      await this.#until(() => this.#calls.length && this.player);
      const [call] = this.#calls;
      const response = await this.#deliver(call);
      if (call.body.type === "move" && response.rejected === null) this.#onMoveAccepted(call.body.number);
      const hasLeft = call.body.type === "leave" && [200, 410].includes(response.status);
      // After `continue_alone`, the state may never reach this revision.
      const shown = this.#until(() => !(this.#revision < response.revision) || this.#isOut);
      if (!hasLeft) await Promise.race([shown, sleep(REQUEST_TIMEOUT_MS)]);
      this.#calls.shift();
      this.#saveTab();
      this.#change(hasLeft ? { status: "left" } : {});
      const reason = hasLeft ? null : (response.error ?? response.rejected);
      if (reason === null) call.resolve?.(response.value);
      else this.#reject(call, reason);
    }
  }

  async #deliver(call) {
    for (;;) {
      call.body.number ??= ++this.#number;
      this.#saveTab();
      const response = await this.#ask("call", { ...call.body, token: this.#token }, () => (call.isUncertain = true));
      if (response.is_other_copy && call.isUncertain) {
        return { error: "That was sent to another copy of the game, and may have counted only there." };
      }
      if (response.status !== 409) return response;
      // Another tab has made calls. The room remembers only the last one, so ours may have preceded them.
      this.#number = Math.max(this.#number, response.number);
      if (call.isUncertain && response.number > call.body.number) {
        return { error: "Your seat was used in another tab, so this move may not have counted." };
      }
      delete call.body.number;
      call.isUncertain = false;
    }
  }
}

export function connect(options) {
  return new Room(options);
}
