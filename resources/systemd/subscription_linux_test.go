//go:build integration

package systemd

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/godbus/dbus/v5"

	"hacluster/internal/base/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// fakeManager implements the methods of systemd that Watch calls.
type fakeManager struct{ watched atomic.Int64 }

func (*fakeManager) Subscribe() *dbus.Error { return nil }
func (m *fakeManager) RefUnit(string) *dbus.Error {
	m.watched.Add(1)
	return nil
}
func (m *fakeManager) UnrefUnit(string) *dbus.Error {
	m.watched.Add(-1)
	return nil
}

// The bus allows 256 connections per user. If the agent used up those of root, logins would break, and
// neither the firewall nor the network manager could restart.
func TestWatchersShareConnection(t *testing.T) {
	if _, err := exec.LookPath("dbus-daemon"); err != nil {
		t.Skip("needs dbus-daemon")
	}
	at := filepath.Join(t.TempDir(), "bus")
	if err := os.WriteFile(at+".conf", []byte(`<busconfig><type>system</type><listen>unix:path=`+at+`</listen>
		<policy context="default"><allow send_destination="*" eavesdrop="true"/><allow eavesdrop="true"/>
		<allow own="*"/><allow user="*"/></policy></busconfig>`),
		0o644); err != nil {
		t.Fatal(err)
	}
	daemon := exec.Command("dbus-daemon", "--nofork", "--config-file="+at+".conf")
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		daemon.Process.Kill()
		daemon.Wait()
	})
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+at)
	var c *dbus.Conn
	testutil.Eventually(t, "the bus is there", func() (ok bool) {
		var err error
		c, err = dbus.ConnectSystemBus()
		return err == nil
	})
	t.Cleanup(func() { c.Close() })
	var m fakeManager
	if err := c.Export(&m, managerPath, managerInterface); err != nil {
		t.Fatal(err)
	}
	if _, err := c.RequestName(busName, 0); err != nil {
		t.Fatal(err)
	}
	t.Run("", func(t *testing.T) {
		const many = 300
		for i := range many {
			d, err := newWithDefaults(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: fmt.Sprint("u", i)},
				slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			drivertest.Watch(t, d)
		}
		testutil.Eventually(t, "all are watched", func() bool { return m.watched.Load() == many })
		var names []string
		if err := c.BusObject().Call("org.freedesktop.DBus.ListNames", 0).Store(&names); err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(strings.Join(names, ""), ":"); n > 10 {
			t.Errorf("%d connections", n)
		}
	})
	testutil.Eventually(t, "none is watched", func() bool { return m.watched.Load() == 0 })
	Close()
}
