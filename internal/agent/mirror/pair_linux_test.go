//go:build integration

package mirror

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/agent/shares"
	"hacluster/internal/app/copyage"
	engine "hacluster/internal/app/mirror"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

const nobody = 65534

var testServices = []resources.Spec{{Name: "shop", Kind: resources.KindProcess, User: "nobody"}}

// A member is a Manager with one directory, on a mount of its own.
type member struct {
	*Manager
	t               *testing.T
	name, disk, dir string
	peer            *member
}

func newMember(t *testing.T, name string) *member {
	disk, err := os.MkdirTemp("", "had-mirror-")
	must(t, err)
	must(t, errors.Join(os.Chmod(disk, 0o755), unix.Mount(disk, disk, "", unix.MS_BIND, "")))
	m := &member{t: t, name: name, disk: disk, dir: disk + "/srv/uploads"}

	m.Manager = NewManager(t.Context(), Config{Node: name, Socket: t.TempDir() + "/socket", Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Wake: func() {}, Dial: m.dial})
	m.settings = map[string]settings{m.dir: {services: testServices}}
	t.Cleanup(func() {
		m.Wait()
		must(t, errors.Join(unix.Unmount(disk, unix.MNT_DETACH), os.RemoveAll(disk)))
	})
	return m
}

// newPair returns an owner with one file, which sends to a standby that has no directory yet.
func newPair(t *testing.T) (owner, standby *member) {
	t.Parallel()
	owner, standby = newMember(t, "n1"), newMember(t, "n2")
	owner.peer, standby.peer = standby, owner
	must(t, errors.Join(os.MkdirAll(owner.dir, 0o755), os.Chown(owner.dir, nobody, nobody)))
	owner.write("first")

	owner.becomeHead(1)
	standby.do(reconcile.MirrorReceive, 1)
	owner.do(reconcile.MirrorSend, 1)
	standby.await("the copy is complete", func(r cluster.DirectoryReport) bool {
		return r.Record.Kind == cluster.CopyComplete && !r.CurrentAt.IsZero()
	})
	return owner, standby
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dial connects to the peer. Both members are on one machine, so it replaces the path in the offer.
func (m *member) dial(context.Context, string) (net.Conn, error) {
	near, farFile, err := newSocketPair()
	if err != nil {
		return nil, err
	}
	defer farFile.Close()
	far, err := net.FileConn(farFile)
	if err != nil {
		return nil, err
	}
	go func() {
		var o offer
		var changed bytes.Buffer
		if readMessage(far, &o) == nil {
			o.Path = m.peer.dir
			_ = writeMessage(&changed, o) // A buffer does not fail.
		}
		m.peer.Accept(m.name, prefixedConn{Conn: far, reader: io.MultiReader(&changed, far)})
	}()
	return near, nil
}

type prefixedConn struct {
	net.Conn
	reader io.Reader
}

func (c prefixedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

func (m *member) sync(job reconcile.MirrorJob, epoch uint64, r cluster.MirrorRecord) {
	r.Cluster, r.Declaration = "cluster", 1
	task := reconcile.MirrorTask{Group: "web", Path: m.dir, Job: job, Epoch: epoch, Record: r}
	if m.peer != nil {
		task.Peer = m.peer.name
	}
	m.Sync(&cluster.State{}, []reconcile.MirrorTask{task})
}

func (m *member) do(job reconcile.MirrorJob, epoch uint64) {
	m.sync(job, epoch, cluster.MirrorRecord{Kind: cluster.CopyIncomplete})
}

// becomeHead repeats the task as the reconcile loop does.
func (m *member) becomeHead(epoch uint64) {
	m.t.Helper()
	m.do(reconcile.MirrorIdle, epoch)
	m.await("the record is a head", func(r cluster.DirectoryReport) bool {
		m.sync(reconcile.MirrorStore, epoch, cluster.MirrorRecord{Kind: cluster.CopyHead, Position: cluster.MirrorPosition{Epoch: epoch}})
		return r.Record.Kind == cluster.CopyHead && r.Record.Position.Epoch == epoch
	})
}

func (m *member) await(what string, ok func(cluster.DirectoryReport) bool) (r cluster.DirectoryReport) {
	m.t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		var isRead bool
		if r, isRead = m.Reports()[m.dir]; isRead && ok(r) {
			return r
		}
	}
	m.t.Fatalf("%s: waiting until %s: %+v", m.name, what, r)
	return r
}

func (m *member) write(name string) {
	m.t.Helper()
	file := filepath.Join(m.dir, name)
	must(m.t, errors.Join(os.WriteFile(file, []byte(name), 0o644), os.Chown(file, nobody, nobody)))
}

func (m *member) has(name string) bool {
	content, _ := os.ReadFile(filepath.Join(m.dir, name))
	return string(content) == name
}

func (m *member) runFinalPass(epoch uint64) (isConfirmed bool) {
	m.t.Helper()
	m.do(reconcile.MirrorFinalPass, epoch)
	return m.await("the final pass has ended", func(r cluster.DirectoryReport) bool { return r.FinalPass.Epoch == epoch }).FinalPass.IsConfirmed
}

func TestFinalPassMakesTheStandbyAHead(t *testing.T) {
	owner, standby := newPair(t)
	owner.write("last\xff")
	if !owner.runFinalPass(1) {
		t.Fatalf("the pass has failed: %+v", owner.Reports())
	}
	if got, want := standby.Reports()[standby.dir].Record, owner.Reports()[owner.dir].Record; got != want || !standby.has("last\xff") {
		t.Errorf("the standby has the record %+v, and the owner %+v", got, want)
	}

	// The helpers have written as the service's user, who cannot reach the record.
	for name, want := range map[string]uint32{standby.dir: nobody, standby.dir + "/first": nobody, standby.disk + "/" + homeName: 0} {
		info, err := os.Stat(name)
		must(t, err)
		if uid := info.Sys().(*syscall.Stat_t).Uid; uid != want || want == 0 && info.Mode().Perm() != 0o700 {
			t.Errorf("%s belongs to %d, and has the mode %s", name, uid, info.Mode())
		}
	}
}

func TestFilesOfALostOwnerAreSetAsideAndNamed(t *testing.T) {
	old, next := newPair(t)
	old.do(reconcile.MirrorIdle, 1)
	next.becomeHead(2)
	old.write("unsent")
	next.write("newer")

	old.do(reconcile.MirrorReceive, 2)
	next.do(reconcile.MirrorSend, 2)
	r := old.await("a file is lost", func(r cluster.DirectoryReport) bool { return r.LostFiles == 1 && r.Record.Position.Epoch == 2 })
	if kept, _ := filepath.Glob(r.LostPath + "/*/unsent"); len(kept) != 1 || old.has("unsent") || !old.has("newer") || !old.has("first") {
		t.Errorf("%s has %q", r.LostPath, kept)
	}

	report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {}}}
	old.AddToReport(&report)
	if len(report.Conditions) != 1 || report.Conditions[0].Code != catalog.FilesSetAside {
		t.Errorf("the conditions are %+v", report.Conditions)
	}
}

func TestStandbyAcceptsOnlyTheLatestOwner(t *testing.T) {
	owner, standby := newPair(t)
	standby.do(reconcile.MirrorReceive, 2)
	owner.write("late")
	owner.await("the standby has refused", func(r cluster.DirectoryReport) bool { return r.Problem.Code == catalog.MirrorNotAccepted })
	if standby.has("late") {
		t.Error("the standby has published a file of an earlier epoch")
	}
}

func TestStandbyPublishesNothingAfterTheOwnerHasChanged(t *testing.T) {
	owner, standby := newPair(t)
	p, err := openPlace(standby.dir, nil)
	must(t, err)
	defer p.close()
	stored, err := p.readRecord(standby.name)
	must(t, err)
	r := receiver{d: standby.directories[standby.dir], place: p, token: stored.Token,
		in: incoming{from: owner.name, offer: offer{Epoch: 1, Record: owner.Reports()[owner.dir].Record}}}
	_, err = r.handle(call{Method: methodBeforePublish})
	must(t, err)

	standby.do(reconcile.MirrorReceive, 2)
	if _, err := r.handle(call{Method: methodBeforePublish}); !errors.Is(err, errDisconnected) {
		t.Errorf("a helper that receives files of an earlier epoch gets %v", err)
	}
}

func TestRootCopiesOnlyIfNoServiceHasAnotherUser(t *testing.T) {
	asRoot := resources.Spec{Name: "proxy", Kind: resources.KindProcess}
	for want, services := range map[int][]resources.Spec{0: {asRoot}, nobody: {asRoot, testServices[0]}} {
		if got, err := listAccounts(t.Context(), services); err != nil || len(got) != 1 || got[0].UID != want {
			t.Errorf("got %+v and %v, want only user %d", got, err, want)
		}
	}
}

func TestFileThatTheServiceCannotReadIsNotSent(t *testing.T) {
	owner, standby := newPair(t)
	must(t, os.WriteFile(owner.dir+"/secret", []byte("secret"), 0o600))
	owner.runFinalPass(1)
	if standby.has("secret") {
		t.Error("the standby has a file that only root can read")
	}
}

func TestMissingParentsBelongToTheOwnerOfTheirParent(t *testing.T) {
	m := newMember(t, "n1")
	must(t, errors.Join(os.Mkdir(m.disk+"/home", 0o750), os.Chown(m.disk+"/home", nobody, nobody)))
	for _, dir := range []string{"/home/.local/data", "/srv/uploads"} {
		p, err := openPlace(m.disk+dir, &account{UID: nobody, GID: nobody})
		must(t, err)
		p.close()
	}
	for dir, want := range map[string]uint32{"/home/.local": nobody, "/home/.local/data": nobody, "/srv": 0, "/srv/uploads": nobody} {
		var stat unix.Stat_t
		if must(t, unix.Stat(m.disk+dir, &stat)); stat.Uid != want {
			t.Errorf("%s belongs to %d, want %d", dir, stat.Uid, want)
		}
	}
}

func TestRecreatedDirectoryHasNoRecordAndIsNotSent(t *testing.T) {
	owner, standby := newPair(t)
	must(t, errors.Join(os.Rename(owner.dir, owner.dir+".old"), os.Mkdir(owner.dir, 0o755), os.Chown(owner.dir, nobody, nobody)))
	owner.await("the record is gone", func(r cluster.DirectoryReport) bool { return r.Record.Kind == "" && r.CurrentAt.IsZero() })
	if owner.runFinalPass(1) || !standby.has("first") {
		t.Error("the empty directory was sent")
	}
	if cut := copyage.Open(owner.cfg.Socket, owner.dir).Load(); cut.Token != "" {
		t.Errorf("the directory still has the age %+v", cut)
	}
}

func TestOrderForAReplacedDirectorySendsNothing(t *testing.T) {
	owner, _ := newPair(t)
	d := owner.directories[owner.dir]
	outdated := d.snapshot().order
	must(t, errors.Join(os.Rename(owner.dir, owner.dir+".old"), os.Mkdir(owner.dir, 0o755), os.Chown(owner.dir, nobody, nobody)))

	if _, err := d.send(t.Context(), &transfer{order: outdated}); !errors.Is(err, engine.ErrReplaced) {
		t.Errorf("got %v", err)
	}
}

// A backup restores the attribute of an earlier directory.
func TestDirectoryWithAnotherTokenHasNoRecord(t *testing.T) {
	owner, _ := newPair(t)
	must(t, unix.Setxattr(owner.dir, tokenAttribute, []byte("earlier"), 0))
	p, err := openPlace(owner.dir, nil)
	must(t, err)
	defer p.close()
	if r, err := p.readRecord(owner.name); err != nil || r.Kind != "" {
		t.Errorf("the record is %+v, %v", r, err)
	}
}

func TestStoreKeepsARecordThatHasChangedSinceTheReport(t *testing.T) {
	owner, standby := newPair(t)
	outdated := standby.Reports()[standby.dir].Record
	owner.runFinalPass(1)

	d := standby.directories[standby.dir]
	o := d.snapshot().order
	o.Record, o.basis = outdated, outdated
	o.Record.Claim = 2
	must(t, d.store(t.Context(), o))
	if got := standby.Reports()[standby.dir].Record; got.Kind != cluster.CopyHead {
		t.Errorf("the result of the final pass was replaced by %+v", got)
	}
}

func TestPlanOfAnEarlierDeclarationIsNotRepeated(t *testing.T) {
	owner, standby := newPair(t)
	owner.do(reconcile.MirrorIdle, 1)
	standby.becomeHead(2)
	standby.do(reconcile.MirrorIdle, 2)

	d := standby.directories[standby.dir]
	p, err := openPlace(standby.dir, nil)
	must(t, err)
	defer p.close()
	before, err := d.updateRecord(p, "", func(r *record) { r.MayHavePlan = true })
	must(t, err)

	o := d.snapshot().order
	o.Record.Declaration++
	o.services = nil // Without a user, an attempt to repeat the plan fails.
	must(t, d.finishPlan(t.Context(), o, false))
	if after, err := p.readRecord(standby.name); err != nil || after.Work == before.Work || after.IsComplete() {
		t.Errorf("the record is %+v, %v", after, err)
	}
}

func TestRecordOfTheOtherMemberCountsAsNone(t *testing.T) {
	owner, _ := newPair(t)
	p, err := openPlace(owner.dir, nil)
	must(t, err)
	defer p.close()
	if r, err := p.readRecord("n2"); err != nil || r.Kind != "" {
		t.Errorf("a clone has the record %+v, %v", r, err)
	}
}

func TestCheckRefusesWhatCannotBeMirrored(t *testing.T) {
	for want, prepare := range map[catalog.Code]func(m *member) error{
		"": func(*member) error { return nil },
		catalog.MirrorBehindLink: func(m *member) error {
			return errors.Join(os.Rename(m.disk+"/srv", m.disk+"/real"), os.Symlink("real", m.disk+"/srv"))
		},
		catalog.MirrorWrongOwner: func(m *member) error { return os.Chown(m.dir, 0, 0) },
		catalog.MirrorHomeForeign: func(m *member) error {
			home := m.disk + "/" + homeName
			return errors.Join(os.Mkdir(home, 0o700), os.Chown(home, nobody, nobody), unix.Setxattr(m.dir, tokenAttribute, []byte("t"), 0))
		},
	} {
		m := newMember(t, "n1")
		must(t, errors.Join(os.MkdirAll(m.dir, 0o755), os.Chown(m.dir, nobody, nobody), prepare(m)))
		result, err := Check(t.Context(), "", CheckRequest{Directory: shares.Directory{Path: m.dir, Services: testServices}})
		if err != nil || result.Problem.Code != want {
			t.Errorf("got %v and %v, want %q", result.Problem, err, want)
		}
		if _, err := os.Stat(m.disk + "/" + homeName); want != catalog.MirrorHomeForeign && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the check has created a directory: %v", err)
		}
	}
}

func TestCheckFindsFilesThatOnlyTheOtherMemberHas(t *testing.T) {
	m := newMember(t, "n1")
	must(t, errors.Join(os.MkdirAll(m.dir, 0o755), os.Chown(m.dir, nobody, nobody)))
	m.write("both")
	for want, other := range map[string]FileStamp{
		"":     {Path: []byte("both"), ModifiedAt: time.Now().Add(-time.Hour)},
		"both": {Path: []byte("both"), ModifiedAt: time.Now().Add(time.Hour)},
		"only": {Path: []byte("only")},
	} {
		result, err := Check(t.Context(), "", CheckRequest{Directory: shares.Directory{Path: m.dir, Services: testServices}, OtherFiles: []FileStamp{other}})
		if err != nil || result.Lacked != want || len(result.NewestFiles) != 1 {
			t.Errorf("got %+v and %v, want %q", result, err, want)
		}
	}
}

func TestOwnerReportsADirectoryThatItsServiceHasLost(t *testing.T) {
	owner, _ := newPair(t)
	must(t, os.Chown(owner.dir, 0, 0))
	owner.await("the problem is reported", func(cluster.DirectoryReport) bool {
		report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {}}}
		owner.AddToReport(&report)
		return len(report.Conditions) > 0 && report.Conditions[0].Cause.Code == catalog.MirrorWrongOwner
	})
}

// newSettledPair returns a pair whose files "first" and "second" are older than the last common cut.
func newSettledPair(t *testing.T) (owner, standby *member) {
	owner, standby = newPair(t)
	since := owner.await("the owner has a cut", func(r cluster.DirectoryReport) bool { return !r.CurrentAt.IsZero() }).CurrentAt
	owner.write("second")
	owner.await("the owner has later cuts", func(r cluster.DirectoryReport) bool { return r.CurrentAt.Sub(since) > 2*time.Second })
	return owner, standby
}

func TestFileDeletedOnTheStandbyIsKeptAfterAFailover(t *testing.T) {
	old, next := newSettledPair(t)
	old.do(reconcile.MirrorIdle, 1)
	next.becomeHead(2)
	must(t, os.Remove(next.dir+"/first"))

	if lost := followNewOwner(old, next, 2); len(lost) != 1 || filepath.Base(lost[0]) != "first" {
		t.Errorf("the lost files are %q", lost)
	}
}

func TestOwnerThatIsLostBeforeItsFirstCutKeepsAllFiles(t *testing.T) {
	first, second := newSettledPair(t)
	if !first.runFinalPass(1) {
		t.Fatal("the final pass has failed")
	}
	first.do(reconcile.MirrorIdle, 1)
	second.becomeHead(2)

	second.do(reconcile.MirrorIdle, 2)
	must(t, os.Remove(first.dir+"/first"))
	first.becomeHead(3)
	if lost := followNewOwner(second, first, 3); len(lost) != 1 || filepath.Base(lost[0]) != "first" {
		t.Errorf("the lost files are %q", lost)
	}
}

// A shutdown hands the directory over without a comparison.
func TestFileDeletedOnTheStandbyIsSentAgain(t *testing.T) {
	old, next := newSettledPair(t)
	must(t, os.Remove(next.dir+"/first"))
	if !old.runFinalPass(1) {
		t.Fatal("the final pass has failed")
	}
	old.do(reconcile.MirrorIdle, 1)
	next.becomeHead(2)
	if _, err := os.Stat(next.dir + "/first"); err != nil {
		t.Error(err)
	}

	// What the service deletes on the new owner is no loss.
	must(t, os.Remove(next.dir+"/second"))
	if lost := followNewOwner(old, next, 2); len(lost) != 0 {
		t.Errorf("the lost files are %q", lost)
	}
}

// followNewOwner mirrors the new owner's directory to the former owner, and returns the files that the former owner has
// moved to its directory "lost".
func followNewOwner(old, next *member, epoch uint64) []string {
	old.do(reconcile.MirrorReceive, epoch)
	next.do(reconcile.MirrorSend, epoch)
	old.await("the copy follows the new owner", func(r cluster.DirectoryReport) bool { return r.Record.Position.Epoch == epoch })
	lost, _ := filepath.Glob(old.disk + "/" + homeName + "/*/*/lost/*/*")
	return lost
}

func TestAdviceGivesTheServiceNoForeignFiles(t *testing.T) {
	m := newMember(t, "n1")
	must(t, errors.Join(os.MkdirAll(m.dir, 0o755), os.WriteFile(m.dir+"/key", nil, 0o600)))
	result, err := Check(t.Context(), "", CheckRequest{Directory: shares.Directory{Path: m.dir, Services: testServices}})
	if remedy := result.Problem.Remedy(catalog.NewArgs("node", "n1"), nil); err != nil || remedy == "" || strings.Contains(remedy, "chown") {
		t.Errorf("got %q and %v", remedy, err)
	}
}
