// The `failover sidecar` client for browsers and Node.js. Copy this file into your game; it has no
// dependencies. Load it with <script src="failover_client.js"></script> or require("./failover_client.js").
// See docs/engines/sidecar-protocol.md for all messages and their guarantees.
"use strict";

// A failed operation. It had no effect, unless `error` is "OutcomeUnknown", in which case it may have.
class SidecarError extends Error {
  constructor(error, message) {
    super(message);
    this.error = error;
  }
}

// The base class for your game. Override the methods in the first section and call those in the second.
class SidecarGame {
  // --- Methods to override. Every player's game calls `restore` and `apply` in the same order ---

  // Load a state that `snapshot` returned in any player's game, or the initial state if given null.
  restore(state) {}

  // Apply `command.body`, sent by member `command.from`, and return the result for the sender.
  // Must be deterministic: use only the state and the command, never a clock, an RNG or local settings.
  apply(command) {}

  // Return the whole game state as JSON data. Optional for games of up to a few thousand commands.
  snapshot() {}

  // Return a string that is equal for equal states. Optional; a mismatch triggers a `diverged` message.
  digest() {}

  // On the host, after connect(..., {decides: true}): propose or refuse a player's request.
  decide(request) {}

  // Handle any other message: `ready`, `host_changed`, `members`, `quorum_lost`, `closed`, ...
  onMessage(message) {}

  // --- Methods and fields for your game to use ---

  constructor() {
    this.me = ""; // this player's member ID
    this.name = "";
    this.members = [];
    this.keys = {}; // shared by all players; `await ask("write", {write: {key: value}})` updates them
    this.epoch = null; // set only while this player is the host
    this._pendingResponses = new Map();
    this._lastMessageId = 0;
    this._restoreParts = [];
    this._send = null;
    this._launchingSidecar = null; // the child process, until it is connected
    this._closeCalls = 0;
  }

  // Start a sidecar with arguments such as ["--create", "--name", "ada"], and connect to it. Node.js only.
  async start(args, { program = "failover", decides = false } = {}) {
    const closeCalls = this._closeCalls;
    const child = require("node:child_process").spawn(program, ["sidecar", "--log-level=warning", ...args], {
      stdio: ["pipe", "pipe", "inherit"],
      // On Windows, Node.js kills an attached child when the game exits, before it can hand over.
      detached: process.platform === "win32",
      windowsHide: true,
    });
    this._launchingSidecar = child;
    const line = await new Promise((resolve, reject) => {
      const gone = () => reject(new SidecarError("Stopped", "the sidecar exited; see its standard error output"));
      let text = "";
      child.once("error", reject).once("exit", gone);
      child.stdout.on("data", (data) => (text += data).includes("\n") && resolve(text));
    }).finally(() => this._failIfClosedSince(closeCalls));
    const endpoint = JSON.parse(line);
    await this.connect(endpoint.port, endpoint.token, { decides }).finally(() => this._failIfClosedSince(closeCalls));
  }

  // Connect to a sidecar that is already running.
  async connect(port, token, { decides = false } = {}) {
    const closeCalls = this._closeCalls;
    await new Promise((resolve, reject) => {
      const failed = () => reject(new SidecarError("Closed", `cannot connect to a sidecar on port ${port}`));
      const closed = () => (failed(), this._onSidecarClosed());
      const opened = (send) => ((this._send = send), resolve());
      if (typeof WebSocket === "undefined") {
        const socket = require("node:net").connect(port, "127.0.0.1", () => opened((line) => socket.write(line + "\n")));
        let rest = "";
        socket.setEncoding("utf8").setNoDelay().on("error", failed).on("close", closed);
        socket.on("data", (text) => (rest = this._dispatchLines(rest + text)));
      } else {
        const socket = new WebSocket(`ws://127.0.0.1:${port}/game`);
        socket.onopen = () => opened((line) => socket.send(line));
        socket.onmessage = (event) => this._dispatchLines(event.data + "\n");
        socket.onerror = failed;
        socket.onclose = closed;
      }
    });
    this._launchingSidecar = null;
    const hello = this.ask("hello", { token, decides });
    if (closeCalls !== this._closeCalls) this.notify("close");
    await hello.finally(() => this._failIfClosedSince(closeCalls));
  }

  // Submit a command for every player's game to apply, and return this game's result for it. Waits through a pause.
  request(body) {
    return this.ask("request", { body, wait: true });
  }

  // Send a message to the sidecar and return its response.
  ask(type, fields = {}) {
    return new Promise((resolve, reject) => {
      const id = ++this._lastMessageId;
      this.notify(type, { id, ...fields });
      this._pendingResponses.set(id, { resolve, reject });
    });
  }

  // Send a message without waiting for a response, such as notify("send", {body: [x, y]}) in every frame.
  notify(type, fields = {}) {
    if (!this.isConnected) throw new SidecarError("Closed", "not connected to a sidecar; nothing was sent");
    this._send(JSON.stringify({ type, ...fields }));
  }

  // Shut down the sidecar, which hands over first if this player is the host. A pending `start` fails with "Closed".
  close() {
    this._closeCalls++;
    if (this._launchingSidecar?.pid) this._launchingSidecar.kill();
    if (this.isConnected) this.notify("close");
  }

  get isConnected() {
    return this._send !== null;
  }

  // --- Internals ---

  _failIfClosedSince(closeCalls) {
    if (closeCalls !== this._closeCalls) throw new SidecarError("Closed", "the game was closed during startup");
  }

  _onSidecarClosed() {
    if (!this.isConnected) return;
    this._send = this.epoch = null;
    const gone = new SidecarError("OutcomeUnknown", "the sidecar disconnected; the outcome is unknown");
    for (const answer of this._pendingResponses.values()) answer.reject(gone);
    this._pendingResponses.clear();
    this.onMessage({ type: "closed" });
  }

  _dispatchLines(text) {
    const lines = text.split("\n");
    const rest = lines.pop();
    for (const line of lines) if (line) this._dispatchMessage(JSON.parse(line));
    return rest;
  }

  _dispatchMessage(message) {
    switch (message.type) {
      case "command":
        return this._apply(message);
      case "answer":
        return this._resolve(message, message.value);
      case "restore":
        return this._restore(message);
      case "snapshot":
        return this._sendSnapshot(message.index);
      case "digest":
        return this._sendDigest(message.index);
      case "ping":
        return this.notify("pong");
      case "request":
        return this.decide(message);
    }
    this._updateCachedFields(message);
    this.onMessage(message);
  }

  // Apply a command. An exception occurs in every game, so all continue and the sender gets the error.
  _apply(message) {
    let value;
    try {
      value = this.apply(message);
    } catch (error) {
      console.error(error);
      message = { ...message, error: "ApplyFailed", words: String(error) };
    }
    this._resolve(message, value);
  }

  _updateCachedFields(message) {
    if (message.type === "opened") {
      [this.me, this.name, this.keys] = [message.member, message.name, {}];
    } else if (message.type === "members") {
      this.members = message.members;
    } else if (message.type === "keys") {
      for (const [key, value] of Object.entries(message.keys)) {
        if (value === null) delete this.keys[key];
        else this.keys[key] = value;
      }
    } else if (message.type === "become_host" || message.type === "stop_host") {
      this.epoch = message.type === "become_host" ? message.epoch : null;
    }
  }

  _resolve(message, value) {
    const answer = this._pendingResponses.get(message.id);
    if (!answer) return;
    this._pendingResponses.delete(message.id);
    if (message.error) answer.reject(new SidecarError(message.error, message.words));
    else answer.resolve(value);
  }

  _restore(message) {
    this._restoreParts.push(message.part);
    if (message.more) return;
    const text = this._restoreParts.splice(0).join("");
    this.restore(text ? JSON.parse(text) : null);
  }

  _sendDigest(index) {
    const digest = this.digest();
    if (digest !== undefined) this.notify("digest", { index, digest });
  }

  _sendSnapshot(index) {
    const state = this.snapshot();
    if (state === undefined) return;
    const parts = JSON.stringify(state).match(/[^]{1,30000}/gu); // the u flag keeps surrogate pairs together
    parts.forEach((part, at) => this.notify("snapshot", { index, part, more: at + 1 < parts.length }));
  }
}

if (typeof module !== "undefined") module.exports = { SidecarGame, SidecarError };
