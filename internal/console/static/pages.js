import {el, sign, coded} from "./dom.js"
import {t, ago, clock, local, phase, took} from "./texts.js"
import {order, choose, foresee} from "./actions.js"

const shownAtFirst = 12 // groups: problems come first

const served = g => ((g.state === "online" || g.state === "partial-online") && !g.sick) || g.wanted_offline
const ready = g => g.wanted_offline || (g.standbys ?? []).some(s => s.ready)
// rests: only a node that is paused or drained would take the group over
const rests = g => (g.standbys ?? []).some(s => s.rescues)
const unserved = g => g.down || (!served(g) && g.state !== "pending")
const level = g => (g.wanted_offline ? "calm" : unserved(g) ? "bad" : g.state === "online" ? "good" : "warn")
// left alone by the cluster: an administrator works on it
const alone = (s, g) =>
  s.maintenance?.some(m => !m.resource && (!m.node || m.node === g.owner) && (!m.group || m.group === g.name))
const mostNames = 5
const names = groups =>
  groups
    .slice(0, mostNames)
    .map(g => g.name)
    .join(", ") + (groups.length > mostNames ? ` … (${groups.length})` : "")
const may = s => s.role === "operator" || s.role === "admin"
const hours = 3600e9 // in nanoseconds

// overview answers three questions, and has what is needed to act. newest is the event that it shows.
export function overview(s, newest, all, showAll) {
  const of = Object.groupBy(s.groups, level),
    groups = ["bad", "warn", "good", "calm"].flatMap(l => of[l] ?? [])
  return [
    el("section", {class: "answers", "aria-label": t("glance")}, glance(s).map(answer)),
    newest && el("p", {class: "newest"}, el("strong", {}, t("newest") + ": "), eventLine(newest, ago)),
    s.todo?.length > 0 &&
      el(
        "section",
        {},
        el("h2", {}, t("todo")),
        el(
          "ul",
          {class: "todo"},
          s.todo.map(text => el("li", {}, remedy(s, text)))
        )
      ),
    el(
      "section",
      {},
      el("h2", {}, t("groups")),
      el(
        "div",
        {class: "cards"},
        groups.slice(0, all ? undefined : shownAtFirst).map(g => card(s, g))
      ),
      !all &&
        groups.length > shownAtFirst &&
        el("button", {id: "all", type: "button", onclick: showAll}, t("more", {n: groups.length}))
    ),
    el("section", {}, el("h2", {}, t("nodes")), nodes(s))
  ]
}

// The cluster names commands as remedies. Those with a form here get a button.
const forms = [
  [/^hactl group online ([\w.-]+)$/, name => ({title: t("onlineTitle", {name}), path: `groups/${name}/online`})],
  [/^hactl node resume ([\w.-]+)$/, name => ({title: t("resumeTitle", {name}), path: `nodes/${name}/resume`})],
  [
    /^hactl maintenance off --(node|group) (\S+)$/,
    (kind, name) => ({title: t("maintainedTitle", {name}), path: "maintenance/off", body: {[kind]: name}})
  ],
  [/^hactl maintenance off$/, () => ({title: t("maintainedTitle", {name: t("cluster")}), path: "maintenance/off"})]
]

// linked has a link to what was found about a service that did not answer, where a text names it.
function linked(text) {
  const found = text.match(/(\S+) in \S*[\\/]evidence[\\/]([\w.-]+)/)
  if (!found) return text
  const [all, node, file] = found
  return [
    text.slice(0, found.index) + node + ": ",
    el("a", {href: `#evidence/${node}/${file}`}, file),
    text.slice(found.index + all.length)
  ]
}

// remedy is a text of the cluster; the commands in it are set apart.
function remedy(s, text) {
  return local(text)
    .split("`")
    .map((part, i) => {
      if (i % 2 === 0) return linked(part)
      const [form, make] = forms.find(([form]) => form.test(part)) ?? []
      if (!form || !may(s)) return el("code", {}, part)
      const what = make(...part.match(form).slice(1))
      return el("button", {id: part, title: part, type: "button", onclick: () => order(what)}, what.title + " …")
    })
}

const answer = ([question, how, text]) =>
  el("div", {class: "answer " + how}, el("h2", {}, question), el("p", {}, sign(how, text)))

// glance answers the first questions: each is a question, how it is, and the answer.
function glance(s) {
  const down = s.groups.filter(g => level(g) === "bad")
  return [upNow(s, down), spare(s), act(s, down)]
}

function upNow(s, down) {
  if (s.groups.length === 0) return [t("served"), "calm", t("servedNone")]
  if (down.length > 0) return [t("served"), "bad", t("servedNo", {groups: names(down)})]
  const off = s.groups.filter(g => g.wanted_offline),
    part = s.groups.filter(g => level(g) === "warn")
  if (off.length === s.groups.length) return [t("served"), "bad", t("servedOff", {groups: names(off)})]
  if (part.length > 0) return [t("served"), "warn", t("servedPart", {groups: names(part)})]
  if (off.length > 0) return [t("served"), "warn", t("servedBut", {groups: names(off)})]
  if (s.groups.length === 1 && s.groups[0].owner) {
    return [t("served"), "good", t("servedOne", {group: s.groups[0].name, owner: s.groups[0].owner})]
  }
  return [t("served"), "good", t("servedYes", {n: s.groups.length})]
}

function spare(s) {
  const kept = s.groups.filter(g => alone(s, g)),
    last = s.groups.filter(g => !ready(g))
  if (s.quorum.alive < s.quorum.needed) return [t("spare"), "bad", t("spareNo", {why: s.quorum.margin})]
  if (s.quorum.alive === s.quorum.needed) return [t("spare"), "bad", t("spareNo", {why: t("spareLast")})]
  if (kept.length > 0) return [t("spare"), "warn", t("spareNo", {why: t("spareKept", {groups: names(kept)})})]
  if (last.length > 0 && last.every(rests)) return [t("spare"), "warn", t("spareRests", {groups: names(last)})]
  if (last.length > 0) return [t("spare"), "warn", t("spareNo", {why: t("spareGroup", {groups: names(last)})})]
  return [t("spare"), "good", t("spareYes")]
}

function act(s, down) {
  if (down.length > 0 || s.stale) return [t("act"), "bad", t("actNow")]
  if (s.act) return [t("act"), "warn", t("actYes")]
  return s.todo?.length > 0 ? [t("act"), "calm", t("actWait")] : [t("act"), "good", t("actNo")]
}

function card(s, g) {
  const id = "group-" + g.name
  return el(
    "article",
    {class: "card " + level(g), "aria-labelledby": id},
    el("h3", {id}, g.name),
    el("p", {}, sign(level(g), g.state)),
    el(
      "p",
      {},
      g.owner ? t("on", {owner: g.owner}) : t("nowhere"),
      " ",
      el("time", {datetime: g.since, title: clock(g.since)}, ago(g.since))
    ),
    g.addresses && el("p", {class: "address"}, g.addresses.join(", ")),
    el("p", {}, t("standby") + ": ", standbys(g)),
    (g.notes ?? []).map(n => el("p", {class: "note"}, remedy(s, n))),
    el(
      "p",
      {class: "buttons"},
      el("a", {id: "why-" + g.name, class: "button", href: "#group/" + g.name}, t("why")),
      may(s) && groupOrders(g)
    )
  )
}

function standbys(g) {
  if (!g.standbys?.length) return t("none")
  return g.standbys.map((b, i) => [i > 0 && "; ", b.node + ": " + (b.ready ? t("ready") : b.why)])
}

function groupOrders(g) {
  const path = "groups/" + encodeURIComponent(g.name),
    name = g.name
  const button = (key, act) => el("button", {id: key + "-" + name, type: "button", onclick: act}, t(key))
  if (g.wanted_offline || !g.owner) {
    return button("online", () => order({title: t("onlineTitle", {name}), path: path + "/online"}))
  }
  const ways = [
    [t("best"), {path: path + "/move", body: {drain_ns: 30e9}}],
    ...(g.standbys ?? [])
      .filter(b => b.ready)
      .map(b => [t("to", {node: b.node}), {path: path + "/move", body: {to: b.node, drain_ns: 30e9}}])
  ]
  return [
    g.state === "failed" && button("online", () => order({title: t("onlineTitle", {name}), path: path + "/online"})),
    // with one possible node there is nothing to choose
    button("move", () =>
      ways.length > 2 ? choose(t("moveTitle", {name}), ways) : order({title: t("moveTitle", {name}), ...ways.at(-1)[1]})
    ),
    button("offline", () => order({title: t("offlineTitle", {name}), path: path + "/offline"}))
  ]
}

function nodes(s) {
  const head = ["node", "role", "state", "owns", ...(may(s) ? ["actions"] : [])]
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
              sign(
                n.state === "down" ? "bad" : n.state === "up" && !n.flags && !working(s, n) ? "good" : "warn",
                [n.state, ...(n.flags ?? []), ...(working(s, n) ? [t("working")] : [])].join(", ")
              )
            ),
            el("td", {"data-name": t("owns") + ": "}, (n.groups ?? []).join(", ") || "–"),
            may(s) &&
              el(
                "td",
                {},
                el(
                  "div",
                  {class: "buttons"},
                  n.role === "member" && nodeOrders(s, n),
                  whatIf(n.name, [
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

const working = (s, n) => (s.maintenance ?? []).some(m => m.node === n.name)

function nodeOrders(s, n) {
  const path = "nodes/" + encodeURIComponent(n.name),
    name = n.name
  const button = (key, act) => el("button", {id: key + "-" + name, type: "button", onclick: act}, t(key))
  return [
    n.state === "paused" || n.flags?.includes("quarantine")
      ? button("resume", () => order({title: t("resumeTitle", {name}), path: path + "/resume"}))
      : button("drain", () => order({title: t("drainTitle", {name}), path: path + "/drain", body: {drain_ns: 30e9}})),
    working(s, n)
      ? button("maintained", () =>
          order({title: t("maintainedTitle", {name}), path: "maintenance/off", body: {node: name}})
        )
      : button("maintain", () =>
          choose(
            t("maintainTitle", {name}),
            [1, 2, 8].map(n => [t("hours", {n}), {path: "maintenance/on", body: {node: name, for_ns: n * hours}}]),
            t("maintainWhat")
          )
        )
  ]
}

const whatIf = (name, events) =>
  el(
    "button",
    {
      id: "if-" + name,
      type: "button",
      onclick: () =>
        foresee(
          t("ifTitle", {name}),
          events.map(([key, event]) => [t(key), event])
        )
    },
    t("if")
  )

const eventLine = (e, how) => [
  el("a", {href: "#event/" + e.seq, title: clock(e.time)}, el("time", {datetime: e.time}, how(e.time))),
  " ",
  e.group && el("strong", {}, e.group + " "),
  moves.includes(e.kind) && e.to && (e.from ? e.from + " " : "") + `→ ${e.to}: `,
  coded(local(e.reason.text))
]

// duration says how long a change of owner took.
function duration(e) {
  const phases = Object.entries(e.took ?? {}).filter(([name]) => name.endsWith("_ns"))
  if (phases.length === 0) return undefined
  const each = phases.map(([name, ns]) => phase(name.replace("_ns", "")) + " " + took(ns))
  return t("took", {time: took(phases.reduce((sum, [, ns]) => sum + ns, 0)), phases: each.join(", ")})
}

// why explains one group as `hactl why` does, with the phases of its last move and what the probes took then.
export function why(s, name, x, events, probes) {
  const g = s.groups.find(g => g.name === name)
  if (!g) return el("p", {}, t("notFound"))
  const says = text => text && remedy(s, text),
    lines = all => listed(all?.map(says))
  const rows = [
    ["now", says(x.now)],
    ["cause", x.why && [says(x.why), " ", el("time", {datetime: x.when, title: clock(x.when)}, ago(x.when))]],
    ["seen", lines(x.seen)],
    ["outage", says(x.outage)],
    ["todoGroup", lines(x.do) ?? t("nothing")]
  ]
  return [
    el("h2", {}, name, " ", sign(level(g), g.state)),
    el(
      "dl",
      {class: "why"},
      rows.filter(r => r[1]).map(([key, text]) => [el("dt", {}, t(key)), el("dd", {}, text)])
    ),
    x.move?.phases?.length > 0 && phases(x.move),
    probes,
    may(s) &&
      el(
        "p",
        {class: "buttons"},
        (x.resources ?? [])
          .filter(r => r.node === g.owner && r.type !== "address")
          .map(r =>
            whatIf(r.name, [
              ["ends", `${name}/${r.name} dies`],
              ["hangs", `${name}/${r.name} hangs`],
              ["breaks", `${name}/${r.name} breaks`]
            ])
          )
      ),
    el("section", {}, el("h3", {}, t("events")), history(events.filter(e => e.group === name)))
  ]
}

const listed = all =>
  all?.length
    ? el(
        "ul",
        {},
        all.map(l => el("li", {}, l))
      )
    : undefined

function phases(m) {
  const rejected = m.reason.rejected ?? []
  return el(
    "section",
    {},
    el("h3", {}, `${t("lastMove")}: ${m.from ?? "–"} → ${m.to ?? "–"}, ${took(m.total_ns)}`),
    el(
      "ol",
      {class: "phases"},
      m.phases.map(p =>
        el(
          "li",
          {},
          el("span", {}, phase(p.name)),
          el("meter", {min: 0, max: m.total_ns, value: p.took_ns, "aria-label": phase(p.name)}),
          el("span", {}, took(p.took_ns))
        )
      )
    ),
    rejected.length > 0 && el("p", {}, t("rejected") + ": " + rejected.map(r => `${r.node} (${r.why})`).join("; "))
  )
}

const mostEvents = 200

// A change of owner is told once, by its end. Connections that nobody had are nothing to tell.
export const worthTelling = e => !e.reason.text.startsWith("of 0 connections")
const moves = ["assign", "released", "takeover"]
const told = (e, i, all) =>
  worthTelling(e) &&
  !(e.kind === "release" && all.slice(i + 1).some(l => l.group === e.group && moves.includes(l.kind)))

export function history(events, marked) {
  return el(
    "ol",
    {class: "events"},
    events
      .filter((e, i, all) => e.seq === marked || told(e, i, all))
      .slice(-mostEvents)
      .reverse()
      .map(e =>
        el(
          "li",
          {id: "event-" + e.seq, class: e.seq === marked ? "marked" : false},
          eventLine(e, clock),
          e.seq === marked &&
            listed([...(e.reason.evidence ?? []).map(text => linked(local(text))), duration(e)].filter(Boolean))
        )
      )
  )
}

// past is the history of all groups, or of one.
export function past(s, events, marked, group, choose) {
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
    history(
      events.filter(e => !group || e.group === group),
      marked
    )
  ]
}
