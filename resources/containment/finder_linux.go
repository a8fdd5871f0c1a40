package containment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

const hasCgroups = true

const (
	// clockTick is the resolution of process start times.
	clockTick = time.Second / proc.UserHZ
	// startWindow is how long after the beginning of a start a new session counts as part of that start.
	startWindow = time.Minute
	// launchWindow is the same for a session that nothing but its timing connects to the start.
	launchWindow = 10 * time.Second
)

// finder searches the processes of this node for those of one service.
type finder struct {
	service Service
	holders holderCache
}

// footprint is the result of looking up the probed ports and the PID files of a service.
type footprint struct {
	identifiable  bool       // the service has a probed port or a PID file
	listensInside bool       // a process inside the boundary listens on a probed port
	outsiders     []outsider // listeners first
	// displaced reports that outsiders hold all probed ports or, if there are none, all PID files. One port is not
	// enough, because a probe may check a local database that the service needs.
	displaced bool
}

// findEscape checks a service that runs, or whose start has just failed. verified reports that the run needs no
// further check.
func (f *finder) findEscape(ctx context.Context, st resources.Status) (found *escape, verified bool) {
	b := st.Boundary
	if b.Cgroup == "" || b.Began.IsZero() {
		return nil, false
	}
	if main, err := proc.Identify(st.PID); err == nil && !f.contains(b.Cgroup, main) {
		// Cgroup version 1 shows an exiting process in the root cgroup.
		if o, ok := newOutsider(main, "main process"); ok && o.cgroup != "/" {
			family, _ := proc.FindRelated(main, b.Mark) // An incomplete list is still useful.
			return &escape{revealedBy: o, killable: append(family, main)}, false
		}
	}
	fp := f.footprint(ctx, b, 0)
	if found := findSessionEscape(b, fp, st.Running); found != nil {
		return found, false
	}
	if !fp.displaced && !st.Running {
		return findOrphanedSession(b), false
	}
	if !fp.displaced {
		return findSessionBetween(b.Began, b.Exited, b.Mark), fp.listensInside
	}
	first := fp.outsiders[0]
	cameWithStart := st.Running && !first.StartTime().Before(b.Began.Add(-clockTick))
	if !cameWithStart && !f.service.portProbesPass(ctx) {
		// Another program occupies the port, which is no escape. The probes fail, and the group can fail over.
		return findSessionBetween(b.Began, b.Exited, b.Mark), false
	}
	found = &escape{revealedBy: first}
	for _, o := range fp.outsiders {
		if o.HasMark(b.Mark) {
			family, _ := proc.FindRelated(o.ID, b.Mark)
			found.killable = append(append(found.killable, o.ID), family...)
		} else {
			found.unproven = append(found.unproven, o.ID)
		}
	}
	return found, false
}

// findSessionEscape returns a login session that is proven to contain the service, or nil.
func findSessionEscape(b resources.Boundary, fp footprint, running bool) *escape {
	for _, session := range proc.SuSessions(b.Began) {
		members, _ := session.Processes() // The next status query tries again.
		if o, ok := fp.outsiderAmong(members); ok {
			return &escape{revealedBy: o, killable: members}
		}
		// A service that is identified otherwise may call su for a helper. Such a session is only killed with it.
		mayBeService := !fp.identifiable || !running
		if mayBeService && session.Opened.Sub(b.Began) < startWindow && descendsFromStart(session, members, b) {
			if o, ok := newOutsider(members[0], "started through "+session.Service); ok {
				return &escape{revealedBy: o, killable: members}
			}
		}
	}
	return nil
}

// findOrphanedSession checks a service that exited right after its start. A start script that calls "su -" looks like
// that: the cgroup is empty, and the real service needs a few more seconds to open its port.
func findOrphanedSession(b resources.Boundary) *escape {
	if clock.Now().Sub(b.Began) > 2*startWindow {
		return nil
	}
	return findSessionBetween(b.Began, b.Began.Add(launchWindow), "")
}

// findSessionBetween reports the processes of all sessions that were opened during a start. They are unproven, because
// something else may have called su at the same time. mark is the mark of the start, or empty.
func findSessionBetween(began, ended time.Time, mark string) (found *escape) {
	if began.IsZero() || ended.IsZero() {
		return nil
	}
	for _, session := range proc.SuSessions(began) {
		members, _ := session.Processes()
		// While su itself runs, its environment shows whether the start called it.
		isForeignSu := func(p proc.ID) bool {
			if mark == "" || p.PID != session.Leader {
				return false
			}
			return !p.HasMark(mark) && mayBeAlive(p)
		}
		if session.Opened.After(ended) || slices.ContainsFunc(members, isForeignSu) {
			continue
		}
		for _, p := range members {
			if o, ok := newOutsider(p, "started through "+session.Service); ok {
				found = cmp.Or(found, &escape{revealedBy: o, inSession: true})
				found.unproven = append(found.unproven, p)
			}
		}
	}
	return found
}

// findUnmanaged checks a stopped service. maxAge is how old the list of listening sockets may be.
func (f *finder) findUnmanaged(ctx context.Context, b resources.Boundary, maxAge time.Duration) *Violation {
	fp := f.footprint(ctx, b, maxAge)
	if !fp.displaced {
		return nil
	}
	// A script may activate an application in a server that listens on every node, so an open port proves nothing.
	if f.service.Spec.IsScripted() && !f.service.portProbesPass(ctx) {
		return nil
	}

	first := fp.outsiders[0]
	if slices.ContainsFunc(fp.outsiders, f.mayBeService) {
		return unmanagedViolation(f.service.Spec, first.String())
	}
	taken := catalog.New(catalog.CheckPortTaken, "program", text.WithoutBackticks(first.name), "pid", first.PID, "port", first.port)
	return &Violation{Cause: fmt.Sprintf("%s cannot start, because %s", f.service.Spec.Name, taken), portTaken: taken,
		Remedy: "move that program to another port. " + otherProgramRemedy}
}

// tomcatMainClass is in the command line of every Tomcat that a script, a unit or jsvc has started.
const tomcatMainClass = "org.apache.catalina.startup.Bootstrap"

// mayBeService reports whether an outsider can be an instance of the service. It is false only if the program of the service
// is known and differs. A probe cannot decide this: an instance may be starting, and a stranger would get the credentials.
func (f *finder) mayBeService(o outsider) bool {
	spec := f.service.Spec
	isApache := func(name string) bool { return strings.HasPrefix(name, "apache2") || strings.HasPrefix(name, "httpd") }
	switch {
	case o.inPIDFile, spec.Cgroup != "": // The port of a container may belong to docker-proxy.
		return true
	case spec.Kind == resources.KindTomcat:
		return o.name == "java" || slices.Contains(proc.CommandLine(o.PID), tomcatMainClass)
	case isApache(spec.Unit):
		return isApache(o.name)
	}
	return true
}

// killEscaped kills the known processes and the sessions of the run, and waits until they are gone.
func (f *finder) killEscaped(ctx context.Context, b resources.Boundary, known []proc.ID) error {
	targets := slices.Clone(known)
	scopes := map[string]bool{} // A session stays a target after the process that identified it has exited.
	delays := backoff.Policy{Initial: time.Millisecond, Max: 25 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		members, err := f.sessionMembers(ctx, b, known, scopes)
		for _, p := range members {
			if !slices.Contains(targets, p) {
				targets = append(targets, p)
			}
		}
		targets = slices.DeleteFunc(targets, func(p proc.ID) bool { return !mayBeAlive(p) })
		for _, p := range targets {
			err = errors.Join(err, p.Signal(unix.SIGKILL))
		}
		if err != nil || len(targets) == 0 {
			return err
		}
		if !clock.Sleep(ctx, wait) {
			return fmt.Errorf("killing process %d, which left the cgroup: %w", targets[0].PID, proc.ErrStillRunning)
		}
	}
}

// sessionMembers lists the processes in the sessions of the run, and adds these sessions to scopes.
func (f *finder) sessionMembers(ctx context.Context, b resources.Boundary, known []proc.ID,
	scopes map[string]bool) (all []proc.ID, err error) {
	if b.Cgroup == "" || b.Began.IsZero() {
		return nil, nil
	}
	for _, session := range proc.SuSessions(b.Began) {
		members, listErr := session.Processes()
		err = errors.Join(err, listErr)
		hasKnown := slices.ContainsFunc(members, func(p proc.ID) bool { return slices.Contains(known, p) })
		ours := scopes[session.Scope] || hasKnown || descendsFromStart(session, members, b)
		if !ours && len(members) > 0 {
			_, ours = f.footprint(ctx, b, 0).outsiderAmong(members)
		}
		if ours {
			scopes[session.Scope] = true
			all = append(all, members...)
		}
	}
	return all, err
}

// mayHaveSession reports whether a session belongs to the run. Until the run is verified, timing is enough evidence.
func mayHaveSession(b resources.Boundary, verified bool) bool {
	if b.Cgroup == "" || b.Began.IsZero() {
		return false
	}
	return slices.ContainsFunc(proc.SuSessions(b.Began), func(session proc.Session) bool {
		members, _ := session.Processes()
		suspicious := !verified && len(members) > 0 && session.Opened.Sub(b.Began) < launchWindow
		return suspicious || descendsFromStart(session, members, b)
	})
}

// descendsFromStart reports whether a process of the run opened a session that still has members.
func descendsFromStart(session proc.Session, members []proc.ID, b resources.Boundary) bool {
	// "su -" clears the environment. The time limit guards against a reused PID.
	if b.Launcher != 0 && session.Leader == b.Launcher && session.Opened.Sub(b.Began) < startWindow {
		return len(members) > 0
	}
	return slices.ContainsFunc(members, func(p proc.ID) bool { return p.HasMark(b.Mark) })
}

// outsiderAmong returns the member of a session that the ports or PID files identify as the service.
func (fp footprint) outsiderAmong(members []proc.ID) (outsider, bool) {
	for _, o := range fp.outsiders {
		if (fp.displaced || o.inPIDFile) && slices.Contains(members, o.ID) {
			return o, true
		}
	}
	return outsider{}, false
}

// footprint looks up the probed ports and the PID files. Those that belong to another resource do not count.
func (f *finder) footprint(ctx context.Context, b resources.Boundary, maxAge time.Duration) footprint {
	probes, files := f.service.portProbes(), f.pidFiles(b)
	fp := footprint{identifiable: len(probes)+len(files) > 0}
	inside := func(p proc.ID) bool { return f.contains(b.Cgroup, p) }

	allPorts := true
	for _, probe := range probes {
		port := probe.TargetPort()
		holders := f.holders.listeningOn(probe.ForNode(f.service.Host).TargetHost(), port, maxAge)
		switch {
		case len(holders) == 0:
			allPorts = false
		case slices.ContainsFunc(holders, inside), slices.ContainsFunc(holders, f.publishesContainerPort):
			allPorts = false
			fp.listensInside = true
		case !slices.Contains(f.service.Neighbors().Ports, port) && !slices.ContainsFunc(holders, f.isNeighbor):
			for _, p := range holders {
				if o, ok := newOutsider(p, fmt.Sprintf("listening on port %d", port)); ok {
					o.port = port
					fp.outsiders = append(fp.outsiders, o)
				}
			}
		}
	}
	fp.displaced = allPorts && len(fp.outsiders) > 0

	allFiles := true
	for _, file := range files {
		p, ok := readPIDFile(ctx, file)
		switch {
		case !ok || inside(p):
			allFiles = false
		case !slices.Contains(f.service.Neighbors().PIDFiles, file):
			if o, ok := newOutsider(p, "listed in PID file "+file); ok && !f.isNeighbor(p) {
				o.inPIDFile = true
				fp.outsiders = append(fp.outsiders, o)
			}
		}
	}
	if len(probes) == 0 {
		fp.displaced = allFiles && len(fp.outsiders) > 0
	}
	return fp
}

func (f *finder) pidFiles(b resources.Boundary) []string {
	files := []string{b.PIDFile}
	for _, p := range f.service.Probes {
		files = append(files, p.PIDFile)
	}
	return slices.DeleteFunc(files, func(file string) bool { return file == "" })
}

// isNeighbor reports whether a process is known to be something other than the service: another resource, the agent,
// or systemd, which holds the sockets of socket units.
func (f *finder) isNeighbor(p proc.ID) bool {
	if p.PID == 1 || p.PID == os.Getpid() {
		return true
	}
	return slices.ContainsFunc(f.service.Neighbors().Units, func(unit string) bool {
		return isInside(p, resources.UnitName(unit))
	})
}

// isInside reports whether a process is in the named cgroup or below it.
func isInside(p proc.ID, cgroup string) bool {
	return cgroup != "" && slices.ContainsFunc(p.Cgroups(), func(path string) bool {
		return slices.ContainsFunc(strings.Split(path, "/"), func(name string) bool {
			return name == cgroup || name == "_"+cgroup // systemd escapes names such as cpu.service.
		})
	})
}

// newOutsider collects the name and cgroup of a process. It returns false if the process has exited.
func newOutsider(p proc.ID, evidence string) (outsider, bool) {
	cgroup := p.Cgroups()[0]
	st, err := proc.ReadStat(p.PID)
	o := outsider{ID: p, name: text.OneLine(st.Name), cgroup: cgroup, evidence: evidence}
	return o, err == nil && st.Start == p.Start && !st.Dead()
}
