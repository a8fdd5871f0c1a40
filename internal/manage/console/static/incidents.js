// This module shows incidents and notices.
import {el} from "./dom.js"
import {capitalize, formatDuration, formatState, joinPath} from "./format.js"
import {canOperate, endMaintenanceButton} from "./actions.js"
import {age, badge, bullets, empty, facts, groupLink, icon, join, link, loadFailure, nodeLink} from "./widgets.js"
import {padded, pageHead, panel, prose, resourceLink, table, timestamp} from "./widgets.js"

export const severityBadge = severity => badge(severity, formatState(severity))

const subjectLinks = ({group, resource, node}) =>
  join([group && groupLink(group), group && resource && resourceLink(group, resource), node && nodeLink(node)])

// stories returns the incidents that are causes, each with its effects. It corresponds to incident.Stories.
export function stories(incidents) {
  const byID = new Map(incidents.filter(each => each.id).map(each => [each.id, each]))
  const byCause = Map.groupBy(incidents, each => byID.get(each.caused_by) ?? each)
  return [...byCause].map(([cause, all]) => ({...cause, effects: all.filter(each => each !== cause)}))
}

// incidentList shows the cause, the effects and the remedy of each fault, and the details on demand.
export const incidentList = (incidents, limit) =>
  el("ul", {class: "incidents"}, stories(incidents).slice(0, limit).map(incidentItem))

const effectLimit = 10

const effectList = effects =>
  el(
    "ul",
    {class: "effects", "aria-label": "Effects"},
    effects
      .slice(0, effectLimit)
      .map(each => el("li", {}, severityBadge(each.severity), ` ${capitalize(each.summary)}. `, each.progress)),
    effects.length > effectLimit && el("li", {}, `and ${effects.length - effectLimit} more`)
  )

function remedyOf({remedy, hints, effects}) {
  const further = effects.slice(0, effectLimit).map(each => each.hints)
  return [remedy, ...new Set(further.filter(each => each && each !== hints))].join(" ")
}

const diagnosticsOf = story => [story, ...story.effects].flatMap(each => each.diagnostics ?? []).map(each => each.text)

const incidentItem = incident =>
  el(
    "li",
    {id: `incident-${incident.id ?? incident.code}`, class: incident.severity},
    el(
      "div",
      {class: "incident-head"},
      severityBadge(incident.severity),
      el("h3", {}, capitalize(incident.summary)),
      el("span", {class: "muted"}, age(incident.start))
    ),
    incident.changed && el("p", {}, el("strong", {}, "Changed: "), incident.changed),
    el("p", {}, prose(incident.cause), " ", incident.progress),
    incident.effects.length > 0 && effectList(incident.effects),
    el("p", {}, el("strong", {}, "Remedy: "), prose(remedyOf(incident))),
    el(
      "details",
      {},
      el("summary", {}, "Details"),
      facts([
        ["Diagnostics", bullets(diagnosticsOf(incident))],
        ["Affects", subjectLinks(incident.subject)],
        ["Started", timestamp(incident.start)],
        ["Manual", el("code", {}, "troubleshoot/incident-codes.md#" + incident.code)]
      ])
    ),
    link(["help", incident.code], "Help: " + incident.code, {class: "incident-help"})
  )

// excerptPanel shows the log and the error page from a group's current or last failure. Viewers may not read them.
export function excerptPanel({status, load}, group) {
  const excerpts = (canOperate(status) && load(joinPath("v1", "groups", group, "excerpts"))) || []
  const show = ({service, kind, nodes, source, time, lines}) =>
    padded(
      el("h3", {}, `${service}'s ${kind === "page" ? "error page" : "log"} on ${nodes.join(" and ")}`),
      el("p", {class: "muted"}, el("code", {}, source), ", read ", age(time)),
      el("pre", {tabindex: 0}, lines.join("\n"))
    )
  return excerpts.length > 0 && panel("excerpts-" + group, "Latest failure of " + group, excerpts.map(show))
}

// noticePanel shows states that are not incidents, or nothing if there are none.
export function noticePanel(status, notices) {
  const item = notice =>
    el(
      "li",
      {class: "info"},
      icon("info"),
      el("span", {}, prose(notice.text)),
      notice.maintenance && canOperate(status) && endMaintenanceButton(notice.maintenance, "notice-")
    )
  return notices.length > 0 && panel("notices", "Notices", el("ul", {class: "notices"}, notices.map(item)))
}

// outageExcerpts returns the excerpt panels of the first groups that are down or impaired.
export function outageExcerpts(context, limit) {
  const failures = context.status.incidents.filter(each => ["group-down", "group-impaired"].includes(each.code))
  return [...new Set(failures.map(each => each.subject.group))].slice(0, limit).map(group => excerptPanel(context, group))
}

export function incidentsPage({status, load}) {
  return [
    pageHead({title: "Incidents", subtitle: "Problems that exist now, and those that have ended recently."}),
    panel(
      "incidents",
      "Open incidents",
      status.incidents.length > 0 ? incidentList(status.incidents) : empty("No incidents are open.")
    ),
    ...outageExcerpts({status, load}, effectLimit),
    panel("resolved", "Resolved incidents", resolvedTable(load("v1/incidents")))
  ]
}

function resolvedTable(incidents) {
  if (!incidents) return incidents === null ? loadFailure() : empty("Loading …")
  const row = incident => ({
    id: "resolved-" + incident.id,
    cells: [
      timestamp(incident.start),
      severityBadge(incident.severity),
      el("details", {}, el("summary", {}, capitalize(incident.summary)), el("p", {}, prose(incident.cause))),
      link(["help", incident.code], incident.code, {class: "nowrap"}),
      formatDuration((Date.parse(incident.end) - Date.parse(incident.start)) * 1e6),
      incident.downtime_ns > 0 && "At least " + formatDuration(incident.downtime_ns)
    ]
  })
  const rows = incidents
    .filter(incident => incident.end)
    .toReversed()
    .map(row)
  if (rows.length === 0) return empty("No incidents have ended recently.")
  return table(["Started", "Severity", "Incident", "Code", "Duration", "Downtime"], rows)
}
