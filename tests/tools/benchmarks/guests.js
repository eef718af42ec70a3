// Runs many copies of the real JavaScript client under Node.js, controlled as a `Child`. See guests.py.

const { readFileSync } = require("node:fs");
const http = require("node:http");
const { json } = require("node:stream/consumers");
const { createInterface } = require("node:readline");
const { webcrypto } = require("node:crypto");

const { client, url, count } = JSON.parse(process.argv.at(-1));
const source = readFileSync(client, "utf8").replace("export function", "function");
const globals = ["location", "history", "document", "addEventListener", "crypto", "fetch"];
const load = new Function(...globals, `${source}; return connect`);
const ignore = () => {};
const now = () => Number(process.hrtime.bigint()) / 1e9; // the same clock as Python's `time.monotonic`

function until(room, condition) {
  return new Promise((resolve) => {
    const check = () => condition() && (stop(), resolve(now()));
    const stop = room.on("change", check);
    check();
  });
}

/** Return a `fetch` with its own connections and, on Linux, its own IP address, as each phone has. */
function fetchOfPhone(index) {
  const localAddress = process.platform === "linux" ? `127.0.1.${index + 1}` : undefined;
  const agent = new http.Agent({ keepAlive: true, localAddress });
  return (url, { method, body, signal }) =>
    new Promise((resolve, reject) => {
      const onResponse = (response) => resolve({ status: response.statusCode, json: () => json(response) });
      http.request(url, { method, agent, signal }, onResponse).on("error", reject).end(body);
    });
}

const { origin, host, pathname } = new URL(url);
const rooms = Array.from({ length: count }, (_, index) => {
  const location = { origin, host, pathname, hash: "#route=" };
  const [history, document] = [{ replaceState: ignore }, { addEventListener: ignore }];
  const room = load(location, history, document, ignore, webcrypto, fetchOfPhone(index))();
  room.mayReload = false;
  return room;
});

const operations = {
  async join() {
    for (const [index, room] of rooms.entries()) {
      await until(room, () => room.status === "joining");
      await room.join(`Guest ${index}`);
    }
  },

  /** Tap once, and report how long it took until the last guest's view showed it. */
  async spread({ seat }) {
    await Promise.all(rooms.map((room) => until(room, () => room.view)));
    const [total, began] = [rooms[seat].view.total, now()];
    const sent = rooms[seat].send("tap");
    const times = await Promise.all(rooms.map((room) => until(room, () => room.view.total > total)));
    await sent;
    return { seconds: Math.max(...times) - began };
  },

  /** Let every guest tap, and report when each tap was confirmed. */
  async tap() {
    return { times: await Promise.all(rooms.map((room) => room.send("tap").then(now))) };
  },
};

createInterface({ input: process.stdin })
  .on("line", async (line) => {
    const request = JSON.parse(line);
    console.log(JSON.stringify({ number: request.number, ...(await operations[request.do](request)) }));
  })
  .on("close", () => process.exit());
