import {el} from "./dom.js"
import {t, took, clock} from "./texts.js"

const minute = 60000, // ms
  around = 30, // minutes before and after
  least = 1e5, // ns, of a bar that can be seen
  most = 60e9,
  high = 20
const height = ns => 2 + ((high - 2) * Math.log(Math.max(ns, least) / least)) / Math.log(most / least)

// chart shows how long the probes took around an instant: one bar for the worst check of each minute, by a logarithmic
// scale. A minute in which a check failed has a bar of full height.
export function chart(probes, time) {
  const begin = Math.floor(Date.parse(time) / minute) - around
  const one = p => {
    const usual = p.minutes.map(m => m.worst_ns).toSorted((a, b) => a - b)[p.minutes.length >> 1],
      worst = p.minutes.reduce((a, b) => (b.worst_ns > a.worst_ns ? b : a)),
      failed = p.minutes.filter(m => m.failed).length
    const text = t("probe", {
      name: `${p.resource}/${p.probe}`,
      node: p.node,
      usual: took(usual),
      worst: took(worst.worst_ns),
      at: clock(worst.at)
    })
    return el(
      "figure",
      {},
      el("figcaption", {}, text, failed > 0 && t("probeFailed", {n: failed})),
      el(
        "svg",
        {viewBox: `0 0 ${2 * around + 1} ${high}`, preserveAspectRatio: "none", "aria-hidden": "true"},
        el("rect", {class: "then", x: around, width: 1, height: high}),
        p.minutes.map(m => {
          const tall = m.failed ? high : Math.min(high, height(m.worst_ns))
          return el("rect", {
            class: m.failed ? "failed" : "passed",
            x: Math.round(Date.parse(m.at) / minute) - begin + 0.1,
            y: high - tall,
            width: 0.8,
            height: tall
          })
        })
      )
    )
  }
  return el("section", {class: "chart"}, el("h3", {}, t("probes")), el("p", {}, t("probesHow")), probes.map(one))
}
