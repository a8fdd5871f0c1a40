package tomcatlint

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"
)

// The ports and paths of a Tomcat in a container do not apply to the host.
func TestTomcatInOtherNetworkNamespaceIsIgnored(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for base, flags := range map[string]uintptr{"/here": 0, "/there": syscall.CLONE_NEWNET} {
		java := exec.Command("/bin/sh")
		java.Args = []string{"java", "-c", "read end", "-Dcatalina.base=" + base}
		java.SysProcAttr = &syscall.SysProcAttr{Cloneflags: flags}
		end, err := java.StdinPipe()
		if err == nil {
			err = java.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		found := slices.ContainsFunc(findTomcats(), func(p process) bool { return systemProperties(p.options)[baseProperty] == base })
		end.Close()
		_ = java.Wait()
		if found != (flags == 0) {
			t.Errorf("%s is found: %t", base, found)
		}
	}
}

// Any local user can start a process that looks like Tomcat, and applications can replace their own files.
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
		case <-time.After(5 * time.Second):
			t.Errorf("%s is waited for", name)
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
