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
	loadTimeout = time.Minute // for the metadata of all agents
	loadAgain   = time.Minute // while their metadata has faults: a missing package may be installed any time
)

// Devices are the fence devices of the configuration in force, as this node can use them. Every member loads them,
// because any may come to lead. The exported fields are required.
type Devices struct {
	Ctx  context.Context // of the node
	Name string
	Log  *slog.Logger
	Go   func(func()) // starts a goroutine that the node waits for when it ends
	News func()       // called when Warnings may have changed; must not wait

	mu      sync.Mutex
	wanted  []fence.Device
	current *loaded // nil: no configuration yet
}

// loaded is one reading of the agents' metadata.
type loaded struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when fencer is set
	fencer *fence.Fencer
	faults []string // guarded by Devices.mu
}

// Configure sets the devices of a configuration. Reading the metadata runs every agent once, so it does not wait for
// that.
func (d *Devices) Configure(wanted []fence.Device) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil && reflect.DeepEqual(d.wanted, wanted) {
		return
	}
	if d.current != nil {
		d.current.cancel()
	}
	d.wanted = wanted
	d.load()
}

// load starts to read the metadata. The caller holds mu.
func (d *Devices) load() {
	ctx, cancel := context.WithCancel(d.Ctx)
	l, wanted := &loaded{cancel: cancel, done: make(chan struct{})}, d.wanted
	d.current = l
	d.Go(func() {
		defer cancel()
		bounded, stop := context.WithTimeout(ctx, loadTimeout)
		defer stop()
		f, err := fence.Load(bounded, wanted, fence.Options{Self: d.Name, Log: d.Log})
		d.mu.Lock()
		l.fencer = f
		if err != nil {
			l.faults = strings.Split(err.Error(), "\n") // one line for each of the joined errors
		}
		d.mu.Unlock()
		close(l.done)
		d.News()
		if err == nil {
			return
		}
		d.Log.Warn("this node cannot use every fence device", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(loadAgain):
			d.again(l)
		}
	})
}

// again rereads the metadata, unless a new configuration came.
func (d *Devices) again(former *loaded) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == former && d.Ctx.Err() == nil {
		d.load()
	}
}

// Get waits until the metadata is read. Errors: fence.ErrNoDevice, that of ctx.
func (d *Devices) Get(ctx context.Context) (*fence.Fencer, error) {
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

// Wanted are the devices of the configuration in force; to be read only.
func (d *Devices) Wanted() []fence.Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.wanted
}

// Warnings are the faults that keep this node from fencing.
func (d *Devices) Warnings() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []string
	if d.current != nil {
		for _, fault := range d.current.faults {
			all = append(all, "this node could not fence: "+fault)
		}
	}
	return all
}
