// Package shares checks the directories of shared_data on one member, and keeps services away from a bare mount point.
// See DESIGN.md.
package shares

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

const (
	// checkInterval is how often a share is accessed.
	checkInterval = 5 * time.Second
	// setupInterval is how often the units and the owner's mount are queried while there is no problem.
	setupInterval = 30 * time.Second
	// mountInterval is the time between the attempts of a mount that fails.
	mountInterval = 15 * time.Second
	// mountWait is how long a share may take to mount before it counts as missing.
	mountWait = 2 * time.Second
	// remountDelay lets Guard notice a service on the bare mount point before the share covers that again.
	remountDelay = 250 * time.Millisecond
)

// Config holds the collaborators of a Monitor.
type Config struct {
	Node          string
	Log           *slog.Logger
	State         func() cluster.State
	Call          func(ctx context.Context, node string, r Request) (Response, error) // calls Monitor.Serve on another node
	OldestProcess func(context.Context, resources.Spec) (pid int, startedAt time.Time, err error)
	Installation  func(context.Context, resources.Spec) (installation.Installation, error)
	Wake          func()             // is called when a result has changed; must not block
	Refresh       func(group string) // makes the services of a group call Guard; must not block
}

// Monitor checks the shared directories of the groups that this member can own. It is safe for concurrent use.
type Monitor struct {
	cfg               Config
	sys               system
	reconfigured      chan struct{}
	installationGuard fsutil.HangGuard

	mu     sync.Mutex
	shares []*share // replaced, never modified
}

// share is a configured directory.
type share struct {
	Directory
	group    string
	resource string // the resource to which a report attributes a problem
	wake     chan struct{}

	mountMu      sync.Mutex // is held during an attempt to mount
	mountTriedAt time.Time

	// Monitor.mu guards these results.
	result     result
	comparison comparison

	// Only the loop that calls check uses these fields.
	writer  writer
	setupAt time.Time
}

// result is the outcome of the latest check on this member.
type result struct {
	problem        catalog.Message
	storage        string // see location.storage; empty unless the share is mounted
	isUnmounted    bool
	isUnresponsive bool
	unprotected    catalog.Message // the result of location.checkMountPoint
}

// comparison is the outcome of the latest comparison with the group's owner.
type comparison struct {
	storage, peer, peerStorage string // what was compared
	problem                    catalog.Message
}

// NewMonitor returns a Monitor without any directories.
func NewMonitor(c Config) *Monitor {
	return &Monitor{cfg: c, sys: machine{}, reconfigured: make(chan struct{}, 1), installationGuard: fsutil.NewHangGuard()}
}

// Configure selects the directories. Those that have not changed keep their results.
func (m *Monitor) Configure(c config.Cluster) {
	m.mu.Lock()
	defer m.mu.Unlock()

	var shares []*share
	for _, g := range c.Groups {
		if !g.IsPossibleOwner(m.cfg.Node) || len(g.Resources) == 0 {
			continue
		}
		for _, path := range g.SharedData {
			s := &share{Directory: NewDirectory(g, path), group: g.Name, resource: g.Resources[0].Name, wake: make(chan struct{}, 1)}
			if len(s.Services) > 0 {
				s.resource = s.Services[0].Name
			}
			for _, old := range m.shares {
				if old.group == s.group && old.resource == s.resource && reflect.DeepEqual(old.Directory, s.Directory) {
					s = old
				}
			}
			shares = append(shares, s)
		}
	}

	if !slices.Equal(shares, m.shares) {
		m.shares = shares
		clock.Wake(m.reconfigured)
	}
}

func (m *Monitor) all() []*share {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.shares
}

// Run checks the directories until ctx is canceled.
func (m *Monitor) Run(ctx context.Context) {
	for ctx.Err() == nil {
		current, cancel := context.WithCancel(ctx)
		var loops sync.WaitGroup

		// A comparison waits for another member, so it must not delay the checks.
		shares := m.all()
		for _, s := range shares {
			loops.Go(func() { m.checkPeriodically(current, s) })
			loops.Go(func() { m.comparePeriodically(current, s) })
		}
		if len(shares) > 0 {
			loops.Go(func() { m.watchMounts(current, shares) })
		}

		select {
		case <-ctx.Done():
		case <-m.reconfigured:
		}
		cancel()
		loops.Wait()
	}
}

// watchMounts reacts immediately when a share is mounted or unmounted.
func (m *Monitor) watchMounts(ctx context.Context, shares []*share) {
	previous := make([]mount, len(shares))
	err := m.sys.watchMounts(ctx, func() {
		for i, s := range shares {
			if at, err := s.locate(m.sys); err == nil && at.mount != previous[i] {
				previous[i] = at.mount
				m.cfg.Refresh(s.group)
				clock.Wake(s.wake)
			}
		}
	})
	if err != nil {
		m.cfg.Log.Warn("failed to watch the mounts for changes; polling instead", "err", err)
	}
}

func (m *Monitor) checkPeriodically(ctx context.Context, s *share) {
	for {
		m.check(ctx, s)
		m.unblockStop(ctx, s)
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
			clock.Sleep(ctx, remountDelay)
		case <-time.After(checkInterval):
		}
	}
}

// check examines a share on this member. If the operating system gives no answer, the previous result remains.
func (m *Monitor) check(ctx context.Context, s *share) {
	at, err := m.ensureMounted(ctx, s)
	if err != nil {
		return
	}
	previous, _ := m.results(s)
	unprotected, err := at.checkMountPoint(ctx)
	if err != nil {
		unprotected = previous.unprotected
	}
	if !at.isMounted {
		problem := unprotected // An administrator must not be advised to mount the share there either.
		if problem.IsZero() {
			problem = s.describeUnmounted(at)
		}
		m.store(ctx, s, result{problem: problem, isUnmounted: true})
		return
	}

	// Queries to systemd cost more than the access, so they are frequent only while a repair is expected.
	isSetupDue := !previous.problem.IsZero() || previous.storage != at.storage() || time.Since(s.setupAt) >= setupInterval
	isSetupDue = isSetupDue && !previous.isUnresponsive
	if isSetupDue {
		if w, err := s.findWriter(ctx, m.sys, at); err == nil {
			s.writer, s.setupAt = w, time.Now()
		}
	}

	next := result{storage: at.storage(), unprotected: unprotected}
	if s.writer.files != nil {
		next.problem, next.isUnresponsive = s.checkAccess(ctx, s.writer, at)
	}
	if next.problem.IsZero() && isSetupDue {
		queryCtx, cancel := context.WithTimeout(ctx, systemdTimeout)
		defer cancel()
		next.problem = m.checkRunningService(queryCtx, s.Directory, s.writer, at)
		m.keepMounted(queryCtx, at)
	}
	m.store(ctx, s, next)
}

func (m *Monitor) keepMounted(ctx context.Context, at location) {
	if at.hasUntrustedLink {
		return
	}
	if err := m.sys.keepMounted(ctx, at.mount.Point); err != nil {
		m.cfg.Log.Warn("failed to delay the unmount of a share at shutdown", "mount", at.mount.Point, "err", err)
	}
}

func (m *Monitor) results(s *share) (result, comparison) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return s.result, s.comparison
}

// store publishes the result of a check, unless the check was canceled.
func (m *Monitor) store(ctx context.Context, s *share, next result) {
	if ctx.Err() != nil {
		return
	}
	m.mu.Lock()
	previous := s.result
	s.result = next
	m.mu.Unlock()

	switch {
	case next.problem.Equal(previous.problem):
		return
	case next.problem.IsZero():
		m.cfg.Log.Info("shared directory is usable again", "group", s.group, "directory", s.Path)
	default:
		m.cfg.Log.Warn("shared directory is not usable", "group", s.group, "reason", next.problem.String())
	}
	m.cfg.Wake()
}

// ensureMounted locates a share after it has tried a configured mount. In maintenance mode, a share stays unmounted.
func (m *Monitor) ensureMounted(ctx context.Context, s *share) (location, error) {
	s.mountMu.Lock()
	defer s.mountMu.Unlock()
	at, err := s.locate(m.sys)
	if at.pending == "" {
		s.mountTriedAt = time.Time{}
		return at, err
	}

	isInMaintenance := m.cfg.State().Maintenance.Overlapping(s.group, m.cfg.Node) != nil
	if isInMaintenance || at.hasUntrustedLink || time.Since(s.mountTriedAt) < mountInterval {
		return at, nil
	}
	if problem, err := at.checkMountPoint(ctx); err != nil || !problem.IsZero() {
		return at, nil
	}
	s.mountTriedAt = time.Now()
	m.mount(ctx, at.pending, mountWait)
	return s.locate(m.sys)
}

// mount tries a configured mount, and waits for a limited time.
func (m *Monitor) mount(ctx context.Context, point string, wait time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err := m.sys.mount(ctx, point); err != nil {
		m.cfg.Log.Debug("failed to mount a share", "mount", point, "err", err) // systemd logs the cause.
		return
	}
	m.cfg.Log.Info("mounted a share", "mount", point)
}

// comparePeriodically compares a standby's storage with that of the owner.
func (m *Monitor) comparePeriodically(ctx context.Context, s *share) {
	var triedAt time.Time
	var triedStorage string
	for clock.Sleep(ctx, time.Second) {
		own, _ := m.results(s)
		isUsable := own.storage != "" && own.problem.IsZero()
		isDue := own.storage != triedStorage || time.Since(triedAt) >= setupInterval
		if isUsable && isDue {
			triedAt, triedStorage = time.Now(), own.storage
			m.compareWithOwner(ctx, s)
		}
	}
}

// compareWithOwner writes to the share only if one of the mounts has changed, or if they differed. Without a response,
// the previous result remains, so a failover does not depend on the owner.
func (m *Monitor) compareWithOwner(ctx context.Context, s *share) {
	owner := m.cfg.State().Groups[s.group].Owner
	if owner == "" || owner == m.cfg.Node {
		return
	}
	theirs, err := m.Call(ctx, owner, Request{Action: identify, Directory: s.Directory})
	if err != nil || theirs.Storage == "" {
		return
	}

	own, previous := m.results(s)
	next := comparison{storage: own.storage, peer: owner, peerStorage: theirs.Storage}
	if reflect.DeepEqual(next, previous) {
		return
	}
	resp, err := m.Call(ctx, m.cfg.Node, Request{Action: Compare, Directory: s.Directory, Peer: owner})
	if err != nil {
		return
	}

	next.problem = resp.Problem
	m.mu.Lock()
	s.comparison = next
	m.mu.Unlock()
	m.cfg.Wake()
}

// Guard adds to the status of a service that it must not start or run, because it would use a bare mount point. It reads
// the current mounts, may wait briefly for a mount, and never accesses a share.
func (m *Monitor) Guard(ctx context.Context, spec resources.Spec, st *resources.Status) {
	if spec.Kind == resources.KindMonitor || spec.Kind == resources.KindShared {
		return // The group does not control this service.
	}
	for _, s := range m.all() {
		isUser := slices.ContainsFunc(s.Services, func(service resources.Spec) bool { return service.Name == spec.Name })
		if s.group != spec.Group || !isUser {
			continue
		}

		// A service that can write to the bare mount point must not wait for a mount, which would also hide what it wrote.
		at, isBare, isReadOnly, err := m.inspectService(s, st)
		if isBare {
			// The kernel can omit lines while other mounts change, so one reading is no reason to kill a service.
			at, isBare, isReadOnly, err = m.inspectService(s, st)
		}
		canWriteToBare := isBare && !isReadOnly
		if at.pending != "" && !canWriteToBare {
			_, _ = m.ensureMounted(ctx, s) // The next line reads the outcome.
			at, isBare, _, err = m.inspectService(s, st)
		}
		if err != nil {
			continue
		}

		if isBare {
			st.UnmountedShare = s.Path
		}
		//safeguard:start-on-bare-mount-point
		if !at.isMounted {
			st.Ineligible = s.describeUnmounted(at).String()
		}
	}
}

// inspectService locates a share, and reports whether a running service sees the bare mount point. A service with a mount
// namespace can lack a share that the machine has, and can keep one that the machine has lost.
func (m *Monitor) inspectService(s *share, st *resources.Status) (at location, isBare, isReadOnly bool, err error) {
	at, err = s.locate(m.sys)
	isActive := st.Running || st.Pending
	if err != nil || !isActive {
		return at, false, false, err
	}

	view, err := m.sys.mounts(st.PID)
	if err != nil {
		return at, !at.isMounted, false, nil // The main process is unknown.
	}
	return at, at.isBareIn(view), view.top(at.path).IsReadOnly, nil
}

// AddToReport adds the problems to this member's report. It does not block.
func (m *Monitor) AddToReport(st *cluster.State, report *cluster.Report) {
	for _, s := range m.all() {
		g, exists := report.Groups[s.group]
		isOwner := st.Groups[s.group].Owner == m.cfg.Node
		latest, compared := m.results(s)

		if exists && !latest.unprotected.IsZero() {
			condition := incident.New(catalog.MountPointUnprotected, incident.Subject{Group: s.group, Name: s.Path})
			condition.Cause = latest.unprotected
			report.Conditions = append(report.Conditions, condition)
		}

		problem := latest.problem
		differs := !isOwner && compared.storage == latest.storage && !compared.problem.IsZero()
		if differs {
			problem = compared.problem
		}
		if !exists || problem.IsZero() {
			continue
		}

		// The wrong storage rules out a failover. With the right storage, a service that cannot write is better than none.
		obstacle := cluster.Obstacle{Resource: s.resource, Why: problem}
		switch {
		case latest.isUnmounted || differs:
			g.Ineligible, g.VIPInUse = obstacle, false
		case !isOwner:
			g.FailedCheck = obstacle
		}
		report.Groups[s.group] = g

		// The leader reports a standby that is not ready.
		if isOwner {
			condition := incident.New(catalog.SharedDataUnusable, incident.Subject{Group: s.group, Name: s.Path})
			condition.Cause = problem
			report.Conditions = append(report.Conditions, condition)
		}
	}
}
