// Turns taps into calls: shows that a call is waiting, ignores repeats, and reports failures.

import { $, write } from "./dom.js";

const DOUBLE_TAP_MS = 400;
const SETTLE_MS = 500;

let settleTimer;

/** Ignores taps for a moment, because a finger that is on its way was aimed at the previous buttons. */
export function settle() {
  document.body.classList.add("settling");
  clearTimeout(settleTimer);
  settleTimer = setTimeout(() => document.body.classList.remove("settling"), SETTLE_MS);
}

export const isBusy = (element) => element.getAttribute("aria-busy") === "true";

/** Makes a call for a button, unless its last one is still waiting. Resolves to whether the call succeeded. */
export async function tap(button, call) {
  if (isBusy(button)) return false;
  button.setAttribute("aria-busy", "true"); // `disabled` would drop the focus
  write("error", "");
  try {
    await call();
    return true;
  } catch (error) {
    write("error", error.message);
    $("error").scrollIntoView({ block: "nearest" });
    return false;
  } finally {
    button.removeAttribute("aria-busy");
  }
}

/** Handles a button whose call must not run twice. A call can finish between the halves of a double tap. */
export function onSingleTap(button, call) {
  let tappedAt = -Infinity;
  button.onclick = ({ timeStamp }) => {
    if (timeStamp - tappedAt < DOUBLE_TAP_MS) return;
    tappedAt = timeStamp;
    tap(button, call);
  };
}

/** Asks before making a call. The browser's own dialog would stop the polls, and so disconnect the player. */
export function askFirst(question, label, call) {
  const opener = document.activeElement;
  const close = () => {
    $("question").hidden = true;
    opener?.focus();
  };
  write("question-text", question);
  write("yes", label);
  $("yes").onclick = async () => {
    if (isBusy($("yes"))) return;
    await tap($("yes"), call);
    close();
  };
  $("no").onclick = close;
  $("question").hidden = false;
  $("no").focus();
  settle();
}
