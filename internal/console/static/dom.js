const drawing = ["svg", "rect"]
const there = c => c !== undefined && c !== null && c !== false && c !== ""

// el makes an element. Texts are never read as HTML.
export function el(tag, attributes, ...children) {
  const kind = drawing.includes(tag) ? "2000/svg" : "1999/xhtml"
  const e = document.createElementNS("http://www.w3.org/" + kind, tag)
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (name.startsWith("on")) e.addEventListener(name.slice(2), value)
    else if (value === true) e.setAttribute(name, "")
    else if (value !== false && value !== undefined) e.setAttribute(name, value)
  }
  e.append(...children.flat(Infinity).filter(there))
  return e
}

// draw replaces what is in an element. Whoever uses the keyboard stays where he is.
export function draw(into, ...children) {
  const id = document.activeElement?.id
  into.replaceChildren(...children.flat(Infinity).filter(there))
  if (id && document.activeElement?.id !== id) document.getElementById(id)?.focus({preventScroll: true})
}

// coded sets the commands in a text of the cluster apart.
export const coded = text => text.split("`").map((part, i) => (i % 2 === 0 ? part : el("code", {}, part)))

// sign is a word with a colour and a character, because not everybody sees colours.
export function sign(level, text) {
  return el("span", {class: "sign " + level}, {good: "✓ ", warn: "! ", bad: "✕ ", calm: "– "}[level], text)
}
