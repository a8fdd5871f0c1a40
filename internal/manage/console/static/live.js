import {sessionKey, clearSession, timeZoneQuery} from "./session.js"

const connectionTimeout = 5000, // ms without a message, after which the node counts as lost
  maxHandoverAge = 110000, // ms; slightly less than the lifetime of a handover token
  peerTimeout = 2000

// watchStatus calls onStatus with each new status, and moves the page to another node when its own is lost. Every
// second, onSilence receives for how long the node has been lost, or 0, and links to the other nodes for a browser
// that does not trust their certificates yet. onClose is called when the agent closes the stream, with "busy" if the
// user is still signed in, and with "credentials" if the user was removed or has a new password.
export function watchStatus(onStatus, onSilence, onClose) {
  let lastMessageAt = Date.now(),
    others = [],
    handover = "",
    handoverAt = 0,
    reconnecting = false,
    source
  const initialKey = sessionKey()
  // The state of the tab, such as a draft configuration, moves with the page.
  const handoverURL = other =>
    `${other}/#${handover}/${location.hash.slice(1)}?kept=${encodeURIComponent(JSON.stringify({...sessionStorage}))}`
  const close = why => {
    source.close()
    clearInterval(timer)
    if (sessionKey() && sessionKey() !== initialKey) return location.reload() // Another tab has signed in.
    if (!sessionKey()) clearSession() // Another tab has signed out.
    onClose(why)
  }
  const connect = () => {
    source?.close()
    source = new EventSource(`live?key=${initialKey}&${timeZoneQuery()}`)
    source.onmessage = e => {
      lastMessageAt = Date.now()
      if (!e.data) return
      const now = JSON.parse(e.data)
      others = now.others ?? []
      onStatus(now)
    }
    source.addEventListener("handover", e => {
      handover = e.data
      handoverAt = Date.now()
    })
    source.addEventListener("over", e => close(e.data))
    source.onerror = e => {
      if (e.target.readyState === EventSource.CLOSED) close("")
    }
  }
  const checkConnection = async () => {
    const silentFor = Date.now() - lastMessageAt,
      lost = silentFor > connectionTimeout
    onSilence(lost ? silentFor : 0, lost ? others.map(handoverURL) : [])
    if (!lost || reconnecting) return
    reconnecting = true
    if (Date.now() - handoverAt > maxHandoverAge) {
      connect() // The node may be fine, and this machine may have been suspended.
      await new Promise(done => setTimeout(done, connectionTimeout))
    } else
      for (const other of others) {
        const alive = await fetch(other + "/alive", {mode: "no-cors", signal: AbortSignal.timeout(peerTimeout)}).catch(
          () => undefined
        )
        if (alive) return location.replace(handoverURL(other))
      }
    reconnecting = false
  }
  connect()
  const timer = setInterval(checkConnection, 1000)
}
