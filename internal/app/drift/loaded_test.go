package drift

import (
	"os"
	"testing"
	"time"

	"hacluster/internal/app/installation"
)

func TestWARThatTomcatDoesNotRedeployNeedsARestart(t *testing.T) {
	// unpack does what a start or the manager application does.
	unpack := func(p pair, n *node) {
		n.write(p.T, "webapps/idm/"+installation.WARTracker, "")
		p.must(os.Chtimes(n.path("webapps/idm/"+installation.WARTracker), time.Time{}, time.Unix(1, 0)))
	}
	restart := func(n *node) { n.process = Process{PID: n.process.PID + 1, StartedAt: time.Now()} }
	for name, c := range map[string]struct {
		isRedeployed bool
		then         func(pair)
		want         string
	}{
		"a copy":               {false, func(pair) {}, "tomcat"},
		"a copy and a restart": {false, func(p pair) { restart(p.n2) }, ""},
		"the manager":          {false, func(p pair) { unpack(p, p.n2) }, ""},
		"autoDeploy":           {true, func(pair) {}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := newTomcatPair(t)
			for _, n := range []*node{p.n1, p.n2} {
				n.process = Process{PID: 1, StartedAt: time.Now().Add(-time.Hour)}
				n.installed[0].Applications = []installation.Application{{Name: "idm", Form: installation.FormWAR,
					Source: n.path(testWAR), Unpacked: n.path("webapps/idm"), NeedsRestart: !c.isRedeployed}}
			}
			p.install(1, p.n1, p.n2)
			p.scan()
			p.install(2, p.n1, p.n2)
			restart(p.n1)
			p.scan()
			c.then(p)
			p.scan()
			if got := p.n2.detector.FileReport("idm").Peers["n1"]; got.NeedsRestart != c.want || (len(got.Behind) > 0) != (c.want != "") {
				t.Errorf("got %+v", got)
			}
		})
	}
}
