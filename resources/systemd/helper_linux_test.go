package systemd

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"

	"hacluster/resources"
	"hacluster/resources/drivertest"
)

func TestMain(m *testing.M) { os.Exit(drivertest.Run(m, Close)) }

// newWithDefaults is New with the default timeouts that package driver fills in.
func newWithDefaults(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	s.KillTimeout, s.PendingTimeout = cmp.Or(s.KillTimeout, time.Second), cmp.Or(s.PendingTimeout, 3*time.Minute)
	return New(s, log)
}

func newTestDriver(t *testing.T, s resources.Spec) *Driver {
	t.Helper()
	d, err := newWithDefaults(s, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	return d.(*Driver)
}

// makeSystemdUnresponsive makes busConnect hang for the rest of the test.
func makeSystemdUnresponsive(t *testing.T) {
	old := busConnect
	busConnect = func(ctx context.Context) (*sdbus.Conn, error) {
		<-ctx.Done()
		return nil, fmt.Errorf("%w: %w", ErrNoSystemd, ctx.Err())
	}
	booted := bootedMarkerDir
	bootedMarkerDir = t.TempDir()
	t.Cleanup(func() { busConnect, bootedMarkerDir = old, booted })
}
