package drift

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

func TestAdviceSeparatesChangesFromOwnFiles(t *testing.T) {
	p := newTomcatPair(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.write(t, "conf/own.properties", "id="+strings.Repeat("x", len(n.name))+n.name[1:])
		n.write(t, "conf/same.properties", "a=1")
	}
	p.scan()
	expect := func(want cluster.FileAdvice) {
		t.Helper()
		if got := summarize(p.n2.detector.Compare(t.Context(), "idm", "n1").Differences, nil, false).report.Advice; got != want {
			t.Errorf("the advice is %+v, want %+v", got, want)
		}
	}
	own, same, war := p.n2.path("conf/own.properties"), p.n2.path("conf/same.properties"), p.n2.path(testWAR)
	expect(cluster.FileAdvice{Paths: own, Setting: own, MayBeIntended: true, IsOrderUnknown: true})

	// A change on the owner does not make the standby's own file dispensable.
	p.n1.write(t, "conf/own.properties", "id=changed")
	expect(cluster.FileAdvice{Paths: own, Setting: own, MayBeIntended: true})

	p.install(2, p.n1)
	expect(cluster.FileAdvice{Paths: war, LeftOut: own})
	p.n1.write(t, "conf/same.properties", "a=22")
	expect(cluster.FileAdvice{Paths: same + " " + war, Setting: same, LeftOut: own})
}

func TestReportAbbreviatesNoPathOfACommand(t *testing.T) {
	report := summarize([]Difference{{File: "/`reboot`" + strings.Repeat("a", maxListedBytes) + ".xml", State: Behind}}, nil, false).report
	if report.Advice != (cluster.FileAdvice{}) || strings.Contains(report.Behind[0], "`") {
		t.Errorf("the report is %+v", report)
	}
}

func TestNoRemedyRemovesTheOnlyCopy(t *testing.T) {
	for _, state := range []State{Undecided, Diverged, Inherited} {
		d := Difference{Group: "idm", Node: "n2", Owner: "n1", File: "/shop.war", Kind: Extra, State: state, wasServedByOwner: true}
		r := summarize([]Difference{d}, map[string]int{d.File: confirmingScans}, true)
		warning := incident.Incident{Condition: incident.New(catalog.FilesDiffer, incident.Subject{Group: "idm", Node: "n2"}, r.warning...)}
		for _, remedy := range []string{d.DescribeChoice(), warning.Describe(time.Time{}, nil).Remedy} {
			if strings.Contains(remedy, "--from n1") || !isWindows && !strings.Contains(remedy, "`hactl sync --from n2 /shop.war`") {
				t.Errorf("%s: %s", state, remedy)
			}
		}
		if r.outdated != nil {
			t.Errorf("%s: as an owner, n2 would report %v", state, r.outdated)
		}
	}
}

func TestRefusalListsAllFilesOfANewStandby(t *testing.T) {
	var all []Difference
	var changed []string
	for i := range 7 {
		changed = append(changed, fmt.Sprintf("/var/lib/tomcat10/conf/setting-%d.xml", i))
		all = append(all, Difference{File: changed[i], Kind: Changed, State: Behind, Key: "a"}, Difference{File: changed[i], Kind: Changed, State: Behind, Key: "b"})
	}
	all = append(all, Difference{File: "/node.p12", Kind: Changed, State: Undecided}, Difference{File: "/edited.xml", Kind: Changed, State: Undecided})

	got := summarize(all, nil, false).report
	if len(got.Behind) != 9 || got.More != 0 || got.Advice.Paths != strings.Join(changed, " ") || got.Advice.LeftOut != "/node.p12, /edited.xml" {
		t.Errorf("the report is %+v", got)
	}
}

func TestFileWithPerNodeValuesNeedsAManualEdit(t *testing.T) {
	for _, state := range []State{Behind, Undecided} {
		d := Difference{Group: "idm", Node: "n2", Owner: "n1", File: "/server.xml", Kind: Changed, State: state, HasPerNodeValues: true,
			Key: "/@connectionTimeout", NodeValue: "20000", OwnerValue: "30000"}
		r := summarize([]Difference{d}, map[string]int{d.File: confirmingScans}, true)
		warning := incident.Incident{Condition: incident.New(catalog.FilesDiffer, incident.Subject{Group: "idm", Node: "n2"}, r.warning...)}
		refusal := catalog.New(catalog.NodeHasOlderFiles, append(r.report.Advice.Args("n1", true), "node", "n2", "from", "n1", "files", r.report.Behind)...)

		for _, remedy := range []string{d.DescribeChoice(), warning.Describe(time.Time{}, nil).Remedy, refusal.Explain(nil)} {
			if !isWindows && (strings.Contains(remedy, "`hactl sync") || strings.Contains(remedy, "exclude") || !strings.Contains(remedy, d.Key)) {
				t.Errorf("%s: %s", state, remedy)
			}
		}
	}
}
