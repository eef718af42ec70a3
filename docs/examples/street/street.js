// A small multiplayer game that uses the sidecar. Run `node street.js --create --name ada`, or open street.html.
//
// Players walk on a circular street and cannot step onto an occupied cell. Type a or d and press Enter to step left
// or right. The first player's program prints a ticket, and the others join with `--ticket TICKET`. With --bot, the
// player moves automatically. All other arguments are passed to `failover sidecar`. The versions of this game in
// other languages can join the same session.
"use strict";

const CELLS = 24;
const Base = typeof require === "undefined" ? SidecarGame : require("./failover_client.js").SidecarGame;

// The game rules, which must be identical for every player.
class Street extends Base {
  restore(state) {
    this.players = state || {}; // keyed by member ID
  }

  snapshot() {
    return this.players;
  }

  digest() {
    const ids = Object.keys(this.players).sort();
    return ids.map((each) => `${each} ${this.players[each].cell} ${this.players[each].steps}`).join(" ");
  }

  apply({ from, body }) {
    const { name, step } = Object(body); // another player's program may send any JSON value
    const taken = Object.values(this.players).map((each) => each.cell);
    if (name !== undefined && !(from in this.players)) {
      const free = [...Array(CELLS).keys()].find((cell) => !taken.includes(cell)) ?? 0;
      this.players[from] = { name: String(name), cell: free, steps: 0 };
    }
    const player = this.players[from];
    if (!player || (step !== 1 && step !== -1)) return "type a or d, and Enter";
    const cell = (player.cell + step + CELLS) % CELLS;
    if (taken.includes(cell)) return "that cell is occupied";
    player.cell = cell;
    player.steps += 1;
    return `step ${player.steps}`;
  }

  // --- display ---

  onMessage(message) {
    if (message.type === "host_changed" && message.reason === "founded") this.print(`${message.name} hosts`);
    if (message.type === "host_changed" && message.reason !== "founded") {
      this.print(`${message.name} hosts: ${Math.round(message.silence_ms + message.election_ms)} ms`);
    }
    if (message.type === "closed") this.print("disconnected from the sidecar");
  }

  print(line) {
    console.log(line);
  }

  async step(step) {
    const started = performance.now();
    const answer = await this.request({ step }).catch((error) => error.message);
    this.print(`${answer}, ${Math.round(performance.now() - started)} ms`);
  }

  async walk() {
    while (this.isConnected) {
      await this.step(Math.random() < 0.5 ? 1 : -1);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}

async function main(args) {
  const game = new Street();
  await game.start(args.filter((each) => each !== "--bot"));
  await game.request({ name: game.name });
  if (args.includes("--create")) game.print(`ticket: ${await game.ask("invite", { uses: 8 })}`);
  if (args.includes("--bot")) return game.walk();
  for await (const key of require("node:readline").createInterface(process.stdin)) {
    await game.step({ a: -1, d: 1 }[key] ?? 0);
    const cells = Object.fromEntries(Object.values(game.players).map((each) => [each.cell, each.name[0]]));
    const scores = Object.values(game.players).map((each) => `  ${each.name} ${each.steps}`);
    game.print([...Array(CELLS).keys()].map((cell) => cells[cell] ?? ".").join("") + scores.join(""));
  }
  game.close();
}

if (typeof require !== "undefined") {
  main(process.argv.slice(2)).catch((error) => {
    console.error(error.message); // such as a mistyped ticket
    process.exit(1);
  });
}
