package drift

import (
	"testing"
	"time"
)

func TestApplicationIsNewUntilItHasWorkedOnSomeMember(t *testing.T) {
	p := newServingPair(t)
	expect := func(when string, onN1, onN2 bool) {
		t.Helper()
		p.scan()
		for n, want := range map[*node]bool{p.n1: onN1, p.n2: onN2} {
			if n.detector.HasNewApplication("idm", "tomcat") != want {
				t.Errorf("%s: want %t on %s", when, want, n.name)
			}
		}
	}

	p.n1.write(t, testSettings, "a=22")
	expect("after a new setting", false, false)

	p.install(2, p.n1)
	expect("after a new WAR file", true, false)

	p.startTomcat(p.n1, tomcatIsDead)
	p.wait(time.Hour)
	expect("after a failed start", true, false)

	p.startTomcat(p.n1, tomcatWorks)
	p.wait(time.Hour)
	p.install(2, p.n2)
	expect("after it has worked", false, false)

	p.install(1, p.n1)
	expect("after a return to the previous version", false, false)
}
