import {el, render, formatCommands} from "./dom.js"
import {t, localizeTimes, formatDuration} from "./texts.js"
import {request} from "./session.js"

const dialog = document.getElementById("ask")

// callAPI returns {answer} on success and {refused} on any error.
async function callAPI(method, path, body) {
  try {
    const r = await request(path, {method, headers: {"Content-Type": "application/json"}, body: JSON.stringify(body)})
    const answer = await r.json()
    return r.ok ? {answer} : {refused: answer.error}
  } catch (e) {
    return {refused: {message: String(e)}}
  }
}

let dialogVersion = 0 // incremented whenever the dialog's content changes

// callForDialog is like callAPI, but returns undefined if the dialog was closed or changed in the meantime.
async function callForDialog(...what) {
  const version = dialogVersion,
    result = await callAPI(...what)
  return dialog.open && dialogVersion === version ? result : undefined
}

function showDialog(title, ...content) {
  dialogVersion++
  render(dialog, el("h2", {id: "ask-title"}, title), ...content)
  if (!dialog.open) dialog.showModal()
}

const button = (text, act, more) => el("button", {type: "button", onclick: act, ...more}, text)
const closeButton = text => button(text, () => dialog.close())
const list = all =>
  all?.length
    ? el(
        "ul",
        {},
        all.map(line => el("li", {}, formatCommands(localizeTimes(line))))
      )
    : undefined
const noticeDuration = 15000 // ms

function showRefusal(title, r) {
  showDialog(
    title,
    el("p", {class: "bad"}, r.message),
    list(r.details),
    r.hint && el("p", {}, r.hint),
    closeButton(t("close"))
  )
}

// confirmAction shows the result of a dry run and sends the request when the user confirms. more is extra content for
// the dialog. If given, refused handles a refusal of the dry run, and done is called after success.
export async function confirmAction({title, path, body = {}, more, refused, done: after}) {
  showDialog(title, el("p", {}, t("asking")), closeButton(t("cancel")))
  const plan = await callForDialog("POST", "v1/" + path, {...body, dry_run: true})
  if (!plan) return
  if (plan.refused && refused) {
    dialog.close()
    return refused(plan.refused)
  }
  if (plan.refused) return showRefusal(title, plan.refused)
  const submit = async () => {
    for (const b of dialog.querySelectorAll("button")) b.disabled = true // The request can be sent only once.
    const version = dialogVersion,
      done = await callAPI("POST", "v1/" + path, body)
    if (done.refused) return showRefusal(title, done.refused)
    if (dialogVersion === version) dialog.close()
    const notice = document.getElementById("told")
    notice.textContent = localizeTimes(done.answer.message)
    setTimeout(() => {
      notice.textContent = ""
    }, noticeDuration)
    after?.()
  }
  const {message, changes, effects} = plan.answer
  showDialog(
    title,
    el("h3", {}, t("plan")),
    // If there are changes, the message only states that this was a dry run.
    !changes && el("p", {}, localizeTimes(message)),
    list(changes),
    more,
    changes && !effects && el("p", {}, t("noRestart")),
    list(effects),
    list(plan.answer.warnings),
    el("p", {class: "buttons"}, button(t("doIt"), submit, {class: "first"}), closeButton(t("cancel")))
  )
}

// showOptions shows a radio button for each option. An option is a pair whose first element is its label.
function showOptions(title, options, label, submit, what) {
  showDialog(
    title,
    what && el("p", {}, what),
    el(
      "fieldset",
      {},
      el("legend", {class: "hidden"}, title),
      options.map(([text], i) =>
        el("label", {}, el("input", {type: "radio", name: "way", value: i, checked: i === 0}), " " + text)
      )
    ),
    el("p", {class: "buttons"}, button(label, submit, {class: "first"}), closeButton(t("cancel")))
  )
}

// chooseAction lets the user select an action to confirm. Each option is a label and an argument for confirmAction.
export function chooseAction(title, options, what) {
  showOptions(
    title,
    options,
    t("next"),
    () => confirmAction({title, ...options[dialog.querySelector("input:checked").value][1]}),
    what
  )
}

// showSimulation lets the user select a failure and shows the forecast. Each event is a label and an argument for
// `hactl simulate`.
export function showSimulation(title, events) {
  const simulate = async () => {
    const event = events[dialog.querySelector("input:checked").value][1]
    const {answer, refused} = (await callForDialog("GET", "simulate?event=" + encodeURIComponent(event))) ?? {}
    if (refused) return showRefusal(title, refused)
    if (!answer) return
    const outcome = g =>
      g.down
        ? t("down")
        : [
            g.outage_ns === 0 ? t("unnoticed") : t("about", {time: formatDuration(g.outage_ns)}),
            g.starts && ", " + t("starts")
          ]
            .filter(Boolean)
            .join("")
    showDialog(
      title,
      el("h3", {}, event),
      answer.groups.length === 0 && el("p", {}, t("noGroup")),
      answer.groups.length > 0 &&
        el(
          "table",
          {},
          el(
            "tr",
            {},
            [t("groups"), t("moves"), t("clients")].map(h => el("th", {}, h))
          ),
          answer.groups.map(g =>
            el(
              "tr",
              {},
              el("th", {scope: "row"}, g.group),
              el("td", {}, `${g.from ?? "–"} → ${g.down ? "–" : (g.owner ?? "–")}`),
              el("td", {}, outcome(g))
            )
          )
        ),
      list(answer.notes),
      el(
        "details",
        {},
        el("summary", {}, t("steps")),
        el(
          "ol",
          {class: "steps"},
          answer.steps.map(s =>
            el(
              "li",
              {},
              el("strong", {}, formatDuration(s.at_ns)),
              " ",
              (s.message ?? s.event.reason.message)?.text,
              s.why && " – " + s.why.text
            )
          )
        )
      ),
      el("p", {class: "buttons"}, closeButton(t("close")))
    )
  }
  showOptions(title, events, t("foresee"), simulate)
}
