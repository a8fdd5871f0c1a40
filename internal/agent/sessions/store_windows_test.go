package sessions

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestStoreWaitsForVirusScanner(t *testing.T) {
	scan := func(path string) error {
		file, err := os.Open(path)
		time.AfterFunc(50*time.Millisecond, func() { file.Close() })
		return err
	}

	s := &store{path: filepath.Join(t.TempDir(), "tomcat")}
	if err := s.writeCopy(func(io.Writer) error { return scan(s.path + ".new") }); err != nil {
		t.Fatal(err)
	}

	if err := scan(s.copyPath()); err != nil {
		t.Fatal(err)
	}
	s.reset(7)
	if s.epoch != 7 {
		t.Errorf("got epoch %d, so the next move would lose the sessions", s.epoch)
	}
}
