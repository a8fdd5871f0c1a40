package driver

import (
	"context"
	"log/slog"
	"sync/atomic"

	"hacluster/resources"
)

// monitorDriver is the driver of a resource that has only probes. It never touches the service. Starting and stopping
// the resource only turns its probes on and off.
//
// A new driver reports that it is running, so that a restart of the agent does not remove the virtual IPs that depend
// on the resource (L3).
type monitorDriver struct{ stopped atomic.Bool }

func newMonitorDriver(resources.Spec, *slog.Logger) (resources.Driver, error) {
	return &monitorDriver{}, nil
}

func (d *monitorDriver) Start(context.Context, uint64) error {
	d.stopped.Store(false)
	return nil
}

func (d *monitorDriver) Stop(ctx context.Context, _ uint64) error { return d.Kill(ctx) }

func (d *monitorDriver) Kill(context.Context) error {
	d.stopped.Store(true)
	return nil
}

func (d *monitorDriver) Status(context.Context) (resources.Status, error) {
	if d.stopped.Load() {
		return resources.Status{Detail: "not monitored"}, nil
	}
	return resources.Status{Running: true, Detail: "monitored only"}, nil
}
