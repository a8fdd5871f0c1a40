package tomcat

import (
	"errors"
	"io"
	"testing"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
)

func allowWriting(t *testing.T) { setSelftestResult(t, true) }

// setSelftestResult replaces the result of `had selftest` on this machine until the end of the test.
func setSelftestResult(t *testing.T, hasPassed bool) {
	original := servicefs.CheckSelftest() == nil
	t.Cleanup(func() { _ = servicefs.SaveSelftest(original) })
	if err := servicefs.SaveSelftest(hasPassed); err != nil {
		t.Fatal(err)
	}
}

func TestSessionsLeaveOnlyAfterTheSelftest(t *testing.T) {
	for hasPassed, want := range map[bool]error{false: servicefs.ErrNeedsSelftest, true: nil} {
		setSelftestResult(t, hasPassed)
		found := FindSessions(installation.Installation{Kind: installation.Tomcat, Base: t.TempDir()})
		if err := found.Files.Export(io.Discard); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
