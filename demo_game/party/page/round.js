// Draws a round. `room.view` is the `View` of view.py.

import { $, announce, count, fill, names, write } from "./dom.js";
import { tap } from "./taps.js";

export function drawRound(room) {
  const { prompt, round, rounds, step, answer, points_per_vote: points } = room.view;
  write("progress", `Round ${round} of ${rounds}`);
  write("final", points > 1 ? "Final round: votes count double!" : "");
  write("prompt", prompt);
  write("hint", hint(room));
  write("sent", step === "writing" ? answer ?? "" : "");
  write("answer-label", answer ? "Change your answer" : "Your answer");
  $("write").hidden = step !== "writing" || room.seat === null;
  drawBallot(room);
  drawReveal(room.view);
}

export function drawClock(room, secondsLeft) {
  const isRevealing = room.view.step === "reveal" && room.view.unrevealed > 0;
  write("clock", isRevealing ? "…" : `${Math.ceil(secondsLeft)} s`);
  $("bar").value = isRevealing ? 1 : secondsLeft / room.view.seconds;
}

function hint(room) {
  const { step, answer, draft, vote, entries, scores, unrevealed } = room.view;
  if (room.seat === null) return "You are watching until a seat is free.";
  if (step === "writing" && answer && draft) return "This answer counts until you send another:";
  if (step === "writing" && answer) return ["Sent! ", ...waitingFor(room)];
  if (step === "writing") return "When the time runs out, what you have typed counts.";
  if (step === "voting") return vote ? ["Voted! ", ...waitingFor(room)] : "Tap the best answer.";
  if (unrevealed) return `${count(unrevealed, "answer")} to go…`;
  if (!entries.length) return "Nobody answered.";
  const points = `You have ${count(scores[room.player.id] ?? 0, "point")}.`;
  if (entries.length > 1) return points;
  const reason = entries[0].authors.length > 1 ? "All answers were the same" : "Only one player answered";
  return `${reason}, so there is no vote. ${points}`;
}

function waitingFor(room) {
  const awaited = room.players.filter((player) => room.view.awaited.includes(player.id));
  if (!awaited.length) return ["Waiting for the others."];
  return ["Waiting for ", ...names(awaited.map((player) => player.name), ", "), "."];
}

function drawBallot(room) {
  const { step, round, entries, answer, vote } = room.view;
  fill("ballot", "button", (step === "voting" ? entries : []).map(({ text }) => ({
    key: `${round} ${text}`,
    text,
    note: text === answer ? "Your answer" : text === vote ? "✓ Your vote" : "",
    disabled: text === answer || room.seat === null,
    className: text === vote ? "main" : "",
    onclick: ({ currentTarget }) =>
      text === vote || tap(currentTarget, () => room.send("vote_in_round", { number: round, text })),
  })));
}

function drawReveal({ step, round, entries, unrevealed }) {
  const revealed = step === "reveal" ? entries : [];
  const isBest = ({ voters }) => !unrevealed && voters.length > 0 && voters.length === entries[0].voters.length;
  const credit = ({ authors, voters }) => [...names(authors, " & "), ` · ${count(voters.length, "vote")}`];
  fill("reveal", "li", revealed.map((entry) => ({
    key: `${round} ${entry.text}`,
    text: entry.text,
    note: credit(entry),
    className: isBest(entry) ? "card best" : "card",
  })));
  const [latest] = revealed;
  if (latest) announce([isBest(latest) ? "Best answer: " : "", latest.text, ", by ", ...credit(latest)]);
  else announce($("final").textContent);
}
