package shares

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

const servicePID = 7

var service = resources.Spec{Group: "web", Name: "app", Kind: resources.KindTomcat, Unit: "tomcat"}

// fakeMachine implements system, and the files of a writer.
type fakeMachine struct {
	tables    map[int]string
	tornRead  string // replaces the next reading of the service's table
	written   []string
	point     string // the configured mount point, if it is not uploads
	canMount  bool
	files     map[string]bool
	accessErr error
	touchErr  error
	isCleaned bool   // the application deletes each unknown file immediately
	onAccess  func() // is called before a file is created or looked for
}

func (f *fakeMachine) mounts(pid int) (mountTable, error) {
	if text := f.tornRead; pid == servicePID && text != "" {
		f.tornRead = ""
		return parseMounts(text), nil
	}
	if f.tables[pid] == "" {
		return nil, fs.ErrNotExist
	}
	return parseMounts(f.tables[pid]), nil
}

func (f *fakeMachine) mount(context.Context, string) error {
	if !f.canMount {
		return syscall.ECONNREFUSED
	}
	for pid := range f.tables {
		f.tables[pid] += shareMount
	}
	return nil
}

func (f *fakeMachine) watchMounts(context.Context, func()) error { return nil }
func (f *fakeMachine) writtenMounts(int, string) []string        { return f.written }
func (f *fakeMachine) isConfigured(point string) bool            { return point == cmp.Or(f.point, uploads) }
func (f *fakeMachine) keepMounted(context.Context, string) error { return nil }
func (f *fakeMachine) CheckWritable(string) error                { return f.accessErr }

func (f *fakeMachine) describe(context.Context, resources.Spec, string) (writer, error) {
	return writer{files: f, isUserKnown: true}, nil
}

func (f *fakeMachine) CheckExists(name string) error {
	f.onAccess()
	if !f.files[name] {
		return fs.ErrNotExist
	}
	return nil
}

func (f *fakeMachine) Touch(name string) error {
	f.onAccess()
	if f.touchErr == nil && !f.isCleaned {
		f.files[name] = true
	}
	return f.touchErr
}

func (f *fakeMachine) Remove(name string) error {
	defer delete(f.files, name)
	return f.CheckExists(name)
}

// newMember returns a member that has mounted a share of its own. The owner of the group is "a".
func newMember(node string) (*Monitor, *fakeMachine) {
	st := cluster.State{
		Nodes:  map[string]cluster.NodeState{"a": {Role: cluster.RoleMember}, "b": {Role: cluster.RoleMember}},
		Groups: map[string]cluster.GroupState{"web": {Owner: "a"}},
	}
	m := NewMonitor(Config{Node: node, Log: slog.New(slog.DiscardHandler), State: func() cluster.State { return st }, Wake: func() {},
		OldestProcess: func(context.Context, resources.Spec) (int, time.Time, error) { return servicePID, time.Time{}, nil }})
	f := &fakeMachine{tables: map[int]string{1: rootMount + shareMount}, files: map[string]bool{}, onAccess: func() {}}
	m.sys = f

	g := config.Group{Resources: []config.Resource{{ResourcePolicy: cluster.ResourcePolicy{Name: "app"}, Spec: service}}}
	g.Name, g.SharedData = "web", []string{uploads}
	m.Configure(config.Cluster{Groups: []config.Group{g}})
	return m, f
}

func TestGuardKeepsServiceFromBareMountPoint(t *testing.T) {
	const mounted, readOnly = rootMount + shareMount, "1 0 8:1 / / ro - ext4 /dev/sda1 rw\n"
	for name, c := range map[string]struct {
		machine, service                 string
		canMount, isIneligible, isKilled bool
	}{
		"mounted":                     {machine: mounted, service: mounted},
		"mount fails":                 {machine: rootMount, isIneligible: true},
		"mount succeeds":              {machine: rootMount, canMount: true},
		"unmounted under the service": {machine: rootMount, service: rootMount, canMount: true, isIneligible: true, isKilled: true},
		"sandbox prevents writes":     {machine: rootMount, service: readOnly, canMount: true},
		"service keeps the share":     {machine: rootMount, service: mounted, isIneligible: true},
		"service missed the mount": {machine: mounted, isKilled: true,
			service: readOnly + "2 1 8:1 /srv/uploads /srv/uploads rw - ext4 /dev/sda1 rw"},
		"service has its own root": {machine: mounted, service: "1 0 8:1 /jail / rw - ext4 /dev/sda1 rw"},
	} {
		m, f := newMember("a")
		f.tables, f.canMount = map[int]string{1: c.machine, servicePID: c.service}, c.canMount
		st := resources.Status{Running: c.service != "", PID: servicePID}
		m.Guard(t.Context(), service, &st)
		if (st.Ineligible != "") != c.isIneligible || (st.UnmountedShare != "") != c.isKilled {
			t.Errorf("%s: got the obstacle %q and the unmounted share %q", name, st.Ineligible, st.UnmountedShare)
		}
	}
}

func TestIncompleteMountTableKillsNoService(t *testing.T) {
	m, f := newMember("a")
	f.tables[servicePID], f.tornRead = rootMount+shareMount, rootMount
	st := resources.Status{Running: true, PID: servicePID}
	m.Guard(t.Context(), service, &st)
	if st.UnmountedShare != "" {
		t.Error("the service would be killed")
	}
}

func TestOpenFilesBelowShareAreReported(t *testing.T) {
	const diskID, shareID = "1", "2"
	for id, want := range map[string]catalog.Code{diskID: catalog.ShareHidesOpenFiles, shareID: ""} {
		m, f := newMember("a")
		f.tables[servicePID], f.written = rootMount+shareMount, []string{id}
		m.check(t.Context(), m.shares[0])
		if got, _ := m.results(m.shares[0]); got.problem.Code != want {
			t.Errorf("with a file on mount %s: got %q", id, got.problem)
		}
	}
}

func TestWrittenMountsSkipsReadersAndOtherDirectories(t *testing.T) {
	dir := t.TempDir()
	for name, mode := range map[string]int{dir + "/database": os.O_RDWR, dir + "/page": os.O_RDONLY, dir + ".log": os.O_WRONLY} {
		file, err := os.OpenFile(name, mode|os.O_CREATE, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { file.Close() })
	}

	table, err := machine{}.mounts(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	got, want := machine{}.writtenMounts(os.Getpid(), dir), []string{table.top(dir).ID}
	if !slices.Equal(got, want) {
		t.Errorf("got the mounts %v, want %v", got, want)
	}
}

func TestStandbyReadiness(t *testing.T) {
	for name, c := range map[string]struct {
		prepare                 func(*fakeMachine)
		isOwnerDead             bool
		ineligible, failedCheck catalog.Code
	}{
		"same storage":       {prepare: func(*fakeMachine) {}},
		"dead owner":         {prepare: func(*fakeMachine) {}, isOwnerDead: true},
		"full share":         {prepare: func(f *fakeMachine) { f.touchErr = syscall.ENOSPC }},
		"test file deleted":  {prepare: func(f *fakeMachine) { f.isCleaned = true }},
		"other storage":      {prepare: func(f *fakeMachine) { f.files = map[string]bool{} }, ineligible: catalog.ShareDiffers},
		"not mounted":        {prepare: func(f *fakeMachine) { f.tables[1] = rootMount }, ineligible: catalog.ShareNotMounted},
		"no permission":      {prepare: func(f *fakeMachine) { f.accessErr = syscall.EACCES }, failedCheck: catalog.ShareDenied},
		"directory deleted":  {prepare: func(f *fakeMachine) { f.accessErr = syscall.ENOENT }, failedCheck: catalog.DataDirectoryMissing},
		"file server failed": {prepare: func(f *fakeMachine) { f.accessErr = syscall.EIO }, failedCheck: catalog.ShareNoResponse},
	} {
		owner, ownerMachine := newMember("a")
		m, f := newMember("b")
		f.files = ownerMachine.files
		m.cfg.Call = func(ctx context.Context, _ string, r Request) (Response, error) {
			if c.isOwnerDead {
				return Response{}, errors.New("unreachable")
			}
			return owner.Serve(ctx, "b", r)
		}
		c.prepare(f)

		m.check(t.Context(), m.shares[0])
		m.compareWithOwner(t.Context(), m.shares[0])
		report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {}}}
		m.AddToReport(new(m.cfg.State()), &report)

		if g := report.Groups["web"]; g.Ineligible.Why.Code != c.ineligible || g.FailedCheck.Why.Code != c.failedCheck {
			t.Errorf("%s: got the obstacle %q and the failed check %q", name, g.Ineligible, g.FailedCheck)
		}
		if len(f.files) > 0 {
			t.Errorf("%s: files were left: %v", name, f.files)
		}
	}
}

// A wrong result would remain while the owner lacks the share, and so prevent the failover.
func TestUnmountDuringComparisonProvesNoDifference(t *testing.T) {
	for _, node := range []string{"a", "b"} {
		owner, ownerMachine := newMember("a")
		standby, standbyMachine := newMember("b")
		standby.cfg.Call = owner.Serve
		unmounted := map[string]*fakeMachine{"a": ownerMachine, "b": standbyMachine}[node]
		unmounted.onAccess = func() { unmounted.tables[1] = rootMount }

		standby.check(t.Context(), standby.shares[0])
		standby.compareWithOwner(t.Context(), standby.shares[0])
		if _, compared := standby.results(standby.shares[0]); !compared.problem.IsZero() {
			t.Errorf("after an unmount on %s: %s", node, compared.problem)
		}
	}
}

func TestLinkOfServiceSelectsNoMount(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(dir, 0o777), os.Symlink(uploads, dir+"/link")); err != nil {
		t.Fatal(err)
	}
	m, f := newMember("a")
	f.tables[1], f.canMount = rootMount, true
	m.cfg.Installation = func(context.Context, resources.Spec) (installation.Installation, error) {
		return installation.Installation{}, nil
	}
	s := m.shares[0]
	s.Path = dir + "/link"

	m.check(t.Context(), s)
	resp, err := m.Serve(t.Context(), "b", Request{Action: CheckShare, Directory: s.Directory})
	if resp.Problem.Code != catalog.ShareBehindLink {
		t.Errorf("got the problem %q and the error %v", resp.Problem, err)
	}
	if f.tables[1] != rootMount {
		t.Error("the target of the link was mounted")
	}
}

func TestShareBelowDirectoryOfServiceIsNotMounted(t *testing.T) {
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	m, f := newMember("a")
	m.cfg.Installation = func(context.Context, resources.Spec) (installation.Installation, error) {
		return installation.Installation{}, nil
	}
	s := m.shares[0]
	s.Path, f.point, f.canMount = dir+"/uploads", dir+"/uploads", true

	for table, isMounted := range map[string]bool{rootMount: false, rootMount + strings.ReplaceAll(shareMount, uploads, s.Path): true} {
		f.tables[1] = table
		resp, err := m.Serve(t.Context(), "b", Request{Action: CheckShare, Directory: s.Directory})
		if resp.Problem.Code != catalog.ShareInUnprotectedDir {
			t.Errorf("mounted: %v: the declaration got the problem %q and the error %v", isMounted, resp.Problem, err)
		}

		// A share that was declared earlier is used while it is mounted.
		var status resources.Status
		m.Guard(t.Context(), service, &status)
		m.check(t.Context(), s)
		report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {}}}
		m.AddToReport(new(m.cfg.State()), &report)
		if f.tables[1] != table || (status.Ineligible == "") != isMounted || report.Groups["web"].Ineligible.Why.IsZero() != isMounted {
			t.Errorf("mounted: %v: got the mounts %q and the obstacle %q", isMounted, f.tables[1], status.Ineligible)
		}
		if len(report.Conditions) != 1 || report.Conditions[0].Cause.Code != catalog.ShareInUnprotectedDir {
			t.Errorf("mounted: %v: got the conditions %v", isMounted, report.Conditions)
		}
	}
}
