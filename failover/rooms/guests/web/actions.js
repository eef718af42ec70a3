/** Shows a guest's actions: a button for each action without inputs, and a form for each other one. */

import { element, keyedList, setText } from "./dom.js";
import { describe, humanize } from "./values.js";

export const keyOf = (action) =>
  JSON.stringify([action.move, action.preset, action.inputs.map((input) => [input.name, input.kind])]);

/** Return a function that shows actions in `parent`. `send(action, inputs)` resolves to whether it succeeded. */
export function actionList(parent, send) {
  return keyedList(parent, keyOf, (action) => (action.inputs.length ? createForm : createButton)(action, send));
}

function createButton(action, send) {
  const node = element("button", { className: "move", dir: "auto" });
  node.onclick = whileBusy(node, () => send(action, {}));
  const update = (latest) => {
    action = latest;
    setText(node, action.label);
  };
  return { node, update };
}

function createForm(action, send) {
  const fields = action.inputs.map(createField);
  const button = element("button", { className: action.is_lobby_move ? "move" : "primary", dir: "auto" });
  const node = element("form", { className: "card" }, ...fields.map((field) => field.node), button);
  const typed = [...node.querySelectorAll("input:not([type=checkbox])")];
  typed.forEach((box, i) => (box.dataset.draft = `${keyOf(action)} ${i}`));
  node.onsubmit = whileBusy(node, async () => {
    const sent = typed.map((box) => box.value);
    const inputs = Object.fromEntries(action.inputs.map((input, i) => [input.name, fields[i].read()]));
    if (!(await send(action, inputs))) return;
    // The player may already be typing the next message.
    for (const [i, box] of typed.entries()) if (box.value === sent[i]) box.value = "";
  });
  const update = (latest) => {
    action = latest;
    setText(button, action.label);
    fields.forEach((field, i) => field.update(action.inputs[i]));
  };
  return { node, update, keep: () => typed.some((box) => box.value) };
}

/** Return an event handler that marks a form or a button as busy until `submit` has finished, and ignores repeats. */
export function whileBusy(control, submit) {
  return async (event) => {
    event.preventDefault();
    if (control.hasAttribute("aria-busy")) return;
    control.setAttribute("aria-busy", "true");
    await submit(event).finally(() => control.removeAttribute("aria-busy"));
  };
}

/** Return `{node, update(input), read()}` for one of an action's inputs. */
function createField(input) {
  if (input.kind === "boolean" && !input.is_optional) return createCheckbox(input);
  return input.kind === "choice" || input.kind === "boolean" ? createSelect(input) : createTextBox(input);
}

function createCheckbox(input) {
  const box = element("input", { type: "checkbox", checked: input.default === true });
  const node = element("label", { className: "check" }, box, humanize(input.name));
  return { node, update() {}, read: () => box.checked };
}

function createSelect(input) {
  const select = element("select");
  const showOptions = keyedList(select, JSON.stringify, (choice) => {
    const value = JSON.stringify(choice);
    const node = element("option", { value, defaultSelected: value === JSON.stringify(input.default) });
    return { node, update: () => setText(node, describe(choice)) };
  });
  const update = ({ choices = [true, false], is_optional }) =>
    showOptions(is_optional && !choices.includes(null) ? [null, ...choices] : choices);
  const node = element("label", {}, humanize(input.name), select);
  return { node, update, read: () => JSON.parse(select.value || "null") };
}

function createTextBox(input) {
  const isText = input.kind === "text";
  const box = element("input", { type: isText ? "text" : "number", autocomplete: "off", dir: "auto" });
  box.spellcheck = false; // or iOS types curly quotes, and an exact answer fails
  if (input.kind === "number") box.step = "any";
  const caption = element("span");
  const update = (latest) => {
    input = latest;
    const range = input.min == null ? "" : ` (${input.min} to ${input.max})`;
    setText(caption, humanize(input.name) + range + (input.is_optional ? " (optional)" : ""));
    box.required = !input.is_optional && input.default === undefined;
    box.placeholder = input.default ?? "";
    box.min = input.min ?? "";
    box.max = input.max ?? "";
    box.inputMode = range && input.min >= 0 ? "numeric" : ""; // the numeric keypad of iOS has no minus sign
  };
  const read = () => {
    if (box.value === "") return input.default ?? null;
    const isHuge = input.kind === "integer" && !Number.isSafeInteger(box.valueAsNumber);
    return isText || isHuge ? box.value : box.valueAsNumber;
  };
  return { node: element("label", {}, caption, box), update, read };
}
