/** Shows any JSON value from a game in readable form. */

import { element } from "./dom.js";

const MAX_VALUES = 1000;
const MAX_DEPTH = 6;
const MAX_TEXT = 2000;
const MAX_CHIP_TEXT = 28;

/** The name of each player by id. An id in a value is shown as the name. */
export const names = new Map();

const isScalar = (value) => value === null || typeof value !== "object";
const fieldsOf = (record) => Object.entries(record).filter(([key]) => key !== "_type");

/** Turn an identifier such as "hand_sizes" or "CardPlayed" into words. Other text is returned unchanged. */
export function humanize(key) {
  if (!/^[a-z]\w*$/i.test(key)) return key;
  const words = key.replace(/([a-z])([A-Z])/g, "$1 $2").replace(/_+/g, " ").toLowerCase();
  return words[0].toUpperCase() + words.slice(1);
}

/** Return a value as one line of text. */
export function describe(value, depth = 0) {
  if (value === null || value === "") return "–";
  if (typeof value === "boolean") return value ? "Yes" : "No";
  if (typeof value === "number") return String(Number.isInteger(value) ? value : Number(value.toPrecision(6)));
  if (typeof value === "string") return names.get(value) ?? shorten(value);
  if (depth > MAX_DEPTH) return "…";
  const inner = (each) => describe(each, depth + 1);
  if (Array.isArray(value)) return shorten(value.slice(0, MAX_VALUES).map(inner).join(", "));
  const fields = fieldsOf(value).slice(0, MAX_VALUES);
  if (!fields.length) return humanize(String(value._type ?? "–"));
  // "8 hearts" needs no field names, but "3 4" does.
  const others = fields.filter(([, each]) => typeof each !== "string");
  const isPlain = value._type && fields.length === 2 && others.length < 2;
  if (isPlain && others.every(([, each]) => typeof each === "number")) {
    return fields.map(([, each]) => inner(each)).join(fields.some(([, each]) => names.has(each)) ? " · " : " ");
  }
  return shorten(fields.map(([key, each]) => `${keyText(key, value)}: ${inner(each)}`).join(" · "));
}

/** Return a node that shows `value`. */
export function render(value) {
  const budget = { left: MAX_VALUES };
  return isScalar(value) || Array.isArray(value) ? build(value, budget, 0) : buildFields(value, budget, 0);
}

function shorten(text) {
  return text.length > MAX_TEXT ? `${text.slice(0, MAX_TEXT)}…` : text;
}

/** A dictionary's keys may be data, such as names, so only those that look like Python identifiers change. */
function keyText(key, record) {
  return names.get(key) ?? (record._type || /^[a-z_\d]+$/.test(key) ? humanize(key) : shorten(key));
}

function text(className, content) {
  return element("span", { className, dir: "auto" }, content);
}

function isChip(value) {
  const isFlat = isScalar(value) || (value._type && Object.values(value).every(isScalar));
  return isFlat && describe(value).length <= MAX_CHIP_TEXT;
}

function isGrid(rows) {
  const fits = (row) => Array.isArray(row) && row.length === rows[0].length && row.every(isChip);
  return rows.length > 1 && rows[0]?.length > 1 && rows.length * rows[0].length <= MAX_VALUES && rows.every(fits);
}

function build(value, budget, depth) {
  budget.left -= 1;
  if (isScalar(value)) return text("scalar", describe(value));
  if (depth > MAX_DEPTH) return text("muted", "…");
  if (isChip(value)) return text("chip", describe(value));
  if (!Object.keys(value).length) return text("muted", "None");
  if (!Array.isArray(value)) return buildFields(value, budget, depth);
  if (isGrid(value)) return buildGrid(value, budget);
  if (value.slice(0, MAX_VALUES).every(isChip)) {
    const chip = (each) => {
      budget.left -= 1;
      return text("chip", describe(each));
    };
    return element("div", { className: "chips" }, ...within(budget, value, chip));
  }
  const item = (each) => element("div", {}, build(each, budget, depth + 1));
  return element("div", { className: "items" }, ...within(budget, value, item));
}

function buildFields(record, budget, depth) {
  const field = ([key, value]) =>
    element("div", { className: "field" }, text("key", keyText(key, record)), build(value, budget, depth + 1));
  return element("div", { className: "fields" }, ...within(budget, fieldsOf(record), field));
}

function buildGrid(rows, budget) {
  budget.left -= rows.length * rows[0].length;
  const cell = (value) => element("td", { dir: "auto" }, value === null || value === "" ? "" : describe(value));
  const table = element("table", {}, ...rows.map((row) => element("tr", {}, ...row.map(cell))));
  return element("div", { className: rows[0].length > 6 ? "grid dense" : "grid" }, table);
}

/** Build a node for each item until the budget is spent, and then one that counts the rest. */
function within(budget, items, buildItem) {
  const nodes = [];
  for (const item of items) {
    if (budget.left <= 0) return [...nodes, text("muted", `and ${items.length - nodes.length} more`)];
    nodes.push(buildItem(item));
  }
  return nodes;
}
