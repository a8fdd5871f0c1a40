// This module has the dialogs: the confirmation of an action after its dry run, and the simulation of a failure.
import {el, replace} from "./dom.js"
import {capitalize, formatDuration} from "./format.js"
import {request} from "./session.js"
import {badge, bullets, button, buttons, icon, muted, prose, table} from "./widgets.js"

const dialog = document.getElementById("dialog")
const toast = document.getElementById("toast")
const toastDuration = 10000 // ms
let toastTimer
let dialogVersion = 0 // increases whenever the content of the dialog changes

// callAPI returns {answer} on success and {error} otherwise.
export async function callAPI(method, path, body) {
  try {
    const response = await request(path, {
      method,
      headers: {"Content-Type": "application/json"},
      body: JSON.stringify(body)
    })
    const answer = await response.json()
    return response.ok ? {answer} : {error: answer.error}
  } catch (cause) {
    return {
      error: {
        message: `No valid response was received (${cause}).`,
        hint: "Check the current state before you try again."
      }
    }
  }
}

// callForDialog is like callAPI, but returns undefined if the dialog was closed or changed in the meantime.
async function callForDialog(title, ...call) {
  showDialog(title, muted("Checking …"), buttons(closeButton("Cancel")))
  const version = dialogVersion
  const result = await callAPI(...call)
  return dialog.open && dialogVersion === version ? result : undefined
}

// showDialog puts the focus on the first option, or else on the button that closes the dialog. A repeated Enter key
// therefore never confirms an action.
function showDialog(title, ...content) {
  dialogVersion++
  replace(dialog, el("h2", {id: "dialog-title"}, title), content)
  if (!dialog.open) dialog.showModal()
  dialog.querySelector("input:checked, #close").focus({preventScroll: true})
}

const closeButton = label => button("close", label, () => dialog.close())

const showError = (title, error) =>
  showDialog(
    title,
    el("p", {class: "callout critical"}, icon("critical"), " ", prose(capitalize(error.message))),
    bullets(error.details),
    error.hint && el("p", {}, el("strong", {}, "What to do: "), prose(error.hint)),
    buttons(closeButton("Close"))
  )

export function showToast(text, level = "ok") {
  replace(toast, icon(level), el("span", {}, prose(capitalize(text))))
  clearTimeout(toastTimer)
  toastTimer = setTimeout(() => replace(toast), toastDuration)
}

// confirmAction shows the result of a dry run, and sends the request if the user confirms. An action has these fields:
//
//   title                    names the action, in the heading and on the button that confirms it
//   path, body, method       the API request; the default method is POST
//   url                      replaces path for an endpoint of the console itself
//   ifUnchanged              a sentence to add if the request would change nothing
//   description, extra       a sentence about the action, and further content for the dialog
//   isDestructive            makes the button red, as does a dry run that predicts an outage
//   onRefused(error)         replaces the display of an error in the dry run
//   onDone()                 is called after success
export async function confirmAction(action) {
  const {title, method = "POST", path, url = "v1/" + path, body = {}} = action
  const dryRun = await callForDialog(title, method, url, {...body, dry_run: true})
  if (!dryRun) return
  if (dryRun.error && action.onRefused) {
    dialog.close()
    return action.onRefused(dryRun.error)
  }
  if (dryRun.error) return showError(title, dryRun.error)
  if (dryRun.answer.unchanged) {
    return showDialog(
      title,
      el("p", {class: "callout info"}, prose(capitalize(dryRun.answer.message))),
      action.ifUnchanged && el("p", {}, action.ifUnchanged),
      buttons(closeButton("Close"))
    )
  }
  const submit = async () => {
    for (const each of dialog.querySelectorAll("button")) each.disabled = true // The request is sent only once.
    const version = dialogVersion
    const {answer, error} = await callAPI(method, url, body)
    if (error) return showError(title, error)
    if (dialogVersion === version) dialog.close()
    showToast(answer.message)
    action.onDone?.()
  }
  const {message, changes, effects, warnings = [], outage} = dryRun.answer
  showDialog(
    title,
    action.description && el("p", {}, action.description),
    el(
      "div",
      {class: "callout info"},
      el("h3", {}, "Dry run: nothing has changed yet"),
      bullets(changes ?? [message]), // If there are changes, the message only says that this was a dry run.
      bullets(effects),
      changes && !effects && el("p", {}, "No running resource will be restarted.")
    ),
    warnings.map(text => el("p", {class: "callout warning"}, icon("warning"), " ", prose(capitalize(text)))),
    action.extra,
    buttons(
      closeButton("Cancel"),
      button("confirm", title, submit, action.isDestructive || outage ? "danger" : "primary")
    )
  )
}

// confirmLoss calls proceed if the user accepts that work is discarded.
export function confirmLoss(title, description, proceed) {
  const confirm = () => {
    dialog.close()
    proceed()
  }
  showDialog(
    title,
    el("p", {}, description),
    buttons(closeButton("Cancel"), button("confirm", title, confirm, "danger"))
  )
}

// chooseOption shows a radio button for each pair of a label and a value, and calls choose with the selected value.
export function chooseOption({title, description, legend, options, submitLabel = "Continue"}, choose) {
  const onsubmit = event => {
    event.preventDefault()
    choose(options[dialog.querySelector("input:checked").value][1])
  }
  const radio = ([label], i) =>
    el("label", {}, el("input", {type: "radio", name: "option", value: i, checked: i === 0}), label)
  showDialog(
    title,
    description && el("p", {}, description),
    el(
      "form",
      {onsubmit},
      el("fieldset", {}, el("legend", {}, legend), options.map(radio)),
      buttons(closeButton("Cancel"), el("button", {id: "continue", class: "primary"}, submitLabel))
    )
  )
}

// showSimulation lets the user select a failure and shows the forecast. Each option is a pair of a label and an
// argument of `hactl simulate`.
export function showSimulation(name, options) {
  const description = "A simulation predicts what the cluster would do. It changes nothing."
  chooseOption(
    {title: `What if ${name} fails?`, description, legend: "Failure", options, submitLabel: "Simulate"},
    async event => {
      const title = `What if ${event}?`
      const result = await callForDialog(title, "GET", "simulate?event=" + encodeURIComponent(event))
      if (result?.error) showError(title, result.error)
      else if (result) showDialog(title, forecast(result.answer), buttons(closeButton("Close")))
    }
  )
}

function forecast({groups, notes, steps}) {
  const groupRow = group => ({
    cells: [group.group, `${group.from ?? "none"} → ${group.down ? "none" : (group.owner ?? "none")}`, downtime(group)]
  })
  const stepItem = step =>
    el(
      "li",
      {},
      el("strong", {}, formatDuration(step.at_ns)),
      el(
        "span",
        {},
        prose((step.message ?? step.event?.reason.message)?.text),
        step.why && [": ", prose(step.why.text)]
      )
    )
  return [
    groups?.length > 0
      ? table(["Group", "Owner", "Downtime"], groups.map(groupRow))
      : el("p", {}, "No group moves, and there is no downtime."),
    bullets(notes?.map(note => capitalize(note.text))),
    el("details", {}, el("summary", {}, "Step by step"), el("ol", {class: "steps"}, steps?.map(stepItem)))
  ]
}

function downtime(group) {
  if (group.down) return badge("critical", "Stays down")
  const duration = group.outage_ns === 0 ? "None" : "About " + formatDuration(group.outage_ns)
  return duration + (group.starts ? ", plus the startup time of the service" : "")
}
