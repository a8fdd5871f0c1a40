import {el, badge, formatCommands} from "./dom.js"
import {t, formatRelativeTime, formatTime, localizeTimes, phaseLabel, formatDuration} from "./texts.js"
import {confirmAction, chooseAction, showSimulation} from "./actions.js"

const initialGroupLimit = 12 // Groups with problems are listed first.

const hasReadyStandby = g => g.wanted_offline || (g.standbys ?? []).some(s => s.ready)
// A last-resort standby is paused or drained, and takes over only if no other node can.
const hasLastResortStandby = g => (g.standbys ?? []).some(s => s.last_resort)
const isFullyOnline = g => g.availability === "up" && g.state === "online"
const severity = g =>
  g.availability === "offline" ? "calm" : g.availability === "down" ? "bad" : isFullyOnline(g) ? "good" : "warn"
// A service that responds with errors is online, but its group is down.
const stateLabel = g => (g.state === "online" && g.availability !== "up" ? g.availability : g.state)
// The cluster neither restarts nor moves a group in maintenance mode.
const isGroupInMaintenance = (s, g) =>
  s.maintenance?.some(m => !m.resource && (!m.node || m.node === g.owner) && (!m.group || m.group === g.name))
const maxNames = 5
const listNames = groups =>
  groups
    .slice(0, maxNames)
    .map(g => g.name)
    .join(", ") + (groups.length > maxNames ? ` … (${groups.length})` : "")
const canOperate = s => s.role === "operator" || s.role === "admin"
const hours = 3600e9 // in nanoseconds

// overviewPage shows the summary, the advice, the groups and the nodes of the status s, and the event newest.
export function overviewPage(s, newest, all, showAll) {
  const bySeverity = Object.groupBy(s.groups, severity),
    groups = ["bad", "warn", "good", "calm"].flatMap(l => bySeverity[l] ?? [])
  return [
    el("section", {class: "answers", "aria-label": t("glance")}, summarize(s).map(summaryTile)),
    newest && el("p", {class: "newest"}, el("strong", {}, t("newest") + ": "), eventLine(newest, formatRelativeTime)),
    s.todo?.length > 0 &&
      el(
        "section",
        {},
        el("h2", {}, t("todo")),
        el(
          "ul",
          {class: "todo"},
          s.todo.map(text => el("li", {}, formatAdvice(s, text)))
        )
      ),
    el(
      "section",
      {},
      el("h2", {}, t("groups")),
      el(
        "div",
        {class: "cards"},
        groups.slice(0, all ? undefined : initialGroupLimit).map(g => groupCard(s, g))
      ),
      !all &&
        groups.length > initialGroupLimit &&
        el("button", {id: "all", type: "button", onclick: showAll}, t("more", {n: groups.length}))
    ),
    el("section", {}, el("h2", {}, t("nodes")), nodeTable(s))
  ]
}

// Advice often contains hactl commands. Those that match one of these patterns become buttons.
const commandActions = [
  [/^hactl group online ([\w.-]+)$/, name => ({title: t("onlineTitle", {name}), path: `groups/${name}/online`})],
  [/^hactl node resume ([\w.-]+)$/, name => ({title: t("resumeTitle", {name}), path: `nodes/${name}/resume`})],
  [
    /^hactl maintenance off --(node|group) (\S+)$/,
    (kind, name) => ({title: t("maintainedTitle", {name}), path: "maintenance/off", body: {[kind]: name}})
  ],
  [
    /^hactl maintenance off --all$/,
    () => ({title: t("maintainedTitle", {name: t("everything")}), path: "maintenance/off"})
  ]
]

// linkDiagnostics turns the path of a diagnostics report in a message into a link.
function linkDiagnostics(text) {
  const found = text.match(/(\S+) in \S*[\\/]evidence[\\/]([\w.-]+)/)
  if (!found) return text
  const [all, node, file] = found
  return [
    text.slice(0, found.index) + node + ": ",
    el("a", {href: `#evidence/${node}/${file}`}, file),
    text.slice(found.index + all.length)
  ]
}

// formatAdvice renders a message, with its commands as code or as buttons.
function formatAdvice(s, text) {
  return localizeTimes(text)
    .split("`")
    .map((part, i) => {
      if (i % 2 === 0) return linkDiagnostics(part)
      const [form, make] = commandActions.find(([form]) => form.test(part)) ?? []
      if (!form || !canOperate(s)) return el("code", {}, part)
      const what = make(...part.match(form).slice(1))
      return el(
        "button",
        {id: part, title: part, type: "button", onclick: () => confirmAction(what)},
        what.title + " …"
      )
    })
}

const summaryTile = ([question, how, text]) =>
  el("div", {class: "answer " + how}, el("h2", {}, question), el("p", {}, badge(how, text)))

// summarize returns the tiles at the top of the overview, each as [question, severity, answer].
function summarize(s) {
  const down = s.groups.filter(g => severity(g) === "bad")
  return [summarizeAvailability(s, down), summarizeRedundancy(s), summarizeActionNeeded(s, down)]
}

function summarizeAvailability(s, down) {
  if (s.groups.length === 0) return [t("served"), "calm", t("servedNone")]
  if (down.length > 0) return [t("served"), "bad", t("servedNo", {groups: listNames(down)})]
  const off = s.groups.filter(g => g.availability === "offline"),
    part = s.groups.filter(g => severity(g) === "warn")
  if (off.length === s.groups.length) return [t("served"), "bad", t("servedOff", {groups: listNames(off)})]
  if (part.length > 0) return [t("served"), "warn", t("servedPart", {groups: listNames(part)})]
  if (off.length > 0) return [t("served"), "warn", t("servedBut", {groups: listNames(off)})]
  if (s.groups.length === 1 && s.groups[0].owner) {
    return [t("served"), "good", t("servedOne", {group: s.groups[0].name, owner: s.groups[0].owner})]
  }
  return [t("served"), "good", t("servedYes", {n: s.groups.length})]
}

function summarizeRedundancy(s) {
  const inMaintenance = s.groups.filter(g => isGroupInMaintenance(s, g)),
    withoutStandby = s.groups.filter(g => !hasReadyStandby(g))
  if (s.quorum.alive < s.quorum.needed) return [t("spare"), "bad", t("spareNo", {why: s.quorum.description})]
  if (s.quorum.alive === s.quorum.needed) return [t("spare"), "bad", t("spareNo", {why: t("spareLast")})]
  if (inMaintenance.length > 0)
    return [t("spare"), "warn", t("spareNo", {why: t("spareKept", {groups: listNames(inMaintenance)})})]
  if (withoutStandby.length > 0 && withoutStandby.every(hasLastResortStandby))
    return [t("spare"), "warn", t("spareRests", {groups: listNames(withoutStandby)})]
  if (withoutStandby.length > 0)
    return [t("spare"), "warn", t("spareNo", {why: t("spareGroup", {groups: listNames(withoutStandby)})})]
  return [t("spare"), "good", t("spareYes")]
}

function summarizeActionNeeded(s, down) {
  if (down.length > 0 || s.stale) return [t("act"), "bad", t("actNow")]
  if (s.act) return [t("act"), "warn", t("actYes")]
  return s.todo?.length > 0 ? [t("act"), "calm", t("actWait")] : [t("act"), "good", t("actNo")]
}

function groupCard(s, g) {
  const id = "group-" + g.name
  return el(
    "article",
    {class: "card " + severity(g), "aria-labelledby": id},
    el("h3", {id}, g.name),
    el("p", {}, badge(severity(g), stateLabel(g))),
    el(
      "p",
      {},
      g.owner ? t("on", {owner: g.owner}) : t("nowhere"),
      " ",
      el("time", {datetime: g.since, title: formatTime(g.since)}, formatRelativeTime(g.since))
    ),
    g.addresses && el("p", {class: "address"}, g.addresses.join(", ")),
    el("p", {}, t("standby") + ": ", standbys(g)),
    (g.notes ?? []).map(n => el("p", {class: "note"}, formatAdvice(s, n.text))),
    el(
      "p",
      {class: "buttons"},
      el("a", {id: "why-" + g.name, class: "button", href: "#group/" + g.name}, t("why")),
      canOperate(s) && groupActions(g)
    )
  )
}

function standbys(g) {
  if (!g.standbys?.length) return t("none")
  return g.standbys.map((b, i) => [i > 0 && "; ", b.node + ": " + (b.ready ? t("ready") : b.why?.text)])
}

function groupActions(g) {
  const path = "groups/" + encodeURIComponent(g.name),
    name = g.name
  const button = (key, act) => el("button", {id: key + "-" + name, type: "button", onclick: act}, t(key))
  if (g.wanted_offline || !g.owner) {
    return button("online", () => confirmAction({title: t("onlineTitle", {name}), path: path + "/online"}))
  }
  const options = [
    [t("best"), {path: path + "/move", body: {drain_ns: 30e9}}],
    ...(g.standbys ?? [])
      .filter(b => b.ready)
      .map(b => [t("to", {node: b.node}), {path: path + "/move", body: {to: b.node, drain_ns: 30e9}}])
  ]
  return [
    g.state === "failed" &&
      button("online", () => confirmAction({title: t("onlineTitle", {name}), path: path + "/online"})),
    // With a single possible target, there is nothing to choose.
    button("move", () =>
      options.length > 2
        ? chooseAction(t("moveTitle", {name}), options)
        : confirmAction({title: t("moveTitle", {name}), ...options.at(-1)[1]})
    ),
    button("offline", () => confirmAction({title: t("offlineTitle", {name}), path: path + "/offline"}))
  ]
}

function nodeTable(s) {
  const head = ["node", "role", "state", "owns", ...(canOperate(s) ? ["actions"] : [])]
  return el(
    "div",
    {class: "wide", tabindex: 0, role: "region", "aria-label": t("nodes")},
    el(
      "table",
      {class: "nodes"},
      el(
        "thead",
        {},
        el(
          "tr",
          {},
          head.map(h => el("th", {scope: "col"}, t(h)))
        )
      ),
      el(
        "tbody",
        {},
        s.nodes.map(n =>
          el(
            "tr",
            {},
            el("th", {scope: "row"}, n.name),
            el("td", {}, n.role + (n.leader ? ", " + t("leads") : "")),
            el(
              "td",
              {},
              badge(
                n.state === "down"
                  ? "bad"
                  : n.state === "up" && !n.flags && !isNodeInMaintenance(s, n)
                    ? "good"
                    : "warn",
                [n.state, ...(n.flags ?? []), ...(isNodeInMaintenance(s, n) ? [t("working")] : [])].join(", ")
              )
            ),
            el("td", {"data-name": t("owns") + ": "}, (n.groups ?? []).join(", ") || "–"),
            canOperate(s) &&
              el(
                "td",
                {},
                el(
                  "div",
                  {class: "buttons"},
                  n.role === "member" && nodeActions(s, n),
                  simulateButton(n.name, [
                    ["dies", `${n.name} dies`],
                    ["cable", `${n.name} loses its cable`]
                  ])
                )
              )
          )
        )
      )
    )
  )
}

const isNodeInMaintenance = (s, n) => (s.maintenance ?? []).some(m => m.node === n.name)

function nodeActions(s, n) {
  const path = "nodes/" + encodeURIComponent(n.name),
    name = n.name
  const button = (key, act) => el("button", {id: key + "-" + name, type: "button", onclick: act}, t(key))
  return [
    n.state === "paused" || n.flags?.includes("quarantine")
      ? button("resume", () => confirmAction({title: t("resumeTitle", {name}), path: path + "/resume"}))
      : button("drain", () =>
          confirmAction({title: t("drainTitle", {name}), path: path + "/drain", body: {drain_ns: 30e9}})
        ),
    isNodeInMaintenance(s, n)
      ? button("maintained", () =>
          confirmAction({title: t("maintainedTitle", {name}), path: "maintenance/off", body: {node: name}})
        )
      : button("maintain", () =>
          chooseAction(
            t("maintainTitle", {name}),
            [1, 2, 8].map(n => [t("hours", {n}), {path: "maintenance/on", body: {node: name, for_ns: n * hours}}]),
            t("maintainWhat")
          )
        )
  ]
}

const simulateButton = (name, events) =>
  el(
    "button",
    {
      id: "if-" + name,
      type: "button",
      onclick: () =>
        showSimulation(
          t("ifTitle", {name}),
          events.map(([key, event]) => [t(key), event])
        )
    },
    t("if")
  )

const eventLine = (e, how) => [
  el("a", {href: "#event/" + e.seq, title: formatTime(e.time)}, el("time", {datetime: e.time}, how(e.time))),
  " ",
  e.group && el("strong", {}, e.group + " "),
  moveKinds.includes(e.kind) && e.to && (e.from ? e.from + " " : "") + `→ ${e.to}: `,
  formatCommands(localizeTimes(e.reason.message?.text ?? ""))
]

// duration describes how long a change of owner took.
function duration(e) {
  const phases = Object.entries(e.took ?? {}).filter(([name]) => name.endsWith("_ns"))
  if (phases.length === 0) return undefined
  const each = phases.map(([name, ns]) => phaseLabel(name.replace("_ns", "")) + " " + formatDuration(ns))
  return t("took", {time: formatDuration(phases.reduce((sum, [, ns]) => sum + ns, 0)), phases: each.join(", ")})
}

// groupPage explains a group as `hactl why` does, with the phases of its last move and the probe latencies.
export function groupPage(s, name, details, events, probes) {
  const g = s.groups.find(g => g.name === name)
  if (!g) return el("p", {}, t("notFound"))
  const format = text => text && formatAdvice(s, text),
    lines = all => bulletList(all?.map(format))
  const incidents = details.incidents ?? [], // The request for the details may have failed.
    change = details.last_change,
    outage = details.last_outage,
    found = [...incidents, change, outage, details.last_failure].flatMap(x => x?.diagnostics ?? [])
  const rows = [
    ["now", format(details.summary)],
    ["cause", lines(incidents.map(i => `${i.summary}: ${i.cause}`))],
    [
      "lastMove",
      change && [
        format(change.reason),
        " ",
        el("time", {datetime: change.time, title: formatTime(change.time)}, formatRelativeTime(change.time))
      ]
    ],
    ["seen", lines([...(change?.evidence ?? []), ...found.map(d => d.text)])],
    ["outage", outage && format(`${formatDuration(outage.downtime_ns ?? 0)} (${outage.start}): ${outage.cause}`)],
    ["todoGroup", lines([...incidents.map(i => i.remedy), ...(details.notes ?? [])]) ?? t("nothing")]
  ]
  return [
    el("h2", {}, name, " ", badge(severity(g), stateLabel(g))),
    el(
      "dl",
      {class: "why"},
      rows.filter(r => r[1]).map(([key, text]) => [el("dt", {}, t(key)), el("dd", {}, text)])
    ),
    details.move?.phases?.length > 0 && phaseSection(details.move),
    probes,
    canOperate(s) &&
      el(
        "p",
        {class: "buttons"},
        (details.resources ?? [])
          .filter(r => r.node === g.owner && r.type !== "address")
          .map(r =>
            simulateButton(r.name, [
              ["ends", `${name}/${r.name} dies`],
              ["hangs", `${name}/${r.name} hangs`],
              ["breaks", `${name}/${r.name} breaks`]
            ])
          )
      ),
    el("section", {}, el("h3", {}, t("events")), eventList(events.filter(e => e.group === name)))
  ]
}

const bulletList = all =>
  all?.length
    ? el(
        "ul",
        {},
        all.map(l => el("li", {}, l))
      )
    : undefined

function phaseSection(m) {
  const rejected = m.reason.rejected ?? []
  return el(
    "section",
    {},
    el("h3", {}, `${t("lastMove")}: ${m.from ?? "–"} → ${m.to ?? "–"}, ${formatDuration(m.total_ns)}`),
    el(
      "ol",
      {class: "phases"},
      m.phases.map(p =>
        el(
          "li",
          {},
          el("span", {}, phaseLabel(p.name)),
          el("meter", {min: 0, max: m.total_ns, value: p.took_ns, "aria-label": phaseLabel(p.name)}),
          el("span", {}, formatDuration(p.took_ns))
        )
      )
    ),
    rejected.length > 0 && el("p", {}, t("rejected") + ": " + rejected.map(r => `${r.node} (${r.why.text})`).join("; "))
  )
}

const maxEvents = 200

// The list omits drains without connections, and shows a change of owner only by its final event.
export const isNoteworthy = e =>
  !(e.reason.message?.code === "connections-drained" && e.reason.message.args.total === "0")
const moveKinds = ["assign", "released", "takeover"]
const isListed = (e, i, all) =>
  isNoteworthy(e) &&
  !(e.kind === "release" && all.slice(i + 1).some(l => l.group === e.group && moveKinds.includes(l.kind)))

export function eventList(events, marked) {
  return el(
    "ol",
    {class: "events"},
    events
      .filter((e, i, all) => e.seq === marked || isListed(e, i, all))
      .slice(-maxEvents)
      .reverse()
      .map(e =>
        el(
          "li",
          {id: "event-" + e.seq, class: e.seq === marked ? "marked" : false},
          eventLine(e, formatTime),
          e.seq === marked &&
            bulletList(
              [...(e.reason.evidence ?? []).map(m => linkDiagnostics(localizeTimes(m.text))), duration(e)].filter(
                Boolean
              )
            )
        )
      )
  )
}

// historyPage lists the events of all groups or of one.
export function historyPage(s, events, marked, group, choose) {
  return [
    el("h2", {}, t("history")),
    el(
      "label",
      {},
      t("filter") + " ",
      el(
        "select",
        {id: "filter", onchange: e => choose(e.target.value)},
        el("option", {value: ""}, t("all")),
        s.groups.map(g => el("option", {value: g.name, selected: g.name === group}, g.name))
      )
    ),
    eventList(
      events.filter(e => !group || e.group === group),
      marked
    )
  ]
}
