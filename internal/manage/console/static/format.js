// This module formats times, durations and names for display.

const relative = new Intl.RelativeTimeFormat("en", {numeric: "auto"})
const clock = {hour: "2-digit", minute: "2-digit", hourCycle: "h23"}
const minuteFormat = new Intl.DateTimeFormat("en", clock)
const timeFormat = new Intl.DateTimeFormat("en", {month: "short", day: "numeric", ...clock, second: "2-digit"})

export const formatTime = time => timeFormat.format(new Date(time))
export const formatMinute = time => minuteFormat.format(new Date(time))

// localizeTimes replaces the UTC times in a reply of the API, which does not know the time zone of the browser.
export const localizeTimes = text =>
  text.replace(/\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z/g, time => (Date.parse(time) ? formatTime(time) : time))

// formatAge formats a past time, for example as "3 minutes ago".
export function formatAge(time) {
  const age = (Date.now() - new Date(time)) / 1000
  for (const [unit, seconds] of Object.entries({day: 86400, hour: 3600, minute: 60})) {
    if (age >= seconds) return relative.format(-Math.floor(age / seconds), unit)
  }
  return "just now"
}

// formatDuration formats a duration that is given in nanoseconds.
export function formatDuration(ns) {
  const ms = ns / 1e6
  const rounded = number => number.toLocaleString("en", {maximumFractionDigits: 1})
  if (ms === 0) return "0 ms"
  if (ms < 1) return "< 1 ms"
  if (ms < 1000) return Math.round(ms) + " ms"
  if (ms < 120e3) return rounded(ms / 1000) + " s"
  if (ms < 7200e3) return rounded(ms / 60e3) + " min"
  return rounded(ms / 3600e3) + " h"
}

export const capitalize = text => text.charAt(0).toUpperCase() + text.slice(1)

// formatState turns a value of the API, such as "partial-online", into a label.
export const formatState = state => capitalize((state || "unknown").replaceAll("-", " "))

export const plural = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`

// joinPath builds a route or an API path from names, which may contain any character.
export const joinPath = (...names) => names.map(encodeURIComponent).join("/")
