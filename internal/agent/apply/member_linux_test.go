package apply

import (
	"log/slog"
	"testing"
	"time"

	"hacluster/resources"
)

// Otherwise a second copy of the service would go unseen, and the configuration would stop it.
func TestAStatusCommandThatHangsHidesNoOther(t *testing.T) {
	script := func(name string, status ...string) resources.Spec {
		return resources.Spec{Group: "web", Name: name, Kind: resources.KindScript, Start: []string{"true"},
			Stop: []string{"true"}, Status: status, StateDir: t.TempDir(), RunDir: t.TempDir()}
	}
	m := &Member{Log: slog.New(slog.DiscardHandler)}
	got := m.running(t.Context(), scripts{Wait: 2 * time.Second, Specs: []resources.Spec{script("hangs", "sleep", "60"),
		script("runs", "true"), script("stopped", "false")}})
	if got["web/runs"] != (look{Runs: true}) || got["web/stopped"] != (look{}) || got["web/hangs"].Runs ||
		got["web/hangs"].Fault == "" {
		t.Errorf("running: %+v", got)
	}
}
