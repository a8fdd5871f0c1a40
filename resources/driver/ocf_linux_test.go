//go:build systemd

package driver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
	"hacluster/resources/ocf"
	"hacluster/resources/systemd"
)

// testAgentScript is an OCF agent whose service consists of two processes with a cleared environment, as
// after su. It tracks only the first process. The parameter trick selects a misbehavior.
const testAgentScript = `#!/bin/sh
pid=$OCF_RESKEY_dir/pid
case $1 in
meta-data) echo '<resource-agent name="own"><parameters><parameter name="dir" required="1"/></parameters><actions>
  <action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="monitor" timeout="2s"/>
  </actions></resource-agent>' ;;
start)
	case $OCF_RESKEY_trick in
	no-start) echo "ocf-exit-reason:no file for $OCF_RESKEY_token" >&2; exit 6 ;;
	pipe) sh -c 'kill -PIPE $$' && echo "ocf-exit-reason:SIGPIPE is ignored" >&2 && exit 1 ;;
	slow-start) sleep 100 ;;
	esac
	echo "$OCF_RESOURCE_TYPE $OCF_RESOURCE_INSTANCE $OCF_RESKEY_token" >$OCF_RESKEY_dir/seen
	env -i setsid sh -c "sleep 1001 & exec sleep 1000" >/dev/null 2>&1 &
	echo $! >$pid ;;
stop)
	if [ "$OCF_RESKEY_trick" = slow-stop ]; then sleep 100; fi
	if [ "$OCF_RESKEY_trick" != no-stop ] && [ -e $pid ]; then kill $(cat $pid); fi
	rm -f $pid ;;
monitor)
	echo "$OCF_RESKEY_CRM_meta_interval" >$OCF_RESKEY_dir/interval
	if [ "$OCF_RESKEY_trick" = slow-monitor ]; then sleep 100; fi
	kill -0 $(cat $pid 2>/dev/null) 2>/dev/null || exit 7 ;;
validate-all) exit 3 ;;
esac
`

func newTestAgent(t *testing.T, trick string) (*ocfDriver, string) {
	t.Helper()
	drivertest.NeedSystemd(t)
	dir := t.TempDir()
	path, token := filepath.Join(dir, "own"), filepath.Join(dir, "token")
	if err := os.WriteFile(path, []byte(testAgentScript), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(token, []byte("s3 $cr`e\"t\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := New(resources.Spec{Exclusive: true, Group: "g", Name: fmt.Sprint("own", os.Getpid()),
		Kind:     resources.KindOCF,
		StateDir: t.TempDir(), RunDir: t.TempDir(), Agent: resources.Agent{Name: path,
			Params: map[string]string{"dir": dir, "trick": trick}, Secrets: map[string]string{"token": token}}},
		drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.(*ocfDriver).unit.Kill(context.Background()) })
	return d.(*ocfDriver), dir
}

// countServiceProcesses returns the number of the service's processes in decimal.
func countServiceProcesses(t *testing.T) string {
	return drivertest.Shell(t, "pgrep -c -x -f 'sleep 100[01]' || true")
}

func TestSystemdOCFLifecycle(t *testing.T) {
	d, dir := newTestAgent(t, "")
	drivertest.WantStatus(t, d, false, false)
	wakes := drivertest.Watch(t, d)
	drivertest.MustStart(t, d)
	testutil.Eventually(t, "both processes run", func() bool { return countServiceProcesses(t) == "2" })
	st := drivertest.WantStatus(t, d, true, false)
	if !drivertest.Alive(st.PID) || st.Since.IsZero() {
		t.Fatalf("%+v", st)
	}
	if b, _ := os.ReadFile(filepath.Join(dir, "seen")); string(b) != "own g-"+d.script.spec.Name+" s3 $cr`e\"t\n" {
		t.Errorf("the agent has seen %q", b)
	}
	if b, _ := os.ReadFile(filepath.Join(dir, "interval")); string(b) != "10000\n" {
		t.Errorf("the monitor of a service that runs has the interval %q", b)
	}
	if text := drivertest.Shell(t, "systemctl show "+d.unit.Name()); strings.Contains(text, "s3 $cr") {
		t.Error("every user can read the secret")
	}
	drivertest.DrainWakes(wakes)
	killed := time.Now()
	drivertest.Shell(t, fmt.Sprint("kill -9 ", st.PID))
	if seen := <-wakes; seen.Sub(killed) > 5*time.Second {
		t.Errorf("its death was seen after %v", seen.Sub(killed))
	}
	// S2: a leftover process would conflict with the next start on any node.
	if st := drivertest.WantStatus(t, d, false, true); !st.Leftovers ||
		!strings.Contains(st.Detail, "1 leftover processes") {
		t.Errorf("%+v", st)
	}
	if err := d.Kill(t.Context()); err != nil || countServiceProcesses(t) != "0" {
		t.Fatalf("%v, %s processes", err, countServiceProcesses(t))
	}
	drivertest.MustStart(t, d)
	if err := d.Stop(t.Context(), 8); err != nil || countServiceProcesses(t) != "0" {
		t.Fatalf("%v, %s processes", err, countServiceProcesses(t))
	}
	drivertest.WantStatus(t, d, false, false)
}

// S2: nothing keeps running after an ineffective or hanging action.
func TestSystemdOCFMisbehavingAgent(t *testing.T) {
	d, _ := newTestAgent(t, "no-stop")
	for name, end := range map[string]func() error{
		"stop": func() error { return d.Stop(t.Context(), 8) }, "kill": func() error { return d.Kill(t.Context()) }} {
		drivertest.MustStart(t, d)
		if err := end(); err != nil || countServiceProcesses(t) != "0" {
			t.Errorf("%s: %v, %s processes", name, err, countServiceProcesses(t))
		}
		drivertest.WantStatus(t, d, false, false)
	}
	d, dir := newTestAgent(t, "slow-stop")
	drivertest.MustStart(t, d)
	if err := d.Kill(t.Context()); err != nil || countServiceProcesses(t) != "0" {
		t.Errorf("a stop that hangs: %v, %s processes", err, countServiceProcesses(t))
	}
	if b, _ := os.ReadFile(filepath.Join(dir, "interval")); string(b) != "\n" { // heartbeat:apache would wait 5 s.
		t.Errorf("the monitor after a kill has the interval %q", b)
	}
	d, _ = newTestAgent(t, "slow-monitor")
	if st := drivertest.WantStatus(t, d, false, true); !st.Leftovers || !strings.Contains(st.Detail, "timed out") {
		t.Errorf("%+v", st)
	}
	// L1: the kill must succeed, or no node could run the group again.
	if err := d.Kill(t.Context()); err != nil {
		t.Error(err)
	}
	if st := drivertest.WantStatus(t, d, false, false); st.Leftovers {
		t.Errorf("after a stop that succeeded: %+v", st)
	}
	d, _ = newTestAgent(t, "slow-start")
	drivertest.WantError(t, d.Start(drivertest.Context(t, time.Second), 1), context.DeadlineExceeded, "start of")
	drivertest.WantStatus(t, d, false, false)
	d, _ = newTestAgent(t, "no-start")
	drivertest.WantError(t, d.Start(t.Context(), 1), nil, "exit status 6, not configured: no file for $token")
	if why := ValidateOCFParams(t.Context(), d.script.spec, d.script.log); why != "" {
		t.Errorf("an agent that validates nothing refuses: %s", why)
	}
}

func TestSystemdOutageIsNotOCFFailure(t *testing.T) {
	d, _ := newTestAgent(t, "")
	drivertest.MustStart(t, d)
	drivertest.Shell(t, "pkill -STOP -x dbus-daemon")
	// Resume the bus after monitor has timed out.
	goOn := exec.Command("sh", "-c", "sleep 3; pkill -CONT -x dbus-daemon")
	if err := goOn.Start(); err != nil {
		t.Fatal(err)
	}
	st, err := d.Status(t.Context())
	if err := goOn.Wait(); err != nil {
		t.Fatal(err)
	}
	if st.Failed || !errors.Is(err, systemd.ErrNoSystemd) {
		t.Errorf("%+v, %v", st, err)
	}
	drivertest.WantStatus(t, d, true, false)
}

func TestSystemdOCFStopsWithFullRunDir(t *testing.T) {
	d, _ := newTestAgent(t, "")
	drivertest.MustStart(t, d)
	d.script.spec.RunDir = "/proc/full"
	drivertest.WantStatus(t, d, true, false)
	if err := d.Stop(t.Context(), 8); err != nil || countServiceProcesses(t) != "0" {
		t.Errorf("%v, %s processes", err, countServiceProcesses(t))
	}
}

func TestSystemdOCFStartSurvivesReload(t *testing.T) {
	d, _ := newTestAgent(t, "")
	dir := "/run/systemd/system/" + d.unit.Name() + ".d"
	t.Cleanup(func() { drivertest.Shell(t, "rm -r "+dir+" && systemctl daemon-reload") })
	drivertest.Shell(t, "mkdir -p "+dir+` && printf '[Service]\nExecStartPre=systemctl daemon-reload\n' >`+dir+
		"/reload.conf && systemctl daemon-reload")
	drivertest.MustStart(t, d)
	drivertest.WantStatus(t, d, true, false)
}

func TestSystemdOCFDoesNotIgnoreSIGPIPE(t *testing.T) {
	d, _ := newTestAgent(t, "pipe")
	drivertest.MustStart(t, d)
}

func TestSystemdOCFStateDirIsWorldReadable(t *testing.T) {
	d, _ := newTestAgent(t, "")
	if aside := ocf.StateDir + "." + d.script.spec.Name; os.Rename(ocf.StateDir, aside) == nil {
		defer syscall.Rename(aside, ocf.StateDir)
	}
	defer syscall.Umask(syscall.Umask(0o027)) // This is the umask of had.service.
	drivertest.MustStart(t, d)
	if mode := drivertest.Shell(t, "stat -c %a "+ocf.StateDir); mode != "755" {
		t.Errorf("its mode is %s", mode)
	}
}
