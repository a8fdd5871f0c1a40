//go:build integration

package apply

import (
	"log/slog"
	"testing"
	"time"

	"hacluster/resources"
)

// Otherwise a second instance of the service would go unnoticed, and the configuration would stop it.
func TestHungStatusCommandDoesNotHideOthers(t *testing.T) {
	script := func(name string, status ...string) resources.Spec {
		return resources.Spec{Group: "web", Name: name, Kind: resources.KindScript, Start: []string{"true"},
			Stop: []string{"true"}, Status: status, StateDir: t.TempDir(), RunDir: t.TempDir()}
	}
	m := &Member{Log: slog.New(slog.DiscardHandler)}
	got := m.queryScripts(t.Context(), scriptStatusRequest{Timeout: 5 * time.Second,
		Specs: []resources.Spec{script("hangs", "sleep", "60"),
			script("runs", "true"), script("stopped", "false")}})
	if got["web/runs"] != (scriptStatus{Running: true}) || got["web/stopped"] != (scriptStatus{}) ||
		got["web/hangs"].Running ||
		got["web/hangs"].Error == "" {
		t.Errorf("running: %+v", got)
	}
}
