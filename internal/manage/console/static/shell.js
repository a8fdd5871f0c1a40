// This module draws what surrounds the pages: the navigation bar and the sign-in form.
import {confirmDraftLoss} from "./config.js"
import {el, replace, update} from "./dom.js"
import {capitalize, formatState} from "./format.js"
import {signOut, startSession} from "./session.js"
import {badge, button, field, icon, join, link, prose} from "./widgets.js"

const top = document.getElementById("top")
const page = document.getElementById("page")
const sections = {overview: "Overview", incidents: "Incidents", events: "Events", config: "Configuration", help: "Help"}

const logo = () => el("img", {src: document.querySelector("link[rel=icon]").href, alt: "", width: 28, height: 28})

// healthBadge shows the health that the API reports, which is also what `hactl status` prints.
export const healthBadge = status =>
  status.is_planned && status.health === "degraded"
    ? badge("info", "Degraded as planned")
    : badge({healthy: "ok", degraded: "warning"}[status.health] ?? "critical", formatState(status.health))

// showHeader draws the navigation bar. connection.silentFor is for how many milliseconds the node has not responded.
export function showHeader(status, section, connection) {
  const isLost = connection.silentFor > 0
  document.title = `${isLost ? "Disconnected" : formatState(status.health)} · ${status.cluster} · ${sections[section]} · had`
  const navLink = ([name, label]) =>
    link(
      [name],
      [
        label,
        name === "incidents" &&
          status.incidents.length > 0 &&
          el("span", {class: "count"}, status.incidents.filter(each => !each.caused_by).length)
      ],
      {id: "nav-" + name, "aria-current": name === section && "page"}
    )
  update(
    top,
    el(
      "div",
      {class: "bar"},
      button("skip", "Skip to content", () => page.focus()),
      el("a", {class: "brand", href: "#overview"}, logo(), el("strong", {}, "had"), el("span", {}, status.cluster)),
      el("span", {id: "health", role: "status"}, isLost ? badge("neutral", "Disconnected") : healthBadge(status)),
      el("nav", {"aria-label": "Main"}, Object.entries(sections).map(navLink)),
      el(
        "div",
        {class: "account"},
        el("span", {id: "person"}, `${status.person} (${status.role})`),
        el(
          "button",
          {id: "theme", type: "button", title: "Switch between light and dark", onclick: toggleTheme},
          icon("theme")
        ),
        button("sign-out", "Sign out", () => confirmDraftLoss("Sign out", signOut))
      )
    ),
    isLost && lostBanner(status, connection)
  )
  page.classList.toggle("outdated", isLost)
}

const lostBanner = (status, {silentFor, peerLinks}) =>
  el(
    "p",
    {id: "lost", class: "critical"},
    icon("critical"),
    ` Node ${status.node} has not responded for ${Math.round(silentFor / 1000)} s, so this page is outdated. `,
    peerLinks.length > 0 && [
      "Trying the other members: ",
      join(peerLinks.map(href => el("a", {href}, new URL(href).hostname)))
    ]
  )

export function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "system"
}

// toggleTheme switches between the system's color scheme and the opposite one.
function toggleTheme() {
  const isSystemDark = matchMedia("(prefers-color-scheme: dark)").matches
  const opposite = isSystemDark ? "light" : "dark"
  if (localStorage.getItem("theme") === opposite) localStorage.removeItem("theme")
  else localStorage.setItem("theme", opposite)
  applyTheme()
}

function showCard(title, ...content) {
  replace(top)
  const brand = el("div", {class: "brand"}, logo(), el("strong", {}, "had"), el("span", {}, "cluster console"))
  update(page, el("div", {class: "panel card"}, brand, el("h1", {}, title), content))
}

export const showTooManyPages = () =>
  showCard(
    "Too many open pages",
    el("p", {}, "A browser can have five console pages open. Close one of them and try again."),
    button("retry", "Try again", () => location.reload(), "primary")
  )

// showSignIn shows the sign-in form, with the reason why a sign-in or a sign-out has failed, if any.
export const showSignIn = reason =>
  showCard(
    "Sign in",
    reason && el("p", {id: "sign-in-error", class: "callout critical", role: "alert"}, prose(capitalize(reason))),
    el(
      "form",
      {onsubmit: submitPassword},
      field("User name", el("input", {id: "user", autocomplete: "username", autocapitalize: "none", required: true})),
      field(
        "Password",
        el("input", {id: "password", type: "password", autocomplete: "current-password", required: true})
      ),
      el("button", {id: "sign-in", class: "primary"}, "Sign in")
    ),
    el(
      "p",
      {class: "muted"},
      "If you have no password, run this command on a member and open the link that it prints:"
    ),
    el("pre", {}, "hactl console")
  )

async function submitPassword(event) {
  event.preventDefault()
  const [user, password] = ["user", "password"].map(id => document.getElementById(id).value)
  const response = await fetch("password", {method: "POST", body: JSON.stringify({user, password})}).catch(
    () => undefined
  )
  if (!response) return showSignIn("The node is not responding. Try again, or open the console of another member.")
  if (!response.ok) return showSignIn(await response.text())
  startSession(await response.json())
  location.reload()
}
