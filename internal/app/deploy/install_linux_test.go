package deploy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"hacluster/internal/core/cluster"
)

const (
	testUpload = "0123456789abcdef"
	exitCut    = 9
)

// With the arguments "cut STORE ACTION STEPS", the test binary runs a job and exits after some steps without cleaning up.
func TestMain(m *testing.M) {
	unix.Umask(0o022)
	if len(os.Args) != 5 || os.Args[1] != "cut" {
		if free, _ := freeBytes("/dev/shm"); free > 2*reserveBytes { // The tests call fsync thousands of times.
			os.Setenv("TMPDIR", "/dev/shm")
		}
		os.Exit(m.Run())
	}
	left, _ := strconv.Atoi(os.Args[4])
	afterStep = func() {
		if left--; left == 0 {
			os.Exit(exitCut)
		}
	}
	if _, err := (Store{Dir: os.Args[2]}).run(Job{Action: Action(os.Args[3]), Upload: testUpload}); err != nil {
		panic(err)
	}
}

// fixture is a Tomcat with Debian's layout. Its webapps and work directories are writable by others.
type fixture struct {
	*testing.T
	root   string
	store  Store
	job    Job
	result Result // of the latest job
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, root: t.TempDir(), store: Store{Dir: t.TempDir()}}
	f.job = Job{Upload: testUpload, Allow: Overrides{Unused: true}, Target: Target{Base: f.at("base"), Hosts: []Host{{AppBase: f.at("base/webapps"), IsScanned: true}}}}
	for _, name := range []string{"etc/key.pem", "outside/secret", "outside/org/file", "base/webapps/idm.war", "base/webapps/idm/edited",
		"base/webapps/plain/index.jsp", "base/work/Catalina/localhost/idm/SESSIONS.ser"} {
		f.write(name)
	}
	f.must(os.Symlink("../etc", f.at("base/conf")), os.Chmod(f.at("base/webapps"), 0o775), os.Chmod(f.at("base/work"), 0o775))
	return f
}

func (f *fixture) at(name string) string { return filepath.Join(f.root, name) }

func (f *fixture) must(errs ...error) {
	f.Helper()
	if err := errors.Join(errs...); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) write(name string) {
	f.must(os.MkdirAll(filepath.Dir(f.at(name)), 0o755), os.WriteFile(f.at(name), []byte("old"), 0o604))
}

func (f *fixture) read(name string) string {
	content, _ := os.ReadFile(f.at(name))
	return string(content)
}

func (f *fixture) link(name, target string) {
	f.must(os.RemoveAll(f.at(name)), os.Symlink(f.at(target), f.at(name)))
}

func (f *fixture) upload(name, to, content string) {
	sum, size, err := Checksum(strings.NewReader(content))
	f.must(err, f.store.WriteChunk(testUpload, len(f.job.Files), 0, []byte(content)))
	f.job.Files = append(f.job.Files, cluster.DeployedFile{Name: name, To: to, Size: size, SHA256: sum})
}

func (f *fixture) run(action Action) error {
	f.job.Action = action
	result, err := f.store.run(f.job)
	f.result = result
	return err
}

// snapshot describes all files beneath a directory.
func (f *fixture) snapshot(dir string) map[string]string {
	all := map[string]string{}
	f.must(filepath.Walk(f.at(dir), func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		name, owner := strings.TrimPrefix(path, f.root), info.Sys().(*syscall.Stat_t)
		all[name] = fmt.Sprint(info.Mode(), owner.Uid, owner.Gid)
		if info.Mode().IsRegular() {
			all[name] += f.read(name)
		}
		return nil
	}))
	return all
}

func (f *fixture) want(dir string, want map[string]string) {
	f.Helper()
	if diff := cmp.Diff(want, f.snapshot(dir)); diff != "" {
		f.Fatal(diff)
	}
}

func (f *fixture) stat(name string) fs.FileInfo {
	info, err := os.Lstat(f.at(name))
	f.must(err)
	return info
}

func TestInstallAndRestore(t *testing.T) {
	f := newFixture(t)
	f.must(os.Chtimes(f.at("base/webapps/idm.war"), time.Time{}, time.Unix(1000, 5)))
	before := f.snapshot("")
	f.write("base/work/Catalina/localhost/idm/org/apache/jsp/index_jsp.class")
	f.upload("idm-2.3.war", "idm.war", newWAR)
	f.upload("plain.war", "", newWAR)
	f.upload("key.pem", "conf", "key")
	f.upload("cert.pem", f.at("etc/new.pem"), "")

	f.must(f.run(Preview), f.run(Seal), f.run(Install), f.run(Install), f.run(CheckRestore))
	if f.read("base/webapps/idm.war") != newWAR || f.read("base/webapps/plain.war") != newWAR || f.read("etc/key.pem") != "key" {
		t.Errorf("the new files are missing: %q", f.snapshot(""))
	}
	if old, added := f.stat("etc/key.pem").Mode(), f.stat("etc/new.pem").Mode(); old != 0o604 || added != 0o640 {
		t.Errorf("the modes are %v and %v", old, added)
	}
	for _, name := range []string{"base/webapps/idm", "base/webapps/plain", "base/work/Catalina/localhost/idm/org"} {
		if exists(f.at(name)) {
			t.Errorf("%s was not removed", name)
		}
	}
	if f.store.WriteChunk(testUpload, 0, 0, []byte("other")) == nil || f.run(Seal) == nil {
		t.Error("an installed upload can be changed")
	}

	f.write("base/webapps/idm/unpacked")
	f.must(f.run(Restore), f.run(Restore))
	f.want("", before)
	if got := f.stat("base/webapps/idm.war").ModTime(); !got.Equal(time.Unix(1000, 5)) {
		t.Errorf("the restored file has the time %v", got)
	}

	f.job.WasInstalled = true
	f.must(os.RemoveAll(f.store.path(testUpload, previousDir)))
	if err := f.run(CheckRestore); !errors.Is(err, errFilesGone) {
		t.Errorf("without the previous files: %v", err)
	}
}

func TestInterruptedJobCanBeRepeatedOrUndone(t *testing.T) {
	prepare := func() *fixture {
		f := newFixture(t)
		f.upload("idm.war", "", newWAR)
		f.upload("new.pem", "conf/", "key")
		f.must(f.run(Seal))
		return f
	}
	f := prepare()
	results := map[Action]map[string]string{Restore: f.snapshot("")}
	f.must(f.run(Install))
	results[Install] = f.snapshot("")

	for _, c := range [][2]Action{{Install, Install}, {Install, Restore}, {Restore, Restore}, {Restore, Install}} {
		for steps := 1; ; steps++ {
			f := prepare()
			if c[0] == Restore {
				f.must(f.run(Install))
			}
			cmd := exec.Command(os.Args[0], "cut", f.store.Dir, string(c[0]), strconv.Itoa(steps))
			output, err := cmd.CombinedOutput()
			if err == nil && steps > 5 {
				break
			}
			if war := f.read("base/webapps/idm.war"); cmd.ProcessState.ExitCode() != exitCut || war != "old" && war != newWAR {
				t.Fatalf("%s, step %d: %v %s; the file contains %q", c[0], steps, err, output, war)
			}
			for _, next := range []Action{c[1], Restore} {
				f.must(f.run(next))
				f.want("", results[next])
			}
		}
	}
}

func TestRefusalChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		to, want string
		prepare  func(*fixture)
	}{
		"outside":   {"../outside/", "outside the directories", func(*fixture) {}},
		"dot name":  {"...war", "not a valid file name", func(*fixture) {}},
		"appBase":   {"", "outside the directories", func(f *fixture) { f.job.Target.Hosts[0].AppBase = f.at("outside") }},
		"file link": {"", "can replace", func(f *fixture) { f.link("base/webapps/idm.war", "outside/secret") }},
		"pipe":      {"p.war", "special file", func(f *fixture) { f.must(unix.Mkfifo(f.at("base/webapps/p.war"), 0o600)) }},
		"dir link":  {"webapps/x/", "can replace", func(f *fixture) { f.link("base/webapps/x", "etc") }},
		"conf link": {"conf/", "can replace", func(f *fixture) { f.must(os.Chmod(f.at("base"), 0o775)) }},
		"widening":  {"../etc/", "outside the directories", func(f *fixture) { f.must(os.Chmod(f.at("base"), 0o775)) }},
		"overlap":   {"plain.war", "overwrite each other", func(f *fixture) { f.upload("index.jsp", "webapps/plain/", "new") }},
		"unpacked":  {"webapps/idm/WEB-INF/", "is unpacked from", func(*fixture) {}},
		"extension": {"idm", "does not end with .war", func(*fixture) {}},
		"checksum":  {"", "checksum", func(f *fixture) { f.must(f.store.WriteChunk(testUpload, 0, 0, []byte("x"))) }},
		"no WAR":    {"", "not a ZIP", func(f *fixture) { f.upload("other.war", "", "text") }},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.upload("idm.war", c.to, newWAR)
			c.prepare(f)
			before := f.snapshot("")
			if err := f.run(Seal); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if f.run(Install) == nil {
				t.Error("the refused upload was installed")
			}
			f.want("", before)
		})
	}
}

// The service's user replaces a path with a link at each step of an installation and of its rollback.
func TestLinksPlantedDuringJobLeadNowhere(t *testing.T) {
	defer func() { afterStep = func() {} }()
	for name, target := range map[string]string{"base/webapps": "outside", "base/webapps/idm": "outside",
		"base/webapps/idm.war": "outside/secret", "base/webapps/.had-deploy-0": "outside", "base/work/Catalina/localhost/idm": "outside"} {
		for step, reached := 0, true; reached; step++ {
			f := newFixture(t)
			f.upload("idm.war", "", newWAR)
			f.must(os.Chmod(f.at("base"), 0o775), os.Chmod(f.at("outside"), 0o700), f.run(Seal))
			outside, count := f.snapshot("outside"), 0
			afterStep = func() {
				f.want("outside", outside)
				if count == step {
					f.link(name, target)
				}
				count++
			}

			afterStep()
			_, _ = f.run(Install), f.run(Restore) // Both may fail.
			f.want("outside", outside)
			if exists(f.store.path(testUpload, "previous/0/idm/secret")) && f.isDirInStore("previous/0/idm") {
				t.Fatalf("%s, step %d: a foreign directory was saved", name, step)
			}
			reached = count > step
		}
	}
}

func (f *fixture) isDirInStore(name string) bool {
	info, err := os.Lstat(f.store.path(testUpload, name))
	return err == nil && info.IsDir()
}

func TestHardLinkPipeAndSetuidAreHarmless(t *testing.T) {
	f := newFixture(t)
	war := f.at("base/webapps/idm.war")
	f.must(os.Remove(war), os.Link(f.at("outside/secret"), war), unix.Chmod(war, 0o6755), unix.Mkfifo(f.at("base/webapps/idm/pipe"), 0o600))
	outside := f.snapshot("outside")
	f.upload("idm.war", "", newWAR)
	f.must(f.run(Seal))
	for _, action := range []Action{Install, Restore} {
		f.must(f.run(action))
		f.want("outside", outside)
		if mode := f.stat("base/webapps/idm.war").Mode(); mode != 0o755 {
			t.Errorf("%s: the mode is %v", action, mode)
		}
	}
}

// The process of a killed agent gets the lock only after the next agent has started another job.
func TestLateProcessDoesNothing(t *testing.T) {
	f, runDir := newFixture(t), t.TempDir()
	f.upload("idm.war", "", newWAR)
	before, late := f.snapshot(""), filepath.Join(runDir, "late")
	f.must(f.run(Seal), writeJSON(late, Job{Action: Install, Upload: testUpload}))

	defer func() { afterStep = func() {} }()
	wasLocked := false
	afterStep = func() {
		dir, err := os.Open(f.store.Dir)
		f.must(err)
		defer dir.Close()
		wasLocked = unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil
	}
	_, err := Delegate(runDir, Job{Action: Restore, Upload: testUpload}, func(file string) error {
		defer f.store.Serve(late)
		return f.store.Serve(file)
	})
	if err != nil || !wasLocked {
		t.Errorf("locked: %v, error: %v", wasLocked, err)
	}
	f.want("", before)
}

func TestPrune(t *testing.T) {
	s := Store{Dir: t.TempDir()}
	upload := func(name string, result cluster.DeploymentResult) cluster.Deployment {
		if err := s.WriteChunk(name+testUpload, 0, 0, nil); err != nil {
			t.Fatal(err)
		}
		return cluster.Deployment{Upload: name + testUpload, Result: result}
	}
	upload("unstarted", "")
	st := cluster.State{Rolling: &cluster.RollingRun{Deployment: new(upload("running", ""))}, Deployments: []cluster.Deployment{
		upload("old", cluster.DeploymentSucceeded), upload("current", cluster.DeploymentSucceeded), upload("bad", cluster.DeploymentRolledBack)}}

	for hours, want := range []string{"current running unstarted ", "current running "} {
		err := s.Prune(st, time.Now().Add(time.Duration(hours)*time.Hour))
		entries, _ := os.ReadDir(s.Dir)
		got := ""
		for _, e := range entries {
			got += strings.TrimSuffix(e.Name(), testUpload) + " "
		}
		if err != nil || got != want {
			t.Errorf("after %d hours: %q, %v", hours, got, err)
		}
	}
}
