package tomcat

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"hacluster/internal/base/clock"
	"hacluster/resources"
)

func TestLogOfStopIsReadOnlyAsTheService(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "logs", "localhost.log")
	log := recorded("requests-localhost", "doWriteObject")
	err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Mkdir(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(log), 0o644))
	if err != nil {
		t.Fatal(err)
	}

	for user, want := range map[string]int{"nobody": 1, "": 0} {
		l := logReader{base: dir, offsets: map[string]int64{}}
		l.finish(resources.Status{User: user})
		if got := l.sessionConditions(clock.Now()); len(got) != want {
			t.Errorf("user %q: %v", user, got)
		}
	}
}
