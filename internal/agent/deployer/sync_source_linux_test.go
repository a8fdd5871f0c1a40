package deployer

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
)

func TestXMLIsNotBrokenIfTheServiceHasStartedWithIt(t *testing.T) {
	at := drift.Location{Path: filepath.Join(t.TempDir(), "server.xml")}
	if err := os.WriteFile(at.Path, []byte("<Server>"), 0o644); err != nil {
		t.Fatal(err)
	}
	for startedAt, isBroken := range map[time.Time]bool{{}: true, time.Now().Add(-time.Hour): true, time.Now().Add(time.Hour): false} {
		f, err := describeSynced(drift.FileID{Resource: "tomcat"}, at, map[string]deploy.Target{"tomcat": {StartedAt: startedAt}})
		if err != nil || f.IsBrokenXML != isBroken {
			t.Errorf("started at %v: %+v, %v", startedAt, f, err)
		}
	}
}
