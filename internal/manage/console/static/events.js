// This module shows the event log.
import {el} from "./dom.js"
import {formatDuration, plural} from "./format.js"
import {severityBadge} from "./incidents.js"
import {age, badge, bullets, button, empty, field, groupLink, join, link, loadFailure, muted} from "./widgets.js"
import {nodeLink, padded, pageHead, panel, prose, select, table, timestamp} from "./widgets.js"

const pageSize = 100
const hour = 3600e3 // ms
const severityRanks = {"": 0, info: 0, warning: 1, critical: 2}
const severityOptions = [
  ["", "All"],
  ["warning", "Warning and critical"],
  ["critical", "Critical"]
]
const rangeOptions = [
  ["", "All"],
  ["1", "Last hour"],
  ["24", "Last 24 hours"],
  ["168", "Last 7 days"],
  ["custom", "Custom"]
]

// The filter stays set while the user visits other pages.
const filter = {search: "", severity: "", group: "", node: "", range: "", from: "", to: ""}
let limit = pageSize

const eventBadge = event => (event.transition === "resolved" ? badge("ok", "Resolved") : severityBadge(event.severity))

// recentEvents lists the latest events for which isRelevant is true.
export function recentEvents(events, isRelevant, count = 8) {
  if (!events) return events === null ? loadFailure() : empty("Loading …")
  const item = event =>
    el(
      "li",
      {id: "recent-" + event.seq},
      eventBadge(event),
      link(["events", event.seq], prose(event.text)),
      muted(age(event.time))
    )
  const items = events.filter(isRelevant).slice(0, count).map(item)
  return items.length > 0 ? el("ol", {class: "recent"}, items) : empty("No events.")
}

function matchesFilter(event) {
  if (severityRanks[event.severity] < severityRanks[filter.severity]) return false
  if (filter.group && event.group !== filter.group && !event.affects_all) return false
  if (filter.node && !event.nodes?.includes(filter.node) && !event.affects_all) return false
  if (!isInRange(Date.parse(event.time))) return false
  const text = [event.text, event.code, event.user, event.group, event.nodes, event.details].join(" ").toLowerCase()
  return filter.search
    .toLowerCase()
    .split(" ")
    .every(word => text.includes(word))
}

function isInRange(time) {
  if (filter.range === "") return true
  if (filter.range !== "custom") return time >= Date.now() - Number(filter.range) * hour
  const from = filter.from ? Date.parse(filter.from) : -Infinity
  const to = filter.to ? Date.parse(filter.to) + 60e3 : Infinity // The last minute is included.
  return from <= time && time < to
}

function filterBar(status, redraw) {
  const set = key => value => {
    filter[key] = value
    limit = pageSize
    redraw()
  }
  const input = (key, attributes) =>
    el("input", {
      id: "filter-" + key,
      value: filter[key],
      oninput: event => set(key)(event.target.value),
      ...attributes
    })
  const choice = (key, options) => select("filter-" + key, options, filter[key], set(key))
  const names = items => [
    ["", "All"],
    ...items
      .map(item => item.name)
      .toSorted()
      .map(name => [name, name])
  ]
  return el(
    "div",
    {class: "filters", role: "search"},
    field("Search", input("search", {type: "search", placeholder: "Text, code or user"})),
    field("Severity", choice("severity", severityOptions)),
    field("Group", choice("group", names(status.groups))),
    field("Node", choice("node", names(status.nodes))),
    field("Time range", choice("range", rangeOptions)),
    filter.range === "custom" && [
      field("From", input("from", {type: "datetime-local"})),
      field("To", input("to", {type: "datetime-local"}))
    ]
  )
}

function eventRow(event, isExpanded) {
  const details = [
    bullets(event.details),
    event.files?.map(file =>
      el("p", {}, link(["diagnostics", file.node, file.name], `Open the diagnostics from ${file.node}`))
    ),
    event.duration_ns && el("p", {}, "Duration: " + formatDuration(event.duration_ns))
  ]
  return {
    id: "event-" + event.seq,
    cells: [
      link(["events", event.seq], timestamp(event.time)),
      eventBadge(event),
      el("span", {class: "nowrap"}, event.transition ? link(["help", event.code], event.code) : event.code),
      details.some(Boolean)
        ? el("details", {open: isExpanded}, el("summary", {}, prose(event.text)), details)
        : prose(event.text),
      (event.group || event.nodes) &&
        el(
          "span",
          {class: "nowrap"},
          join([event.group && groupLink(event.group), event.nodes && join(event.nodes.map(nodeLink), " → ")], ": ")
        ),
      event.user
    ]
  }
}

const eventTable = rows => table(["Time", "Severity", "Event", "Description", "Subject", "User"], rows)

// eventsPage lists the events that match the filter. If seq is given, that event is shown above them in full.
export function eventsPage({status, load, redraw}, seq) {
  const head = pageHead({
    title: "Events",
    subtitle: "Decisions, requests and incidents, latest first. Times are in your time zone."
  })
  const events = load("events")
  if (!events) return [head, events === null && loadFailure()]
  const selected = events.find(event => String(event.seq) === seq)
  const matching = events.filter(matchesFilter)
  const showMore = () => {
    limit += pageSize
    redraw()
  }
  return [
    head,
    seq &&
      panel(
        "selected",
        "Event " + seq,
        selected ? eventTable([{...eventRow(selected, true), id: undefined}]) : empty("This event is no longer kept.")
      ),
    panel(
      "events",
      "Event log",
      [
        filterBar(status, redraw),
        matching.length > 0
          ? eventTable(matching.slice(0, limit).map(event => eventRow(event, false)))
          : empty("No events match the filter."),
        matching.length > limit && padded(button("more", "Show more", showMore))
      ],
      el(
        "span",
        {id: "matches", class: "muted", role: "status"},
        `${matching.length} of ${plural(events.length, "event")}`
      )
    )
  ]
}
