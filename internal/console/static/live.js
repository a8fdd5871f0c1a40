import {key, end} from "./session.js"

const silentMost = 5000, // ms without a word, after which the node counts as lost
  handoverMost = 110000, // then the other nodes refuse it soon
  patience = 2000

// live passes on each new status, and every second how long the node has been silent. When the node is lost the page
// goes on at another one. silence also gets links to the others, for a browser that does not trust them yet. left is
// called when the page is not served any more, with "busy" if the person is still signed in.
export function live(status, silence, left) {
  let heard = Date.now(),
    others = [],
    handover = "",
    handoverAt = 0,
    trying = false,
    source
  const mine = key()
  // what this tab remembers, as an unfinished configuration, goes with the page
  const at = other =>
    `${other}/#${handover}/${location.hash.slice(1)}?kept=${encodeURIComponent(JSON.stringify({...sessionStorage}))}`
  const over = why => {
    source.close()
    clearInterval(looking)
    if (key() && key() !== mine) return location.reload() // somebody has signed in in another tab
    if (!key()) end() // or signed out
    left(why)
  }
  const listen = () => {
    source?.close()
    source = new EventSource("live?key=" + mine)
    source.onmessage = e => {
      heard = Date.now()
      if (!e.data) return
      const now = JSON.parse(e.data)
      others = now.others ?? []
      status(now)
    }
    source.addEventListener("handover", e => {
      handover = e.data
      handoverAt = Date.now()
    })
    source.addEventListener("over", e => over(e.data))
    source.onerror = e => {
      if (e.target.readyState === EventSource.CLOSED) over("")
    }
  }
  const look = async () => {
    const silent = Date.now() - heard,
      lost = silent > silentMost
    silence(lost ? silent : 0, lost ? others.map(at) : [])
    if (!lost || trying) return
    trying = true
    if (Date.now() - handoverAt > handoverMost) {
      listen() // a page whose machine has slept has heard nothing either
      await new Promise(done => setTimeout(done, silentMost))
    } else
      for (const other of others) {
        const alive = await fetch(other + "/alive", {mode: "no-cors", signal: AbortSignal.timeout(patience)}).catch(
          () => undefined
        )
        if (alive) return location.replace(at(other))
      }
    trying = false
  }
  listen()
  const looking = setInterval(look, 1000)
}
