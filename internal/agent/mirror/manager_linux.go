package mirror

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// Manager looks after the mirrored directories of one member. It is safe for concurrent use, and only Accept and Wait block.
type Manager struct {
	ctx   context.Context
	cfg   Config
	loops sync.WaitGroup

	mu          sync.Mutex
	settings    map[string]settings             // by path
	directories map[string]*directory           // by path
	reported    map[string]cluster.MirrorRecord // the records in the latest result of Reports
}

// settings is what the configuration says about a mirrored directory.
type settings struct {
	services []resources.Spec // the cold ones
	leftOut  []string
	maxAge   time.Duration
}

// NewManager returns a Manager without directories. Their work ends with ctx.
func NewManager(ctx context.Context, c Config) *Manager {
	return &Manager{ctx: ctx, cfg: c, directories: map[string]*directory{}}
}

// Configure provides the settings for the next call of Sync.
func (m *Manager) Configure(c config.Cluster, specOf func(string, config.Resource) resources.Spec) {
	all := map[string]settings{}
	for _, g := range c.Groups {
		for _, path := range g.MirroredData {
			s := settings{leftOut: ListLeftOut(g, path), maxAge: g.MirrorMaxAge}
			for _, r := range g.Resources {
				if g.IsColdService(r.ResourcePolicy) {
					s.services = append(s.services, specOf(g.Name, r))
				}
			}
			all[path] = s
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.settings = all
}

// Reports returns the value for reconcile.Input.Mirrors.
func (m *Manager) Reports() map[string]cluster.DirectoryReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.directories) == 0 {
		return nil
	}

	reports := map[string]cluster.DirectoryReport{}
	m.reported = map[string]cluster.MirrorRecord{}
	for path, d := range m.directories { // order-free: the loop only fills maps
		if s := d.snapshot(); s.isRead && s.order.Job != "" {
			reports[path], m.reported[path] = s.report, s.report.Record
		}
	}
	return reports
}

// Sync makes the directories do their tasks, which must rest on the latest result of Reports.
func (m *Manager) Sync(st *cluster.State, tasks []reconcile.MirrorTask) {
	m.mu.Lock()
	defer m.mu.Unlock()
	orders := map[string]order{}
	for _, task := range tasks {
		s, isConfigured := m.settings[task.Path]
		if !isConfigured || m.ctx.Err() != nil {
			continue
		}
		orders[task.Path] = order{MirrorTask: task, settings: s, basis: m.reported[task.Path], isOffline: st.Groups[task.Group].Offline}
		if m.directories[task.Path] == nil {
			d := newDirectory(m.cfg, task.Path)
			m.directories[task.Path] = d
			m.loops.Go(func() { d.run(m.ctx) })
			m.loops.Go(func() { d.watchStalls(m.ctx) })
		}
	}

	// A directory that is no longer mirrored keeps its idle loop, so that two loops never work in the same directory.
	for path, d := range m.directories { // order-free: the directories are independent
		d.setOrder(orders[path])
	}
}

// AddToReport adds the problems of the directories to this member's report.
func (m *Manager) AddToReport(report *cluster.Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(m.directories)) {
		s := m.directories[path].snapshot()
		g, exists := report.Groups[s.order.Group]
		if !exists {
			continue
		}
		report.Conditions = append(report.Conditions, s.listConditions()...)
		if !s.writeBan.Why.IsZero() && s.order.Job == reconcile.MirrorReceive {
			g.FailedCheck = s.writeBan
			report.Groups[s.order.Group] = g
		}
	}
}

// Accept passes a connection from an authenticated member to the directory that it is for, or closes it.
func (m *Manager) Accept(from string, conn net.Conn) {
	in := incoming{from: from, conn: conn}
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout)) // It fails only on a closed connection.
	if err := readMessage(conn, &in.offer); err != nil {
		conn.Close()
		return
	}

	m.mu.Lock()
	d := m.directories[in.offer.Path]
	m.mu.Unlock()
	if d == nil || !d.deliver(m.ctx, in) {
		in.refuse(catalog.New(catalog.MirrorNotAccepted, "node", m.cfg.Node))
	}
}

// Wait returns when all work has ended. The context of the Manager must be done.
func (m *Manager) Wait() {
	// Sync starts nothing after this lock.
	m.mu.Lock()
	defer m.mu.Unlock()

	// A disk that hangs must not keep the agent from exiting.
	const limit = 2 * time.Second
	done := make(chan struct{})
	go func() {
		m.loops.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(limit):
	}
}
