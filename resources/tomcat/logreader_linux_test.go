package tomcat

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/resources"
)

func TestRenamedLogFilesAreForgotten(t *testing.T) {
	l := logReader{base: t.TempDir(), pid: 1, offsets: map[string]int64{}}
	dir := filepath.Join(l.base, "logs")
	err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "catalina.log"), []byte(startedLog), 0o644))

	const files = 1000
	name := func(round, i int) string { return filepath.Join(dir, fmt.Sprintf("%d-%d.log", round, i)) }
	for i := range files {
		err = errors.Join(err, os.WriteFile(name(0, i), nil, 0o644))
	}
	for round := range 5 {
		newLines, _ := l.poll(resources.Status{PID: 1, Since: clock.Now().Add(-time.Hour)})
		if newLines != (round == 0) || !l.parser.startupComplete {
			t.Errorf("round %d: the server's log must be read exactly once", round)
		}
		for i := range files {
			err = errors.Join(err, os.Rename(name(round, i), name(round+1, i)))
		}
	}
	if err != nil || len(l.offsets) >= files {
		t.Errorf("%d files are remembered (%v)", len(l.offsets), err)
	}
}

func TestFailedDeploymentIsFoundInABusyLog(t *testing.T) {
	noise := strings.Repeat(recorded("requests-localhost", "The mail servers")+recorded("requests-localhost", "no user"), 12_000)
	failure := recorded("catalina", "Deploying web application") + noise + recorded("catalina", "Error deploying") +
		recorded("replication-sender", "SimpleTcpCluster.send")

	l := logReader{base: t.TempDir(), pid: 1, offsets: map[string]int64{}}
	file := filepath.Join(l.base, "logs", "catalina.log")
	for _, content := range []string{"", noise + failure + noise} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
		l.poll(resources.Status{PID: 1, Since: clock.Now().Add(-time.Hour)})
	}
	if got := l.parser.failed; len(got) != 1 || got[0].app != "broken" || got[0].why != "java.util.zip.ZipException: zip END header not found" {
		t.Errorf("the failures are %q", got)
	}
}
