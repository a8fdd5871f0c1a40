package drift

import (
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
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
	expect(cluster.FileAdvice{Paths: own, Setting: own, MayBeIntended: true})

	// A change on the owner does not make the standby's own file dispensable.
	p.n1.write(t, "conf/own.properties", "id=changed")
	expect(cluster.FileAdvice{Paths: own, Setting: own, MayBeIntended: true})

	p.install(2, p.n1)
	expect(cluster.FileAdvice{Paths: war})
	p.n1.write(t, "conf/same.properties", "a=22")
	expect(cluster.FileAdvice{Paths: same + " " + war, Setting: same})
}

func TestReportAbbreviatesNoPathOfACommand(t *testing.T) {
	report := summarize([]Difference{{File: "/`reboot`" + strings.Repeat("a", maxReportedLength) + ".xml", State: Behind}}, nil, false).report
	if report.Advice != (cluster.FileAdvice{}) || strings.Contains(report.Behind[0], "`") {
		t.Errorf("the report is %+v", report)
	}
}
