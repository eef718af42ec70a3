/** The built-in page, for games without a page of their own. It updates the elements of index.html in place. */

import { actionList, keyOf, whileBusy } from "./actions.js";
import { element, keyedList, setChildren, setText } from "./dom.js";
import { connect } from "./failover.js";
import { describe, humanize, names, render } from "./values.js";

const HINT_AFTER_MS = 8000;
const HINT = "Check that this phone is on the same Wi-Fi as the game, or scan the QR code again.";
const SENDING_AFTER_MS = 500;
const REPLY_FLOATS_MS = 3000;
const SETTLE_MS = 500;
const LOG_LENGTH = 8;
const URGENT_SECONDS = 5;

/** The order of the room's sections in each phase. */
const LAYOUTS = {
  lobby: "controls players lobby actions reply log footer result view",
  playing: "view actions controls reply log players lobby footer result",
  over: "result controls view players lobby actions reply log footer",
};

const ui = Object.fromEntries([...document.querySelectorAll("[id]")].map((node) => [node.id, node]));
const room = connect({ replay: true });
const shownValues = new Map();
let shownStage = "";
let joinError = "";
let offlineSince = null;
let repliedAt = 0;
let pendingSince = null;
let shownNotice = "";
let shownChoices = "";
let tappedAt = -Infinity;
let settleTimer;

const isolated = (name) => `\u2068${name}\u2069`; // like <bdi>, for plain text
const isSeated = () => room.player !== null && room.player.seat >= 0;
const roster = () => (room.phase === "playing" ? room.players : [...room.lineup, ...room.absent]);
const isInRoom = () => room.phase !== "connecting" && ["connected", "reconnecting", "paused"].includes(room.status);

function update() {
  const isJoining = room.status === "joining";
  const focused = document.activeElement;
  if (room.notice !== shownNotice || !isJoining) joinError = "";
  shownNotice = room.notice;
  document.title = room.title || "Join the game";
  document.body.dataset.screen = isInRoom() ? "room" : room.status;
  setText(ui.title, room.title);
  setText(ui.me, isInRoom() && room.player ? room.player.name : "");
  setText(ui.notice, joinError || room.notice);
  ui.join.hidden = !isJoining;
  ui.again.hidden = room.status !== "removed" && room.status !== "left";
  ui.room.hidden = !isInRoom();
  const [headline, detail] = statusText();
  setText(ui.headline, headline);
  setText(ui.detail, detail);
  if (isJoining) updateJoinForm();
  if (isInRoom()) updateRoom();
  else closeDialog();
  if (isInRoom()) ui.join.reset();
  // If the focused control has disappeared, a screen reader would start again at the top of the page.
  if (focused !== document.body && !focused.getClientRects().length) ui.headline.focus({ preventScroll: true });
  tick();
}

/** Ignore taps for a moment, because a finger that is on its way was aimed at the previous buttons. */
function settle() {
  document.body.classList.add("settling");
  clearTimeout(settleTimer);
  settleTimer = setTimeout(() => document.body.classList.remove("settling"), SETTLE_MS);
}

/** Return the headline and the sentence below it. */
function statusText() {
  if (room.status === "removed") return ["You were removed", "To play again, scan the game’s current QR code."];
  if (room.status === "left") return ["You left the game", "Thanks for playing."];
  if (room.status === "joining") return ["Join the game", "Choose the name that the other players will see."];
  if (!isInRoom()) return ["Connecting…", ""];
  if (room.phase === "playing") {
    if (!isSeated()) return ["You are watching", "A match is under way."];
    const canMove = room.actions.some((action) => !action.is_lobby_move);
    return canMove ? ["Your move", ""] : ["Nothing to do right now", ""];
  }
  const headline = room.phase === "over" ? "Game over" : "Lobby";
  const needed = room.rules.min_players - room.lineup.length;
  if (!isSeated()) return [headline, "You are watching."];
  if (needed > 0) return [headline, `Waiting for ${needed} more ${needed === 1 ? "player" : "players"}.`];
  const unready = room.lineup.filter((each) => !each.is_ready && !each.is_bot).map((each) => isolated(each.name));
  if (room.player.is_ready && unready.length) return [headline, `Waiting for ${unready.join(", ")} to get ready.`];
  return [headline, `The ${room.phase === "over" ? "next " : ""}match starts when everyone is ready.`];
}

/** Update what depends on the time: the timer, the reply's position and the connection banner. */
function tick() {
  const left = isInRoom() ? room.timeLeft() : null;
  const seconds = Math.ceil(Math.max(0, left));
  ui.timer.hidden = left === null;
  ui.timer.classList.toggle("urgent", seconds <= URGENT_SECONDS);
  setText(ui.timer, `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`);
  ui.reply.classList.toggle("floating", performance.now() - repliedAt < REPLY_FLOATS_MS);

  const isOffline = room.status === "connecting" || room.status === "reconnecting";
  offlineSince = isOffline ? (offlineSince ?? performance.now()) : null;
  const parts = [];
  if (room.status === "reconnecting") parts.push("Reconnecting…");
  if (isOffline && performance.now() - offlineSince > HINT_AFTER_MS) parts.push(HINT);
  if (room.interruption && ["connected", "paused"].includes(room.status)) parts.push(room.interruption);
  else if (room.status === "paused") parts.push(`Paused. Waiting for ${room.missing.join(", ") || "another computer"}.`);
  if (room.status === "connected" && room.is_clock_stopped) parts.push("The game is paused.");
  pendingSince = room.pending ? (pendingSince ?? performance.now()) : null;
  if (room.pending && performance.now() - pendingSince > SENDING_AFTER_MS) {
    parts.push(parts.length ? "Your tap will count." : "Sending…");
  }
  setText(ui.banner, parts.join(" "));
}

// Joining

const showFormerNames = keyedList(ui.former, String, (name) => {
  const onclick = whileBusy(ui.join, () => join(name));
  return { node: element("button", { type: "button", className: "primary", onclick }, `Continue as ${name}`), update() {} };
});

function updateJoinForm() {
  ui["code-field"].hidden = ui.code.disabled = !room.needsCode;
  showFormerNames(room.formerNames);
  ui["join-button"].classList.toggle("primary", !room.formerNames.length);
}

async function join(name) {
  joinError = "";
  try {
    await room.join(name, room.needsCode ? ui.code.value.trim() : undefined);
  } catch (error) {
    joinError = error.message;
  }
  update();
}

// The room

const showActions = actionList(ui.actions, (action, inputs) => report(room.act(action, inputs)));
const showPlayers = keyedList(ui.players.querySelector("ul"), (player) => player.id, createPlayerRow);

function updateRoom() {
  const { phase, rules, player } = room;
  const isPlaying = phase === "playing";
  const hasFreeSeat = roster().length < rules.max_players;
  for (const each of [...room.players, ...roster(), ...room.spectators]) names.set(each.id, each.name);
  if (shownStage !== `${phase} ${room.match}`) {
    shownStage = `${phase} ${room.match}`;
    settle();
    ui.reply.replaceChildren();
    if (!document.activeElement.matches("#actions input")) scrollTo(0, 0);
  }
  // Actions can change in every tick, so they settle only for the second half of a double tap.
  const choices = String([player?.is_ready, isSeated(), ...room.actions.map(keyOf)]);
  if (choices !== shownChoices && performance.now() - tappedAt < SETTLE_MS) settle();
  shownChoices = choices;
  setChildren(ui.room, LAYOUTS[phase].split(" ").map((id) => ui[id]));
  showValue(ui.result, phase === "over" ? room.result : null);
  showValue(ui.view, phase === "lobby" ? null : room.view);
  showValue(ui.lobby, room.lobby);
  showActions(room.actions);

  // A player of the last match who has given up the seat is in neither `lineup` nor `spectators`.
  const seated = new Set(roster().map((each) => each.id));
  const isWatching = (each) => !seated.has(each.id) && each.is_connected && !each.has_left && !each.is_bot;
  const watching = [...room.players, ...room.spectators].filter(isWatching).map((each) => ({ ...each, seat: -1 }));
  showPlayers([...roster(), ...watching]);
  setText(ui.players.firstElementChild, `Players (${roster().length} of ${rules.max_players})`);

  setText(ui.ready, player?.is_ready ? "Not ready" : phase === "over" ? "Play again" : "Ready");
  ui.ready.classList.toggle("primary", !player?.is_ready);
  ui.ready.hidden = isPlaying || !isSeated();
  ui.start.hidden = isPlaying || !room.isOwner || room.lineup.length < rules.min_players;
  const canTakeSeat = isPlaying ? hasFreeSeat : room.lineup.length < rules.max_players;
  ui["take-seat"].hidden = isSeated() || !canTakeSeat || (isPlaying && !rules.join_in_progress);
  ui.controls.hidden = [...ui.controls.children].every((button) => button.hidden);
  ui["add-bot"].hidden = isPlaying || !room.isOwner || !rules.has_bots || !hasFreeSeat;
  ui.watch.hidden = isPlaying || !isSeated() || watching.length >= rules.max_spectators;
}

/** Show a value in its section, or hide the section if there is nothing to show. */
function showValue(section, value) {
  section.hidden = value === null || (typeof value === "object" && Object.keys(value).every((k) => k === "_type"));
  const json = JSON.stringify([value, [...names]]);
  if (section.hidden || shownValues.get(section) === json) return;
  shownValues.set(section, json);
  const offsets = [...section.querySelectorAll(".grid")].map((grid) => grid.scrollLeft);
  section.lastElementChild.replaceChildren(render(value));
  section.querySelectorAll(".grid").forEach((grid, i) => (grid.scrollLeft = offsets[i] ?? 0));
}

function createPlayerRow(player) {
  const name = element("span", { className: "name", dir: "auto" });
  const roles = element("small");
  const badge = element("span");
  const onclick = () => askFirst(`Remove ${player.name} from the game?`, "Remove", () => room.kick(player));
  const remove = element("button", { className: "quiet remove", onclick }, "✕");
  const node = element("li", {}, element("div", {}, name, roles), badge, remove);
  const update = (latest) => {
    player = latest;
    const isMe = player.id === room.player?.id;
    const marks = { You: isMe, Owner: player.is_owner, Bot: player.is_bot, Watching: player.seat < 0 };
    marks[`Seat ${player.seat}`] = room.phase === "playing" && player.seat >= 0; // views refer to players by seat
    const state = stateOf(player);
    setText(name, player.name);
    setText(roles, Object.keys(marks).filter((mark) => marks[mark]).join(" · "));
    setText(badge, state);
    badge.className = "badge";
    badge.classList.toggle("ready", state.startsWith("Ready"));
    badge.classList.toggle("away", state === "Away");
    remove.hidden = !room.isOwner || isMe || player.has_left || !(player.is_guest || player.is_bot);
    remove.setAttribute("aria-label", `Remove ${player.name}`);
  };
  return { node, update };
}

function stateOf(player) {
  if (player.has_left) return "Left";
  const isReady = player.is_ready && room.phase !== "playing";
  if (player.is_away) return isReady ? "Ready, away" : "Away";
  if (!player.is_connected && !player.is_bot) return "Disconnected";
  return isReady ? "Ready" : "";
}

function unusedBotName() {
  let number = 1;
  while (room.lineup.some((each) => each.name === `Bot ${number}`)) number += 1;
  return `Bot ${number}`;
}

/** Show the return value or the rejection of a call. Resolves to whether the call succeeded. */
async function report(call) {
  try {
    showReply(await call, "");
    return true;
  } catch (error) {
    showReply(error.message, "rejected");
    return false;
  }
}

function callOnTap(button, call) {
  button.onclick = whileBusy(button, () => report(call()));
}

function showReply(value, className) {
  // A new node restarts the animation, which tells a repeated reply from no reply.
  ui.reply.replaceChildren(...(value == null ? [] : [element("p", { className, dir: "auto" }, describe(value))]));
  repliedAt = performance.now();
  tick();
}

function log(value) {
  const list = ui.log.lastElementChild;
  const hasFields = value?._type && Object.keys(value).length > 1;
  const kind = hasFields ? [element("span", { className: "key" }, `${humanize(String(value._type))}: `)] : [];
  list.prepend(element("li", { dir: "auto" }, ...kind, describe(value)));
  list.children[LOG_LENGTH]?.remove();
  ui.log.hidden = false;
}

// Confirmation. `window.confirm` would block the heartbeats, and <dialog> needs Safari 15.4.

let dialogOpener = null;

function askFirst(question, verb, call) {
  dialogOpener = document.activeElement;
  setText(ui.question, question);
  setText(ui.confirm, verb);
  ui.confirm.onclick = () => {
    closeDialog();
    report(call());
  };
  ui.dialog.hidden = false;
  settle();
  ui.cancel.focus();
}

function closeDialog() {
  ui.dialog.hidden = true;
  dialogOpener?.focus();
  dialogOpener = null;
}

ui.dialog.onkeydown = (event) => {
  if (event.key === "Escape") closeDialog();
  if (event.key !== "Tab") return;
  event.preventDefault();
  (event.target === ui.cancel ? ui.confirm : ui.cancel).focus();
};
addEventListener("click", () => (tappedAt = performance.now()), true);
ui.cancel.onclick = closeDialog;
ui.join.onsubmit = whileBusy(ui.join, () => join(ui.name.value.trim()));
ui.again.onclick = () => location.reload();
callOnTap(ui.ready, () => room.ready(!room.player.is_ready));
callOnTap(ui.start, room.start);
callOnTap(ui.watch, room.watch);
callOnTap(ui["take-seat"], room.takeSeat);
callOnTap(ui["add-bot"], () => room.addBot(unusedBotName()));
ui.leave.onclick = () => askFirst("Leave the game? You will lose your place.", "Leave game", () => room.leave());

room.on("change", update);
room.on("event", log);
room.on("announcement", log);
room.on("missed", () => log("Some events were missed."));
room.on("failure", (message) => {
  showReply(message, "rejected");
  log(message); // the next tap replaces the reply
});
room.on("rejected", ({ reason }) => showReply(reason, "rejected"));
ui.unsupported.remove();
setInterval(tick, 250);
update();
