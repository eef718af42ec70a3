/** DOM helpers for the built-in page. They never parse text as HTML, and leave unchanged nodes alone. */

/** Create an element. A child that is a string becomes a text node. */
export function element(tag, properties = {}, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}

/** Set a node's text only if it differs, because screen readers announce every write to a live region. */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** Make `nodes` the children of `parent`. Moving a node cancels its focus and a tap, so others move around it. */
export function setChildren(parent, nodes) {
  const wanted = new Set(nodes);
  for (const child of [...parent.children]) if (!wanted.has(child)) child.remove();
  let next = parent.firstElementChild;
  for (const node of nodes) {
    const isInUse = node.parentNode === parent && node.matches(":focus-within, :active");
    if (node === next || isInUse) next = node.nextElementSibling;
    else parent.insertBefore(node, next);
  }
}

/**
 * Return a function that shows a list of items in `parent`, and reuses the node of each key.
 *
 * `create(item)` returns `{node, update(item), keep?()}`. While `keep` returns true, the node outlives its item's
 * absence from the list.
 */
export function keyedList(parent, keyOf, create) {
  const rows = new Map();
  return (items) => {
    const shown = new Map();
    for (const item of items) {
      let key = keyOf(item);
      while (shown.has(key)) key += "+"; // a hand can hold the same card twice
      if (!rows.has(key)) rows.set(key, create(item));
      rows.get(key).update(item);
      shown.set(key, rows.get(key).node);
    }
    for (const [key, row] of rows) if (!shown.has(key) && !row.keep?.()) rows.delete(key);
    setChildren(parent, [...shown.values()]);
  };
}
