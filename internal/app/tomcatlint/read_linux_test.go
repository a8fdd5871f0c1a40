package tomcatlint

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// Applications can replace their own files.
func TestSpecialFilesAreNotOpened(t *testing.T) {
	for _, name := range []string{"conf/server.xml", "conf/catalina.properties", "webapps/idm/WEB-INF/web.xml"} {
		base := t.TempDir()
		for file, text := range map[string]string{"conf/server.xml": serverXML, "webapps/idm/WEB-INF/web.xml": "<web-app/>"} {
			file = filepath.Join(base, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		pipe := filepath.Join(base, name)
		if err := os.Remove(pipe); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		if err := syscall.Mkfifo(pipe, 0o644); err != nil {
			t.Fatal(err)
		}
		opened := make(chan struct{})
		go func() { // The open blocks until the pipe has a reader.
			if f, err := os.OpenFile(pipe, os.O_WRONLY, 0); err == nil {
				defer f.Close()
			}
			close(opened)
		}()
		time.Sleep(50 * time.Millisecond) // Give the writer time to block.
		read := make(chan struct{})
		go func() {
			process{options: []string{"java", "-Dcatalina.base=" + base}}.readConfig(nil)
			close(read)
		}()
		select {
		case <-read:
		case <-time.After(time.Minute):
			t.Errorf("reading %s blocked", name)
		}
		select {
		case <-opened:
			t.Errorf("%s was opened: if it were a watchdog device, the machine would be reset", name)
		case <-time.After(50 * time.Millisecond):
			if f, err := os.OpenFile(pipe, os.O_RDWR, 0); err == nil {
				defer f.Close()
			}
			<-opened
		}
	}
}
