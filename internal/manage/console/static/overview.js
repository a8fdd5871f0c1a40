// This module draws the overview.
import {el} from "./dom.js"
import {capitalize, formatState, formatTime, plural} from "./format.js"
import {groupActions, maintenanceNotices, nodeActions} from "./actions.js"
import {recentEvents} from "./events.js"
import {incidentList, noticePanel, outageExcerpts, stories} from "./incidents.js"
import {healthBadge} from "./shell.js"
import {badge, button, buttons, empty, groupBadge, groupLink, icon, join, link, muted, nodeBadge} from "./widgets.js"
import {nodeLink, padded, pageHead, panel, prose, resourceLink, resourceSummary, table, tag} from "./widgets.js"

const groupLimit = 12 // The agent sends the most urgent groups first.
const incidentLimit = 4
let showsAllGroups = false

export function overviewPage({status, load, redraw}) {
  const groups = showsAllGroups ? status.groups : status.groups.slice(0, groupLimit)
  const showAllGroups = () => {
    showsAllGroups = true
    redraw()
  }
  return [
    pageHead({
      title: "Cluster " + status.cluster,
      state: healthBadge(status),
      subtitle: `${plural(status.nodes.length, "node")} · ${plural(status.groups.length, "group")} · Live from ${status.node}`
    }),
    el(
      "div",
      {class: "tiles"},
      tile("Service", status.service),
      tile("Redundancy", status.redundancy),
      tile("Action needed", status.action_needed),
      tile("Quorum", quorumTile(status))
    ),
    status.rolling && operationPanel(status),
    status.incidents.length > 0 &&
      panel(
        "incidents",
        `Open incidents (${stories(status.incidents).length})`,
        incidentList(status.incidents, incidentLimit),
        link(["incidents"], "All incidents")
      ),
    ...outageExcerpts({status, load}, 1),
    noticePanel(status, status.notices),
    panel(
      "resources",
      "Resources by node",
      groups.length > 0 ? resourceMatrix(status, groups, true) : empty("No groups are configured."),
      groups.length < status.groups.length &&
        button("all-groups", `Show all ${status.groups.length} groups`, showAllGroups)
    ),
    status.balancers && balancerPanel(status.balancers),
    el(
      "div",
      {class: "columns"},
      panel("nodes", "Nodes", nodeTable(status)),
      panel(
        "events",
        "Recent events",
        recentEvents(load("events"), () => true, 4),
        link(["events"], "All events")
      )
    )
  ]
}

const tile = (title, {level, headline, detail}) =>
  el(
    "section",
    {class: "tile " + level},
    el("h2", {}, title),
    el("p", {class: "headline"}, icon(level), headline),
    el("p", {class: "muted"}, prose(detail))
  )

function quorumTile({quorum, leader, stale, is_planned}) {
  const reducedLevel = is_planned ? "info" : "warning"
  const spareVoters = quorum.alive - (quorum.unreliable_voters?.length ?? 0) - quorum.needed
  const isLost = stale || quorum.alive < quorum.needed
  return {
    level: isLost ? "critical" : spareVoters > 0 && quorum.alive === quorum.voters ? "ok" : reducedLevel,
    headline: `${quorum.alive} of ${plural(quorum.voters, "voter")}`,
    detail: `Quorum requires ${quorum.needed}. ` + (leader ? `The leader is ${leader}.` : "There is no leader.")
  }
}

// resourceMatrix has a column for each member, and for each group a heading row and a row per resource.
export function resourceMatrix(status, groups, withActions) {
  const members = status.nodes.filter(node => node.role === "member")
  const nodeHeading = node =>
    el("th", {scope: "col"}, nodeLink(node.name), node.state !== "up" && [" ", nodeBadge(status, node)])
  const groupRows = group => {
    const heading = el(
      "div",
      {class: "inline"},
      groupLink(group.name),
      groupBadge(group),
      group.verification && group.availability === "up" && verificationTag(group.verification),
      maintenanceTag(status, {group: group.name, nodes: [group.owner]}),
      group.addresses && el("span", {class: "muted address"}, group.addresses.join(", "))
    )
    const byName = Map.groupBy(group.resources ?? [], resource => resource.name)
    return el(
      "tbody",
      {id: "group-" + group.name},
      el(
        "tr",
        {class: "group-row"},
        el(
          "th",
          {scope: "rowgroup"},
          el("div", {class: "spread"}, heading, withActions && buttons(groupActions(status, group)))
        ),
        members.map(node => el("td", {}, roleInGroup(status, group, node.name)))
      ),
      [...byName].map(([name, instances]) =>
        el(
          "tr",
          {},
          el(
            "th",
            {scope: "row"},
            el("div", {class: "inline"}, resourceLink(group.name, name), muted(instances[0].type))
          ),
          members.map(node =>
            el(
              "td",
              {},
              resourceCell(
                status,
                node,
                instances.find(each => each.node === node.name)
              )
            )
          )
        )
      )
    )
  }
  return el(
    "div",
    {class: "scroll", tabindex: 0, role: "group", "aria-label": "Resources by node"},
    el(
      "table",
      {class: "matrix"},
      el("thead", {}, el("tr", {}, el("th", {scope: "col"}, "Group and resource"), members.map(nodeHeading))),
      groups.map(groupRows)
    )
  )
}

export const maintenanceTag = (status, subject) => maintenanceNotices(status, subject).length > 0 && tag("Maintenance")

const verificationTag = ({state, by}) =>
  tag(state === "verified" ? "Reachable from " + by.join(", ") : "Reachability unknown")

function resourceCell(status, node, resource) {
  // Without a leader, only the node that responded has a current report.
  const isOutdated = node.state === "down" || (status.stale && node.name !== status.node)
  if (isOutdated) return badge("neutral", "Unknown")
  if (resource) return resourceSummary(resource)
  return muted(node.state === "unknown" ? "Unknown" : "Not running")
}

// roleInGroup shows whether a node owns a group or can take it over.
export function roleInGroup(status, group, node) {
  if (group.owner === node) return tag("Owner", "owner")
  const standby = group.standbys?.find(each => each.node === node)
  if (!standby || group.wanted_offline) return undefined
  if (status.operation?.node === node && !standby.ready) return tag("Standby, not ready")
  if (standby.ready && standby.older_files) return badge("warning", "Standby, older files")
  return standby.ready ? tag("Standby, ready") : badge("warning", "Standby, not ready")
}

// nodeState shows the state of a node together with its flags.
export const nodeState = (status, node) =>
  el(
    "span",
    {class: "inline"},
    nodeBadge(status, node),
    node.flags?.map(flag => tag(formatState(flag))),
    maintenanceTag(status, {node: node.name})
  )

function nodeTable(status) {
  const ownedGroups = ({groups = []}) =>
    groups.length > 3 ? plural(groups.length, "group") : join(groups.map(groupLink))
  const row = node => ({
    id: "node-" + node.name,
    cells: [
      el("strong", {}, nodeLink(node.name)),
      nodeState(status, node),
      capitalize(node.role) + (node.leader ? ", leader" : ""),
      node.groups && ownedGroups(node),
      buttons(nodeActions(status, node))
    ]
  })
  return table(["Node", "State", "Role", "Owns", "Actions"], status.nodes.map(row))
}

// operationPanel shows a deployment, a sync, a patch or a rolling run. A run that has stopped has no operation.
function operationPanel({operation, rolling}) {
  const failure = (rolling.deployment?.failure ?? rolling.stopped)?.text
  const turnBadge = ({node, step}) => {
    if (node === operation?.node) return badge("info", capitalize(operation.node_state))
    return badge({done: "ok", failed: "critical"}[step] ?? "neutral", formatState(step || "waiting"))
  }
  return panel(
    "operation",
    capitalize(operation?.name ?? "stopped run"),
    [
      padded(
        operation && el("p", {}, el("strong", {}, "Now: "), operation.step, "."),
        operation?.users && el("p", {}, capitalize(operation.users), "."),
        operation?.detail && el("p", {class: "muted"}, "Details: ", prose(operation.detail)),
        failure && el("p", {class: "callout critical"}, icon("critical"), " Failure: ", prose(failure))
      ),
      table(
        ["Node", "Progress"],
        rolling.turns.map(turn => ({cells: [nodeLink(turn.node), turnBadge(turn)]}))
      )
    ],
    muted(`Started ${formatTime(rolling.since)}`, rolling.started_by && ` by ${rolling.started_by}`)
  )
}

function balancerPanel(servers) {
  const memberBadge = member => {
    const isWorking = member.state !== "error" && !member.service_down
    const level = !isWorking ? "critical" : member.activation === "active" ? "ok" : "neutral"
    return badge(level, `${member.name}: ${isWorking ? member.activation : "error"}`)
  }
  const row = server => ({
    cells: [
      [el("strong", {}, server.name), " ", muted(server.url)],
      el("div", {class: "inline"}, server.members?.map(memberBadge)),
      server.reason && prose(capitalize(server.reason))
    ]
  })
  return panel("balancers", "Load balancers", table(["Web server", "Members", "Problem"], servers.map(row)))
}
