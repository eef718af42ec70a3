// The phone's side of Silly Questions: chooses the screen to show, and connects its buttons.
//
// The forms are in index.html and are only shown or hidden, so a redraw never loses typed text or focus.

import { $, fill, write } from "./dom.js";
import { connect } from "./failover.js";
import { drawControls, drawLobby, drawPlayers, seatHolders } from "./lobby.js";
import { drawClock, drawRound } from "./round.js";
import { askFirst, onSingleTap, settle, tap } from "./taps.js";
import { AnswerForm } from "./writing.js";

$("too-old").remove();

const room = connect();
const answerForm = new AnswerForm(room);

const BOT_NAMES = "Beep Boop Clank Dot Fizz Gizmo Nuts Pixel Rusty Sprocket Widget Zap".split(" ");
const WIFI_HINT = location.protocol === "https:" ? "" : "This phone must be on the same Wi-Fi as the screen.";
const MESSAGES = {
  connecting: ["Connecting…", WIFI_HINT],
  removed: ["You were removed", "To join again, scan the code on the screen."],
  left: ["You left the game", "Thanks for playing!"],
};
const HEADINGS = { message: "message-title", join: "join-title", lobby: "lobby-title", round: "prompt" };

let shownStage = "";
let wantsPlayers = false;
let joinedRound = "";

const currentRound = () => (room.phase === "playing" ? `${room.match} ${room.view.round}` : "");

async function join(button, name) {
  const hasJoined = await tap(button, () => room.join(name, room.needsCode ? $("code").value.trim() : undefined));
  if (hasJoined) joinedRound = currentRound();
  draw();
  if ($("error").textContent === room.notice) write("error", ""); // the banner has it, for as long as it holds
}

function drawJoin() {
  $("code-field").hidden = !room.needsCode;
  $("code").required = room.needsCode;
  fill("former", "button", room.formerNames.map((name) => ({
    key: name,
    text: ["Continue as ", { name }],
    type: "button",
    onclick: ({ currentTarget }) => join(currentTarget, name),
  })));
}

function drawMessage() {
  const [title, text] = MESSAGES[room.status] ?? MESSAGES.connecting;
  write("message-title", title);
  write("message-text", text);
}

function banner() {
  if (room.status === "reconnecting") return "Reconnecting… If the screen shows a new game, scan its code.";
  if (room.interruption && room.status !== "left") return room.interruption;
  if (room.status === "paused") return `Paused: waiting for ${room.missing.join(", ") || "another screen"}.`;
  const isHeld = currentScreen() === "round" && room.is_clock_stopped;
  return room.notice || (isHeld ? "The clock is stopped until the phones are back." : "");
}

function currentScreen() {
  if (room.status === "joining") return "join";
  if (room.status in MESSAGES || room.phase === "connecting") return "message";
  return room.phase === "playing" ? "round" : "lobby";
}

function draw() {
  const screen = currentScreen();
  const isInRoom = screen === "lobby" || screen === "round";
  for (const id of Object.keys(HEADINGS)) $(id).hidden = id !== screen;
  $("timer").hidden = screen !== "round";
  $("leave").hidden = !isInRoom;
  $("again").hidden = room.status !== "left";
  if (isInRoom) $("join").reset(); // while a field holds text, the page does not move to a surviving laptop
  else $("question").hidden = true;
  answerForm.update();

  write("banner", banner());
  write("me", isInRoom ? room.player?.name ?? "" : "");
  write("players", screen === "round" && room.isOwner ? `${wantsPlayers ? "Hide" : "Show"} players` : "");
  write("late", joinedRound && joinedRound === currentRound() ? "You joined a match that is under way." : "");
  drawControls(room, isInRoom);
  const listsPlayers = screen === "lobby" || (wantsPlayers && !$("players").hidden);
  drawPlayers(room, listsPlayers ? seatHolders(room) : []);
  ({ message: drawMessage, join: drawJoin, lobby: drawLobby, round: drawRound })[screen](room);
  tick();

  const stage = screen === "round" ? `${currentRound()} ${room.view.step}` : screen;
  if (stage !== shownStage) enter(screen);
  shownStage = stage;
}

/** Starts a new stage at its top. The element that had the focus has usually just been hidden. */
function enter(screen) {
  settle();
  write("error", "");
  $(HEADINGS[screen]).focus({ preventScroll: true });
  scrollTo(0, 0);
}

function tick() {
  if (currentScreen() !== "round") return;
  const secondsLeft = room.timeLeft("next_step") ?? 0;
  drawClock(room, secondsLeft);
  answerForm.onClock(secondsLeft);
}

function addBot() {
  const taken = seatHolders(room).map((player) => player.name.toLowerCase());
  return room.addBot(BOT_NAMES.find((name) => !taken.includes(name.toLowerCase())));
}

$("join").onsubmit = (event) => {
  event.preventDefault();
  join($("join-button"), $("name").value.trim());
};
onSingleTap($("ready"), () => room.ready(!room.player.is_ready));
onSingleTap($("start"), () => room.start());
onSingleTap($("add-bot"), addBot);
$("players").onclick = () => {
  wantsPlayers = !wantsPlayers;
  draw();
};
$("leave").onclick = () => {
  const question = room.phase === "playing" ? "Leave the game and give up your points?" : "Leave the game?";
  askFirst(question, "Yes, leave", () => room.leave());
};
$("again").onclick = () => location.reload();

room.on("change", draw);
setInterval(tick, 200);
draw();
