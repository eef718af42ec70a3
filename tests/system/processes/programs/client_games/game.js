// The game for client_checks.py, with the npm package and thus the JavaScript client.
const { FailoverGame } = require("./index.js");

const game = new FailoverGame({ gameId: "test", program: process.env.SIDECAR, sidecarArgs: process.env.OPTIONS.split(" ") });
game
  .resume()
  .then(() => game.request(1))
  .then(() => "played", (error) => error.error)
  .then((outcome) => console.log("outcome:", outcome));

(function poll() {
  if (require("node:fs").existsSync("close")) game.close();
  else setTimeout(poll, 1);
})();
setInterval(() => {}, 1000);
