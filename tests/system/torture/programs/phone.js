// A guest that runs the real JavaScript client under Node.js, and writes the same records as player.py.

const { appendFileSync, readFileSync } = require("node:fs");
const { webcrypto } = require("node:crypto");

const MOVE_MS = 450;
const SCREEN_MS = 200;
const PENDING_MAX = 4;

const options = JSON.parse(process.argv.at(-1));
const source = readFileSync("failover/rooms/guests/web/failover.js", "utf8").replace("export function", "function");
const load = new Function("location", "history", "document", "addEventListener", "crypto", `${source}; return connect`);
const ignore = () => {};
const { origin, host, pathname } = new URL(options.code);
const location = { origin, host, pathname, hash: "#route=" };
const room = load(location, { replaceState: ignore }, { addEventListener: ignore }, ignore, webcrypto)();
room.mayReload = false;

const pending = new Set();
let number = 0;

function record(kind, values) {
  const at = Number(process.hrtime.bigint()) / 1e9; // the same clock as Python's `time.monotonic`
  appendFileSync(options.records, `${JSON.stringify({ at, kind, ...values })}\n`);
}

async function move() {
  if (!room.view || pending.size >= PENDING_MAX) return;
  const entry = `${options.process}.${++number}`;
  record("sent", { entry });
  pending.add(entry);
  try {
    record("confirmed", { entry, position: await room.send("dig", { entry }) });
  } catch (error) {
    record(error.message.includes("may have counted") ? "unknown" : "rejected", { entry, text: error.message });
  }
  pending.delete(entry);
}

function draw() {
  record("screen", {
    prompt: room.interruption || (room.status === "connected" ? "" : room.status),
    choices: [],
    view: room.view,
    pending: [...pending][0] ?? null,
    id: room.player?.id ?? null,
    players: room.players.filter((each) => !each.has_left).map((each) => [each.name, each.is_connected]),
  });
}

const stopJoining = room.on("change", () => {
  if (room.status !== "joining") return;
  stopJoining();
  room.join(options.name);
});
room.on("event", ([position, entry]) => record("event", { entry, position }));
room.on("missed", () => record("EventsMissed"));
room.on("failure", (text) => record("RulesFailed", { text }));
room.on("announcement", (text) => record("announcement", { text }));
setInterval(move, MOVE_MS);
setInterval(draw, SCREEN_MS);
