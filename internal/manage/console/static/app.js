// This module starts the console, and draws the page that the URL fragment selects whenever the status changes.
import {replace, update} from "./dom.js"
import {isSigningOut, request, setTabOwner, startSession, takeSignOutWarning, timeZoneQuery} from "./session.js"
import {showToast} from "./dialog.js"
import {watchStatus} from "./live.js"
import {applyTheme, showHeader, showSignIn, showTooManyPages} from "./shell.js"
import {overviewPage} from "./overview.js"
import {diagnosticsPage, groupPage, nodePage, resourcePage} from "./details.js"
import {eventsPage} from "./events.js"
import {incidentsPage} from "./incidents.js"
import {configPage, isConfigOutdated} from "./config.js"
import {helpPage} from "./help.js"

// A route's draw function receives a context and the names in the URL fragment, and returns the content of the page.
// A static page is drawn again only if it is outdated, so that status updates do not disturb editing or reading.
const routes = new Map([
  ["overview", {section: "overview", draw: overviewPage}],
  ["group", {section: "overview", draw: groupPage}],
  ["resource", {section: "overview", draw: resourcePage}],
  ["node", {section: "overview", draw: nodePage}],
  ["incidents", {section: "incidents", draw: incidentsPage}],
  ["events", {section: "events", draw: eventsPage}],
  ["diagnostics", {section: "events", draw: diagnosticsPage, isStatic: true}],
  ["config", {section: "config", draw: configPage, isStatic: true, isOutdated: isConfigOutdated}],
  ["help", {section: "help", draw: helpPage}]
])

const refreshInterval = 10000 // ms; for relative times and for data that is not part of the status
const signInLink = /^#([\w-]+\.[\w-]+)(?:\/(.*))?$/
const page = document.getElementById("page")

let status
let signInProblem = takeSignOutWarning() // for the sign-in form, if that is shown
let connection = {silentFor: 0, peerLinks: []}
let shownHash // the URL fragment of the page that is displayed
const responses = new Map() // path -> {data, isLoading, generation}
let generation = 0 // increases when the responses may have become outdated

// load returns the latest response for a path: undefined before the first one, and null if that has failed. It
// requests the path again if the response may be outdated, and then redraws the page. A page therefore never waits for
// a request before it shows a new status.
function load(path) {
  if (!responses.has(path)) responses.set(path, {})
  const entry = responses.get(path)
  if (!entry.isLoading && entry.generation !== generation) {
    Object.assign(entry, {isLoading: true, generation})
    request(path + (path.includes("?") ? "&" : "?") + timeZoneQuery(), {signal: AbortSignal.timeout(refreshInterval)})
      .then(response => (response.ok ? response.json() : null))
      .catch(() => null)
      .then(data => {
        Object.assign(entry, {data, isLoading: false})
        draw()
      })
  }
  return entry.data
}

function refresh() {
  generation++
  draw()
}

function currentRoute() {
  try {
    const [kind, ...names] = location.hash.slice(1).split("/").map(decodeURIComponent)
    if (routes.has(kind)) return {...routes.get(kind), names}
  } catch {
    // A malformed fragment selects the overview.
  }
  return {...routes.get("overview"), names: []}
}

async function draw() {
  if (!status) return
  const hash = location.hash
  const route = currentRoute()
  showHeader(status, route.section, connection)
  const isNewPage = shownHash !== hash
  shownHash = hash
  if (!route.isStatic) {
    const show = isNewPage ? replace : update
    show(page, route.draw({status, load, redraw: draw}, ...route.names))
  } else if (isNewPage || route.isOutdated?.(status)) {
    replace(page)
    const content = await route.draw({status, redraw: drawAgain}, ...route.names)
    if (location.hash === hash) replace(page, content)
  }
  if (isNewPage) performance.mark("shown")
}

// drawAgain draws the current page from scratch, even if it is static.
function drawAgain() {
  shownHash = undefined
  draw()
}

// redeemLink signs in with the single-use token in the URL fragment, if there is one. After a handover, the token is
// followed by a slash, the route and the saved state of the tab. A rejected token leaves an existing session alone.
async function redeemLink() {
  const [, token, rest = ""] = location.hash.match(signInLink) ?? []
  if (!token) return
  const [route, tabState] = rest.split("?kept=")
  history.replaceState(undefined, "", "./" + (route ? "#" + route : ""))
  const response = await fetch("session", {method: "POST", body: token})
  if (response.ok) startSession(await response.json(), tabState && JSON.parse(decodeURIComponent(tabState)))
  else signInProblem = await response.text()
}

function onStatus(latest) {
  setTabOwner(latest.person)
  if (signInProblem)
    showToast(`the link was used before or has expired. You are still signed in as ${latest.person}.`, "warning")
  signInProblem = undefined
  status = latest
  refresh()
}

function onSilence(silentFor, peerLinks) {
  connection = {silentFor, peerLinks}
  if (status) showHeader(status, currentRoute().section, connection)
}

function onClose(reason) {
  if (isSigningOut) return // A reload would lose the result.
  if (reason === "credentials") {
    history.replaceState({warning: "Your password was changed, or your user was removed. Sign in again."}, "")
  }
  if (status)
    location.reload() // The page would otherwise keep showing an outdated status.
  else if (reason === "busy") showTooManyPages()
  else showSignIn(signInProblem)
}

addEventListener("hashchange", () => {
  if (signInLink.test(location.hash)) return location.reload() // A sign-in link was pasted into an open page.
  if (!status) return
  document.getElementById("dialog").close()
  responses.clear()
  draw()
  scrollTo(0, 0)
  page.focus({preventScroll: true})
})
setInterval(refresh, refreshInterval)
applyTheme()
await redeemLink()
watchStatus(onStatus, onSilence, onClose)
