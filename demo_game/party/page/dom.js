// Updates the page in place. Text from players reaches it only as text nodes, so it is never parsed as HTML.

export const $ = (id) => document.getElementById(id);
export const count = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;

/** Returns the parts for `setText` that list some names. */
export function names(list, separator) {
  return list.flatMap((name, index) => (index ? [separator, { name }] : [{ name }]));
}

const shown = new WeakMap();

/** Sets an element's text from a string or a list of parts. A `{name}` keeps its own direction of writing. */
function setText(element, text) {
  const parts = [text].flat();
  const key = JSON.stringify(parts);
  if (shown.get(element) === key) return; // or a screen reader would repeat it
  shown.set(element, key);
  const isolated = ({ name }) => Object.assign(document.createElement("bdi"), { textContent: name });
  element.replaceChildren(...parts.map((part) => (typeof part === "string" ? part : isolated(part))));
}

/** Sets an element's text, and hides the element if there is none. */
export function write(id, text) {
  setText($(id), text);
  $(id).hidden = !text.length;
}

/** Sets the text that screen readers announce. A live region works only if it is never hidden. */
export function announce(text) {
  setText($("announcement"), text);
}

/** Shows `items` in a list. An item keeps the element of its `key`, so a redraw cannot redirect a tap. */
export function fill(id, tag, items) {
  const list = $(id);
  const keys = items.map((item) => item.key);
  for (const element of [...list.children]) if (!keys.includes(element.key)) element.remove();
  items.forEach(({ text, note = "", button, ...properties }, index) => {
    const element = [...list.children].find((each) => each.key === properties.key) ?? newItem(tag);
    if (list.children[index] !== element) list.insertBefore(element, list.children[index] ?? null);
    Object.assign(element, properties);
    setText(element.children[0], text);
    setText(element.children[1], note);
    setButton(element, button);
  });
}

function newItem(tag) {
  const element = document.createElement(tag);
  element.append(document.createElement("bdi"), document.createElement("small"));
  return element;
}

function setButton(item, button) {
  if (!button) return item.children[2]?.remove();
  const element = item.children[2] ?? item.appendChild(document.createElement("button"));
  setText(element, button.text);
  element.setAttribute("aria-label", button.label);
  element.onclick = button.onclick;
}
