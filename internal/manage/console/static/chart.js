// This module draws the charts. Horizontal positions are percentages, so that a chart fits any width without scaling
// its text.
import {el} from "./dom.js"
import {formatDuration, formatMinute, plural} from "./format.js"

const minute = 60000 // ms
const plotHeight = 120 // px
const percent = fraction => (100 * fraction).toFixed(2) + "%"

// latencyChart shows the slowest check of each minute from start to end, which are in milliseconds since 1970. The
// scale is logarithmic, because a response time can grow from a millisecond to many seconds.
export function latencyChart(probe, start, end) {
  const first = Math.floor(start / minute)
  const count = Math.floor(end / minute) - first + 1
  const indexOf = sample => Math.floor(Date.parse(sample.at) / minute) - first
  const samples = probe.minutes.filter(sample => indexOf(sample) >= 0 && indexOf(sample) < count)
  if (samples.length === 0) return undefined
  const sorted = samples.map(sample => sample.worst_ns).toSorted((a, b) => a - b)
  const failed = samples.filter(sample => sample.failed).length

  const lowestPower = 5 // 10^5 ns is 0.1 ms.
  const highestPower = Math.max(8, Math.ceil(Math.log10(sorted.at(-1))))
  const y = ns => plotHeight * (1 - Math.max(0.02, (Math.log10(ns) - lowestPower) / (highestPower - lowestPower)))
  const valueAxis = []
  for (let power = lowestPower + 1; power <= highestPower; power++) {
    const at = y(10 ** power)
    valueAxis.push(
      el("line", {class: "grid", x1: 0, x2: "100%", y1: at, y2: at}),
      el("text", {x: -8, y: at + 4, "text-anchor": "end"}, formatDuration(10 ** power))
    )
  }
  const timeAxis = [el("line", {class: "axis", x1: 0, x2: "100%", y1: plotHeight, y2: plotHeight})]
  const step = count > 40 ? 15 : 10 // minutes
  for (let i = (step - (first % step)) % step; i < count; i += step) {
    const x = percent((i + 0.5) / count)
    timeAxis.push(
      el("line", {class: "axis", x1: x, x2: x, y1: plotHeight, y2: plotHeight + 4}),
      el("text", {x, y: plotHeight + 18, "text-anchor": "middle"}, formatMinute((first + i) * minute))
    )
  }
  const bar = sample => {
    const top = y(sample.worst_ns)
    const x = percent((indexOf(sample) + 0.15) / count)
    const tooltip = `${formatMinute(sample.at)}: ${sample.failed ? "a check failed" : formatDuration(sample.worst_ns)}`
    return [
      el(
        "rect",
        {class: sample.failed ? "failed" : "passed", x, y: top, width: percent(0.7 / count), height: plotHeight - top},
        el("title", {}, tooltip)
      ),
      sample.failed &&
        el("text", {x: percent((indexOf(sample) + 0.5) / count), y: top - 3, "text-anchor": "middle"}, "×")
    ]
  }
  return el(
    "figure",
    {class: "chart"},
    el(
      "figcaption",
      {},
      el("strong", {}, `${probe.resource} on ${probe.node}, probe ${probe.probe}`),
      el(
        "span",
        {class: "muted"},
        `Median ${formatDuration(sorted[sorted.length >> 1])}, maximum ${formatDuration(sorted.at(-1))}`,
        failed > 0 && `, failed checks (×) in ${plural(failed, "minute")}`
      )
    ),
    el(
      "div",
      {class: "plot"},
      el("svg", {height: plotHeight, "aria-hidden": "true"}, valueAxis, timeAxis, samples.map(bar))
    )
  )
}
