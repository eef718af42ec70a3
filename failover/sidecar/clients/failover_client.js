// A game's side of `failover sidecar`, for browsers and Node.js 18. Copy this file into your game; it needs nothing
// else: <script src="failover_client.js"></script>, or require("./failover_client.js").
// docs/reference/sidecar.md has every message, and says what each of them promises.
"use strict";

// Something did not happen; or nobody knows whether it did, if `error` is "OutcomeUnknown".
class SidecarError extends Error {
  constructor(error, words) {
    super(words);
    this.error = error;
  }
}

// Derive your game from this: write the methods of the first part, call those of the second.
class SidecarGame {
  // --- what a game writes; `restore` and `apply` are called in the same order in every player's game ---

  // Begin from what `snapshot` returned, here or elsewhere; null = from the very beginning.
  restore(state) {}

  // Carry out `command.body`, which `command.from` asked for, and return the answer for who did.
  // Nothing but the state and the command may count: no clock, no dice, no setting of this player.
  apply(command) {}

  // Return the whole state, as JSON has it. A game of some thousand commands can do without.
  snapshot() {}

  // Return a text that is equal where states are equal: then `diverged` is heard if they are not.
  digest() {}

  // On the host, after connect(..., {decides: true}): propose or refuse what a player asks for.
  decide(request) {}

  // Take note of anything else: `ready`, `host_changed`, `members`, `quorum_lost`, `closed`, ...
  hear(message) {}

  // --- what a game calls ---

  constructor() {
    this.me = ""; // this player's member
    this.name = "";
    this.members = [];
    this.keys = {}; // that all share; `await ask("write", {write: {key: value}})` changes them
    this.epoch = null; // set while this player's machine hosts
    this._answers = new Map();
    this._last = 0;
    this._parts = [];
    this._send = null;
  }

  // Start a sidecar, with arguments such as ["--found", "--name", "ada"], and connect. In Node.js alone.
  async start(args, { program = "failover", decides = false } = {}) {
    const child = require("node:child_process").spawn(program, ["sidecar", ...args], {
      stdio: ["pipe", "pipe", "inherit"],
      // On Windows, Node.js kills an attached child when the game exits, before it can hand over.
      detached: process.platform === "win32",
      windowsHide: true,
    });
    const line = await new Promise((resolve, reject) => {
      const gone = () => reject(new SidecarError("Stopped", "the sidecar has ended; its standard error says why"));
      let text = "";
      child.once("error", reject).once("exit", gone);
      child.stdout.on("data", (data) => (text += data).includes("\n") && resolve(text));
    });
    const said = JSON.parse(line);
    await this.connect(said.port, said.token, { decides });
  }

  // Connect to a sidecar that runs already.
  async connect(port, token, { decides = false } = {}) {
    await new Promise((resolve, reject) => {
      const failed = () => reject(new SidecarError("Closed", `there is no sidecar at port ${port}`));
      const closed = () => (failed(), this._close());
      const opened = (send) => ((this._send = send), resolve());
      if (typeof WebSocket === "undefined") {
        const socket = require("node:net").connect(port, "127.0.0.1", () => opened((line) => socket.write(line + "\n")));
        let rest = "";
        socket.setEncoding("utf8").setNoDelay().on("error", failed).on("close", closed);
        socket.on("data", (text) => (rest = this._takeLines(rest + text)));
      } else {
        const socket = new WebSocket(`ws://127.0.0.1:${port}/game`);
        socket.onopen = () => opened((line) => socket.send(line));
        socket.onmessage = (event) => this._takeLines(event.data + "\n");
        socket.onclose = closed;
      }
    });
    await this.ask("hello", { token, decides });
  }

  // Have every game apply this, and return what this one answered.
  request(body) {
    return this.ask("request", { body });
  }

  // Say something that gets an answer, and return that.
  ask(type, fields = {}) {
    return new Promise((resolve, reject) => {
      const id = ++this._last;
      this.say(type, { id, ...fields });
      this._answers.set(id, { resolve, reject });
    });
  }

  // Say something and go on, such as say("send", {body: [x, y]}), 60 times a second.
  say(type, fields = {}) {
    if (!this.isConnected) throw new SidecarError("Closed", "there is no connection to a sidecar; nothing happened");
    this._send(JSON.stringify({ type, ...fields }));
  }

  // Hand over, and end the sidecar.
  close() {
    if (this.isConnected) this.say("close");
  }

  get isConnected() {
    return this._send !== null;
  }

  // --- the rest is between this file and the sidecar ---

  _close() {
    if (!this.isConnected) return;
    this._send = null;
    const gone = new SidecarError("OutcomeUnknown", "the sidecar has gone; it may have happened");
    for (const answer of this._answers.values()) answer.reject(gone);
    this._answers.clear();
    this.hear({ type: "closed" });
  }

  _takeLines(text) {
    const lines = text.split("\n");
    const rest = lines.pop();
    for (const line of lines) if (line) this._take(JSON.parse(line));
    return rest;
  }

  _take(message) {
    switch (message.type) {
      case "command":
        return this._apply(message);
      case "answer":
        return this._resolve(message, message.value);
      case "restore":
        return this._restore(message);
      case "snapshot":
        return this._giveSnapshot(message.index);
      case "digest":
        return this._giveDigest(message.index);
      case "ping":
        return this.say("pong");
      case "request":
        return this.decide(message);
    }
    this._keep(message);
    this.hear(message);
  }

  // What fails here fails in every player's game: all go on, and the one that asked hears of it.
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

  _keep(message) {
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
    const answer = this._answers.get(message.id);
    if (!answer) return;
    this._answers.delete(message.id);
    if (message.error) answer.reject(new SidecarError(message.error, message.words));
    else answer.resolve(value);
  }

  _restore(message) {
    this._parts.push(message.part);
    if (message.more) return;
    const text = this._parts.splice(0).join("");
    this.restore(text ? JSON.parse(text) : null);
  }

  _giveDigest(index) {
    const digest = this.digest();
    if (digest !== undefined) this.say("digest", { index, digest });
  }

  _giveSnapshot(index) {
    const state = this.snapshot();
    if (state === undefined) return;
    const parts = JSON.stringify(state).match(/[^]{1,30000}/gu); // never in the middle of a character
    parts.forEach((part, at) => this.say("snapshot", { index, part, more: at + 1 < parts.length }));
  }
}

if (typeof module !== "undefined") module.exports = { SidecarGame, SidecarError };
