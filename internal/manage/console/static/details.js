// This module draws the pages of a group, a resource, a node and a diagnostics file.
import {el} from "./dom.js"
import {capitalize, formatDuration, joinPath, plural} from "./format.js"
import {groupActions, maintenanceNotices, nodeActions, resourceActions} from "./actions.js"
import {latencyChart} from "./chart.js"
import {callAPI} from "./dialog.js"
import {recentEvents} from "./events.js"
import {excerptPanel, incidentList, noticePanel} from "./incidents.js"
import {maintenanceTag, nodeState, resourceMatrix, roleInGroup} from "./overview.js"
import {age, bullets, buttons, empty, facts, groupBadge, groupLink, healthBadge, join, link} from "./widgets.js"
import {loadFailure, muted, nodeLink, notFound, padded, pageHead, panel, prose, resourceLink} from "./widgets.js"
import {select, stateBadge, table, timestamp} from "./widgets.js"

const halfHour = 1800e3 // ms; the API returns the response times of this long before and after a time
let chartPeriod = "now"

const incidentPanel = incidents => incidents.length > 0 && panel("incidents", "Open incidents", incidentList(incidents))
const eventPanel = (load, isRelevant) =>
  panel(
    "events",
    "Recent events",
    recentEvents(load("events"), each => each.affects_all || isRelevant(each)),
    link(["events"], "All events")
  )
const diagnosticTexts = subject => subject.diagnostics?.map(each => each.text) ?? []

// groupPage explains a group as `hactl why` does.
export function groupPage(context, name) {
  const {status, load} = context
  const group = status.groups.find(each => each.name === name)
  if (!group) return notFound("group", name)
  const why = load(joinPath("why", name))
  const lastRun = each =>
    el("div", {}, ...(each.last_ran ? ["Last ran there: ", timestamp(each.last_ran)] : ["Has never run there"]))
  const readiness = each => (each.ready && !each.older_files ? "ready" : prose((each.why ?? each.older_files)?.text))
  const standby = each => el("div", {}, nodeLink(each.node), ": ", readiness(each), each.cold && lastRun(each))
  return [
    pageHead({
      title: "Group " + name,
      state: groupBadge(group),
      subtitle: why?.summary,
      parents: [name],
      aside: buttons(groupActions(status, group, true))
    }),
    why === null && loadFailure(),
    incidentPanel(why?.incidents ?? status.incidents.filter(incident => incident.subject.group === name)),
    group.level !== "ok" && excerptPanel(context, name),
    noticePanel(status, why?.notes?.map(text => ({text})) ?? []),
    panel(
      "resources",
      "Resources by node",
      resourceMatrix(status, [{...group, resources: group.resources ?? why?.resources}])
    ),
    el(
      "div",
      {class: "columns"},
      panel(
        "placement",
        "Placement",
        padded(
          facts([
            ["Owner", group.owner ? [nodeLink(group.owner), " since ", timestamp(group.since)] : "None"],
            ["Standbys", group.standbys?.map(standby) ?? "None"],
            ["Virtual IP", group.addresses?.join(", ")],
            ["Verification", why?.verification && prose(why.verification)],
            ["Epoch", group.epoch && String(group.epoch)],
            [
              "Scheduled switchover",
              group.plan?.at && [timestamp(group.plan.at), group.plan.to && " to " + group.plan.to]
            ],
            ["Pinned until", group.pinned_until && timestamp(group.pinned_until)],
            ["Last outage", why?.last_outage && pastIncident(why.last_outage)],
            ["Last failure", why?.last_failure && pastIncident(why.last_failure)]
          ])
        )
      ),
      why?.last_change && changePanel(why.last_change, why.move)
    ),
    group.level === "ok" && excerptPanel(context, name),
    why?.uptime && uptimePanel(why.uptime),
    latencyPanel(context, name, why, () => true),
    eventPanel(load, event => event.group === name)
  ]
}

function uptimePanel(uptime) {
  const outages = uptime.outages ?? []
  const row = outage => ({
    cells: [
      timestamp(outage.from),
      outage.to ? formatDuration((Date.parse(outage.to) - Date.parse(outage.from)) * 1e6) : "Ongoing",
      outage.planned ? "Planned" : "Unplanned",
      prose(capitalize(outage.cause.text ?? ""))
    ]
  })
  const downtime =
    `${formatDuration(uptime.planned_ns + uptime.unplanned_ns)} in ${plural(uptime.count, "outage")}: ` +
    `${formatDuration(uptime.planned_ns)} planned, ${formatDuration(uptime.unplanned_ns)} unplanned`
  return panel(
    "outages",
    "Outages in the last 30 days",
    [
      padded(
        facts([
          ["Availability", [`${uptime.percent}% since `, timestamp(uptime.since)]],
          ["Downtime", uptime.count > 0 ? downtime : "None"]
        ])
      ),
      outages.length > 0 && table(["Start", "Duration", "Type", "Cause"], outages.map(row))
    ],
    outages.length < uptime.count && muted(`The latest ${outages.length} are listed`)
  )
}

const pastIncident = incident => [
  timestamp(incident.start),
  incident.downtime_ns > 0 && `, down for at least ${formatDuration(incident.downtime_ns)}`,
  ". ",
  prose(incident.cause),
  bullets(diagnosticTexts(incident))
]

const wasCandidate = rejected => !["node-is-witness", "node-is-owner"].includes(rejected.why.code)

const changePanel = (change, move) =>
  panel(
    "last-change",
    "Last change of owner",
    padded(
      facts([
        ["Change", `${change.from ?? "No owner"} → ${change.to ?? "no owner"}`],
        ["Reason", prose(change.reason)],
        ["Duration", move?.total_ns > 0 && formatDuration(move.total_ns)],
        ["Requested by", change.requested_by],
        ["Diagnostics", bullets([...(change.evidence ?? []), ...diagnosticTexts(change)])],
        [
          "Not chosen",
          bullets(move?.reason.rejected?.filter(wasCandidate).map(each => `${each.node}: ${each.why.text}`))
        ]
      ])
    ),
    muted(age(change.time))
  )

// latencyPanel shows the response times of the probes, either recently or around the last change of owner.
function latencyPanel({load, redraw}, group, why, isRelevant) {
  const changedAt = why?.last_change?.time
  const center = chartPeriod === "change" && changedAt
  const probes = load(joinPath("v1", "groups", group, "latency") + (center ? "?at=" + encodeURIComponent(center) : ""))
  const middle = center ? Date.parse(center) : Date.now()
  const charts = (probes ?? [])
    .filter(isRelevant)
    .map(probe => latencyChart(probe, middle - halfHour, center ? middle + halfHour : middle))
    .filter(Boolean)
  const choosePeriod = value => {
    chartPeriod = value
    redraw()
  }
  const periods = [
    ["now", "Last 30 minutes"],
    ["change", "Around the last change of owner"]
  ]
  return panel(
    "latency",
    "Probe response times",
    charts.length > 0
      ? padded(
          muted("Each bar is the slowest check of one minute. The scale is logarithmic."),
          el("div", {class: "charts"}, charts)
        )
      : empty("No response times were recorded in this period."),
    changedAt && el("label", {class: "inline"}, muted("Period"), select("period", periods, chartPeriod, choosePeriod))
  )
}

// instanceTable shows resources on nodes. leadingCells returns the cells that identify a row.
const instanceTable = (headings, resources, leadingCells) =>
  table(
    [...headings, "State", "Health", "State changed", "Detail"],
    resources.map(resource => ({
      cells: [
        ...leadingCells(resource),
        stateBadge(resource),
        healthBadge(resource),
        resource.since && age(resource.since),
        resource.detail
      ]
    }))
  )

// concerns reports whether a resource or a node is the subject or the cause of an incident.
const concerns = (incident, key, name) => incident.subject[key] === name || incident.cause_message?.args?.[key] === name

export function resourcePage(context, groupName, name) {
  const {status, load} = context
  const group = status.groups.find(each => each.name === groupName)
  if (!group) return notFound("group", groupName)
  const head = {title: "Resource " + name, parents: [groupLink(groupName), name]}
  const why = load(joinPath("why", groupName))
  if (!why) return [pageHead(head), why === null && loadFailure()]
  const instances = (why.resources ?? []).filter(resource => resource.name === name)
  if (instances.length === 0) return notFound("resource", name)
  const subject = {group: groupName, resource: name, nodes: instances.map(each => each.node)}
  return [
    pageHead({
      ...head,
      state: maintenanceTag(status, subject),
      subtitle: `Type ${instances[0].type}, in group ${groupName}`,
      aside: buttons(resourceActions(status, group, instances))
    }),
    incidentPanel(why.incidents.filter(incident => concerns(incident, "resource", name))),
    noticePanel(status, maintenanceNotices(status, subject)),
    panel(
      "instances",
      "State by node",
      instanceTable(["Node", "Role"], instances, each => [nodeLink(each.node), roleInGroup(status, group, each.node)])
    ),
    instances[0].type !== "address" && latencyPanel(context, groupName, why, probe => probe.resource === name),
    eventPanel(load, event => event.group === groupName && (!event.resource || event.resource === name))
  ]
}

export function nodePage({status, load}, name) {
  const node = status.nodes.find(each => each.name === name)
  if (!node) return notFound("node", name)
  const pause = each => el("div", {}, timestamp(each.end), ": " + formatDuration(each.length_ns))
  return [
    pageHead({
      title: "Node " + name,
      state: nodeState(status, node),
      parents: [name],
      aside: buttons(nodeActions(status, node, true))
    }),
    incidentPanel(status.incidents.filter(incident => concerns(incident, "node", name))),
    noticePanel(status, [
      ...status.notices.filter(notice => notice.node === name && !notice.maintenance),
      ...maintenanceNotices(status, {node: name})
    ]),
    node.role === "member" && panel("instances", "Resources on this node", nodeResources(load("v1/resources"), name)),
    el(
      "div",
      {class: "columns"},
      panel(
        "properties",
        "Properties",
        padded(
          facts([
            ["Role", capitalize(node.role) + (node.leader ? ", leader" : "")],
            ["Votes", node.voter ? "Yes" : "No"],
            ["Owns", join((node.groups ?? []).map(groupLink))],
            ["Addresses", node.addresses?.join(", ")],
            ["Agent version", node.version],
            ["Configuration", node.config && "Version " + node.config],
            [
              "Supports",
              node.abilities
                ?.filter(a => !a.error)
                .map(a => a.name)
                .join(", ")
            ],
            [
              "Lacks",
              node.abilities
                ?.filter(a => a.error)
                .map(a => a.name + ": " + a.error)
                .join(". ")
            ],
            ["Clients", node.clients],
            ["Recent pauses", node.pauses?.slice(-5).toReversed().map(pause)]
          ])
        )
      ),
      eventPanel(load, event => event.nodes?.includes(name))
    )
  ]
}

function nodeResources(resources, node) {
  if (!resources) return resources === null ? loadFailure() : empty("Loading …")
  const local = resources.filter(resource => resource.node === node)
  if (local.length === 0) return empty("This node reports no resources.")
  return instanceTable(["Resource", "Group"], local, each => [
    resourceLink(each.group, each.name),
    groupLink(each.group)
  ])
}

// diagnosticsPage shows a file, such as a thread dump, that a node saved while a service was not responding.
export async function diagnosticsPage(_, node, file) {
  const {answer, error} = await callAPI("GET", joinPath("v1", "nodes", node, "diagnostics", file))
  return [
    pageHead({title: "Diagnostics from " + node, parents: [link(["events"], "Events"), "Diagnostics"]}),
    panel("diagnostics", file, error ? empty(prose(capitalize(error.message))) : el("pre", {tabindex: 0}, answer.text))
  ]
}
