// This table holds all texts of the pages.
const table = {
  cluster: "Cluster",
  everything: "all nodes and groups",
  overview: "Overview",
  history: "Events",
  signOut: "Sign out",
  signedIn: "{who} ({role})",
  lost: "No update for {time}: the node that serves this page is not responding. Trying the other nodes …",
  noNews: "disconnected",
  orPassword: "Or sign in with a password that an administrator has set with hactl user passwd:",
  user: "User name",
  password: "Password",
  signIn: "Sign in",
  signInHow: "Run this command on a cluster node, and open the link that it prints:",
  glance: "Summary",
  served: "Service",
  servedYes: "All {n} groups are online",
  servedOne: "{group} is online on {owner}",
  servedNo: "Down: {groups}",
  servedNone: "No groups are configured. To add one, run hactl protect or hactl apply",
  spare: "Redundancy",
  spareYes: "Tolerates the failure of any one node",
  spareLast: "one more node failure would cause a loss of quorum",
  spareNo: "Not redundant: {why}",
  spareGroup: "no standby is ready for {groups}",
  act: "Action needed",
  actNo: "No",
  actYes: "Yes, see the recommended actions",
  actNow: "Yes, immediately",
  newest: "Latest event",
  todo: "Recommended actions",
  groups: "Groups",
  nodes: "Nodes",
  on: "on {owner}",
  nowhere: "no owner",
  standby: "Standby",
  ready: "ready",
  none: "none",
  why: "Details",
  move: "Switch over …",
  offline: "Take offline …",
  online: "Bring online …",
  drain: "Drain …",
  resume: "Resume …",
  maintain: "Turn on maintenance mode …",
  maintained: "Turn off maintenance mode …",
  node: "Node",
  role: "Role",
  state: "State",
  owns: "Groups",
  actions: "Actions",
  leads: "leader",
  moveTitle: "Switch over {name}",
  best: "to the best available node",
  to: "to {node}",
  drainTitle: "Drain {name}",
  resumeTitle: "Resume {name}",
  offlineTitle: "Take {name} offline",
  onlineTitle: "Bring {name} online",
  maintainTitle: "Turn on maintenance mode for {name}",
  maintainedTitle: "Turn off maintenance mode for {name}",
  hours: "for {n} h",
  plan: "Planned changes",
  noRestart: "No running resource will be restarted.",
  took: "took {time}: {phases}",
  doIt: "Confirm",
  cancel: "Cancel",
  close: "Close",
  next: "Next",
  asking: "Checking the request …",
  now: "Current state",
  cause: "Cause",
  seen: "Observations",
  outage: "Outage",
  todoGroup: "Recommended actions",
  nothing: "No action is needed.",
  lastMove: "Last change of owner",
  rejected: "Nodes not selected",
  events: "Events",
  all: "All groups",
  filter: "Group",
  notFound: "This group no longer exists.",
  more: "Show all {n}",
  servedOff: "Taken offline by an administrator: {groups}",
  servedPart: "Not fully online: {groups}",
  servedBut: "Online, except for {groups} (taken offline by an administrator)",
  spareKept: "failover is suspended for {groups} because of maintenance mode",
  spareRests: "Only a paused or drained node could take over {groups}",
  actWait: "Not yet, see the details below",
  probes: "Probe response times",
  probesHow:
    "Each bar shows the slowest check of one minute, from 30 minutes before the event to 30 minutes after it. A full-height bar marks a failed check.",
  probe: "{name} on {node}: median {usual}, maximum {worst} at {at}",
  probeFailed: "; minutes with a failed check: {n}",
  working: "maintenance mode",
  maintainWhat:
    "Maintenance mode suspends automatic restarts and failover for this node. Its groups keep running. To move them to another node, drain the node first.",
  busy: "Too many console pages are open. Close some of them and try again.",
  again: "Try again",
  forget: "Discard my changes",
  meanwhile: "Version {n} was applied while you were editing. It contains these changes:",
  onto: "Keep my version and overwrite these changes",
  back: "Load version {n} into the editor",
  config: "Configuration",
  version: "Version {n}",
  apply: "Check and apply …",
  applyTitle: "Apply cluster.toml",
  former: "Change history",
  if: "What if …",
  ifTitle: "Simulate a failure of {name}",
  foresee: "Simulate",
  dies: "The node loses power",
  cable: "The node loses its network connection",
  ends: "The process exits",
  hangs: "The service stops responding",
  breaks: "The service fails and cannot be restarted",
  down: "down",
  unnoticed: "none",
  about: "about {time}",
  starts: "plus the startup time of the service",
  moves: "Owner",
  clients: "Downtime",
  steps: "Step by step",
  noGroup: "No group moves, and there is no downtime.",
  phases: {
    detected: "detected",
    decided: "decided",
    committed: "committed",
    released: "released",
    handover: "handed over",
    acquired: "acquired",
    announced: "announced",
    online: "online",
    network: "network"
  }
}

// t returns the text for key with its {placeholders} filled in.
export function t(key, values = {}) {
  return table[key].replace(/{(\w+)}/g, (_, name) => values[name])
}

export const phaseLabel = name => table.phases[name] ?? name

const relative = new Intl.RelativeTimeFormat("en", {numeric: "auto"})

// formatRelativeTime formats a past time, for example as "3 minutes ago".
export function formatRelativeTime(time) {
  const s = (new Date(time) - Date.now()) / 1000
  for (const [unit, length] of [
    ["day", 86400],
    ["hour", 3600],
    ["minute", 60]
  ]) {
    if (-s >= length) return relative.format(Math.round(s / length), unit)
  }
  return relative.format(Math.round(Math.min(0, s)), "second")
}

export const formatTime = time => new Date(time).toLocaleString("en", {dateStyle: "medium", timeStyle: "medium"})

// formatDuration formats a duration given in nanoseconds.
export function formatDuration(ns) {
  const ms = ns / 1e6
  return ms < 1
    ? "< 1 ms"
    : ms < 1000
      ? Math.round(ms) + " ms"
      : (ms / 1000).toLocaleString("en", {maximumFractionDigits: 1}) + " s"
}

// localizeTimes converts the timestamps in a message to the browser's time zone.
export const localizeTimes = text => text.replace(/\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)/g, formatTime)
