package mirror

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	engine "hacluster/internal/app/mirror"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/reconcile"
	"hacluster/resources/systemd"
)

// This file turns what the helpers and the agent find into the report and its conditions.

const (
	// setupInterval is how often the unit of the service is queried.
	setupInterval = 30 * time.Second
	// namedFiles is how many files a message names.
	namedFiles = 5
)

// findings holds what an administrator should know about a directory, besides its report.
type findings struct {
	writeBan       cluster.Obstacle // why the service could not write to the directory on this member
	setupAt        time.Time
	setupOwner     int // the user ID that the directory had then
	lostNames      []string
	lostDueAt      time.Time // when the lost files are listed again
	notKept        engine.Findings
	connectedSince time.Time // zero without a sender that has been connected
}

// refreshFindings repeats the queries that are due.
func (d *directory) refreshFindings(ctx context.Context, p *place, o order) {
	s, began := d.snapshot(), time.Now()
	if began.After(s.lostDueAt) {
		lost, dir := p.listLost()
		d.change(func(s *state) {
			// The listing of many files must not keep the disk busy.
			s.lostDueAt = time.Now().Add(200 * time.Since(began))
			s.report.LostFiles, s.report.LostPath, s.lostNames = lost.Count, dir, lost.Paths
		})
	}

	// Users wait during the other jobs.
	isSteady := o.Job == reconcile.MirrorSend || o.Job == reconcile.MirrorReceive
	if !isSteady || time.Since(s.setupAt) < setupInterval && s.writeBan.Why.IsZero() && p.owner == s.setupOwner {
		return
	}
	d.change(func(s *state) { s.setupAt, s.setupOwner = time.Now(), p.owner })
	go d.checkSetup(ctx, o)
}

// checkSetup queries systemd, which can take seconds.
func (d *directory) checkSetup(ctx context.Context, o order) {
	p, err := openPlace(d.path, nil)
	if err != nil {
		return // The next inspection reports the error.
	}
	defer p.close()

	if p.mountPoint != "/" {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		if err := systemd.KeepMountedForAgent(ctx, p.mountPoint); err != nil {
			d.cfg.Log.Warn("failed to delay the unmount of a mirrored directory at shutdown", "mount", p.mountPoint, "err", err)
		}
	}

	// After an error, the previous result remains. A transfer reports the error.
	accounts, err := listAccounts(ctx, o.services)
	if err != nil || len(o.services) == 0 {
		return
	}
	ban := cluster.Obstacle{Resource: o.services[0].Name}
	if owner, err := p.selectOwner(accounts); err != nil {
		ban.Why = describeError(d.path, err)
	} else if ban.Why, err = owner.checkUnit(ctx, d.path); err != nil {
		return
	}
	d.change(func(s *state) { s.writeBan = ban })
	d.cfg.Wake()
}

// listLost returns the lost files of the first work directory that has any, and the directory that holds them.
func (p *place) listLost() (engine.Lost, string) {
	home, err := p.openHome(false)
	if err != nil {
		return engine.Lost{}, ""
	}
	defer home.Close()

	names, _ := home.Readdirnames(0)
	for _, name := range slices.Sorted(slices.Values(names)) {
		work, err := openDirectory(home, name)
		if err != nil {
			continue // It is the record.
		}
		lost, _ := engine.ListLost(work) // An administrator may be removing the files.
		work.Close()
		if lost.Count > 0 {
			return lost, path.Join(work.Name(), engine.LostDirectory)
		}
	}
	return engine.Lost{}, ""
}

// noteSent takes over the progress of a sender that runs as an account.
func (s *state) noteSent(p engine.SendProgress, hasCompared bool, owner account) {
	r := &s.report
	s.steps, s.notKept = p.Steps, p.NotKept
	if s.connectedSince.IsZero() {
		s.connectedSince = clock.Now()
	}

	// Each change of the report costs a heartbeat and a decision of the leader.
	timeLeft := p.TimeLeft.Round(time.Second)
	r.IsFollowed, r.BusyFile = hasCompared && !p.IsCatchingUp, displayName(p.BusyFile)
	if r.IsFollowed {
		r.Backlog, r.Remaining, r.CopiedBytes, r.TotalBytes = timeLeft, 0, 0, 0
	} else {
		r.Backlog, r.Remaining, r.CopiedBytes, r.TotalBytes = 0, timeLeft, p.DoneBytes, p.TotalBytes
	}

	// A comparison that has only begun has not found the files again yet.
	if r.IsFollowed || p.LeftOut.Count > 0 {
		r.LeftOut = describeLeftOut(s.order, p.LeftOut, owner)
	}
}

func (s *state) noteReceived(p engine.ReceiveProgress) { s.notKept = p.NotKept }

// forgetSender removes what only a running sender can know.
func (s *state) forgetSender() {
	r := &s.report
	r.IsFollowed, r.Backlog, r.Remaining, r.CopiedBytes, r.TotalBytes = false, 0, 0, 0, 0
	r.BusyFile, r.ForeignWriter, r.LeftOut = "", "", catalog.Message{}
	s.notKept, s.connectedSince = engine.Findings{}, time.Time{}
}

// noteError shows why a directory is not mirrored, until a cut succeeds. It does nothing for nil.
func (d *directory) noteError(err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	why := describeError(d.path, err)
	d.change(func(s *state) {
		if !why.Equal(s.report.Problem) {
			d.cfg.Log.Warn("failed to mirror a directory; retrying", "directory", d.path, "err", err)
		}
		s.report.Problem = why
	})
}

// noteConnected clears a problem that a new connection has disproved.
func (d *directory) noteConnected() {
	d.change(func(s *state) {
		if isConnectionProblem(s.report.Problem) {
			s.report.Problem = catalog.Message{}
		}
	})
}

func isConnectionProblem(m catalog.Message) bool {
	return m.Code == catalog.MirrorDisconnected || m.Code == catalog.MirrorNotAccepted
}

// describeError explains why a directory cannot be mirrored.
func describeError(dir string, err error) catalog.Message {
	if p, isProblem := errors.AsType[problem](err); isProblem {
		return p.Message
	}
	switch {
	case errors.Is(err, errDisconnected):
		return catalog.New(catalog.MirrorDisconnected)
	case errors.Is(err, engine.ErrDiskFull), isFull(err):
		return catalog.New(catalog.MirrorDiskFull, "path", dir)
	case errors.Is(err, engine.ErrTooLarge):
		return catalog.New(catalog.MirrorTooLarge, "path", dir, "files", engine.MaxFiles, "directories", engine.MaxDirectories,
			"unreadable", engine.MaxLeftOut)
	case errors.Is(err, engine.ErrNoWatches):
		return catalog.New(catalog.MirrorLacksWatches, "path", dir)
	}
	return catalog.New(catalog.MirrorFailed, "path", dir, "error", displayName(err.Error()))
}

// displayName makes text that the service may have chosen fit for a message.
func displayName(name string) string { return text.WithoutBackticks(text.Abbreviate(name, 200)) }

func displayNames(names []string) (shown []string) {
	for _, name := range names[:min(len(names), namedFiles)] {
		shown = append(shown, displayName(name))
	}
	return shown
}

func listPaths(found engine.Findings) (paths []string) {
	for _, f := range found.Files {
		paths = append(paths, f.Path)
	}
	return paths
}

// describeLeftOut returns the value for cluster.DirectoryReport.LeftOut.
func describeLeftOut(o order, found engine.Findings, owner account) catalog.Message {
	if found.Count == 0 {
		return catalog.Message{}
	}

	// The commands for root name only the declared directory. The service could turn any path below it into a link.
	var repairable, mount string
	for _, f := range found.Files {
		switch f.Reason {
		case engine.NestedMount:
			mount = text.QuotePath(path.Join(o.Path, f.Path))
		case engine.Unreadable, engine.ForeignDirectory:
			repairable = text.QuotePath(o.Path)
		}
	}
	if mount != "" { // chown would enter the mount.
		repairable = ""
	}
	return catalog.New(catalog.MirrorLeavesOut, "group", o.Group, "path", o.Path, "count", found.Count, "files", displayNames(listPaths(found)),
		"user", owner.Name, "repairable", repairable, "mount", mount)
}

// listConditions returns the problems of a directory that need an administrator.
func (s state) listConditions() (conditions []incident.Condition) {
	o, r := s.order, s.report
	add := func(code catalog.Code, cause catalog.Message, args ...any) {
		c := incident.New(code, incident.Subject{Group: o.Group, Name: o.Path}, args...)
		c.Cause = cause
		conditions = append(conditions, c)
	}

	// Other incidents report a member that is down, and each member reports its own problem.
	if !r.Problem.IsZero() && !isConnectionProblem(r.Problem) && (o.Job != reconcile.MirrorIdle || r.Record.Kind == "") {
		add(catalog.MirrorStopped, r.Problem)
	} else if o.isSending() && !s.writeBan.Why.IsZero() { // The leader reports a standby that is not ready.
		add(catalog.MirrorStopped, s.writeBan.Why)
	}
	if !r.LeftOut.IsZero() {
		add(catalog.MirrorIncomplete, r.LeftOut)
	}
	if s.notKept.Count > 0 {
		add(catalog.MirrorChangesAccess, catalog.Message{}, "files", displayNames(listPaths(s.notKept)))
	}
	if r.LostFiles > 0 {
		add(catalog.FilesSetAside, catalog.Message{}, "count", r.LostFiles, "files", displayNames(s.lostNames), "lost", text.QuotePath(r.LostPath))
	}

	behind := clock.Now().Sub(clock.Latest(r.CurrentAt, s.connectedSince))
	if o.isSending() && r.IsFollowed && behind > max(o.maxAge, time.Minute) {
		local := ""
		if first, _, _ := strings.Cut(r.BusyFile, "/"); first != "" {
			local = text.QuotePath(path.Join(o.Path, first))
		}
		add(catalog.MirrorBehind, catalog.Message{}, "file", r.BusyFile, "local", local)
	}
	return conditions
}
