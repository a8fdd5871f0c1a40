package main

import (
	"runtime"
	"slices"
	"strings"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/protect"
)

// A summaryRow is one fact that the user confirms in `hactl protect`.
type summaryRow struct{ label, text string }

// summarizeGroup says what the cluster will do and check, and what stays unprotected. group is the last group in proposal.
func summarizeGroup(group protect.Group, proposal config.Cluster, st api.Status) (rows []summaryRow) {
	add := func(label, text string) {
		if text != "" {
			rows = append(rows, summaryRow{label, text})
		}
	}

	var proxies, databases []string
	for _, r := range group.Resources {
		if len(r.DependsOn) > 0 {
			proxies = append(proxies, r.Unit+" joins the group with all its sites")
		}
		databases = append(databases, r.Dependencies...)
	}
	slices.Sort(databases)

	add("Virtual IP", group.VIP.String()+" on "+group.Owners[0]+", in the new group "+group.Name)
	switch standbys := strings.Join(group.Owners[1:], " and "); {
	case standbys == "":
		add("Standby", "none")
	case group.Standby == cluster.StandbyHot:
		add("Standby", standbys+", hot: the service runs on all members")
	default:
		add("Standby", standbys+", cold: a move causes downtime while the service starts")
	}
	if len(st.Nodes) == 2 && st.Quorum.Witness == nil && len(group.Owners) == 2 {
		add("Witness", "none, so a server crash can need a manual failover. To add a witness, run `hactl token --role witness`")
	}
	add("Proxy", strings.Join(proxies, ". "))

	checks, restarts := group.Coverage(proposal.Groups[len(proposal.Groups)-1])
	add("Health check", checks)
	add("Restart", restarts)
	add("Database", protect.ListFew(slices.Compact(databases)))
	add("Compared", group.DescribeCompared())
	add("Data", summarizeData(group))
	add("Logins", summarizeLogins(group))

	var receivers []string
	for _, r := range proposal.Receivers {
		if len(r.Groups) == 0 || slices.Contains(r.Groups, group.Name) {
			receivers = append(receivers, r.Name)
		}
	}
	if len(receivers) == 0 {
		add("Alerts", `off. To get mail, see "Set up notifications" in the manual`)
	} else {
		add("Alerts", "sent to "+protect.ListFew(receivers))
	}
	return rows
}

// printSummary prints the effects that the leader predicts, and then the rows.
func (cmd *protectCmd) printSummary(plan api.Reply, group protect.Group, rows []summaryRow) {
	e := cmd.env
	for _, effect := range plan.Effects {
		sentence := catalog.Sentence(effect)
		if slices.ContainsFunc(group.Units(), func(unit string) bool { return strings.HasPrefix(effect, text.ServiceName(unit)+" ") }) {
			sentence = effect + "." // A name keeps its case.
		}
		e.printf("%s\n", wrap(sentence, 0, 2))
	}
	if runtime.GOOS == "windows" { // On Linux, this is one of the effects.
		e.printf("From now on, the cluster starts and stops the service, also at boot.\n")
	}

	const column = len("  Health check  ")
	e.printf("\n")
	for _, row := range rows {
		e.printf("%-*s%s\n", column, "  "+row.label, wrap(row.text, column, column))
	}
	e.printf("\nTo see the whole configuration first, add --print.\n")
}
