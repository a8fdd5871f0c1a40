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

	"hacluster/internal/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// manager answers like systemd to who watches a unit.
type manager struct{ watched atomic.Int64 }

func (*manager) Subscribe() *dbus.Error { return nil }
func (m *manager) RefUnit(string) *dbus.Error {
	m.watched.Add(1)
	return nil
}
func (m *manager) UnrefUnit(string) *dbus.Error {
	m.watched.Add(-1)
	return nil
}

// The bus lets each user have 256 connections. The agent is root, and other programs of root need some too: without
// one nobody logs in properly, and no firewall or network manager starts again.
func TestManyUnitsNeedFewConnections(t *testing.T) {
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
	var m manager
	if err := c.Export(&m, Path, Manager); err != nil {
		t.Fatal(err)
	}
	if _, err := c.RequestName(Name, 0); err != nil {
		t.Fatal(err)
	}
	t.Run("", func(t *testing.T) {
		const many = 300
		for i := range many {
			d, err := withLimits(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: fmt.Sprint("u", i)},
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
