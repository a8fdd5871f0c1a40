// This module has the buttons that change the cluster. They are derived from typed fields of the status, never from
// the text of a message. The API checks the role again, so hiding a button is only a convenience.
import {joinPath, plural} from "./format.js"
import {chooseOption, confirmAction, showSimulation} from "./dialog.js"
import {button} from "./widgets.js"

const drainTimeout = 30e9 // ns for which open connections may stay on the previous owner
const hour = 3600e9 // ns

export const canOperate = status => status.role === "operator" || status.role === "admin"

// actionButton creates a button that opens the confirmation of an action. See confirmAction.
const actionButton = (id, label, action) =>
  button(id, label, () => confirmAction(action), action.isDestructive && "danger")

// groupActions returns the buttons for the overview, or with all set, for the page of the group.
export function groupActions(status, group, all) {
  if (!canOperate(status)) return []
  const {name} = group
  const path = joinPath("groups", name)
  const isRunning = group.owner && !group.wanted_offline
  const offlineResources = isRunning ? (group.offline_resources ?? []) : []
  const bringOnline = resource =>
    actionButton(
      `online-${name}/${resource}`,
      offlineResources.length > 1 ? `Bring ${resource} online` : "Bring online",
      {
        title: `Bring ${name}/${resource} online`,
        path: joinPath("groups", name, "resources", resource, "online")
      }
    )
  return [
    offlineResources.map(bringOnline),
    (!isRunning || group.state === "failed") &&
      actionButton("online-" + name, "Bring online", {title: `Bring ${name} online`, path: path + "/online"}),
    isRunning && offlineResources.length === 0 && button("move-" + name, "Switch over", () => switchOver(group)),
    all &&
      (group.plan || group.pinned_until) &&
      actionButton("cancel-" + name, group.plan ? "Cancel scheduled switchover" : "Unpin", {
        title: group.plan ? `Cancel the switchover of ${name}` : `Unpin ${name}`,
        method: "DELETE",
        path: path + "/move"
      }),
    all && maintenanceButton(status, {group: name}),
    all &&
      !group.wanted_offline &&
      actionButton("offline-" + name, "Take offline", {
        title: `Take ${name} offline`,
        description: "Clients cannot use the group until you bring it online again. The group does not fail over.",
        path: path + "/offline",
        isDestructive: true
      })
  ]
}

function switchOver(group) {
  const confirm = to =>
    confirmAction({
      title: `Switch over ${group.name}` + (to ? ` to ${to}` : ""),
      path: joinPath("groups", group.name, "move"),
      body: {to, drain_ns: drainTimeout}
    })
  const targets = (group.standbys ?? []).filter(standby => standby.ready).map(standby => standby.node)
  if (targets.length <= 1) return confirm(targets[0])
  const options = [["The best available node", undefined], ...targets.map(node => [node, node])]
  chooseOption({title: `Switch over ${group.name}`, legend: "New owner", options}, confirm)
}

// nodeActions returns the buttons for the overview, or with all set, for the page of the node.
export function nodeActions(status, node, all) {
  const {name} = node
  const canChange = canOperate(status) && node.role === "member" && status.operation?.node !== name
  const isPaused =
    node.state === "paused" || ["quarantine", "drained", "draining"].some(flag => node.flags?.includes(flag))
  const failures = [
    ["The node loses power", `${name} dies`],
    ["The node loses its network connection", `${name} loses its cable`]
  ]
  return [
    button("simulate-" + name, "What if", () => showSimulation(name, failures)),
    canChange &&
      isPaused &&
      actionButton("resume-" + name, "Resume", {title: `Resume ${name}`, path: joinPath("nodes", name, "resume")}),
    canChange &&
      (!isPaused || node.groups?.length > 0) &&
      actionButton("drain-" + name, "Drain", {
        title: `Drain ${name}`,
        description: "The groups of this node move to other nodes. The node receives no groups until you resume it.",
        path: joinPath("nodes", name, "drain"),
        body: {drain_ns: drainTimeout}
      }),
    canChange && all && maintenanceButton(status, {node: name})
  ]
}

// resourceActions returns the buttons for the page of a resource. instances has its status on each node.
export function resourceActions(status, group, instances) {
  const {name, type} = instances[0]
  const fullName = `${group.name}/${name}`
  const path = joinPath("groups", group.name, "resources", name)
  const failures = [
    ["The process exits", `${fullName} dies`],
    ["The service stops responding", `${fullName} hangs`],
    ["The service fails and cannot be restarted", `${fullName} breaks`]
  ]
  const simulate = type !== "address" && button("simulate-" + name, "What if", () => showSimulation(fullName, failures))
  if (!canOperate(status)) return [simulate]
  const running = instances.filter(each => each.state !== "offline").map(each => each.node)
  return [
    simulate,
    type !== "address" &&
      running.length > 0 &&
      button("restart-" + name, "Restart", () => restart(group, name, running)),
    maintenanceButton(status, {group: group.name, resource: name}),
    instances.some(each => each.state !== "online") &&
      actionButton("online-" + name, "Bring online", {title: `Bring ${fullName} online`, path: path + "/online"}),
    instances.some(each => each.state !== "offline") &&
      actionButton("offline-" + name, "Take offline", {
        title: `Take ${fullName} offline`,
        description: "The resource stops on all nodes, and stays stopped until you bring it online again.",
        path: path + "/offline",
        isDestructive: true
      })
  ]
}

function restart(group, resource, nodes) {
  const title = `Restart ${group.name}/${resource}`
  const path = joinPath("groups", group.name, "resources", resource, "restart")
  const confirm = node => confirmAction({title: `${title} on ${node}`, path, body: {node}})
  if (nodes.length === 1) return confirm(nodes[0])
  const options = nodes.map(node => [node === group.owner ? node + " (owner)" : node, node])
  chooseOption({title, legend: "Node", options}, confirm)
}

// A scope of maintenance mode is {node}, {group}, {group, resource}, or {} for the whole cluster.
const scopeName = scope => [scope.node, scope.group, scope.resource].filter(Boolean).join("/")
const isInMaintenance = (status, scope) =>
  (status.maintenance ?? []).some(each => ["node", "group", "resource"].every(key => each[key] === scope[key]))

// overlaps reports whether maintenance mode with a scope applies to a part of a subject, which is {node}, {group} or
// {group, resource}. The scope of a node applies to what runs there, so the subject of a group lists those nodes.
const overlaps = (scope, {node, group, resource, nodes = [node]}) =>
  scope.node
    ? nodes.includes(scope.node)
    : !scope.group || (scope.group === group && (!scope.resource || !resource || scope.resource === resource))

// maintenanceNotices returns the notices about the maintenance mode that applies to a subject.
export const maintenanceNotices = (status, subject) =>
  status.notices.filter(notice => notice.maintenance && overlaps(notice.maintenance, subject))

export const endMaintenanceButton = (scope, idPrefix = "maintenance-off-") =>
  actionButton(idPrefix + scopeName(scope), "Turn off maintenance mode", {
    title: "Turn off maintenance mode for " + (scopeName(scope) || "all nodes and groups"),
    description: "Automatic restarts and failover resume.",
    path: "maintenance/off",
    body: scope
  })

function maintenanceButton(status, scope) {
  if (isInMaintenance(status, scope)) return endMaintenanceButton(scope)
  const title = "Turn on maintenance mode for " + scopeName(scope)
  const description = "Maintenance mode suspends automatic restarts and failover. It does not stop or move anything."
  const options = [1, 2, 8, 24].map(hours => [plural(hours, "hour"), hours * hour])
  return button("maintenance-on-" + scopeName(scope), "Turn on maintenance mode", () =>
    chooseOption({title, description, legend: "Duration", options}, duration =>
      confirmAction({title, path: "maintenance/on", body: {...scope, for_ns: duration}})
    )
  )
}
