package controller

import (
	"context"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"time"

	"hacluster/internal/fence"
)

const (
	loadTimeout    = time.Minute // for the metadata of all agents
	reloadInterval = time.Minute // while their metadata has faults: a missing package may be installed any time
)

// Devices are the fence devices of the configuration in force, as this node can use them. Every member loads them,
// because any may come to lead. The exported fields are required.
type Devices struct {
	Ctx      context.Context // of the node
	Name     string
	Log      *slog.Logger
	Tasks    *sync.WaitGroup // starts a goroutine that the node waits for when it ends
	OnChange func()          // called when Warnings may have changed; must not wait

	mu         sync.Mutex
	configured []fence.Device
	current    *deviceLoad // nil: no configuration yet
}

// deviceLoad is one reading of the agents' metadata.
type deviceLoad struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when fencer is set
	fencer *fence.Fencer
	errors []string // guarded by Devices.mu
}

// Configure sets the devices of a configuration. Reading the metadata runs every agent once, so it does not wait for
// that.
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

// startLoad starts to read the metadata. The caller holds mu.
func (d *Devices) startLoad() {
	ctx, cancel := context.WithCancel(d.Ctx)
	l, devices := &deviceLoad{cancel: cancel, done: make(chan struct{})}, d.configured
	d.current = l
	d.Tasks.Go(func() {
		defer cancel()
		bounded, stop := context.WithTimeout(ctx, loadTimeout)
		defer stop()
		f, err := fence.Load(bounded, devices, fence.Options{Self: d.Name, Log: d.Log})
		d.mu.Lock()
		l.fencer = f
		if err != nil {
			l.errors = strings.Split(err.Error(), "\n") // one line for each of the joined errors
		}
		d.mu.Unlock()
		close(l.done)
		d.OnChange()
		if err == nil {
			return
		}
		d.Log.Warn("this node cannot use every fence device", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(reloadInterval):
			d.reload(l)
		}
	})
}

// reload rereads the metadata, unless a new configuration came.
func (d *Devices) reload(previous *deviceLoad) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == previous && d.Ctx.Err() == nil {
		d.startLoad()
	}
}

// Fencer waits until the metadata is read. Errors: fence.ErrNoDevice, that of ctx.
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

// Configured are the devices of the configuration in force; to be read only.
func (d *Devices) Configured() []fence.Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.configured
}

// Warnings are the faults that keep this node from fencing.
func (d *Devices) Warnings() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []string
	if d.current != nil {
		for _, fault := range d.current.errors {
			all = append(all, "this node could not fence: "+fault)
		}
	}
	return all
}
