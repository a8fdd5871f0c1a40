import {el, render} from "./dom.js"
import {t} from "./texts.js"
import {request, startSession, setTabOwner, clearSession} from "./session.js"
import {watchStatus} from "./live.js"
import {overviewPage, groupPage, historyPage, isNoteworthy} from "./pages.js"
import {configPage} from "./config.js"
import {latencyChart} from "./chart.js"

const page = document.getElementById("page"),
  top = document.getElementById("top")
let status,
  silentFor = 0,
  peerLinks = [],
  pressed = false,
  renderPending = false,
  showAll = false,
  group = "",
  shownHash // the URL fragment of the rendered page
const responseCache = {} // by path; cleared when the status changes

// start redeems the single-use token in the URL fragment, if any, and opens the status stream. After a handover, the
// token is followed by a slash, the route and the saved state of the tab.
async function start() {
  const [, token, , rest] = location.hash.match(/^#([\w-]+\.[\w-]+)(\/(.*))?$/) ?? []
  if (token) {
    const [route, tabState] = (rest ?? "").split("?kept=")
    history.replaceState(undefined, "", "./" + (route ? "#" + route : ""))
    const r = await fetch("session", {method: "POST", body: token})
    if (!r.ok) return showSignIn(await r.text())
    startSession(await r.json(), tabState && JSON.parse(decodeURIComponent(tabState)))
  }
  watchStatus(
    now => {
      setTabOwner(now.person)
      status = now
      for (const path in responseCache) delete responseCache[path]
      renderPage()
    },
    (time, links) => {
      if (time || silentFor) {
        silentFor = time
        peerLinks = links
        if (!pressed) renderHeader()
      }
    },
    why => {
      if (status)
        location.reload() // The page would otherwise show a stale status.
      else if (why === "busy") showTooManyTabs()
      else showSignIn()
    }
  )
}

// showTooManyTabs is called when the agent refuses another status stream.
function showTooManyTabs() {
  render(
    page,
    el("p", {class: "bad"}, t("busy")),
    el("button", {type: "button", onclick: () => location.reload()}, t("again"))
  )
}

async function submitPassword(event) {
  event.preventDefault()
  const [user, password] = ["user", "password"].map(id => document.getElementById(id).value)
  const r = await fetch("password", {method: "POST", body: JSON.stringify({user, password})})
  if (!r.ok) return showSignIn(await r.text())
  startSession(await r.json())
  location.reload()
}

function showSignIn(reason) {
  render(top, el("h1", {}, "had"))
  render(
    page,
    el("h2", {}, t("signIn")),
    typeof reason === "string" && el("p", {class: "bad"}, reason),
    el("p", {}, t("signInHow")),
    el("pre", {}, "hactl console"),
    el(
      "form",
      {onsubmit: submitPassword},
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

function renderHeader() {
  document.title = status.cluster + ": " + (silentFor > 0 ? t("noNews") : status.health)
  const link = (to, text) => el("a", {id: "go" + to, href: "#" + to}, text)
  render(
    top,
    el("h1", {}, status.cluster),
    el("nav", {}, link("", t("overview")), link("history", t("history")), link("config", t("config"))),
    el(
      "p",
      {class: "me"},
      t("signedIn", {who: status.person, role: status.role}),
      " ",
      el("button", {id: "leave", type: "button", onclick: signOut}, t("signOut"))
    ),
    silentFor > 0 &&
      el(
        "p",
        {class: "lost", role: "alert"},
        t("lost", {time: Math.round(silentFor / 1000) + " s"}),
        " ",
        peerLinks.map(link => [el("a", {href: link}, new URL(link).hostname), " "])
      )
  )
  page.classList.toggle("old", silentFor > 0)
}

async function signOut() {
  await request("session", {method: "DELETE"}).catch(() => undefined) // The cookie is useless without its key.
  clearSession()
  location.replace("./")
}

async function fetchCached(path) {
  responseCache[path] ??= request(path)
    .then(r => (r.ok ? r.json() : undefined))
    .catch(() => {
      delete responseCache[path]
      return null // The page renders without it, and the next render retries.
    })
  return responseCache[path]
}

// Each page fetches its data and returns a function that builds its content.
const pages = {
  async group(name) {
    const path = encodeURIComponent(name),
      [details, events] = await Promise.all([fetchCached("why/" + path), fetchCached("v1/events")]),
      when = details?.when ?? new Date().toISOString(),
      probes = (await fetchCached(`v1/groups/${path}/latency?at=${encodeURIComponent(when)}`)) ?? []
    return () => groupPage(status, name, details ?? {}, events ?? [], probes.length > 0 && latencyChart(probes, when))
  },
  async evidence(name, file) {
    const r = await request(`v1/nodes/${encodeURIComponent(name)}/diagnostics/${encodeURIComponent(file)}`),
      found = await r.json()
    return () => [el("h2", {}, `${name}: ${file}`), el("pre", {}, r.ok ? found.text : found.error.message)]
  },
  async history(marked) {
    const events = (await fetchCached("v1/events")) ?? []
    return () =>
      historyPage(status, events, Number(marked), group, value => {
        group = value
        renderPage()
      })
  },
  event: seq => pages.history(seq),
  async config() {
    const now = await fetchCached("config")
    if (now === null) return
    return () =>
      configPage(status.role, now ?? {text: "", version: 0}, () => {
        delete responseCache.config
        shownHash = undefined
        renderPage()
      })
  },
  async overview() {
    const last = status.last_event,
      newest = !last || isNoteworthy(last) ? last : (await fetchCached("v1/events"))?.findLast(isNoteworthy)
    return () =>
      overviewPage(status, newest, showAll, () => {
        showAll = true
        renderPage()
      })
  }
}

const staticPages = ["config", "evidence"] // Status updates must not disturb editing or reading on these pages.

// renderPage renders the page that the URL fragment selects.
async function renderPage() {
  if (!status) return
  const here = location.hash,
    [kind, ...names] = decodeURIComponent(here.slice(1)).split("/"),
    content =
      shownHash === here && staticPages.includes(kind) ? undefined : await (pages[kind] ?? pages.overview)(...names)
  if (location.hash !== here) return // The user has navigated away.
  renderPending = pressed
  if (pressed) return // Do not replace an element in the middle of a click.
  renderHeader()
  if (!content) return
  render(page, content())
  if (shownHash !== here) document.querySelector(".marked")?.scrollIntoView({block: "center"})
  shownHash = here
  performance.mark("shown")
}

// A browser menu swallows the pointerup event, so a click also ends after a timeout.
const clickTimeout = 3000 // ms
let releaseTimer
function releaseAfter(time) {
  clearTimeout(releaseTimer)
  releaseTimer = setTimeout(() => {
    pressed = false
    if (renderPending) renderPage()
  }, time)
}
addEventListener("pointerdown", () => {
  pressed = true
  releaseAfter(clickTimeout)
})
for (const end of ["pointerup", "pointercancel"]) addEventListener(end, () => releaseAfter(0))
setInterval(renderPage, 10000) // Refresh the relative times.

addEventListener("hashchange", () => {
  if (/^#[\w-]+\.[\w-]+/.test(location.hash)) return location.reload() // A sign-in link was pasted into an open page.
  document.getElementById("told").textContent = ""
  renderPage()
  page.focus({preventScroll: true})
})
start()
