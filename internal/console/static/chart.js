import {el} from "./dom.js"
import {t, formatDuration, formatTime} from "./texts.js"

const minute = 60000, // ms
  windowMinutes = 30, // minutes before and after
  minLatency = 1e5, // ns; the lower end of the scale
  maxLatency = 60e9,
  chartHeight = 20
const barHeight = ns =>
  2 + ((chartHeight - 2) * Math.log(Math.max(ns, minLatency) / minLatency)) / Math.log(maxLatency / minLatency)

// latencyChart shows probe latencies around a time, with one bar per minute for the slowest check, on a logarithmic
// scale. A minute with a failed check has a bar of full height.
export function latencyChart(probes, time) {
  const begin = Math.floor(Date.parse(time) / minute) - windowMinutes
  const probeFigure = p => {
    const usual = p.minutes.map(m => m.worst_ns).toSorted((a, b) => a - b)[p.minutes.length >> 1],
      worst = p.minutes.reduce((a, b) => (b.worst_ns > a.worst_ns ? b : a)),
      failed = p.minutes.filter(m => m.failed).length
    const text = t("probe", {
      name: `${p.resource}/${p.probe}`,
      node: p.node,
      usual: formatDuration(usual),
      worst: formatDuration(worst.worst_ns),
      at: formatTime(worst.at)
    })
    return el(
      "figure",
      {},
      el("figcaption", {}, text, failed > 0 && t("probeFailed", {n: failed})),
      el(
        "svg",
        {viewBox: `0 0 ${2 * windowMinutes + 1} ${chartHeight}`, preserveAspectRatio: "none", "aria-hidden": "true"},
        el("rect", {class: "then", x: windowMinutes, width: 1, height: chartHeight}),
        p.minutes.map(m => {
          const height = m.failed ? chartHeight : Math.min(chartHeight, barHeight(m.worst_ns))
          return el("rect", {
            class: m.failed ? "failed" : "passed",
            x: Math.round(Date.parse(m.at) / minute) - begin + 0.1,
            y: chartHeight - height,
            width: 0.8,
            height: height
          })
        })
      )
    )
  }
  return el(
    "section",
    {class: "chart"},
    el("h3", {}, t("probes")),
    el("p", {}, t("probesHow")),
    probes.map(probeFigure)
  )
}
