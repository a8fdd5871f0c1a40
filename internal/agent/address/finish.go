package address

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/vip/conns"
)

const (
	// finishPollInterval is the time between two scans of the connections. Clients are waiting meanwhile.
	finishPollInterval = 50 * time.Millisecond
	// firstRequestTime is how long a client that has just connected may take for its TLS handshake and its request.
	firstRequestTime = time.Second
	// serverCloseTime is how long a server that stops may take to close its idle connections.
	serverCloseTime = time.Second
)

// FinisherConfig configures a Finisher. All fields are required.
type FinisherConfig struct {
	Forwarder *conns.Forwarder
	Conns     *conns.Table
	Clock     clock.Clock
	Log       *slog.Logger
	Tasks     *sync.WaitGroup    // the caller waits for these when it stops
	Wake      func()             // triggers the reconcile loop
	Record    func(cluster.Step) // adds an entry to the cluster's history
	// WebPorts returns the ports of a web server on the VIPs of its group. It may block briefly.
	WebPorts func(reconcile.Key) []netip.AddrPort
}

// Finisher keeps new requests away from the web servers that planned work is about to stop, and reports when their running
// requests have finished. Only the reconcile loop may use it. See "Finishing requests" in DESIGN.md.
type Finisher struct {
	cfg      FinisherConfig
	finishes map[reconcile.Key]*finish
}

// finish is the goroutine for one web server.
type finish struct {
	cancel context.CancelFunc
	isDone atomic.Bool
}

// NewFinisher returns a Finisher that blocks nothing yet.
func NewFinisher(c FinisherConfig) *Finisher {
	return &Finisher{cfg: c, finishes: map[reconcile.Key]*finish{}}
}

// Sync carries out reconcile.Plan.Finishing. It does not block. All servers get requests again when ctx ends.
func (f *Finisher) Sync(ctx context.Context, servers []reconcile.Key) {
	for server, old := range f.finishes {
		if !slices.Contains(servers, server) {
			old.cancel()
			delete(f.finishes, server)
		}
	}

	for _, server := range servers {
		if f.finishes[server] == nil {
			ctx, cancel := context.WithCancel(ctx)
			started := &finish{cancel: cancel}
			f.finishes[server] = started
			f.cfg.Tasks.Go(func() { f.run(ctx, server, started) })
		}
	}
}

// States returns reconcile.Input.Finishes.
func (f *Finisher) States() map[reconcile.Key]reconcile.FinishState {
	states := map[reconcile.Key]reconcile.FinishState{}
	for server, current := range f.finishes {
		states[server] = reconcile.FinishWaiting
		if current.isDone.Load() {
			states[server] = reconcile.FinishDone
		}
	}
	return states
}

func (f *Finisher) run(ctx context.Context, server reconcile.Key, current *finish) {
	markDone := func() {
		current.isDone.Store(true)
		f.cfg.Wake()
	}
	defer markDone() // If the requests cannot be blocked, the work proceeds without the wait.

	log, ports := f.cfg.Log.With("group", server.Group, "resource", server.Resource), f.cfg.WebPorts(server)
	if len(ports) == 0 {
		return
	}

	// New connections are blocked first. A client that has just connected would not repeat its request on another connection,
	// and Apache's graceful stop would wait 20 s for that request.
	unblock, err := f.cfg.Forwarder.BlockConnections(ports)
	if err == nil {
		defer func() { logBlockError(log, unblock()) }()
		err = f.awaitFirstRequests(ctx, ports)
	}
	logBlockError(log, err)

	blockRequests(ctx, f.cfg.Forwarder, ports, log, func() error {
		began := f.cfg.Clock()
		err := f.awaitRunningRequests(ctx, server, ports, log)
		markDone()
		if err != nil {
			return err
		}

		// A graceful stop may wait for a connection that has never carried a request, while new clients give up connecting.
		// The reset waits for MaxFinishTime, because a TLS connection can look unused while its first request runs. It also waits
		// for serverCloseTime, because browsers handle a close by the server better than a reset.
		resetAt := clock.Latest(began.Add(cluster.MaxFinishTime), f.cfg.Clock().Add(serverCloseTime))
		for f.cfg.Clock().Before(resetAt) {
			if !clock.Sleep(ctx, finishPollInterval) {
				return nil
			}
		}
		return f.cfg.Conns.ResetUnused(ports...)
	})
}

// awaitRunningRequests returns when the requests have finished, and at the latest after cluster.MaxFinishTime.
func (f *Finisher) awaitRunningRequests(ctx context.Context, server reconcile.Key, ports []netip.AddrPort, log *slog.Logger) error {
	began := f.cfg.Clock()
	for {
		requests, err := f.cfg.Conns.Requests(ports...)
		if err != nil {
			return err
		}

		waited := f.cfg.Clock().Sub(began)
		if requests.Unfinished == 0 || waited >= cluster.MaxFinishTime {
			log.Info("finished waiting for running requests", "waited", waited.Round(time.Millisecond), "cut", requests.Running)
			if requests.Running > 0 {
				f.cfg.Record(cluster.Step{Group: server.Group, Resource: server.Resource, Kind: cluster.StepRequestsCut,
					Why: catalog.New(catalog.RequestsCutCount, "count", requests.Running), At: time.Now(), For: cluster.MaxFinishTime})
			}
			return nil
		}
		if !clock.Sleep(ctx, finishPollInterval) {
			return nil
		}
	}
}

// awaitFirstRequests waits for firstRequestTime, but only while the ports have clients.
func (f *Finisher) awaitFirstRequests(ctx context.Context, ports []netip.AddrPort) error {
	for began := f.cfg.Clock(); f.cfg.Clock().Sub(began) < firstRequestTime; {
		requests, err := f.cfg.Conns.Requests(ports...)
		if err != nil || requests.Connecting+requests.Open == 0 {
			return err
		}
		if !clock.Sleep(ctx, finishPollInterval) {
			break
		}
	}
	return nil
}

// blockRequests keeps new requests away from the ports until ctx ends, and calls watch at the beginning of that time. It
// returns immediately if there are no ports, or if they cannot be blocked.
func blockRequests(ctx context.Context, f *conns.Forwarder, ports []netip.AddrPort, log *slog.Logger, watch func() error) {
	if len(ports) == 0 {
		return
	}
	unblock, err := f.BlockRequests(ports)
	if err == nil {
		err = watch()
		<-ctx.Done()
		err = errors.Join(err, unblock())
	}
	logBlockError(log, err)
}

func logBlockError(log *slog.Logger, err error) {
	if err != nil {
		log.Warn("failed to let the running requests finish; a browser may repeat them", "err", err)
	}
}
