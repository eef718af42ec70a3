// Exercises the installed npm package against its bundled sidecar.
import assert from "node:assert/strict";
import { once } from "node:events";
import { FailoverGame, SidecarError } from "failover-sidecar";

const options = { gameId: "org.example.test", maxPlayers: 2 };
const fails = (promise, kind) => assert.rejects(promise, (error) => error instanceof SidecarError && error.error === kind);

async function until(game, condition) {
  while (!condition()) await once(game, "sidecarMessage");
}

class Referee extends FailoverGame {
  apply({ body }) {
    return body;
  }

  decide({ number, epoch, body }) {
    if (body === "cheat") this.notify("refuse", { request: number, epoch, why: "no" });
    else this.notify("propose", { request: number, epoch, body });
  }
}

assert.throws(() => new FailoverGame({}), /gameId/);

const ada = new Referee({ ...options, name: "ada" });
const seen = [];
for (const event of ["playerJoined", "playerConnected", "playerLeft"]) {
  ada.on(event, (player) => seen.push(`${event} ${player.name}`));
}
assert.equal(await ada.resume(), false);
const code = await ada.create({ title: "Ada's game" });
assert.equal(await ada.code(), code);
await fails(ada.create(), "UsageError");

const stranger = new FailoverGame({ gameId: "org.example.other" });
await fails(stranger.join(code), "NotAdmitted");
await stranger.close();

const ben = new Referee({ ...options, name: "ben" });
let listed = [];
while (listed.length === 0) listed = await ben.findGames();
assert.deepEqual([listed[0].title, listed[0].code], ["Ada's game", code]);
await fails(ben.join("?"), "BadTicket");
await ben.join(code);
const changed = once(ada, "stateChanged");
assert.equal(await ben.request("move"), "move");
await changed;
await fails(ben.request("cheat"), "Refused");
await until(ben, () => ben.players.length === 2 && ben.host);
assert.deepEqual([ben.me.name, ...ben.players.map((player) => player.name)], ["ben", "ada", "ben"]);

await ben.ask("write", { write: { color: "blue" } });
await until(ada, () => ada.keys.color === "blue");

const third = new Referee(options);
await fails(third.join(code), "NotAdmitted");
await third.close();

await until(ada, () => seen.includes("playerConnected ben"));
const closed = once(ben, "closed");
ben.notify("leave");
await closed;
await until(ada, () => seen.includes("playerLeft ben"));
assert.deepEqual([...new Set(seen.filter((each) => each.endsWith("ben")))], [
  "playerJoined ben",
  "playerConnected ben",
  "playerLeft ben",
]);
await ada.close();
assert.deepEqual([ada.isOpen, ada.players, ada.epoch], [false, [], null]);
