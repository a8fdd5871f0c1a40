//go:build integration

package servicefs

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

const serviceUser, serviceID, extraGroup = "daemon", 1, 4711

// setUp enters a directory with root's file "secret" and the service's directory "home". It returns the FS of a process of
// the service.
func setUp(t *testing.T) FS {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	t.Chdir(t.TempDir())
	out, err := exec.Command("sh", "-ec", `umask 022; chmod 755 . ..; mkdir home; mkfifo home/pipe
		echo >secret; echo >home/own; echo >shared; chmod 640 secret home/own shared; chgrp 4711 shared
		ln -s ../secret home/link; ln -s "$PWD" home/up; ln -s own home/alias; ln -s loop home/loop
		ln -s /dev/null home/device; ln -s /proc/self/maps home/maps; ln -s home/link detour; ln -s secret admin
		chown -hR daemon home`).CombinedOutput()
	if err != nil {
		t.Fatal(err, string(out))
	}
	files, err := ForProcess(startAsService(t, exec.Command("sleep", "600")), serviceUser)
	must(t, err)
	t.Cleanup(func() {
		for key, h := range helpers.Range {
			h.(*helper).stop()
			helpers.Delete(key)
		}
	})
	return files
}

func startAsService(t *testing.T, cmd *exec.Cmd) (pid int) {
	cmd.SysProcAttr = &syscall.SysProcAttr{AmbientCaps: []uintptr{unix.CAP_SETUID},
		Credential: &syscall.Credential{Uid: serviceID, Gid: serviceID, Groups: []uint32{extraGroup}}}
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return cmd.Process.Pid
}

func read(files FS, name string) error {
	_, err := files.ReadFile(name, 10)
	return err
}

func TestWhoOpensAPath(t *testing.T) {
	all := []FS{setUp(t), ForConfiguredPaths(User{}, User{Name: serviceUser, Groups: []string{"4711"}}), {}}
	denied, refused := fs.ErrPermission, fsutil.ErrForeignLink
	for name, want := range map[string][3]error{ // For a process, for configured paths, and without a user.
		"home/own":       {nil, nil, nil},
		"home/alias":     {nil, nil, refused},
		"home/up/shared": {nil, nil, refused},
		"secret":         {denied, nil, nil},
		"admin":          {denied, nil, nil},
		"home/link":      {denied, denied, refused},
		"home/up/secret": {denied, denied, refused},
		"detour":         {denied, denied, refused},
		"home/pipe":      {errNotRegular, errNotRegular, errNotRegular},
		"home/device":    {errNotRegular, errNotRegular, refused},
		"home/maps":      {errNotRegular, errNotRegular, refused},
		"home/loop":      {unix.ELOOP, unix.ELOOP, refused},
		"home/missing":   {fs.ErrNotExist, fs.ErrNotExist, fs.ErrNotExist},
	} {
		for i, files := range all {
			if err := read(files, name); !errors.Is(err, want[i]) {
				t.Errorf("%s, column %d: got %v, want %v", name, i+1, err, want[i])
			}
		}
	}
	if _, err := fsutil.OpenRegular("home/up/secret"); !errors.Is(err, refused) {
		t.Errorf("OpenRegular followed the service's link: %v", err)
	}
}

// The user of a JVM can point its /tmp or its attach socket anywhere.
func TestAttachOperationsHaveTheUsersPermissions(t *testing.T) {
	files := setUp(t)
	listener, err := net.Listen("unix", "socket")
	must(t, err, os.Chmod("socket", 0o600), files.Create("home/new"), files.Remove("home/new"))
	defer listener.Close()
	_, dialErr := files.Dial("home/up/socket")
	for _, err := range []error{dialErr, files.Create("home/up/new"), files.Remove("home/up/secret")} {
		if !errors.Is(err, fs.ErrPermission) {
			t.Errorf("got %v, want a permission error", err)
		}
	}

	must(t, os.Chmod("socket", 0o666))
	if _, err := files.Dial("socket"); err == nil {
		t.Error("the socket of another process was accepted")
	}
	files.pid = os.Getpid()
	conn, err := files.Dial("socket")
	must(t, err)
	conn.Close()
}

func TestProcessCannotPoseAsRoot(t *testing.T) {
	setUp(t)
	if _, err := ForProcess(os.Getpid(), serviceUser); err == nil {
		t.Error("a process of root was accepted for a service with a user")
	}

	// Like sudo, this process is executed by the user and then makes root its real user.
	cmd := exec.Command("perl", "-e", `($<, $>) = (0, 0); close STDOUT; sleep 600`)
	out, err := cmd.StdoutPipe()
	must(t, err)
	pid := startAsService(t, cmd)
	_, _ = out.Read(make([]byte, 1))
	if _, err := ForProcess(pid, ""); err == nil || proc.UserIDs(pid)[0] != 0 {
		t.Errorf("process with the user IDs %v: %v", proc.UserIDs(pid), err)
	}
}

func TestHelperHasNothingToSteal(t *testing.T) {
	files := setUp(t)
	t.Setenv("TOKEN", "secret")
	inherited, err := unix.Open("secret", unix.O_RDONLY, 0)
	must(t, err, read(files, "home/own"))
	defer unix.Close(inherited)

	pid := helperFor(*files.always).cmd.Process.Pid
	environment, envErr := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	must(t, err, envErr)
	if has := fmt.Sprint(string(environment), proc.OpenFiles(pid)); strings.Contains(has, "secret") {
		t.Errorf("the helper has %q", has)
	}
	for field, want := range map[string]string{"Uid": "1\t1\t1\t1", "Gid": "1\t1\t1\t1", "Groups": "1 4711",
		"CapPrm": "0000000000000000"} {
		if got := proc.StatusField(string(status), field); got != want {
			t.Errorf("%s is %q, want %q", field, got, want)
		}
	}
	spy := exec.Command("readlink", fmt.Sprintf("/proc/%d/cwd", pid)) // This needs the permission to trace.
	startAsService(t, spy)
	if spy.Wait() == nil {
		t.Error("the user can inspect the helper")
	}
}

func TestHelperIsReusedAndReplaced(t *testing.T) {
	files := setUp(t)
	h := helperFor(*files.always)
	signal := func(sig unix.Signal) {
		must(t, h.cmd.Process.Signal(sig),
			unix.Waitid(unix.P_PID, h.cmd.Process.Pid, nil, unix.WEXITED|unix.WSTOPPED|unix.WNOWAIT, nil))
	}
	must(t, read(files, "home/own"))
	first, descriptors := h.cmd, len(proc.OpenFiles(os.Getpid()))
	for range 100 {
		must(t, read(files, "home/own"))
		_ = read(files, "home/link")
	}
	if now := len(proc.OpenFiles(os.Getpid())); h.cmd != first || now > descriptors {
		t.Errorf("helper reused: %t; %d descriptors became %d", h.cmd == first, descriptors, now)
	}

	signal(unix.SIGKILL)
	must(t, read(files, "home/own"))

	signal(unix.SIGSTOP)
	if err := read(files, "home/own"); err == nil || IsMissing(err) {
		t.Errorf("with a stopped helper: %v", err)
	}
	h.failedAt = time.Now().Add(-restartDelay)
	must(t, read(files, "home/own"))
}
