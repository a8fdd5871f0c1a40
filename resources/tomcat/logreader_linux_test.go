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
	const started = "22-Dec-2026 06:53:10.200 INFO [main] " + catalinaClass + ".start Server startup in [5] milliseconds\n"
	err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "catalina.log"), []byte(started), 0o644))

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
	const at = "22-Dec-2026 06:53:10.200 "
	noise := strings.Repeat(at+"INFO [exec-1] com.example.Shop.trace a request\n\tat com.example.Shop.run(Shop.java:1)\n", 20_000)
	failure := at + "INFO [main] " + hostConfigClass + ".deployWAR Deploying web application archive [/webapps/shop.war]\n" + noise +
		at + "SEVERE [main] " + hostConfigClass + ".deployWAR Error deploying web application archive [/webapps/shop.war]\n" +
		"\tjava.lang.IllegalStateException: no database\n" +
		at + "INFO [exec-2] com.example.Shop.trace another error\nCaused by: java.io.IOException: unrelated\n"

	l := logReader{base: t.TempDir(), pid: 1, offsets: map[string]int64{}}
	file := filepath.Join(l.base, "logs", "catalina.log")
	for _, content := range []string{"", noise + failure + noise} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
		l.poll(resources.Status{PID: 1, Since: clock.Now().Add(-time.Hour)})
	}
	if got := l.parser.failed; len(got) != 1 || got[0].app != "shop" || got[0].why != "java.lang.IllegalStateException: no database" {
		t.Errorf("the failures are %q", got)
	}
}
