// This module has the building blocks that several pages share.
import {el} from "./dom.js"
import {formatAge, formatState, formatTime, joinPath, localizeTimes} from "./format.js"

const circle = "M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 0 0 0-13z"

// Each level has its own shape, so that no state is shown by color alone.
const iconPaths = {
  ok: circle + "M5.2 8.2l2 2 3.6-4",
  warning: "M8 1.8l6.8 12H1.2zM8 6.4v3.2M8 11.7v.1",
  critical: "M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8H5.3l-3.8-3.8V5.3zM5.8 5.8l4.4 4.4M10.2 5.8l-4.4 4.4",
  info: circle + "M8 7.5v3.5M8 5v.1",
  neutral: circle + "M5.3 8h5.4",
  theme: circle + "M8 1.5v13M10 2.5v11M12 3.5v9"
}

export const icon = name =>
  el("svg", {class: "icon", viewBox: "0 0 16 16", "aria-hidden": "true"}, el("path", {d: iconPaths[name]}))

// badge shows a state with an icon and a text. level is one of ok, warning, critical, info and neutral.
export const badge = (level, text) => el("span", {class: "badge " + level}, icon(level), text)
export const tag = (text, kind = "") => el("span", {class: "tag " + kind}, text)
export const muted = (...content) => el("span", {class: "muted"}, content)
export const empty = (...content) => el("p", {class: "empty"}, content)
export const age = time => el("time", {datetime: time, title: formatTime(time)}, formatAge(time))
export const timestamp = time => el("time", {datetime: time, title: new Date(time).toString()}, formatTime(time))

// prose renders a message of the agent, in which backquotes mark commands and keys.
export const prose = (text = "") =>
  text.split("`").map((part, i) => (i % 2 === 0 ? localizeTimes(part) : el("code", {}, part)))

export const bullets = lines =>
  lines?.length > 0 &&
  el(
    "ul",
    {class: "bullets"},
    lines.map(line => el("li", {}, prose(line)))
  )

export const link = (route, text, attributes) => el("a", {href: "#" + joinPath(...route), ...attributes}, text)
export const groupLink = name => link(["group", name], name)
export const nodeLink = name => link(["node", name], name)
export const resourceLink = (group, name) => link(["resource", group, name], name)
export const join = (items, separator = ", ") => items.filter(Boolean).map((item, i) => [i > 0 && separator, item])

// button creates a button. kind is "primary", "danger" or empty.
export const button = (id, label, onclick, kind) => el("button", {id, type: "button", class: kind, onclick}, label)
export const buttons = (...content) => el("div", {class: "buttons"}, content)

// panel is a titled section of a page. aside appears next to the title.
export const panel = (id, title, content, aside) =>
  el("section", {id, class: "panel"}, el("div", {class: "panel-head"}, el("h2", {}, title), aside), content)

export const padded = (...content) => el("div", {class: "padded"}, content)

// pageHead shows the title of a page. parents lists the links of the breadcrumb trail below the overview.
export const pageHead = ({title, state, subtitle, parents, aside}) =>
  el(
    "div",
    {class: "page-head"},
    el(
      "div",
      {},
      parents &&
        el("nav", {class: "crumbs", "aria-label": "Breadcrumb"}, join([link([], "Overview"), ...parents], " / ")),
      el("div", {class: "title"}, el("h1", {}, title), state),
      subtitle && el("p", {class: "muted"}, subtitle)
    ),
    aside
  )

// facts shows pairs of a label and a value, and leaves out those without a value.
export const facts = pairs =>
  el(
    "dl",
    {class: "facts"},
    pairs
      .filter(([, value]) => value && value.length !== 0)
      .map(([label, value]) => [el("dt", {}, label), el("dd", {}, value)])
  )

// table shows rows of the form {id, class, cells}. On a narrow screen, each row becomes a list of labeled values.
export function table(headings, rows) {
  const cell = (content, i) => el("td", {"data-label": headings[i]}, content && el("div", {}, content))
  return el(
    "table",
    {class: "stacked"},
    el(
      "thead",
      {},
      el(
        "tr",
        {},
        headings.map(heading => el("th", {scope: "col"}, heading))
      )
    ),
    el(
      "tbody",
      {},
      rows.map(row => el("tr", {id: row.id, class: row.class}, row.cells.map(cell)))
    )
  )
}

// field is a form control with its label.
export const field = (label, control) => el("label", {class: "field"}, el("span", {}, label), control)

// select creates a list of options, each of which is a pair of a value and a label.
export const select = (id, options, selected, choose) =>
  el(
    "select",
    {id, onchange: event => choose?.(event.target.value)},
    options.map(([value, label]) => el("option", {value, selected: value === selected}, label))
  )

// groupBadge shows what clients get from a group.
export function groupBadge(group) {
  if (group.phase === "releasing" && group.availability !== "down") {
    return badge("info", group.wanted_offline ? "Stopping" : "Moving")
  }
  return badge(group.level, formatState(group.availability === "up" ? group.state : group.availability))
}

export function nodeBadge({operation}, node) {
  if (operation?.node === node.name) return badge("info", formatState(operation.node_state))
  const level = {up: "ok", down: "critical", unknown: "neutral"}[node.state] ?? "warning"
  return badge(level, formatState(node.state))
}

const stateLabels = {"online-pending": "Starting", "offline-pending": "Stopping"}
const stateLevels = {
  online: "ok",
  offline: "neutral",
  failed: "critical",
  "online-pending": "info",
  "offline-pending": "info"
}
const healthLevels = {
  healthy: "ok",
  starting: "info",
  unknown: "neutral",
  failing: "critical",
  dead: "critical"
}

const describeHealth = ({health, symptom}) => (symptom ? `${health} (${symptom})` : health)

export const stateBadge = resource =>
  badge(stateLevels[resource.state] ?? "warning", stateLabels[resource.state] ?? formatState(resource.state))

// healthBadge shows the result of the probes, which a stopped resource does not have.
export const healthBadge = resource =>
  resource.health &&
  resource.state !== "offline" &&
  badge(healthLevels[resource.health] ?? "warning", formatState(describeHealth(resource)))

// resourceSummary shows the state and the health in one badge. A running service that fails its probes is not green.
export function resourceSummary(resource) {
  if (resource.state !== "online" || !resource.health) return stateBadge(resource)
  return badge(healthLevels[resource.health] ?? "warning", "Online, " + describeHealth(resource))
}

export const notFound = (kind, name) => [
  pageHead({title: "Not found", parents: []}),
  el("section", {class: "panel"}, empty(`The cluster has no ${kind} named "${name}". It may have been removed.`))
]

// loadFailure replaces the part of a page whose data could not be loaded.
export const loadFailure = () =>
  empty(badge("warning", "Not loaded"), " The request failed. The page tries again every 10 seconds.")
