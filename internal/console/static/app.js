import {el, draw} from "./dom.js"
import {t} from "./texts.js"
import {request, begin, belongs, end} from "./session.js"
import {live} from "./live.js"
import {overview, why, past, worthTelling} from "./pages.js"
import {settings} from "./config.js"
import {chart} from "./chart.js"

const page = document.getElementById("page"),
  top = document.getElementById("top")
let status,
  silent = 0,
  elsewhere = [],
  pressed = false,
  late = false,
  showAll = false,
  group = "",
  shown // the address of the page that is drawn
const fetched = {} // what a page has asked for, until the status changes

// start signs in with the link in the address, which is of no use afterwards. What follows a slash is the page, and
// what the tab is to remember.
async function start() {
  const [, pass, , rest] = location.hash.match(/^#([\w-]+\.[\w-]+)(\/(.*))?$/) ?? []
  if (pass) {
    const [route, kept] = (rest ?? "").split("?kept=")
    history.replaceState(undefined, "", "./" + (route ? "#" + route : ""))
    const r = await fetch("session", {method: "POST", body: pass})
    if (!r.ok) return signIn(await r.text())
    begin(await r.json(), kept && JSON.parse(decodeURIComponent(kept)))
  }
  live(
    now => {
      belongs(now.person)
      status = now
      for (const path in fetched) delete fetched[path]
      show()
    },
    (time, links) => {
      if (time || silent) {
        silent = time
        elsewhere = links
        if (!pressed) head()
      }
    },
    why => {
      if (status)
        location.reload() // what is shown grows old
      else if (why === "busy") busy()
      else signIn()
    }
  )
}

// busy is shown when too many pages are open.
function busy() {
  draw(
    page,
    el("p", {class: "bad"}, t("busy")),
    el("button", {type: "button", onclick: () => location.reload()}, t("again"))
  )
}

async function withPassword(event) {
  event.preventDefault()
  const [user, password] = ["user", "password"].map(id => document.getElementById(id).value)
  const r = await fetch("password", {method: "POST", body: JSON.stringify({user, password})})
  if (!r.ok) return signIn(await r.text())
  begin(await r.json())
  location.reload()
}

function signIn(reason) {
  draw(top, el("h1", {}, "had"))
  draw(
    page,
    el("h2", {}, t("signIn")),
    typeof reason === "string" && el("p", {class: "bad"}, reason),
    el("p", {}, t("signInHow")),
    el("pre", {}, "hactl console"),
    el(
      "form",
      {onsubmit: withPassword},
      el("p", {}, t("orPassword")),
      el("label", {}, t("user") + " ", el("input", {id: "user", autocomplete: "username", required: true})),
      el(
        "label",
        {},
        t("password") + " ",
        el("input", {id: "password", type: "password", autocomplete: "current-password", required: true})
      ),
      el("p", {class: "buttons"}, el("button", {id: "enter", class: "first"}, t("signIn")))
    )
  )
}

function head() {
  document.title = status.cluster + ": " + (silent > 0 ? t("noNews") : status.health)
  const link = (to, text) => el("a", {id: "go" + to, href: "#" + to}, text)
  draw(
    top,
    el("h1", {}, status.cluster),
    el("nav", {}, link("", t("overview")), link("history", t("history")), link("config", t("config"))),
    el(
      "p",
      {class: "me"},
      t("signedIn", {who: status.person, role: status.role}),
      " ",
      el("button", {id: "leave", type: "button", onclick: leave}, t("signOut"))
    ),
    silent > 0 &&
      el(
        "p",
        {class: "lost", role: "alert"},
        t("lost", {time: Math.round(silent / 1000) + " s"}),
        " ",
        elsewhere.map(link => [el("a", {href: link}, new URL(link).hostname), " "])
      )
  )
  page.classList.toggle("old", silent > 0)
}

async function leave() {
  await request("session", {method: "DELETE"}).catch(() => undefined) // a cookie without its key is of no use
  end()
  location.replace("./")
}

async function ask(path) {
  fetched[path] ??= request(path)
    .then(r => (r.ok ? r.json() : undefined))
    .catch(() => {
      delete fetched[path]
      return null // the status is drawn without it, and it is asked for again
    })
  return fetched[path]
}

// Each page asks for what it needs, and then says how it is drawn.
const pages = {
  async group(name) {
    const path = encodeURIComponent(name),
      [x, events] = await Promise.all([ask("why/" + path), ask("v1/events")]),
      when = x?.when ?? new Date().toISOString(),
      probes = (await ask(`v1/groups/${path}/latency?at=${encodeURIComponent(when)}`)) ?? []
    return () => why(status, name, x ?? {}, events ?? [], probes.length > 0 && chart(probes, when))
  },
  async evidence(name, file) {
    const r = await request(`v1/nodes/${encodeURIComponent(name)}/evidence/${encodeURIComponent(file)}`),
      found = await r.json()
    return () => [el("h2", {}, `${name}: ${file}`), el("pre", {}, r.ok ? found.text : found.error.message)]
  },
  async history(marked) {
    const events = (await ask("v1/events")) ?? []
    return () =>
      past(status, events, Number(marked), group, value => {
        group = value
        show()
      })
  },
  event: seq => pages.history(seq),
  async config() {
    const now = await ask("config")
    if (now === null) return
    return () =>
      settings(status.role, now ?? {text: "", version: 0}, () => {
        delete fetched.config
        shown = undefined
        show()
      })
  },
  async overview() {
    const last = status.last_event,
      newest = !last || worthTelling(last) ? last : (await ask("v1/events"))?.findLast(worthTelling)
    return () =>
      overview(status, newest, showAll, () => {
        showAll = true
        show()
      })
  }
}

const still = ["config", "evidence"] // pages on which somebody writes, or reads for long

// show draws the page that the address names.
async function show() {
  if (!status) return
  const here = location.hash,
    [kind, ...names] = decodeURIComponent(here.slice(1)).split("/"),
    content = shown === here && still.includes(kind) ? undefined : await (pages[kind] ?? pages.overview)(...names)
  if (location.hash !== here) return // the person has gone on meanwhile
  late = pressed
  if (pressed) return // what is being clicked stays where it is
  head()
  if (!content) return
  draw(page, content())
  if (shown !== here) document.querySelector(".marked")?.scrollIntoView({block: "center"})
  shown = here
  performance.mark("shown")
}

// A menu of the browser swallows the end of a click, so that has a bound.
const longestClick = 3000 // ms
let release
function releaseAfter(time) {
  clearTimeout(release)
  release = setTimeout(() => {
    pressed = false
    if (late) show()
  }, time)
}
addEventListener("pointerdown", () => {
  pressed = true
  releaseAfter(longestClick)
})
for (const end of ["pointerup", "pointercancel"]) addEventListener(end, () => releaseAfter(0))
setInterval(show, 10000) // times grow old

addEventListener("hashchange", () => {
  if (/^#[\w-]+\.[\w-]+/.test(location.hash)) return location.reload() // a link was pasted into an open page
  document.getElementById("told").textContent = ""
  show()
  page.focus({preventScroll: true})
})
start()
