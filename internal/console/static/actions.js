import {el, draw, coded} from "./dom.js"
import {t, local, took} from "./texts.js"
import {request} from "./session.js"

const dialog = document.getElementById("ask")

// call returns the answer of the cluster, or its refusal.
async function call(method, path, body) {
  try {
    const r = await request(path, {method, headers: {"Content-Type": "application/json"}, body: JSON.stringify(body)})
    const answer = await r.json()
    return r.ok ? {answer} : {refused: answer.error}
  } catch (e) {
    return {refused: {message: String(e)}}
  }
}

let drawn = 0 // counts what the dialog has shown

// ask is call for what the dialog shows now; undefined: the person has gone on meanwhile.
async function ask(...what) {
  const mine = drawn,
    result = await call(...what)
  return dialog.open && drawn === mine ? result : undefined
}

function show(title, ...content) {
  drawn++
  draw(dialog, el("h2", {id: "ask-title"}, title), ...content)
  if (!dialog.open) dialog.showModal()
}

const button = (text, act, more) => el("button", {type: "button", onclick: act, ...more}, text)
const close = text => button(text, () => dialog.close())
const list = all =>
  all?.length
    ? el(
        "ul",
        {},
        all.map(line => el("li", {}, coded(local(line))))
      )
    : undefined
const toldFor = 15000 // ms, after which other news count

function refusal(title, r) {
  show(title, el("p", {class: "bad"}, r.message), list(r.faults), r.hint && el("p", {}, r.hint), close(t("close")))
}

// order shows what an order would do, and gives it when the person agrees. more is shown with the plan; refused is
// called instead of showing a refusal of the plan, and done after the order.
export async function order({title, path, body = {}, more, refused, done: after}) {
  show(title, el("p", {}, t("asking")), close(t("cancel")))
  const plan = await ask("POST", "v1/" + path, {...body, dry_run: true})
  if (!plan) return
  if (plan.refused && refused) {
    dialog.close()
    return refused(plan.refused)
  }
  if (plan.refused) return refusal(title, plan.refused)
  const go = async () => {
    for (const b of dialog.querySelectorAll("button")) b.disabled = true // it is neither given twice nor taken back
    const mine = drawn,
      done = await call("POST", "v1/" + path, body)
    if (done.refused) return refusal(title, done.refused)
    if (drawn === mine) dialog.close()
    const told = document.getElementById("told")
    told.textContent = local(done.answer.message)
    setTimeout(() => {
      told.textContent = ""
    }, toldFor)
    after?.()
  }
  const {message, changes, effects} = plan.answer
  show(
    title,
    el("h3", {}, t("plan")),
    // with changes, the message only says that this was a dry run
    !changes && el("p", {}, local(message)),
    list(changes),
    more,
    changes && !effects && el("p", {}, t("noRestart")),
    list(effects),
    list(plan.answer.warnings),
    el("p", {class: "buttons"}, button(t("doIt"), go, {class: "first"}), close(t("cancel")))
  )
}

// pick asks for one of several ways, which are pairs that begin with a text.
function pick(title, ways, label, go, what) {
  show(
    title,
    what && el("p", {}, what),
    el(
      "fieldset",
      {},
      el("legend", {class: "hidden"}, title),
      ways.map(([text], i) =>
        el("label", {}, el("input", {type: "radio", name: "way", value: i, checked: i === 0}), " " + text)
      )
    ),
    el("p", {class: "buttons"}, button(label, go, {class: "first"}), close(t("cancel")))
  )
}

// choose lets the person say how, before the plan is shown. ways are pairs of a text and an order.
export function choose(title, ways, what) {
  pick(title, ways, t("next"), () => order({title, ...ways[dialog.querySelector("input:checked").value][1]}), what)
}

// foresee lets the person choose something that may happen, and shows what would follow. events are pairs of a text and
// of what `hactl simulate` calls it.
export function foresee(title, events) {
  const play = async () => {
    const event = events[dialog.querySelector("input:checked").value][1]
    const {answer, refused} = (await ask("GET", "simulate?event=" + encodeURIComponent(event))) ?? {}
    if (refused) return refusal(title, refused)
    if (!answer) return
    const outcome = g =>
      g.down
        ? t("down")
        : [g.outage_ns === 0 ? t("unnoticed") : t("about", {time: took(g.outage_ns)}), g.starts && ", " + t("starts")]
            .filter(Boolean)
            .join("")
    show(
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
            el("li", {}, el("strong", {}, took(s.at_ns)), " ", s.text ?? s.event.reason.text, s.why && " – " + s.why)
          )
        )
      ),
      el("p", {class: "buttons"}, close(t("close")))
    )
  }
  pick(title, events, t("foresee"), play)
}
