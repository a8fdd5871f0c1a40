package systemd

import (
	"cmp"
	"log/slog"
	"os"
	"testing"
	"time"

	"hacluster/resources"
	"hacluster/resources/drivertest"
)

func TestMain(m *testing.M) { os.Exit(drivertest.Run(m, Close)) }

// withLimits is New with the limits that package driver fills in.
func withLimits(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	s.StopBudget, s.PendingTimeout = cmp.Or(s.StopBudget, time.Second), cmp.Or(s.PendingTimeout, 3*time.Minute)
	return New(s, log)
}

func openOfSystemd(t *testing.T, s resources.Spec) *Driver {
	t.Helper()
	d, err := withLimits(s, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	return d.(*Driver)
}

func newTestUnit(t *testing.T, service string) (*Driver, string) {
	t.Helper()
	d, unit := drivertest.InstallUnit(t, withLimits, service)
	return d.(*Driver), unit
}
