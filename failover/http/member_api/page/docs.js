// The HTTP API page: renders /openapi.json, with an example curl command for each endpoint.

const make = (tag, text = "", className = "") => {
  const element = Object.assign(document.createElement(tag), { className });
  element.append(text);
  return element;
};

const withCode = (tag, text) => { // renders text in backticks as code
  const element = make(tag);
  element.append(...text.split("`").map((part, at) => (at % 2 ? make("code", part) : part)));
  return element;
};

const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

function command(path, method, call) {
  const parts = ["curl"];
  if (method !== "get") parts.push("-X", method.toUpperCase());
  if (call.security?.length === 1) parts.push("-H", quoted("Authorization: Bearer TOKEN"));
  const body = Object.values(call.requestBody?.content ?? {})[0];
  if (body?.example) parts.push("-d", quoted(typeof body.example === "string" ? body.example : JSON.stringify(body.example)));
  const example = call.parameters.find((parameter) => parameter.in === "path")?.example;
  parts.push(location.origin + path.replace(/{(\w+)}/, (_, name) => example ?? name.toUpperCase()));
  return parts.join(" ");
}

function allowedValues(schema) {
  const notes = [];
  if (schema.enum) notes.push(schema.enum.filter(Boolean).map((value) => `\`${value}\``).join(", "));
  if ("maximum" in schema) notes.push(`from ${schema.minimum} to ${schema.maximum}`);
  if ("maxLength" in schema) notes.push(`at most ${schema.maxLength} bytes`);
  if ("default" in schema) notes.push(`default ${schema.default}`);
  return notes.length ? ` (${notes.join("; ")})` : "";
}

function section(path, method, call) {
  const element = make("section");
  const title = make("h2");
  title.append(make("span", method.toUpperCase(), "method"), " ", make("code", path));
  element.append(title, withCode("p", call.summary));
  const parameters = call.parameters.filter((parameter) => parameter.in !== "path");
  if (parameters.length) {
    const list = make("dl");
    for (const parameter of parameters) {
      const name = parameter.in === "query" ? `?${parameter.name}` : parameter.name;
      list.append(make("dt", make("code", name)), withCode("dd", parameter.description + allowedValues(parameter.schema)));
    }
    element.append(list);
  }
  element.append(make("pre", command(path, method, call)));
  return element;
}

const description = await (await fetch("/openapi.json")).json();
document.querySelector("#about").replaceWith(withCode("p", description.info.description));
for (const [path, calls] of Object.entries(description.paths)) {
  for (const [method, call] of Object.entries(calls)) {
    document.querySelector("#calls").append(section(path, method, call));
  }
}
