package drift

import (
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/cluster"
)

func TestNewModeOrOwnerCountsAsAChange(t *testing.T) {
	for name, c := range map[string]struct {
		mode os.FileMode
		user string // of the service, if that is not this process
	}{"read-only": {mode: 0o444}, "unreadable": {mode: 0o600, user: "nobody"}} {
		t.Run(name, func(t *testing.T) {
			if c.user != "" && os.Geteuid() != 0 {
				t.Skip("needs root")
			}
			p := newServingPair(t)
			path := p.n1.path(testSettings)
			before, err := os.Stat(path)
			p.must(err)
			if c.user != "" {
				p.n1.installed[0].Files = servicefs.ForUser(servicefs.User{Name: c.user})
				p.expect()
			}
			p.must(os.Chmod(path, c.mode))
			p.wait(5 * time.Second)
			if advice := p.compare().Advice; len(advice) > 0 {
				t.Errorf("while the group works, the advice is %v", advice)
			}

			p.startTomcat(p.n1, tomcatIsDead)
			p.scan()
			if text := p.expectAdvice(cluster.DirectionUndo, false); !strings.Contains(text, testSettings+", given another mode or owner only on n1") {
				t.Error(text)
			}
			if own := p.n1.detector.FileReport("idm").Peers["n2"]; own.Own.Outcome != cluster.OutcomeFailed || len(own.Behind) > 0 {
				t.Errorf("the heartbeat has %+v", own)
			}

			p.must(os.Chmod(path, before.Mode()))
			if got := p.compare().Differences; len(got) > 0 {
				t.Errorf("after the repair, the differences are %+v", got)
			}
		})
	}
}

func TestModeThatHasWorkedIsNotBlamed(t *testing.T) {
	p := newServingPair(t)
	p.must(os.Chmod(p.n1.path(testSettings), 0o444))
	p.startTomcat(p.n1, tomcatWorks)
	p.wait(time.Hour)
	p.startTomcat(p.n1, tomcatIsDead)
	if got := p.compare(); len(got.Differences)+len(got.Advice) > 0 {
		t.Errorf("got %+v", got)
	}
}

// A package update had set the mode of server.xml, and the advice for a broken WAR file then had no command.
func TestModeIsNotBlamedBesideANewContent(t *testing.T) {
	p := newServingPair(t)
	p.must(os.Chmod(p.n1.path(testSettings), 0o444))
	p.must(os.WriteFile(p.n1.path(testWAR), []byte("broken"), 0o644))
	p.wait(5 * time.Second)
	p.startTomcat(p.n1, tomcatIsDead)
	p.scan()
	if text := p.expectAdvice(cluster.DirectionUndo, true); strings.Contains(text, testSettings) {
		t.Error(text)
	}
}
