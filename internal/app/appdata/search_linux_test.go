package appdata

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"hacluster/internal/core/catalog"
)

const serviceUID = 54321

// site is a directory of the service's user. Scripts run in it, and have its path in $R.
type site struct {
	*testing.T
	root string
}

func newSite(t *testing.T) site {
	if os.Geteuid() != 0 {
		t.Skip("only root can start a process as another user")
	}
	all := systemDirs
	systemDirs = slices.DeleteFunc(slices.Clone(all), func(dir string) bool { return dir == "/tmp" })
	initPID = os.Getpid() // In a chroot or a private mount namespace, PID 1 has other mounts than the test.
	root, err := os.MkdirTemp("/tmp", "appdata")
	t.Cleanup(func() { systemDirs, initPID = all, 1; os.RemoveAll(root) })
	s := site{t, root}
	s.must(err)
	s.must(os.Chown(root, serviceUID, serviceUID))
	return s
}

func (s site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// command returns a script that runs as the service's user. "write" creates files as a service does, and "unpack" as
// an installer does.
func (s site) command(script string) *exec.Cmd {
	cmd := exec.Command("/bin/sh", "-ec", `R=$PWD
		write() { for f; do mkdir -p "$(dirname "$f")"; echo x >"$f"; done; }
		unpack() { write "$@"; touch -t 202001010000 "$@"; }
		`+script)
	cmd.Dir, cmd.Env, cmd.Stderr = s.root, []string{"PATH=/usr/bin:/bin"}, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: serviceUID, Gid: serviceUID}}
	return cmd
}

// start runs a script, and then a process with the options on its command line. That process is a child of the script, so
// the files of the script are older than the process, however long the script takes.
func (s site) start(script, options string) []Service {
	cmd := s.command(script + "\ncd /; sh -c 'echo $$; read line' " + options + "; exit")
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	s.must(cmd.Start())
	s.Cleanup(func() { stdin.Close(); _ = cmd.Wait() })

	var pid int
	_, err := fmt.Fscanln(stdout, &pid)
	s.must(err)
	return []Service{{PIDs: []int{pid}}}
}

func (s site) expect(r Result, want string) {
	s.Helper()
	var got []string
	for _, d := range r.Directories {
		got = append(got, strings.TrimPrefix(d.Path, s.root+"/"))
		if d.IsUnpacked {
			got = append(got, "(unpacked)")
		}
	}
	if strings.Join(got, " ") != want {
		s.Errorf("got %+v, want %q", r, want)
	}
}

func TestSearch(t *testing.T) {
	var war bytes.Buffer
	archive := zip.NewWriter(&war)
	for _, name := range []string{"WEB-INF/web.xml", "images/logo.png", "upload/README"} {
		_, _ = archive.Create(name)
	}
	archive.Close()

	const base = "-Dcatalina.base=$R/t"
	const tomcat = `export HOME=$R/t; mkdir t; cd t
		write LICENSE conf/a bin/a lib/a.jar logs/a.txt temp/a work/a gc.log.1 webapps/ROOT/index.html webapps/ROOT/img/a.png
		write webapps/ROOT/js/file-upload/a.png webapps/ROOT/uploads/index.html .java/fonts/a
		echo '<Server><Service><Engine><Host name="localhost"/></Engine></Service></Server>' >conf/server.xml
		cp ../shop.war webapps; mkdir webapps/shop; cd webapps/shop
		write WEB-INF/web.xml images/logo.png upload/README WEB-INF/classes/local.properties WEB-INF/web.xml.bak
		`
	for _, c := range []struct{ name, script, options, want string }{
		{"plain Tomcat", tomcat, base, ""},
		{"uploads in a WAR", tomcat + "write upload/2026/1/a.pdf", base, "t/webapps/shop/upload (unpacked)"},
		{"pages in WEB-INF", tomcat + "write WEB-INF/pages/a/Main.txt", base, "t/webapps/shop/WEB-INF/pages (unpacked)"},
		{"link out of a WAR", tomcat + "write $R/files/a; ln -s $R/files .", base, "files (unpacked)"},
		{"previous WAR", tomcat + "unpack META-INF/war-tracker images/old.png", base, ""},
		{"uploads in a directory", tomcat + "unpack ../ROOT/img/uploads/a.png", base, "t/webapps/ROOT/img/uploads"},
		{"beside Tomcat", tomcat + "write $R/t/wiki-files/Main.txt", base, "t/wiki-files"},
		{"workspace", "export HOME=$R; unpack .profile .cache/a .local/share/refine/1.project/data.zip", "", ".local/share/refine"},
		{"installed in the home", "export HOME=$R; unpack app.jar README doc/manual.pdf", "", ""},
		{"state directory", "export STATE_DIRECTORY=$R/a:$R/b; mkdir a; unpack b/c/d", "", "b"},
		{"options", "unpack a/a; write b/b c/c", "-Drefine.data_dir=$R/a -Dlog.dir=$R/b -Djava.io.tmpdir=$R/c", "a"},
		{"open files", "write h2/a.mv.db index/write.lock b/audit; exec 3<>h2/a.mv.db 4>index/write.lock 5>>b/audit", "", "h2 index"},
		{"declared through a link", "write a/a; ln -s a declared", "--data $R/a", ""},
		{"hostile name", `export HOME=$R/h; write 'h/$(reboot)/a'`, "", "h"},
		{"loops and pipes", "export HOME=$R; ln -s a a; ln -s . b; ln -s / c; mkfifo d", "", ""},
		{"crowded", "mkdir a; for i in $(seq 5000); do echo >a/$i; done", "--data $R/a", "a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t)
			s.must(os.WriteFile(s.root+"/shop.war", war.Bytes(), 0o644))
			s.must(os.Chmod(s.root+"/shop.war", 0o644))
			s.expect(Search(t.Context(), s.start(c.script, c.options), []string{s.root + "/declared"}), c.want)
		})
	}
}

func TestOnlyIrreplaceableDataPreventsAMove(t *testing.T) {
	for script, want := range map[string]string{
		"write d/invoice.pdf":                                 "d",
		"write 'd(new)/invoice.pdf'":                          "d(new)",
		"write d/app.mv.db":                                   "d",
		"write d/cache/1/2 d/cache/1/3 d/invoices/1.pdf":      "d",
		"write d/index/_0.cfs d/users.sqlite":                 "d",
		"write d/a.sql.gz d/b.pdf":                            "d",
		"write uploads/schema.sql":                            "uploads",
		"write d/thumbs/a.png d/uploads/a.png":                "d",
		"write imageCache/ab/cd/1 d/cache/1":                  "",
		"write search/_0.cfs search/_0.si search/segments_1":  "",
		"write search-index/a/b.dat":                          "",
		"write uploads/thumbnails/a.png":                      "",
		"write nightly/shop-20270105.sql.gz db-dumps/shop.gz": "",
	} {
		t.Run(script, func(t *testing.T) {
			s := newSite(t)
			r := Search(t.Context(), s.start("export HOME=$R; "+script, ""), nil)
			if len(r.Directories) == 0 {
				t.Error("there is no warning")
			}
			r.Directories = slices.DeleteFunc(r.Directories, func(d Directory) bool { return !d.PreventsMove() })
			s.expect(r, want)
		})
	}
}

func TestOneDeclarationCoversDatedDirectories(t *testing.T) {
	s := newSite(t)
	const script = "write app/app.jar app/2027-01-04/a app/export_20270105/a db/2027/01/05/a.db; exec 3<>db/2027/01/05/a.db"
	services := s.start(script, "-Dapp.home=$R/app")
	s.expect(Search(t.Context(), services, nil), "app db")

	s.must(s.command("write app/2027-01-06/a").Run())
	s.expect(Search(t.Context(), services, []string{s.root + "/app", s.root + "/db"}), "")
}

func TestSearchHasOnlyThePermissionsOfTheService(t *testing.T) {
	s := newSite(t)
	services := s.start("write open/a closed/a; chmod 700 closed", "--data $R/open --data $R/closed")
	s.must(os.Chown(s.root+"/closed", 0, 0))
	s.must(os.Chown(s.root+"/closed/a", 0, 0))
	s.expect(Search(t.Context(), services, nil), "open")
}

// A package creates /var/lib/wiki for root, and gives only a subdirectory to the service.
func TestSearchFindsDataBelowDirectoryOfRoot(t *testing.T) {
	s := newSite(t)
	all := usualParents
	usualParents = []string{s.root}
	t.Cleanup(func() { usualParents = all })

	services := s.start("write wiki/data/pages.sqlite; unpack wiki/themes/logo.png", "")
	s.must(os.Chown(s.root+"/wiki", 0, 0))
	s.expect(Search(t.Context(), services, nil), "wiki/data")
}

func TestSearchLimitsItsFindings(t *testing.T) {
	s := newSite(t)
	r := Search(t.Context(), s.start("export HOME=$R; for i in $(seq 20); do write d$i/a; done", ""), nil)
	if len(r.Directories) != maxDirectories || !r.IsIncomplete {
		t.Errorf("got %+v", r)
	}
}

// Every access to a FUSE mount without a server blocks, as it does on NFS while the file server is down.
func TestSearchDoesNotTouchAHungShare(t *testing.T) {
	s := newSite(t)
	services := s.start("export HOME=$R; mkdir nas; ln -s nas/shop uploads; write wiki/a", "--data $R/nas/db")
	device, err := syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		t.Skip("FUSE is not available:", err)
	}
	defer syscall.Unmount(s.root+"/nas", syscall.MNT_DETACH)
	defer syscall.Close(device)
	options := fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other", device)
	if err := syscall.Mount("hung", s.root+"/nas", "fuse", 0, options); err != nil {
		t.Skip("FUSE is not available:", err)
	}

	r := Search(t.Context(), services, []string{s.root + "/nas/declared"})
	s.expect(r, "nas/db nas/shop wiki")
	s.expect(Result{Directories: recheck(nil, nil, r.Directories, false)}, "nas/db nas/shop wiki")
}

func TestMonitorRemembersData(t *testing.T) {
	s := newSite(t)
	services := s.start("mkdir a b c", "--data $R/a --data $R/b --data $R/c")
	cfg := Config{File: path.Join(t.TempDir(), "found"), Log: slog.Default(), OnChange: func() {},
		Services: func(context.Context, string) ([]Service, error) { return services, nil }}

	// Each step is a new agent.
	expectAfter := func(script, want string, declared ...string) {
		t.Helper()
		s.must(s.command(script).Run())
		m := NewMonitor(cfg)
		m.Refresh(t.Context())
		m.Configure(map[string][]string{"shop": declared})
		m.Refresh(t.Context())
		got := ""
		for _, c := range m.Conditions() {
			got += strings.ReplaceAll(c.Args["local"], s.root+"/", "")
		}
		if got != want {
			t.Errorf("after %q: got %q, want %q", script, got, want)
		}
	}
	expectAfter("", "")
	expectAfter("write a/1 a/2 b/1 c/1", "a, b, c")
	services[0].PIDs = nil
	expectAfter("rm a/1", "a, b, c")
	expectAfter("rm a/2", "b, c")
	expectAfter("rm -r b", "c")
	expectAfter("", "", s.root)
}

func TestRestartErasesNoEvidence(t *testing.T) {
	s := newSite(t)
	all, slack := usualParents, installationTime
	usualParents, installationTime = []string{s.root}, 0
	t.Cleanup(func() { usualParents, installationTime = all, slack })

	// The last file is written until the clock of the file system has advanced.
	services := s.start(`write documents/invoice.pdf copied/LICENSE copied/app.jar site/app.jar
		until [ site/scan.pdf -nt site/app.jar ]; do write site/scan.pdf; done`, "")
	s.expect(Search(t.Context(), services, nil), "documents site")
}

func TestPIDFileOfTheUnitIsNoData(t *testing.T) {
	s := newSite(t)
	services := s.start("export HOME=$R/t; write t/tomcat.pidfile", "--data $R/t")
	earlier := Search(t.Context(), services, nil)
	s.expect(earlier, "t")

	services[0].PIDFile = s.root + "/t/tomcat.pidfile"
	m := NewMonitor(Config{Services: func(context.Context, string) ([]Service, error) { return services, nil }})
	s.expect(Result{Directories: m.searchGroup(t.Context(), "shop", nil, earlier.Directories)}, "")
}

func TestReportsNameAFileOfEachDirectory(t *testing.T) {
	m := &Monitor{declared: map[string][]string{"shop": nil}, found: map[string][]Directory{"shop": {{Path: "/data", Example: "a/1.pdf"}}}}
	if got := m.Undeclared("shop"); len(got) != 1 || got[0].Example != "/data/a/1.pdf" {
		t.Errorf("the report has %+v", got)
	}
	found := m.Conditions()[0]
	for _, text := range []string{found.Kind().Describe(found.Args, catalog.Message{}, nil).Cause, catalog.NewDataWarning("shop", "n1", found.Args).String()} {
		if !strings.Contains(text, "/data/a/1.pdf") {
			t.Errorf("no file is named in %q", text)
		}
	}
}
