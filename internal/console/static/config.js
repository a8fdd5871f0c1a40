import {el, render} from "./dom.js"
import {t, formatRelativeTime, formatTime} from "./texts.js"
import {confirmAction} from "./actions.js"
import {request} from "./session.js"

const maxDiffCells = 4e6 // Above this table size, the changed region is shown as replaced entirely.

// diffLines returns the removed and added lines, prefixed with "- " and "+ ".
export function diffLines(before, after) {
  let a = before.split("\n"),
    b = after.split("\n"),
    start = 0
  while (start < a.length && start < b.length && a[start] === b[start]) start++
  while (a.length > start && b.length > start && a.at(-1) === b.at(-1)) (a.pop(), b.pop())
  a = a.slice(start)
  b = b.slice(start)
  const all = (lines, how) => lines.map(line => how + line)
  if (a.length * b.length > maxDiffCells) return [...all(a, "- "), ...all(b, "+ ")]
  // common[i][j] is the length of the longest common subsequence of a.slice(i) and b.slice(j).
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

const diffView = lines =>
  el(
    "pre",
    {class: "difference"},
    lines.map(line => el(line[0] === "+" ? "ins" : "del", {}, line + "\n"))
  )

const fileName = "cluster.toml" // also the key of the draft in sessionStorage

// configPage shows cluster.toml and lets administrators edit it. refresh fetches and renders the page again.
export function configPage(role, current, refresh) {
  const draft = JSON.parse(sessionStorage.getItem(fileName) ?? "null") ?? {text: current.text, version: current.version}
  const saveDraft = version => {
    draft.version = version
    sessionStorage.setItem(fileName, JSON.stringify({text: text.value, version}))
  }
  const text = el("textarea", {
    id: "text",
    spellcheck: "false",
    wrap: "off",
    rows: 28,
    readonly: role !== "admin",
    "aria-label": fileName,
    oninput: () => saveDraft(draft.version)
  })
  text.value = draft.text
  const discardDraft = () => {
    sessionStorage.removeItem(fileName)
    refresh()
  }
  const button = (id, label, onclick, more) => el("button", {id, type: "button", onclick, ...more}, label)
  const errorList = el("ul", {id: "faults", class: "todo"})
  const refused = async r => {
    render(errorList, errorItems(r))
    errorList.scrollIntoView({block: "nearest"})
    const newest = await request("config").then(r => r.json())
    if (newest.version !== current.version) refresh() // Another user has applied a configuration.
  }
  const errorItems = r =>
    [r.message, ...(r.details ?? [r.hint])].filter(Boolean).map(line => {
      const at = Number(line.match(/^cluster\.toml:(\d+)/)?.[1])
      return el(
        "li",
        {class: "bad"},
        at ? el("button", {type: "button", onclick: () => selectLine(text, at)}, line) : line
      )
    })
  const apply = () => {
    errorList.replaceChildren()
    confirmAction({
      title: t("applyTitle"),
      path: "config",
      body: {config: text.value, file: fileName, if_version: draft.version},
      refused,
      more: diffView(diffLines(current.text, text.value)),
      done: discardDraft
    })
  }
  const all = [current, ...(current.previous ?? [])],
    base = all.find(c => c.version === draft.version)
  return [
    el("h2", {}, t("config")),
    el(
      "p",
      {},
      t("version", {n: current.version}),
      " ",
      current.at && el("time", {datetime: current.at, title: formatTime(current.at)}, formatRelativeTime(current.at))
    ),
    draft.version !== current.version &&
      el(
        "section",
        {class: "answer warn"},
        el("p", {}, t("meanwhile", {n: current.version})),
        base && diffView(diffLines(base.text, current.text)),
        el(
          "p",
          {class: "buttons"},
          button("onto", t("onto"), () => {
            saveDraft(current.version)
            refresh()
          })
        )
      ),
    text,
    errorList,
    role === "admin" &&
      el(
        "p",
        {class: "buttons"},
        button("apply", t("apply"), apply, {class: "first"}),
        sessionStorage.getItem(fileName) && button("forget", t("forget"), discardDraft)
      ),
    all.length > 1 && el("h2", {}, t("former")),
    all.slice(0, -1).map((c, i) =>
      el(
        "details",
        {},
        el("summary", {}, t("version", {n: c.version}), " ", el("time", {datetime: c.at}, formatTime(c.at))),
        diffView(diffLines(all[i + 1].text, c.text)),
        role === "admin" &&
          button("back-" + all[i + 1].version, t("back", {n: all[i + 1].version}), () => {
            text.value = all[i + 1].text
            saveDraft(current.version)
            text.focus()
          })
      )
    )
  ]
}

// selectLine selects a line of a text area, counting from 1, and scrolls to it.
function selectLine(text, line) {
  const lines = text.value.split("\n"),
    start = lines.slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0)
  text.focus()
  text.setSelectionRange(start, start + (lines[line - 1] ?? "").length)
  text.scrollTop = (text.scrollHeight * Math.max(0, line - 5)) / lines.length
}
