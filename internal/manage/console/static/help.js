// This module draws the help page, which explains the incident codes as `hactl explain` does.
import {el} from "./dom.js"
import {capitalize} from "./format.js"
import {severityBadge} from "./incidents.js"
import {empty, facts, field, link, loadFailure, notFound, padded, pageHead, panel, prose, table} from "./widgets.js"

const manualDirectory = "/usr/share/doc/had/docs"
const manualPages = [
  ["Using the console", "setup/console.md"],
  ["Troubleshooting", "troubleshoot/symptoms.md"],
  ["Lost quorum", "troubleshoot/lost-quorum.md"],
  ["Patching a node", "operate/patch.md"],
  ["Configuration keys", "reference/cluster-toml.md"]
]
const terms = [
  ["Group", "Resources that fail over together, such as a virtual IP and Tomcat."],
  ["Owner", "The node that runs a group now."],
  ["Standby", "A node that can take over a group."],
  ["Quorum", "The majority of voters, which the cluster needs for a failover."],
  ["Leader", "The node that makes decisions. It does not have to be an owner."],
  ["Drain", "Move all groups away from a node, for example to patch it."]
]
let search = ""

export function helpPage({load, redraw}, code) {
  const codes = load("codes")
  if (code) return codes ? codePage(codes, code) : [codes === null && loadFailure()]
  return [
    pageHead({
      title: "Help",
      subtitle: "had is an active-passive high-availability cluster manager for Tomcat and Apache."
    }),
    el(
      "div",
      {class: "columns"},
      panel(
        "manual",
        "Manual",
        padded(
          el("p", {}, "The Linux packages install the manual on each node in ", el("code", {}, manualDirectory), "."),
          facts(manualPages.map(([title, file]) => [title, el("code", {}, file)]))
        )
      ),
      panel("terms", "Terms", padded(facts(terms)))
    ),
    panel("codes", "Incident codes", codes ? codeTable(codes, redraw) : codes === null && loadFailure())
  ]
}

function codeTable(codes, redraw) {
  const oninput = event => {
    search = event.target.value
    redraw()
  }
  const rows = codes
    .filter(entry => `${entry.code} ${entry.summary} ${entry.description}`.toLowerCase().includes(search.toLowerCase()))
    .map(entry => ({
      cells: [
        link(["help", entry.code], entry.code, {class: "nowrap"}),
        severityBadge(entry.severity),
        capitalize(entry.summary)
      ]
    }))
  return [
    el(
      "div",
      {class: "filters", role: "search"},
      field("Search", el("input", {id: "code-search", type: "search", value: search, oninput}))
    ),
    rows.length > 0 ? table(["Code", "Severity", "Summary"], rows) : empty("No incident code matches.")
  ]
}

function codePage(codes, code) {
  const entry = codes.find(each => each.code === code)
  if (!entry) return notFound("incident code", code)
  return [
    pageHead({
      title: code,
      state: severityBadge(entry.severity),
      subtitle: "Names in capitals, such as NODE, are placeholders.",
      parents: [link(["help"], "Help"), code]
    }),
    panel(
      "code",
      capitalize(entry.summary),
      padded(
        facts([
          ["Meaning", prose(entry.description)],
          ["Cause", prose(entry.cause)],
          ["Remedy", prose(entry.remedy)],
          ["Category", entry.category],
          ["Notification", entry.notification],
          ["Command", el("code", {}, "hactl explain " + code)],
          ["Manual", el("code", {}, `${manualDirectory}/troubleshoot/incident-codes.md`)]
        ])
      )
    )
  ]
}
