// Browsers send a cookie to every port of a host, also to the service there. So a session has a key too, which only the
// pages of this port can read.
export const key = () => localStorage.getItem("key") ?? ""

export const request = (path, options) => fetch(path, {...options, headers: {...options?.headers, "Had-Key": key()}})

// same reports whether two texts name one person: a user may come back from another address.
const same = (one, other) => one?.split(" from ")[0] === other.split(" from ")[0]

// begin keeps what a page gets when somebody signs in. kept is what his tab has remembered at another node. It
// replaces what is here from an earlier visit.
export function begin({key, person}, kept = {}) {
  localStorage.setItem("key", key)
  if (kept.person) sessionStorage.clear()
  belongs(person)
  if (same(kept.person, person)) Object.assign(sessionStorage, kept)
}

// belongs forgets what the tab remembers of somebody else: a link that he has sent may have put it there.
export function belongs(person) {
  if (!same(sessionStorage.person, person)) sessionStorage.clear()
  sessionStorage.person = person
}

export function end() {
  localStorage.removeItem("key")
  sessionStorage.clear()
}
