package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/app/drift"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// On Debian, /var/lib/tomcat10/conf is a link to /etc/tomcat10.
func TestDriftFindsAFileByAnyOfItsPaths(t *testing.T) {
	etc, conf := t.TempDir(), filepath.Join(t.TempDir(), "conf")
	if err := os.Symlink(etc, conf); err != nil {
		t.Fatal(err)
	}
	file := conf + "/server.xml"
	f := &fixture{sock: apitest.Serve(t, healthyBackend(), api.Options{Node: "n1", Drift: func(context.Context) drift.Report {
		return drift.Report{Compared: []string{file}, Differences: []drift.Difference{{File: file, Kind: drift.Changed}}}
	}})}

	t.Chdir(etc)
	for _, name := range []string{etc + "/server.xml", etc, "./server.xml"} {
		if f.hactl(testContext(t), "config", "drift", name); !strings.Contains(f.Out.String(), "has different contents") {
			t.Errorf("%s: %s", name, f.Out)
		}
	}
}
