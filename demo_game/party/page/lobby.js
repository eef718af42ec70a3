// Draws what a phone shows between matches, and the list of players.

import { $, announce, count, fill, names, write } from "./dom.js";
import { askFirst } from "./taps.js";

const showsResults = (room) => room.phase === "over" && room.lobby?.dismissed_match !== room.match;

/** Returns everyone who holds a seat, whether or not their phone is on. */
export function seatHolders(room) {
  if (room.phase === "playing") return room.players.filter((player) => !player.has_left);
  return [...room.lineup, ...(room.absent ?? [])];
}

export function drawLobby(room) {
  const isOver = showsResults(room);
  write("lobby-title", isOver ? verdict(room.result) : "You're in!");
  announce(isOver ? verdict(room.result) : "");
  const hasFinished = (player) => !player.has_left || player.id in room.view.scores;
  drawStandings(room, isOver ? room.players.filter(hasFinished) : []);

  const missing = room.rules.min_players - room.lineup.length;
  const people = room.lineup.filter((player) => !player.is_bot);
  const ready = `${people.filter((player) => player.is_ready).length} of ${people.length}`;
  const waiting = `The game starts when everyone is ready (${ready}).`;
  write("lobby-text", missing > 0 ? `Waiting for ${count(missing, "more player")}. Bots count too.` : waiting);
  write("ready", room.player?.is_ready ? "Wait, I'm not ready" : isOver ? "Play again" : "I'm ready");
  $("ready").className = room.player?.is_ready ? "" : "main";
  $("owner").hidden = !room.isOwner;
  $("start").disabled = missing > 0;
  $("add-bot").disabled = seatHolders(room).length >= room.rules.max_players;
}

/** Names the player whose phone has the owner's controls. They pass on when that player leaves or is away. */
export function drawControls(room, isInRoom) {
  const owner = isInRoom && seatHolders(room).find((player) => player.is_owner);
  if (!owner) write("controls", "");
  else write("controls", [room.isOwner ? "You" : { name: owner.name }, " can start matches and remove players."]);
}

function verdict(winners) {
  if (!winners.length) return "Nobody scored.";
  return [...names(winners, " & "), winners.length > 1 ? " win!" : " wins!"];
}

function drawStandings(room, players) {
  const score = (player) => room.view.scores[player.id] ?? 0;
  const ranked = players.sort((a, b) => score(b) - score(a));
  fill("standings", "li", ranked.map((player) => ({
    key: player.id,
    text: player.name,
    note: count(score(player), "point"),
    className: score(player) && score(player) === score(ranked[0]) ? "card row best" : "card row",
  })));
}

export function drawPlayers(room, players) {
  fill("lineup", "li", players.map((player) => ({
    key: player.id,
    text: player.name,
    note: notes(room, player).join(" · "),
    className: "card row",
    button: mayRemove(room, player) && {
      text: "Remove",
      label: `Remove ${player.name}`,
      onclick: () => askFirst(["Remove ", { name: player.name }, "?"], "Yes, remove", () => room.kick(player)),
    },
  })));
}

const mayRemove = (room, player) => room.isOwner && player.id !== room.player.id;

function notes(room, player) {
  if (player.is_bot) return ["bot"];
  const found = player.is_ready && room.phase !== "playing" ? ["✓ ready"] : [];
  if (!player.is_connected) found.push(player.is_away ? "away" : "offline");
  return found;
}
