import {el, draw} from "./dom.js"
import {t, ago, clock} from "./texts.js"
import {order} from "./actions.js"
import {request} from "./session.js"

const mostCells = 4e6 // of the table for a comparison: larger ones are shown as a whole

// compare returns the lines that two texts have not in common, each with its sign.
export function compare(before, after) {
  let a = before.split("\n"),
    b = after.split("\n"),
    start = 0
  while (start < a.length && start < b.length && a[start] === b[start]) start++
  while (a.length > start && b.length > start && a.at(-1) === b.at(-1)) (a.pop(), b.pop())
  a = a.slice(start)
  b = b.slice(start)
  const all = (lines, how) => lines.map(line => how + line)
  if (a.length * b.length > mostCells) return [...all(a, "- "), ...all(b, "+ ")]
  // common[i][j] is how many lines a from i and b from j have in common
  const common = Array.from({length: a.length + 1}, () => new Uint32Array(b.length + 1))
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1])
    }
  }
  const out = []
  let i = 0,
    j = 0
  while (i < a.length || j < b.length) {
    if (i < a.length && j < b.length && a[i] === b[j]) (i++, j++)
    else if (j === b.length || (i < a.length && common[i + 1][j] >= common[i][j + 1])) out.push("- " + a[i++])
    else out.push("+ " + b[j++])
  }
  return out
}

const difference = lines =>
  el(
    "pre",
    {class: "difference"},
    lines.map(line => el(line[0] === "+" ? "ins" : "del", {}, line + "\n"))
  )

const kept = "cluster.toml" // what is being written, in the memory of this tab

// settings is cluster.toml, to read and, for an administrator, to change. again shows the page anew.
export function settings(role, f, again) {
  const mine = JSON.parse(sessionStorage.getItem(kept) ?? "null") ?? {text: f.text, version: f.version}
  const keep = version => {
    mine.version = version
    sessionStorage.setItem(kept, JSON.stringify({text: text.value, version}))
  }
  const text = el("textarea", {
    id: "text",
    spellcheck: "false",
    wrap: "off",
    rows: 28,
    readonly: role !== "admin",
    "aria-label": kept,
    oninput: () => keep(mine.version)
  })
  text.value = mine.text
  const forget = () => {
    sessionStorage.removeItem(kept)
    again()
  }
  const button = (id, label, onclick, more) => el("button", {id, type: "button", onclick, ...more}, label)
  const faults = el("ul", {id: "faults", class: "todo"})
  const refused = async r => {
    draw(faults, told(r))
    faults.scrollIntoView({block: "nearest"})
    const newest = await request("config").then(r => r.json())
    if (newest.version !== f.version) again() // somebody else was faster
  }
  const told = r =>
    [r.message, ...(r.faults ?? [r.hint])].filter(Boolean).map(line => {
      const at = Number(line.match(/^cluster\.toml:(\d+)/)?.[1])
      return el("li", {class: "bad"}, at ? el("button", {type: "button", onclick: () => mark(text, at)}, line) : line)
    })
  const apply = () => {
    faults.replaceChildren()
    order({
      title: t("applyTitle"),
      path: "config",
      body: {config: text.value, file: kept, if_version: mine.version},
      refused,
      more: difference(compare(f.text, text.value)),
      done: forget
    })
  }
  const all = [f, ...(f.former ?? [])],
    base = all.find(c => c.version === mine.version)
  return [
    el("h2", {}, t("config")),
    el("p", {}, t("version", {n: f.version}), " ", f.at && el("time", {datetime: f.at, title: clock(f.at)}, ago(f.at))),
    mine.version !== f.version &&
      el(
        "section",
        {class: "answer warn"},
        el("p", {}, t("meanwhile", {n: f.version})),
        base && difference(compare(base.text, f.text)),
        el(
          "p",
          {class: "buttons"},
          button("onto", t("onto"), () => {
            keep(f.version)
            again()
          })
        )
      ),
    text,
    faults,
    role === "admin" &&
      el(
        "p",
        {class: "buttons"},
        button("apply", t("apply"), apply, {class: "first"}),
        sessionStorage.getItem(kept) && button("forget", t("forget"), forget)
      ),
    all.length > 1 && el("h2", {}, t("former")),
    all.slice(0, -1).map((c, i) =>
      el(
        "details",
        {},
        el("summary", {}, t("version", {n: c.version}), " ", el("time", {datetime: c.at}, clock(c.at))),
        difference(compare(all[i + 1].text, c.text)),
        role === "admin" &&
          button("back-" + all[i + 1].version, t("back", {n: all[i + 1].version}), () => {
            text.value = all[i + 1].text
            keep(f.version)
            text.focus()
          })
      )
    )
  ]
}

// mark selects a line.
function mark(text, line) {
  const lines = text.value.split("\n"),
    start = lines.slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0)
  text.focus()
  text.setSelectionRange(start, start + (lines[line - 1] ?? "").length)
  text.scrollTop = (text.scrollHeight * Math.max(0, line - 5)) / lines.length
}
