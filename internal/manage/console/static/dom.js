// This module builds and updates the DOM. It never interprets a string as HTML.

const svgTags = ["svg", "rect", "path", "line", "text", "title"]
const handlers = ["onclick", "oninput", "onchange", "onsubmit"]
const flatten = children => children.flat(Infinity).filter(child => child || child === 0)

// el creates an element. Attributes and children that are false or undefined are left out.
export function el(tag, attributes, ...children) {
  const element = svgTags.includes(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag)
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (handlers.includes(name)) element[name] = value
    else if (value === true) element.setAttribute(name, "")
    else if (value !== false && value !== undefined) element.setAttribute(name, value)
  }
  element.append(...flatten(children))
  return element
}

// replace discards the children of an element and inserts new ones.
export const replace = (parent, ...children) => parent.replaceChildren(...flatten(children))

// update makes the children of an element equal to the given ones. It keeps the existing elements where it can, so
// that a live update does not disturb the keyboard focus, a click, a text selection or an expanded section.
export function update(parent, ...children) {
  const wanted = flatten(children).map(child => (child instanceof Node ? child : new Text(child)))
  const unused = new Map() // key -> existing children, in order
  for (const child of parent.childNodes) {
    if (!unused.has(keyOf(child))) unused.set(keyOf(child), [])
    unused.get(keyOf(child)).push(child)
  }
  const next = wanted.map(child => {
    const existing = unused.get(keyOf(child))?.shift()
    if (existing) updateNode(existing, child)
    return existing ?? child
  })
  for (const child of [...unused.values()].flat()) child.remove()
  next.forEach((child, i) => {
    if (parent.childNodes[i] !== child) parent.insertBefore(child, parent.childNodes[i] ?? null)
  })
}

const keyOf = node => node.nodeName + "#" + (node.id ?? "")

function updateNode(existing, wanted) {
  if (existing instanceof Text) {
    if (existing.data !== wanted.data) existing.data = wanted.data
    return
  }
  for (const name of new Set([...existing.getAttributeNames(), ...wanted.getAttributeNames()])) {
    const value = wanted.getAttribute(name)
    if (name === "open" || value === existing.getAttribute(name)) continue // The user decides what is expanded.
    if (value === null) existing.removeAttribute(name)
    else existing.setAttribute(name, value)
  }
  for (const name of handlers) existing[name] = wanted[name]
  update(existing, ...wanted.childNodes)
}
