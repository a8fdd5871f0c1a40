// This table holds all texts of the pages.
const table = {
  cluster: "Cluster",
  overview: "Overview",
  history: "History",
  signOut: "Sign out",
  signedIn: "{who} ({role})",
  lost: "No news for {time}: the node that serves this page does not answer. Trying the others …",
  noNews: "no news",
  orPassword: "Or, if an administrator has given you a password with hactl user passwd:",
  user: "Name",
  password: "Password",
  signIn: "Sign in",
  signInHow: "Run this on a node of the cluster, and open the link that it prints:",
  glance: "At a glance",
  served: "Is it served?",
  servedYes: "Yes, all {n} groups",
  servedOne: "Yes, {group} on {owner}",
  servedNo: "No: {groups}",
  servedNone: "There is no group yet: hactl apply",
  spare: "May something fail now?",
  spareYes: "Yes, any one node",
  spareLast: "the loss of one node stops the cluster",
  spareNo: "No: {why}",
  spareGroup: "no other node could take {groups} over",
  act: "Does somebody have to act?",
  actNo: "No",
  actYes: "Yes, see below",
  actNow: "Yes, at once",
  newest: "Newest event",
  todo: "What to do",
  groups: "Groups",
  nodes: "Nodes",
  on: "on {owner}",
  nowhere: "on no node",
  standby: "Standby",
  ready: "ready",
  none: "none",
  why: "Why?",
  move: "Move …",
  offline: "Take offline …",
  online: "Bring online …",
  drain: "Drain …",
  resume: "Resume …",
  maintain: "Maintenance …",
  maintained: "End maintenance …",
  node: "Node",
  role: "Role",
  state: "State",
  owns: "Owns",
  actions: "Actions",
  leads: "leads",
  moveTitle: "Move {name}",
  best: "to the node that fits best",
  to: "to {node}",
  drainTitle: "Drain {name}",
  resumeTitle: "Resume {name}",
  offlineTitle: "Take {name} offline",
  onlineTitle: "Bring {name} online",
  maintainTitle: "Maintenance of {name}",
  maintainedTitle: "End the maintenance of {name}",
  hours: "for {n} h",
  plan: "This would happen",
  noRestart: "Nothing that runs is restarted.",
  took: "took {time}: {phases}",
  doIt: "Do it",
  cancel: "Cancel",
  close: "Close",
  next: "Next",
  asking: "Asking the cluster …",
  now: "Now",
  cause: "Why",
  seen: "Seen",
  outage: "Outage",
  todoGroup: "What to do",
  nothing: "nothing: all is well now",
  lastMove: "Last change of owner",
  rejected: "Not chosen",
  events: "Events",
  all: "all groups",
  filter: "Group",
  notFound: "There is no such group any more.",
  more: "Show all {n}",
  servedOff: "No: {groups}, taken offline by order",
  servedPart: "Not all of it: {groups}",
  servedBut: "Yes, all but {groups}, taken offline by order",
  spareKept: "{groups} in maintenance: the cluster would do nothing",
  spareRests: "Only a paused or drained node would take {groups} over",
  actWait: "Not now, see below",
  probes: "What the probes took",
  probesHow: "The slowest check of each minute, half an hour before and after. Full bars: a check failed.",
  probe: "{name} on {node}: usually {usual}, at most {worst} at {at}",
  probeFailed: "; failed in {n} min",
  working: "in maintenance",
  maintainWhat:
    "The cluster leaves everything on it as it is, also what fails. Drain the node first to move its groups away.",
  busy: "You have too many pages open: close some.",
  again: "Try again",
  forget: "Discard my changes",
  meanwhile: "Version {n} was applied after you began. It has changed:",
  onto: "Put my text in its place",
  back: "Take version {n} into the editor",
  config: "Configuration",
  version: "Version {n}",
  apply: "Check and apply …",
  applyTitle: "Apply cluster.toml",
  former: "What was changed",
  if: "What if …",
  ifTitle: "What if something happens to {name}?",
  foresee: "What would follow?",
  dies: "it loses its power",
  cable: "it loses its network cable",
  ends: "its process ends",
  hangs: "it does not answer",
  breaks: "no start helps",
  down: "it is down",
  unnoticed: "nothing",
  about: "about {time}",
  starts: "and the start of the service",
  moves: "Moves",
  clients: "Clients notice",
  steps: "Step by step",
  noGroup: "No group moves, and no client notices anything.",
  phases: {
    detected: "detected",
    decided: "decided",
    committed: "committed",
    released: "released",
    handover: "handed over",
    acquired: "taken",
    announced: "announced",
    online: "online",
    network: "reached"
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
