package controller

import (
	"context"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/internal/guard/fence"
)

const (
	loadTimeout    = time.Minute // limits reading the metadata of all fence agents
	reloadInterval = time.Minute // applies after errors, because a missing package may be installed later
)

// Devices holds the configured fence devices. Every member loads them, because any member may become the
// leader. All exported fields are required.
type Devices struct {
	Ctx      context.Context // canceled when the agent stops
	Name     string
	Log      *slog.Logger
	Tasks    *sync.WaitGroup // tracks the goroutines that the agent waits for when it stops
	OnChange func()          // called when Conditions may have changed; must not block

	mu         sync.Mutex
	configured []fence.Device
	current    *deviceLoad // nil before the first configuration
}

// deviceLoad is one attempt to read the metadata of the fence agents.
type deviceLoad struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when fencer is set
	fencer *fence.Fencer
	err    error // guarded by Devices.mu
}

// Configure sets the devices. If they have changed, it runs each fence agent in the background to read its
// metadata.
func (d *Devices) Configure(devices []fence.Device) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil && reflect.DeepEqual(d.configured, devices) {
		return
	}
	if d.current != nil {
		d.current.cancel()
	}
	d.configured = devices
	d.startLoad()
}

// startLoad reads the metadata in the background, and schedules a reload if there are errors. The caller
// holds d.mu.
func (d *Devices) startLoad() {
	ctx, cancel := context.WithCancel(d.Ctx)
	devices := d.configured
	l := &deviceLoad{cancel: cancel, done: make(chan struct{})}
	d.current = l
	d.Tasks.Go(func() {
		defer cancel()
		bounded, stop := context.WithTimeout(ctx, loadTimeout)
		defer stop()
		f, err := fence.Load(bounded, devices, fence.Options{Self: d.Name, Log: d.Log})
		d.mu.Lock()
		l.fencer = f
		l.err = err
		d.mu.Unlock()
		close(l.done)
		d.OnChange()
		if err == nil {
			return
		}
		d.Log.Warn("failed to load one or more fence devices", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(reloadInterval):
			d.reload(l)
		}
	})
}

// reload reads the metadata again, unless the devices have changed since the previous attempt.
func (d *Devices) reload(previous *deviceLoad) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == previous && d.Ctx.Err() == nil {
		d.startLoad()
	}
}

// Fencer waits until the metadata has been read. It returns fence.ErrNoDevice before the first Configure, and
// ctx.Err() if ctx ends first.
func (d *Devices) Fencer(ctx context.Context) (*fence.Fencer, error) {
	d.mu.Lock()
	l := d.current
	d.mu.Unlock()
	if l == nil {
		return nil, fence.ErrNoDevice
	}
	select {
	case <-l.done:
		return l.fencer, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Configured returns the configured devices. The caller must not modify the result.
func (d *Devices) Configured() []fence.Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.configured
}

// Conditions returns a condition if errors would keep this node from using a device.
func (d *Devices) Conditions() []incident.Condition {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil || d.current.err == nil {
		return nil
	}
	joined := strings.ReplaceAll(d.current.err.Error(), "\n", "; ")
	return []incident.Condition{incident.New(catalog.FenceDeviceUnusable, incident.Subject{}, "error", joined)}
}
