// The answer form. What the player types is saved in the room as a draft, which counts if they send nothing.
// A timer on this page could not do that alone, because a locked phone runs no scripts.

import { $, write } from "./dom.js";
import { isBusy, tap } from "./taps.js";

const ANSWER_MAX = 60; // as in rules.py
const DRAFT_INTERVAL_MS = 1000;
const LAST_CALL_S = 1;

/** Counts as the rules do. The field has no `maxlength`, which cuts text silently and counts an emoji twice. */
function drawLength() {
  const { length } = [...$("answer").value.trim().replace(/\s+/g, " ").normalize()];
  const isOver = length > ANSWER_MAX;
  write("length", `${isOver ? "Too long: " : ""}${length} of ${ANSWER_MAX} characters`);
  $("length").classList.toggle("over", isOver);
}

export class AnswerForm {
  #room;
  #question = "";
  #saved = "";
  #isSaving = false;
  #hasMadeLastCall = false;

  constructor(room) {
    this.#room = room;
    $("answer").oninput = () => {
      drawLength();
      this.#saveWhileTyping();
    };
    $("write").onsubmit = (event) => {
      event.preventDefault();
      this.#send();
    };
    document.addEventListener("visibilitychange", () => this.#save());
  }

  get #isOpen() {
    const { phase, view, seat } = this.#room;
    return phase === "playing" && view?.step === "writing" && seat !== null;
  }

  /** Starts afresh for a new question. After a reload, the field gets its draft back. */
  update() {
    const { match, view } = this.#room;
    const question = this.#isOpen ? `${match} ${view.round}` : "";
    if (question === this.#question) return;
    this.#question = question;
    this.#saved = (question && view.draft) || "";
    this.#hasMadeLastCall = false;
    $("answer").value = this.#saved;
    $("answer").dataset.draft = question; // failover.js takes the text along to a surviving laptop
    drawLength();
  }

  /** Sends the field just before the deadline, for its last letters and for a host that keeps no drafts. */
  onClock(secondsLeft) {
    if (!this.#isOpen || secondsLeft > LAST_CALL_S || this.#hasMadeLastCall || this.#room.view.answer) return;
    if (this.#room.is_clock_stopped || this.#room.status === "paused" || !$("answer").value.trim()) return;
    this.#hasMadeLastCall = true;
    this.#room.send("answer", { number: this.#room.view.round, text: $("answer").value });
  }

  async #send() {
    if (isBusy($("send"))) return;
    const text = $("answer").value;
    this.#saved = text; // a draft that followed the answer would reopen it
    const isSent = await tap($("send"), () => this.#room.send("answer", { number: this.#room.view.round, text }));
    if (!isSent) {
      this.#saved = null; // the room may lack the last letters of the refused text
      return this.#saveWhileTyping();
    }
    if ($("answer").value !== text) return; // the player may have typed more meanwhile
    this.#saved = "";
    $("answer").value = "";
    drawLength();
    $("hint").focus();
  }

  async #saveWhileTyping() {
    if (this.#isSaving) return;
    this.#isSaving = true;
    while (this.#isOpen && $("answer").value !== this.#saved) {
      await this.#save();
      await new Promise((resolve) => setTimeout(resolve, DRAFT_INTERVAL_MS));
    }
    this.#isSaving = false;
  }

  async #save() {
    const text = $("answer").value;
    if (!this.#isOpen || text === this.#saved) return;
    this.#saved = text;
    // The player has not asked for this call, so its failure is not shown.
    await this.#room.send("save_draft", { number: this.#room.view.round, text }).catch(() => {});
  }
}
