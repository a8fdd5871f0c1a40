// Package sessions lets the login sessions that a Tomcat saves at its stop follow a cold group. See DESIGN.md.
package sessions

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
	"hacluster/resources/tomcat"
)

const (
	// inspectInterval is how often Tomcat's configuration is read for the status, so that a repair shows soon.
	inspectInterval = 30 * time.Second
	// slowInspectInterval applies while the sessions survive a switchover. Each start and deployment also causes a reading.
	slowInspectInterval = 2 * time.Minute
	// servingAfter is when a Tomcat that responds but fails its probes is assumed to have served users.
	servingAfter = 2 * time.Minute
	// failureShownFor is how long the status shows a failed transfer.
	failureShownFor = 30 * time.Minute
)

// Config holds the collaborators of a Mover.
type Config struct {
	Node   string
	Dir    string // for the copies
	Log    *slog.Logger
	State  func() cluster.State
	Find   func(context.Context, resources.Spec) (tomcat.Sessions, error)
	Call   func(ctx context.Context, node string, r Request) (Chunk, error) // calls Mover.Serve on another node
	Record func(cluster.Step)
}

// Mover manages the saved sessions of the Tomcats on one member. It is safe for concurrent use.
type Mover struct {
	cfg  Config
	wake chan struct{}

	mu       sync.Mutex
	services []service // replaced, never modified
	// onMovingDisk lists, by group, the resources whose sessions may move without the Mover.
	onMovingDisk map[string][]string
}

// service is a configured Tomcat.
type service struct {
	spec  resources.Spec
	moves bool
	*store
}

// NewMover returns a Mover without any Tomcats.
func NewMover(c Config) *Mover { return &Mover{cfg: c, wake: make(chan struct{}, 1)} }

// Configure selects the Tomcats. It includes the groups that this node may not own, because it may have to hand them over.
func (m *Mover) Configure(c config.Cluster, specOf func(string, config.Resource) resources.Spec) {
	var services []service
	onMovingDisk := map[string][]string{}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.MayBeOnMovingDisk { // The disk then brings the sessions with it.
				onMovingDisk[g.Name] = append(onMovingDisk[g.Name], r.Name)
				continue
			}
			if r.Spec.Kind != resources.KindTomcat {
				continue
			}
			s, exists := m.find(g.Name, r.Name)
			if !exists {
				s.store = &store{path: filepath.Join(m.cfg.Dir, g.Name, r.Name), guard: fsutil.NewHangGuard()}
			}
			s.spec, s.moves = specOf(g.Name, r), r.Spec.MoveSessions && g.IsColdService(r.ResourcePolicy)
			s.update(func(n *notes) { n.inspectedAt = time.Time{} })
			services = append(services, s)
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.services, m.onMovingDisk = services, onMovingDisk
}

func (m *Mover) all() []service {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.services
}

func (m *Mover) find(group, resource string) (service, bool) {
	for _, s := range m.all() {
		if s.spec.Group == group && s.spec.Name == resource {
			return s, true
		}
	}
	return service{}, false
}

// Observe notes which Tomcats have served clients, and completes this node's report. The reconcile loop calls it in every
// pass in which st is current. It does not block.
func (m *Mover) Observe(st cluster.State, report *cluster.Report) {
	for _, s := range m.all() {
		gs := st.Groups[s.spec.Group]
		g, exists := report.Groups[s.spec.Group]
		if !exists {
			continue
		}

		s.update(func(n *notes) {
			switch {
			case !s.moves || gs.Phase != cluster.PhaseOwned:
			case gs.Owner == m.cfg.Node && hasServed(gs, g.Resources[s.spec.Name]):
				n.supersededBy, n.isCopyCurrent = new(gs.Epoch), false
			case gs.Owner != m.cfg.Node && gs.Recovery.HasRun && gs.Recovery.Trial.From == "":
				n.supersededBy, n.isCopyCurrent = new(uint64(noEpoch)), false
			}

			// A deployment may have replaced context.xml, and a start may have unpacked an application.
			if report.Install.Number != 0 || g.Resources[s.spec.Name].Since.After(n.inspectedAt) {
				n.inspectedAt = time.Time{}
			}
			if slices.Index(bestToWorst, n.outcome) > slices.Index(bestToWorst, g.Sessions) {
				g.Sessions = n.outcome
			}
			if r, isReported := g.Resources[s.spec.Name]; isReported && r.State == cluster.StateOnline {
				r.Replication = n.replication
				g.Resources[s.spec.Name] = r
			}
			g.SessionsNeedSelftest = g.SessionsNeedSelftest || n.needsSelftest
			if n.failedIn == gs.Epoch && time.Since(n.failedAt) < failureShownFor {
				g.SessionsLost = n.failure
			}
		})
		report.Groups[s.spec.Group] = g
		clock.Wake(m.wake)
	}
}

// ListSavingAtStop returns, by group, the resources that may lose sessions if their stop is cut short, even though they
// have never passed their probes. It does not block.
func (m *Mover) ListSavingAtStop() map[string][]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	saving := map[string][]string{}
	for group, names := range m.onMovingDisk {
		saving[group] = slices.Clone(names)
	}

	for _, s := range m.services {
		if n := s.read(); !s.moves || !n.isCopyCurrent || n.found.StoresBesideOthers {
			saving[s.spec.Group] = append(saving[s.spec.Group], s.spec.Name)
		}
	}
	return saving
}

// MembershipTimeout returns tomcat.Sessions.MembershipTimeout of a resource. It is unknown until Tomcat's configuration has
// been read.
func (m *Mover) MembershipTimeout(group, resource string) (timeout time.Duration, isKnown bool) {
	s, exists := m.find(group, resource)
	if !exists {
		return 0, true
	}
	found := s.read().found
	return found.MembershipTimeout, found.Storage != installation.StorageUnknown
}

var bestToWorst = []cluster.Sessions{cluster.SessionsShared, cluster.SessionsMoved, cluster.SessionsLost}

// hasServed reports whether the sessions of the owner's Tomcat have replaced those with which it was started.
func hasServed(gs cluster.GroupState, r cluster.ResourceReport) bool {
	health := r.OverallHealth()
	if health.Works() && r.HasWorked && gs.Recovery.Trial.From == "" {
		return true
	}
	responds := health.Works() || health == cluster.HealthFailing
	return responds && time.Since(r.Since) >= servingAfter
}

// Run writes the results of Observe to the disk, reads Tomcat's configuration and checks its replication, until ctx is canceled.
func (m *Mover) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { m.watchReplication(ctx) })

	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		}

		for _, s := range m.all() {
			// After an error, the next pass tries again, and the next start reports it.
			_ = s.withFiles(ctx, func(ctx context.Context) error {
				n, interval := s.read(), inspectInterval
				if n.outcome == cluster.SessionsMoved || n.outcome == cluster.SessionsShared {
					interval = slowInspectInterval
				}
				if time.Since(n.inspectedAt) < interval {
					return nil
				}
				_, err := m.inspect(ctx, s)
				return err
			})
		}
	}
}

// inspect finds a Tomcat's session files, which may be nil, and notes what a switchover does to its sessions.
func (m *Mover) inspect(ctx context.Context, s service) (tomcat.SessionFiles, error) {
	s.update(func(n *notes) { n.inspectedAt = time.Now() })
	found, err := m.cfg.Find(ctx, s.spec)
	if err != nil {
		return nil, err
	}

	outcome, needsSelftest := cluster.SessionsLost, false
	switch storage := found.Storage; {
	case storage == installation.StorageUnknown:
		outcome = ""
	case storage == installation.StorageExternal, storage == installation.StorageReplicated && s.spec.EveryNode:
		outcome = cluster.SessionsShared
	case storage == installation.StorageSaved && s.moves:
		err := found.Files.CheckAccess()
		if err == nil && found.MayNotSave { // What Tomcat does save still moves.
			outcome = ""
		} else if err == nil {
			outcome = cluster.SessionsMoved
		}
		needsSelftest = errors.Is(err, servicefs.ErrNeedsSelftest)
	}
	s.update(func(n *notes) { n.found, n.outcome, n.needsSelftest = found, outcome, needsSelftest })
	return found.Files, nil
}
