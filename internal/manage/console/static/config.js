// This module draws the configuration editor and the history of the configuration.
import {el, update} from "./dom.js"
import {capitalize, joinPath} from "./format.js"
import {callAPI, confirmAction, confirmLoss} from "./dialog.js"
import {badge, button, buttons, empty, icon, muted, padded, pageHead, panel, prose, timestamp} from "./widgets.js"

const fileName = "cluster.toml" // also the key of the draft in sessionStorage
const draftLoss = "This discards your changes in the editor, which are not applied."

let shownVersion = Infinity // of the page that is displayed

// confirmDraftLoss calls proceed, but asks first if the editor has changes that are not applied.
export function confirmDraftLoss(title, proceed) {
  if (sessionStorage.getItem(fileName)) confirmLoss(title, draftLoss, proceed)
  else proceed()
}

// isConfigOutdated reports whether the page should be drawn again. That would disturb a user who is editing.
export const isConfigOutdated = status => status.config > shownVersion && !sessionStorage.getItem(fileName)

// configPage shows cluster.toml and lets administrators edit it.
//
// A draft is {text, version, source}. version is the one that the draft may replace. source is the one from which the
// text was loaded, and whose secrets the masks in the text stand for.
export async function configPage({status, redraw}) {
  shownVersion = Infinity
  const {answer: current, error} = await callAPI("GET", "config")
  if (error) {
    return [
      pageHead({title: "Configuration"}),
      empty(prose(capitalize(error.message)), " ", button("retry", "Try again", redraw))
    ]
  }
  shownVersion = current.version
  const versions = [current, ...(current.previous ?? [])]
  for (const each of versions) each.text = each.text.replaceAll("\r\n", "\n") // A text area does the same.

  const canEdit = status.role === "admin"
  const draft = JSON.parse(sessionStorage.getItem(fileName)) ?? {text: current.text, version: current.version}
  draft.source ??= draft.version
  const base = versions.find(each => each.version === draft.version)
  const isChanged = () => editor.text.value !== base?.text || draft.source !== draft.version
  const draftState = el("span", {role: "status"})
  const discardButton = button(
    "discard",
    "Discard my changes",
    () => confirmLoss("Discard my changes", draftLoss, discardDraft),
    "danger"
  )
  const showDraftState = () => {
    const origin = draft.source === draft.version ? "" : `, loaded from version ${draft.source}`
    update(draftState, isChanged() && badge("info", "Not applied" + origin))
    discardButton.hidden = !isChanged()
  }
  const saveDraft = fields => sessionStorage.setItem(fileName, JSON.stringify(fields))
  const editor = createEditor(draft.text, canEdit, text => {
    if (isChanged()) saveDraft({...draft, text})
    else sessionStorage.removeItem(fileName)
    showDraftState()
  })
  showDraftState()
  const replaceCurrent = (text, source) => {
    saveDraft({text, version: current.version, source})
    redraw()
  }
  const loadVersion = ({text, version}) => {
    const load = () => replaceCurrent(text, version)
    const isEdited = editor.text.value !== versions.find(each => each.version === draft.source)?.text
    if (!isEdited) return load()
    confirmLoss(`Load version ${version}`, draftLoss, load)
  }
  const discardDraft = () => {
    sessionStorage.removeItem(fileName)
    redraw()
  }
  const onRefused = async refusal => {
    editor.showErrors(refusal)
    const {answer: latest} = await callAPI("GET", "config")
    if (latest && latest.version !== current.version) redraw() // Another user has applied a configuration.
  }
  const apply = () => {
    editor.clearErrors()
    confirmAction({
      title: "Apply " + fileName,
      url: joinPath("config", draft.source),
      body: {config: editor.text.value, file: fileName, if_version: draft.version},
      extra: diffView(current.text, editor.text.value),
      ifUnchanged:
        "Comments and formatting are saved only together with a change of a setting. Your text stays in the editor.",
      onRefused,
      onDone: discardDraft
    })
  }
  return [
    pageHead({
      title: "Configuration",
      state: draftState,
      subtitle: [
        `Version ${current.version}`,
        current.at && [", applied ", timestamp(current.at)],
        ". Secrets are masked."
      ],
      aside: canEdit && buttons(discardButton, button("apply", "Check and apply", apply, "primary"))
    }),
    draft.version !== current.version &&
      el(
        "div",
        {class: "callout warning"},
        el("p", {}, icon("warning"), ` Version ${current.version} was applied while you were editing.`),
        base && describeChange(base, current),
        button(
          "overwrite",
          "Keep my version and overwrite these changes",
          // An untouched mask keeps the current secret, unless the user has loaded an older version on purpose.
          () => replaceCurrent(editor.text.value, draft.source === draft.version ? current.version : draft.source),
          "danger"
        )
      ),
    panel("editor", fileName, editor.content, !canEdit && muted("Read-only. Editing requires the admin role.")),
    versions.length > 1 && historyPanel(versions, canEdit && loadVersion)
  ]
}

// createEditor returns a text area on top of a list of numbered lines, in which errors are marked.
function createEditor(initialText, canEdit, onChange) {
  const lines = el("div", {class: "lines", "aria-hidden": "true"})
  const errors = el("div", {id: "errors", role: "alert"})
  let errorLines = []
  const drawLines = () => {
    const line = (_, i) =>
      el("div", {id: `line-${i + 1}`, class: errorLines.includes(i + 1) && "error"}, el("span", {}, i + 1))
    update(lines, text.value.split("\n").map(line))
  }
  const oninput = () => {
    if (text.value.split("\n").length !== lines.children.length) errorLines = [] // The marks would be on the wrong lines.
    drawLines()
    onChange(text.value)
  }
  const text = el("textarea", {
    id: "text",
    spellcheck: "false",
    autocapitalize: "none",
    wrap: "off",
    readonly: !canEdit,
    "aria-label": fileName,
    oninput
  })
  text.value = initialText
  drawLines()
  const errorItem = (message, line) =>
    el(
      "li",
      {},
      line > 0 && button(undefined, "Line " + line, () => selectLine(text, line)),
      el("span", {}, prose(message))
    )
  return {
    text,
    content: [errors, el("div", {class: "editor"}, el("div", {}, lines, text))],
    showErrors({message, hint, details = [], lines: lineOfDetail = []}) {
      errorLines = lineOfDetail
      drawLines()
      update(
        errors,
        el(
          "div",
          {class: "callout critical"},
          el(
            "p",
            {},
            icon("critical"),
            " ",
            el("strong", {}, prose(capitalize(message)), ". "),
            hint && prose(capitalize(hint) + ".")
          ),
          el(
            "ul",
            {},
            details.map((detail, i) => errorItem(detail, lineOfDetail[i]))
          )
        )
      )
    },
    clearErrors() {
      errorLines = []
      drawLines()
      update(errors)
    }
  }
}

// selectLine selects a line of a text area, counting from 1, and scrolls to it.
function selectLine(text, line) {
  const lines = text.value.split("\n"),
    start = lines.slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0)
  text.focus()
  text.setSelectionRange(start, start + (lines[line - 1] ?? "").length)
  document.getElementById("line-" + line)?.scrollIntoView({block: "center"})
}

// historyPanel shows what each version changed. load, if given, loads a version into the editor.
function historyPanel(versions, load) {
  const entry = (version, i) => {
    const previous = versions[i + 1]
    return el(
      "details",
      {},
      el(
        "summary",
        {},
        `Version ${version.version}`,
        version.at && [", ", timestamp(version.at)],
        version.author && ", applied by " + version.author
      ),
      describeChange(previous, version),
      load &&
        button("load-" + previous.version, `Load version ${previous.version} into the editor`, () => load(previous))
    )
  }
  return panel("history", "Change history", padded(versions.slice(0, -1).map(entry)))
}

const describeChange = (before, after) =>
  diffView(before.text, after.text) || el("p", {}, "No visible line has changed. A masked value may have.")

function diffView(before, after) {
  const lines = diffLines(before, after).map(line => el(line[0] === "+" ? "ins" : "del", {}, line + "\n"))
  return lines.length > 0 && el("pre", {class: "diff"}, lines)
}

const maxDiffCells = 4e6 // Above this table size, the changed region is shown as replaced entirely.

// diffLines returns the removed and added lines, prefixed with "- " and "+ ".
function diffLines(before, after) {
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
