// The phone's side of Silly Questions. `room.view` is the `View` of rules.py.
//
// The forms are in index.html and are only shown or hidden, so a redraw never loses typed text or focus. Text from
// players reaches the page only through `textContent`, so it is never parsed as HTML.

import { connect } from "./failover.js";

const room = connect();
const $ = (id) => document.getElementById(id);
const count = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;

const BOT_NAMES = "Beep Boop Clank Dot Fizz Gizmo Nuts Pixel Rusty Sprocket Widget Zap".split(" ");
const MESSAGES = {
  connecting: ["Connecting…", "This phone must be on the same Wi-Fi as the screen."],
  removed: ["You were removed", "To join again, scan the code on the screen."],
  left: ["You left the game", "Thanks for playing!"],
};

/** Set an element's text, and hide the element if there is none. */
function write(id, text) {
  if ($(id).textContent !== text) $(id).textContent = text; // or a screen reader would repeat it
  $(id).hidden = !text;
}

/** Show `items` in a list. The elements are reused, so a redraw cannot swallow a tap or move the focus. */
function fill(id, tag, items) {
  const list = $(id);
  while (list.children.length > items.length) list.lastChild.remove();
  while (list.children.length < items.length) {
    const element = list.appendChild(document.createElement(tag));
    element.append(document.createElement("bdi"), document.createElement("small"));
  }
  items.forEach(({ text, note = "", ...properties }, index) => {
    const element = Object.assign(list.children[index], properties);
    [text, note].forEach((value, part) => {
      if (element.children[part].textContent !== value) element.children[part].textContent = value;
    });
  });
}

/** Wait for a call, show why it failed if it did, and return whether it succeeded. */
async function attempt(call) {
  write("error", "");
  try {
    await call;
    return true;
  } catch (error) {
    write("error", error.message);
    $("error").scrollIntoView({ block: "nearest" });
    return false;
  }
}

async function join(name) {
  const hasJoined = await attempt(room.join(name, room.needsCode ? $("code").value.trim() : undefined));
  if (hasJoined) $("join").reset(); // while a field holds text, the page does not move to a surviving laptop
}

function drawJoin() {
  $("code-field").hidden = !room.needsCode;
  $("code").required = room.needsCode;
  const button = (name) => ({ text: `Continue as ${name}`, type: "button", onclick: () => join(name) });
  fill("former", "button", room.formerNames.map(button));
}

function drawLobby() {
  const isOver = room.phase === "over";
  const winners = isOver ? room.result : [];
  const verdict = winners.length ? `${winners.join(" & ")} ${winners.length > 1 ? "win" : "wins"}!` : "Nobody scored.";
  write("lobby-title", isOver ? verdict : "You're in!");

  const score = (player) => room.view.scores[player.id] ?? 0;
  const ranked = isOver ? room.players.filter((each) => !each.has_left).sort((a, b) => score(b) - score(a)) : [];
  fill("standings", "li", ranked.map((player) => ({
    text: player.name,
    note: count(score(player), "point"),
    className: score(player) && score(player) === score(ranked[0]) ? "card row best" : "card row",
  })));
  fill("lineup", "li", (isOver ? [] : room.lineup).map((player) => ({
    text: player.name,
    note: player.is_bot ? "bot" : player.is_ready ? "✓ ready" : "",
    className: "card row",
  })));

  const missing = room.rules.min_players - room.lineup.length;
  const people = room.lineup.filter((player) => !player.is_bot);
  const ready = `${people.filter((player) => player.is_ready).length} of ${people.length}`;
  const waiting = `The game starts when everyone is ready (${ready}).`;
  write("lobby-text", missing > 0 ? `Waiting for ${count(missing, "more player")}. Bots count too.` : waiting);
  write("ready", room.player?.is_ready ? "Wait, I'm not ready" : isOver ? "Play again" : "I'm ready");
  $("ready").className = room.player?.is_ready ? "" : "main";
  $("owner").hidden = !room.isOwner;
  $("start").disabled = missing > 0;
  $("add-bot").disabled = room.lineup.length >= room.rules.max_players;
}

function hint({ step, answer, vote, entries, scores }) {
  if (room.seat === null) return "You are watching until a seat is free.";
  if (step === "writing") return answer ? "Sent! Waiting for the others." : "";
  if (step === "voting") return vote ? "Voted! Waiting for the others." : "Tap the best answer.";
  return entries.length ? `You have ${count(scores[room.player.id] ?? 0, "point")}.` : "Nobody answered.";
}

function drawRound() {
  const { prompt, round, rounds, step, entries, answer, vote } = room.view;
  write("progress", `Round ${round} of ${rounds}`);
  write("prompt", prompt);
  write("hint", hint(room.view));
  write("sent", step === "writing" ? answer ?? "" : "");
  write("answer-label", answer ? "Change your answer" : "Your answer");
  $("write").hidden = step !== "writing" || room.seat === null;

  fill("ballot", "button", (step === "voting" ? entries : []).map(({ text }) => ({
    text,
    note: text === answer ? "Your answer" : text === vote ? "✓ Your vote" : "",
    disabled: text === answer || room.seat === null,
    className: text === vote ? "main" : "",
    onclick: () => attempt(room.send("vote", { text })),
  })));
  fill("reveal", "li", (step === "reveal" ? entries : []).map(({ text, authors, voters }) => ({
    text,
    note: `${authors.join(" & ")} · ${count(voters.length, "vote")}`,
    className: voters.length && voters.length === entries[0].voters.length ? "card best" : "card",
  })));
  drawClock();
}

function drawClock() {
  if (room.phase !== "playing" || !room.view) return;
  const left = room.timeLeft("next_step") ?? 0;
  write("clock", `${Math.ceil(left)} s`);
  $("bar").value = left / room.view.seconds;
}

function banner() {
  if (room.status === "reconnecting") return "Reconnecting… If the screen shows a new game, scan its code.";
  if (room.interruption && room.status !== "left") return room.interruption;
  if (room.status === "paused") return `Paused: waiting for ${room.missing.join(", ") || "another screen"}.`;
  return room.notice === $("error").textContent ? "" : room.notice;
}

let shownStage, shownQuestion;

function draw() {
  const message = MESSAGES[room.status] ?? (room.phase === "connecting" && MESSAGES.connecting);
  const inRoom = room.phase === "playing" ? "round" : "lobby";
  const screen = room.status === "joining" ? "join" : message ? "message" : inRoom;
  for (const id of ["message", "join", "lobby", "round"]) $(id).hidden = id !== screen;

  const question = `${room.match} ${room.view?.round}`;
  const stage = `${screen} ${question} ${room.view?.step}`;
  if (question !== shownQuestion) $("answer").value = ""; // an unsent draft was for the previous question
  if (stage !== shownStage) write("error", "");
  [shownStage, shownQuestion] = [stage, question];

  write("banner", banner());
  write("me", screen === inRoom ? room.player?.name ?? "" : "");
  $("leave").hidden = screen !== inRoom;
  $("again").hidden = room.status !== "left";
  if (screen === "join") drawJoin();
  else if (screen === "lobby") drawLobby();
  else if (screen === "round") drawRound();
  else ["message-title", "message-text"].forEach((id, index) => write(id, message[index]));
}

$("join").onsubmit = (event) => {
  event.preventDefault();
  join($("name").value.trim());
};
$("write").onsubmit = async (event) => {
  event.preventDefault();
  const text = $("answer").value;
  const isSent = await attempt(room.send("answer", { number: room.view.round, text }));
  if (isSent && $("answer").value === text) $("answer").value = ""; // unless the player has typed more meanwhile
};
$("ready").onclick = () => attempt(room.ready(!room.player.is_ready));
$("start").onclick = () => attempt(room.start());
$("add-bot").onclick = () => {
  attempt(room.addBot(BOT_NAMES.find((name) => !room.lineup.some((player) => player.name === name))));
};
$("leave").onclick = () => confirm("Leave the game and give up your points?") && attempt(room.leave());
$("again").onclick = () => location.reload();

room.on("change", draw);
setInterval(drawClock, 200);
draw();
