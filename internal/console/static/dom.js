const svgTags = ["svg", "rect"]
const isPresent = c => c !== undefined && c !== null && c !== false && c !== ""

// el creates an element. Strings are never interpreted as HTML.
export function el(tag, attributes, ...children) {
  const kind = svgTags.includes(tag) ? "2000/svg" : "1999/xhtml"
  const e = document.createElementNS("http://www.w3.org/" + kind, tag)
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (name.startsWith("on")) e.addEventListener(name.slice(2), value)
    else if (value === true) e.setAttribute(name, "")
    else if (value !== false && value !== undefined) e.setAttribute(name, value)
  }
  e.append(...children.flat(Infinity).filter(isPresent))
  return e
}

// render replaces the children of an element and preserves the keyboard focus.
export function render(into, ...children) {
  const id = document.activeElement?.id
  into.replaceChildren(...children.flat(Infinity).filter(isPresent))
  if (id && document.activeElement?.id !== id) document.getElementById(id)?.focus({preventScroll: true})
}

// formatCommands turns the backquoted parts of a message into code elements.
export const formatCommands = text => text.split("`").map((part, i) => (i % 2 === 0 ? part : el("code", {}, part)))

// badge shows a status with both a color and a symbol, so that it is readable without color vision.
export function badge(level, text) {
  return el("span", {class: "sign " + level}, {good: "✓ ", warn: "! ", bad: "✕ ", calm: "– "}[level], text)
}
