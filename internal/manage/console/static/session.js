// Browsers send a cookie to every port of a host, including other services. A session therefore also has a key, which
// only pages from this origin can read.
export const sessionKey = () => localStorage.getItem("key") ?? ""

export const request = (path, options) =>
  fetch(path, {...options, headers: {...options?.headers, "Had-Key": sessionKey()}})

// isSamePerson compares two names of the form "USER from ADDRESS", ignoring the address.
const isSamePerson = (one, other) => one?.split(" from ")[0] === other.split(" from ")[0]

// startSession stores the response to a sign-in. tabState is the state that the tab had on another node. It replaces
// any state from an earlier visit to this node.
export function startSession({key, person}, tabState = {}) {
  localStorage.setItem("key", key)
  if (tabState.person) sessionStorage.clear()
  setTabOwner(person)
  if (isSamePerson(tabState.person, person)) Object.assign(sessionStorage, tabState)
}

// setTabOwner clears the state of the tab if it belongs to another person, who may have planted it with a link.
export function setTabOwner(person) {
  if (!isSamePerson(sessionStorage.person, person)) sessionStorage.clear()
  sessionStorage.person = person
}

export function clearSession() {
  localStorage.removeItem("key")
  sessionStorage.clear()
}

export let isSigningOut = false

// signOut ends the sign-in on all members, and loads the sign-in form.
export async function signOut() {
  isSigningOut = true
  const {warning} = await request("session", {method: "DELETE", signal: AbortSignal.timeout(10000)})
    .then(response => response.json())
    .catch(() => ({
      warning:
        "The node has not responded, so you are signed out only in this browser, at this address. The members accept " +
        "this sign-in until it expires."
    }))
  clearSession() // The cookie is useless without its key.
  history.replaceState({warning}, "", "./")
  location.reload()
}

// takeSignOutWarning returns, once, why the sign-out that has loaded this page is incomplete.
export function takeSignOutWarning() {
  const warning = history.state?.warning
  history.replaceState(undefined, "")
  return warning
}

// timeZoneQuery makes the agent use the browser's time zone for the times within sentences.
export const timeZoneQuery = () => "utc_offset=" + -new Date().getTimezoneOffset()
