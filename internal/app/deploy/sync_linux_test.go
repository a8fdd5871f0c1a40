//go:build integration

package deploy

import (
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// A syncFixture has the files of two members in the directories "source" and "receiver". The service runs as nobody.
type syncFixture struct {
	*testing.T
	dir   string
	files servicefs.FS
	store Store

	application      *installation.Application // in whose unpacked directory the source has the file
	isListed         bool
	isFollowUp       bool
	isNamedByService bool
	webUser          string // the account of a second service, if there is one

	beforeInstall func()
}

const syncedServiceUID = 65534

func newSyncFixture(t *testing.T) syncFixture {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	f := syncFixture{T: t, dir: t.TempDir(), store: Store{Dir: t.TempDir()}, files: servicefs.ForConfiguredPaths(servicefs.User{Name: "nobody"})}
	f.must(os.Chmod(filepath.Dir(f.dir), 0o755), os.Chmod(f.dir, 0o755))
	f.write("source/file", "new")
	f.write("receiver/file", "old")
	return f
}

func (f syncFixture) at(name string) string { return filepath.Join(f.dir, name) }

func (f syncFixture) must(all ...error) {
	f.Helper()
	if err := errors.Join(all...); err != nil {
		f.Fatal(err)
	}
}

func (f syncFixture) write(name, content string) {
	f.must(os.MkdirAll(filepath.Dir(f.at(name)), 0o755), os.WriteFile(f.at(name), []byte(content), 0o644))
}

func (f syncFixture) expect(name, want string) {
	f.Helper()
	if got, _ := os.ReadFile(f.at(name)); string(got) != want {
		f.Errorf("%s contains %q, want %q", name, got, want)
	}
}

// sync transfers, seals and installs one file, and then carries out further actions.
func (f syncFixture) sync(name string, further ...Action) error {
	upload := rand.Text()
	store, targets := f.store, map[string]Target{"service": {Base: f.at("receiver"), User: "nobody",
		Paths: []string{f.at("receiver/private/own.key")}, Hosts: []Host{{AppBase: f.at("receiver/webapps"), IsScanned: true, UnpackWARs: true}}}}
	id := drift.FileID{Resource: "service"}
	if f.webUser != "" {
		targets["apache"] = Target{User: f.webUser, StartsAsRoot: true}
	}
	if f.webUser != "" && !f.isNamedByService {
		id.Resource = ""
	}
	at := drift.Location{Path: f.at("source/" + name), Files: f.files, Application: f.application}
	var content []byte
	file, err := ReadSynced(id, at, targets,
		func(r io.Reader) (err error) {
			content, err = io.ReadAll(r)
			return errors.Join(err, store.WriteChunk(upload, 0, 0, content))
		})
	if err != nil {
		return err
	}
	file.SHA256, _, _ = Checksum(strings.NewReader(string(content)))

	job := &SyncJob{Targets: targets, OwnNames: []string{"tomcat2"}, IsFollowUp: f.isFollowUp,
		Items: []SyncItem{{SyncedFile: file, Destination: f.at("receiver/" + name), Target: id.Resource, IsListed: f.isListed,
			IsNamedByService: f.isNamedByService}}}
	for _, action := range append([]Action{PreviewSync, SealSync, InstallSync}, further...) {
		if action == InstallSync && f.beforeInstall != nil {
			f.beforeInstall()
		}
		if _, err := store.run(Job{Action: action, Upload: upload, Sync: job}); err != nil {
			return err
		}
	}
	return nil
}

func TestSyncReadsWithTheRightsOfTheService(t *testing.T) {
	f := newSyncFixture(t)
	f.must(os.Chown(f.at("source"), syncedServiceUID, 0), os.Chown(f.at("receiver"), syncedServiceUID, 0))
	f.must(os.WriteFile(f.at("secret"), []byte("secret"), 0o600), os.Symlink(f.at("secret"), f.at("source/link")))
	if err := f.sync("link"); !errors.Is(err, os.ErrPermission) {
		t.Errorf("got %v", err)
	}
	f.expect("receiver/link", "")
}

func TestSyncKeepsContentOfTheServiceOutOfRootsFiles(t *testing.T) {
	const noID = "\xff\xff\xff\xff"
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00" + noID + "\x02\x00\x07\x00\xfe\xff\x00\x00" + // nobody may write
		"\x04\x00\x05\x00" + noID + "\x10\x00\x07\x00" + noID + "\x20\x00\x05\x00" + noID
	for how, grant := range map[string]func(string) error{
		"owner": func(path string) error { return os.Chown(path, syncedServiceUID, 0) },
		"ACL":   func(path string) error { return unix.Setxattr(path, "system.posix_acl_access", []byte(acl), 0) },
	} {
		for _, granted := range []string{"", "/file"} {
			t.Run(how+granted, func(t *testing.T) {
				f := newSyncFixture(t)
				f.must(grant(f.at("source" + granted)))
				if f.sync("file") == nil {
					t.Error("the sync was not refused")
				}
				f.expect("receiver/file", "old")

				f.must(grant(f.at("receiver"+granted)), f.sync("file"))
				f.expect("receiver/file", "new")
			})
		}
	}
}

// The receiver's directory is the resource's Base, in which root writes the files that root has selected.
func TestSyncWritesAPathThatTheServiceNamesOnlyAsItsUser(t *testing.T) {
	f := newSyncFixture(t)
	f.isNamedByService = true
	f.write("source/new", "new")
	f.write("receiver/removed", "old")
	f.must(os.Symlink("file", f.at("source/link")))
	for name, want := range map[string]string{"file": "old", "new": "", "link": "", "removed": "old"} {
		if f.sync(name) == nil {
			t.Errorf("the sync of %s was not refused", name)
		}
		f.expect("receiver/"+name, want)
	}

	// A link in the user's own directory does not lend root's rights either.
	f.write("source/own/file", "new")
	f.must(os.Mkdir(f.at("receiver/own"), 0o755), os.Chown(f.at("receiver/own"), syncedServiceUID, 0), os.Symlink("../file", f.at("receiver/own/file")))
	if f.sync("own/file") == nil {
		t.Error("the sync through a link was not refused")
	}
	f.expect("receiver/file", "old")

	f.must(os.Remove(f.at("receiver/own/file")), f.sync("own/file"))
	f.expect("receiver/own/file", "new")

	// The user of another service neither writes the file nor has its content written.
	f.webUser = "daemon"
	f.write("source/own/file", "other")
	f.must(os.Chown(f.at("source/own/file"), 1, 0))
	if f.sync("own/file") == nil {
		t.Error("the content of another service was not refused")
	}
	f.expect("receiver/own/file", "new")
}

func TestSyncOfALink(t *testing.T) {
	f := newSyncFixture(t)
	f.must(os.Symlink("file", f.at("source/link")), f.sync("link", InstallSync, RestoreSync, RestoreSync))
	f.expect("receiver/link", "")
	f.expect("receiver/file", "old")

	// A link that leads elsewhere is replaced, and its previous target stays.
	f.write("receiver/other", "other")
	f.must(os.Symlink("other", f.at("receiver/link")), f.sync("link"))
	f.expect("receiver/link", "new")
	f.expect("receiver/other", "other")

	f.write("receiver/file", "ServerName tomcat2")
	f.must(os.Remove(f.at("receiver/link")), f.sync("link"))
	f.expect("receiver/link", "ServerName tomcat2")
}

func TestSyncedFileFromAPrivateDirectoryStaysPrivate(t *testing.T) {
	f := newSyncFixture(t)
	f.write("source/private/key", "key")
	f.must(os.Chmod(f.at("source/private"), 0o700), f.sync("private/key"))
	f.expect("receiver/private/key", "key")
	if _, err := servicefs.ForUser(servicefs.User{Name: "nobody"}).ReadFile(f.at("receiver/private/key"), 1); !errors.Is(err, os.ErrPermission) {
		t.Errorf("another user reads the key: %v", err)
	}
}

// The service declares that a directory of root is unpacked from an archive, whose entries then stand for the files there.
func TestSyncKeepsEntriesOfArchivesOutOfRootsDirectories(t *testing.T) {
	for name, c := range map[string]struct {
		archiveOwner, baseOwner int
		prefix                  string
	}{
		"archive of the service in a directory of root": {archiveOwner: syncedServiceUID},
		"archive of root": {},
		"archive that only the service's process finds": {archiveOwner: syncedServiceUID, baseOwner: syncedServiceUID, prefix: "/proc/self/fd/6"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSyncFixture(t)
			f.write("own.war", makeWAR("x.sh"))
			f.write("receiver/extra/a.conf", "")
			f.must(os.Chown(f.at("own.war"), c.archiveOwner, 0), os.Chown(f.at("receiver"), c.baseOwner, 0))
			f.files = servicefs.ForUser(servicefs.User{Name: "nobody"})
			f.application = &installation.Application{Source: c.prefix + f.at("own.war"), Unpacked: f.at("source/extra")}

			if err := f.sync("extra/x.sh"); err == nil || exists(f.at("receiver/extra/x.sh")) {
				t.Errorf("the sync was not refused: %v", err)
			}
			if c.prefix == "" {
				f.must(os.Chown(f.at("receiver/extra"), syncedServiceUID, 0), f.sync("extra/x.sh"))
			}
		})
	}
}

func TestSyncFollowsLinkOfThirdAccountWithItsRights(t *testing.T) {
	const daemon = 1
	f := newSyncFixture(t)
	f.isListed = true
	for _, member := range []string{"source", "receiver"} {
		f.must(os.Chown(f.at(member), daemon, daemon), os.Chown(f.at(member+"/file"), daemon, daemon), os.Chmod(f.at(member+"/file"), 0o600))
		f.must(os.Symlink("file", f.at(member+"/link")), os.Lchown(f.at(member+"/link"), daemon, daemon))
	}
	f.must(f.sync("link"))
	f.expect("receiver/file", "new")

	f.write("vault/file", "of root")
	f.must(os.Remove(f.at("receiver/link")), os.Symlink("../vault/file", f.at("receiver/link")))
	if f.sync("link") == nil {
		t.Error("the sync was not refused")
	}
	f.expect("vault/file", "of root")
}

func TestSyncKeepsFilesOfThirdAccountOutOfRootsDirectories(t *testing.T) {
	const daemon = 1
	f := newSyncFixture(t)
	f.isListed = true
	f.write("source/new.sh", "chosen")
	f.must(os.Chown(f.at("source"), daemon, daemon))
	if err := f.sync("new.sh"); err == nil || !strings.Contains(err.Error(), "other than root") {
		t.Errorf("got %v", err)
	}
	f.expect("receiver/new.sh", "")

	f.must(os.Chown(f.at("receiver"), daemon, daemon), f.sync("new.sh"))
	f.expect("receiver/new.sh", "chosen")

	// Root has moved the file of an administrator into its own directory.
	f = newSyncFixture(t)
	f.must(os.Chown(f.at("source/file"), daemon, daemon), f.sync("file"))
	f.expect("receiver/file", "new")
}

func TestSyncOfRootsKeyInDirectoryOfAnotherAccount(t *testing.T) {
	for name, uid := range map[string]int{"nobody": syncedServiceUID, "daemon": 1} {
		for _, file := range []string{"file", "new.key"} {
			t.Run(name+"/"+file, func(t *testing.T) {
				f := newSyncFixture(t)
				f.isListed, f.files = true, servicefs.ForWorkers(servicefs.User{Name: "nobody"})
				f.write("source/"+file, "key")
				f.must(os.Chown(f.at("source"), uid, 0), os.Chown(f.at("receiver"), uid, 0), os.Chmod(f.at("source/"+file), 0o600),
					os.Chmod(f.at("receiver/file"), 0o600), f.sync(file))
				f.expect("receiver/"+file, "key")
				if f.canRead(name, f.at("receiver/"+file)) {
					t.Error("the owner of the directory can read the key")
				}

				// The account cannot bring another secret there.
				f.must(os.WriteFile(f.at("secret"), []byte("secret"), 0o600))
				for link, create := range map[string]func(string, string) error{"hard": os.Link, "symbolic": os.Symlink} {
					f.must(create(f.at("secret"), f.at("source/"+link)))
					if err := f.sync(link); !errors.Is(err, os.ErrPermission) {
						t.Errorf("%s link: got %v", link, err)
					}
					f.must(os.Remove(f.at("source/" + link)))
				}
			})
		}
	}
}

// An account from LDAP is not in /etc/passwd, but has the same ID on all members.
func TestSyncKeepsAccessOfAccountFromDirectoryService(t *testing.T) {
	const id = 201_234
	f := newSyncFixture(t)
	for _, file := range []string{"source/file", "receiver/file"} {
		f.must(os.Chown(f.at(file), 0, id), os.Chmod(f.at(file), 0o640))
	}
	f.must(f.sync("file"))
	if file, _ := statEntry(f.at("receiver/file")); file.Gid != id || file.Mode&0o777 != 0o640 {
		t.Errorf("the file has the group %d and the mode %o", file.Gid, file.Mode)
	}
}

// listKept returns the first byte of each kept version of the receiver's file, sorted.
func (f syncFixture) listKept() string {
	paths, _ := filepath.Glob(f.store.keptPath("") + "/*/*" + f.at("receiver/file"))
	var versions []byte
	for _, path := range paths {
		content, err := os.ReadFile(path)
		f.must(err)
		versions = append(versions, content[0])
		if f.canRead("nobody", path) {
			f.Errorf("the service can read %s", path)
		}
	}
	slices.Sort(versions)
	return string(versions)
}

func (f syncFixture) canRead(name, path string) bool {
	_, err := servicefs.ForUser(servicefs.User{Name: name}).ReadFile(path, 100)
	return err == nil
}

func TestSyncKeepsPreviousSettingsFor30Days(t *testing.T) {
	f := newSyncFixture(t)
	f.must(os.Chmod(f.store.Dir, 0o755))
	f.write("receiver/file", "1")
	for _, version := range []string{"2", "3"} {
		f.write("source/file", version)
		f.must(f.sync("file", InstallSync))
	}
	f.must(os.Remove(f.at("source/file")), f.sync("file"))

	for _, c := range []struct {
		days time.Duration
		want string
	}{{29, "123"}, {31, ""}} {
		f.must(f.store.Prune(cluster.State{}, time.Now().Add(c.days*24*time.Hour)))
		if got := f.listKept(); got != c.want {
			t.Errorf("after %d days, the kept versions are %q, want %q", c.days, got, c.want)
		}
	}
}

func TestSyncDisclosesNoPrivateContent(t *testing.T) {
	const daemon = 1
	for name, c := range map[string]struct {
		prepare         func(f syncFixture) error
		isForTheService bool
	}{
		"group of the service": {func(f syncFixture) error {
			return errors.Join(os.Chown(f.at("source/file"), 0, Target{User: "nobody"}.account().GID), os.Chmod(f.at("source/file"), 0o640))
		}, true},
		"ACL": {func(f syncFixture) error {
			return fsutil.WriteACL(f.at("source/file"), addReaders(0o600, []int{syncedServiceUID}))
		}, true},
		"ACL that grants the group nothing": {func(f syncFixture) error {
			return errors.Join(os.Chown(f.at("source/file"), 0, daemon), fsutil.WriteACL(f.at("source/file"), addReaders(0o600, []int{syncedServiceUID})))
		}, true},
		"ACL on the receiver": {func(f syncFixture) error {
			return errors.Join(os.Chmod(f.at("source/file"), 0o640), fsutil.WriteACL(f.at("receiver/file"), addReaders(0o640, []int{daemon, syncedServiceUID})))
		}, false},
		"third account, and the service on the receiver": {func(f syncFixture) error {
			return errors.Join(os.Chmod(f.at("source/file"), 0o600), os.Chown(f.at("source/file"), 2, 2), os.Chmod(f.at("receiver/file"), 0o600),
				os.Chown(f.at("receiver/file"), syncedServiceUID, 0))
		}, false},
		"private directory, and one of the service's group on the receiver": {func(f syncFixture) error {
			return errors.Join(os.Chmod(f.at("source"), 0o700), os.Chmod(f.at("receiver"), 0o750), os.Chown(f.at("receiver"), 0, Target{User: "nobody"}.account().GID))
		}, false},
		"only root, and another owner on the receiver": {func(f syncFixture) error {
			return errors.Join(os.Chmod(f.at("source/file"), 0o600), os.Chmod(f.at("receiver/file"), 0o600), os.Chown(f.at("receiver/file"), daemon, 0))
		}, false},
		"file of the service in a directory of root": {func(f syncFixture) error {
			return errors.Join(os.Chown(f.at("source/file"), syncedServiceUID, 0), os.Chmod(f.at("source/file"), 0o600),
				os.Chown(f.at("receiver/file"), syncedServiceUID, 0))
		}, true},
		"only root":         {func(f syncFixture) error { return os.Chmod(f.at("source/file"), 0o600) }, false},
		"private directory": {func(f syncFixture) error { return os.Chmod(f.at("source"), 0o700) }, false},
		"another owner and group": {func(f syncFixture) error {
			return errors.Join(os.Chmod(f.at("source/file"), 0o640), os.Chmod(f.at("receiver/file"), 0o640),
				os.Chown(f.at("receiver/file"), daemon, daemon))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSyncFixture(t)
			f.must(c.prepare(f), f.sync("file"))
			f.expect("receiver/file", "new")
			if f.canRead("daemon", f.at("receiver/file")) {
				t.Error("another account can read the file")
			}
			if got := f.canRead("nobody", f.at("receiver/file")); got != c.isForTheService {
				t.Errorf("the service can read the file: %v", got)
			}
		})
	}
}

func TestSyncLeavesTheFileOfTheOldVersion(t *testing.T) {
	for _, owner := range []int{0, syncedServiceUID} {
		f := newSyncFixture(t)
		for member, name := range map[string]string{"source": "app-3.12.jar", "receiver": "app-3.11.jar"} {
			f.write(member+"/"+name, name)
			f.must(os.Symlink(name, f.at(member+"/app.jar")), os.Chown(f.at(member), owner, 0))
		}
		f.must(f.sync("app.jar", RestoreSync))
		if link, _ := os.Readlink(f.at("receiver/app.jar")); link != "app-3.11.jar" {
			t.Errorf("the restored link is %q", link)
		}

		f.must(f.sync("app.jar"))
		f.expect("receiver/app.jar", "app-3.12.jar")
		f.expect("receiver/app-3.11.jar", "app-3.11.jar")
	}
}

func TestSyncLeavesTheCertificateOfAnExcludedKey(t *testing.T) {
	f := newSyncFixture(t)
	for _, member := range []string{"source", "receiver"} {
		certificate, key := newFixture(t).newKeyPair()
		f.write(member+"/certs/site.crt", string(certificate))
		f.write(member+"/private/own.key", string(key))
	}
	if err := f.sync("certs/site.crt"); err == nil || !strings.Contains(err.Error(), "own.key") {
		t.Errorf("got %v", err)
	}
}

func TestSyncedFileFromAPrivateDirectoryInTheDocumentRootStaysPrivate(t *testing.T) {
	f := newSyncFixture(t)
	f.isListed, f.files = true, servicefs.ForWorkers(servicefs.User{Name: "nobody"})
	f.write("source/private/secret", "secret")
	for _, member := range []string{"source", "receiver"} {
		f.must(os.Chown(f.at(member), syncedServiceUID, 0), os.Chmod(f.at(member), 0o750))
	}
	f.must(os.Chmod(f.at("source/private"), 0o700), f.sync("private/secret"))
	f.expect("receiver/private/secret", "secret")
	if f.canRead("nobody", f.at("receiver/private/secret")) {
		t.Error("the service can read the file")
	}
}

func TestSyncLeavesTheOldVersionBehindSeveralLinks(t *testing.T) {
	f := newSyncFixture(t)
	for member, version := range map[string]string{"source": "3.12", "receiver": "3.11"} {
		f.write(member+"/app-"+version+".jar", version)
		f.write(member+"/"+version+"/app.jar", version)
		f.must(os.Symlink("app-"+version+".jar", f.at(member+"/current.jar")), os.Symlink("current.jar", f.at(member+"/app.jar")),
			os.Symlink(version, f.at(member+"/current")))
	}
	f.must(f.sync("app.jar"))
	f.expect("receiver/app.jar", "3.12")
	f.expect("receiver/app-3.11.jar", "3.11")

	if err := f.sync("current/app.jar"); err == nil || !strings.Contains(err.Error(), "another version") {
		t.Errorf("got %v", err)
	}
	f.expect("receiver/3.11/app.jar", "3.11")
}

func TestKeptFileIsIndependentOfTheOriginal(t *testing.T) {
	f := newSyncFixture(t)
	f.write("receiver/file", "1")
	f.must(os.Link(f.at("receiver/file"), f.at("second-name")), f.sync("file"))
	f.write("second-name", "2")
	if got := f.listKept(); got != "1" {
		t.Errorf("the kept version is %q", got)
	}
}

func TestCompleteUploadAcceptsOnlyItsOwnChunks(t *testing.T) {
	const upload = "abcdefghijklmnopqrstuvwxyz"
	s := Store{Dir: t.TempDir()}
	if err := errors.Join(s.WriteChunk(upload, 0, 0, []byte("content")), s.WriteSyncRecord(upload, SyncRecord{})); err != nil {
		t.Fatal(err)
	}
	for data, isAccepted := range map[string]bool{"content": true, "changed": false, "content and more": false} {
		if err := s.WriteChunk(upload, 0, 0, []byte(data)); (err == nil) != isAccepted {
			t.Errorf("%s: %v", data, err)
		}
	}
}

// The service can edit the setting that names its certificates, so root writes them only where deploy_dirs allows it.
func TestRefusalNamesTheDirectoriesThatLetRootWrite(t *testing.T) {
	f := newSyncFixture(t)
	job := &SyncJob{Targets: map[string]Target{"service": {Base: f.at("receiver"), User: "nobody"}}}
	for _, site := range []string{"shop", "wiki"} {
		link := "../../archive/" + site + "/cert1.pem"
		f.write("letsencrypt/archive/"+site+"/cert1.pem", "old")
		f.must(os.MkdirAll(f.at("letsencrypt/live/"+site), 0o755), os.Symlink(link, f.at("letsencrypt/live/"+site+"/cert.pem")))
		job.Items = append(job.Items, SyncItem{SyncedFile: SyncedFile{Link: link}, Destination: f.at("letsencrypt/live/" + site + "/cert.pem"), Target: "service"})
	}
	job.Items = append(job.Items, SyncItem{Destination: f.at("new/certs/cert.pem"), Target: "service"})
	preview := func() error {
		_, err := f.store.run(Job{Action: PreviewSync, Upload: testUpload, Sync: job})
		return err
	}

	dirs := []string{f.at("letsencrypt/live/shop"), f.at("letsencrypt/live/wiki"), f.at("new/certs")}
	refused, _ := errors.AsType[refusal](preview())
	if !strings.Contains(refused.remedy, `deploy_dirs = ["`+strings.Join(dirs, `", "`)+`"]`) {
		t.Errorf("the remedy is %q", refused.remedy)
	}
	job.Targets["service"] = Target{Base: f.at("receiver"), User: "nobody", Dirs: dirs}
	f.must(preview())
}

// Debian's package creates webapps/ROOT for root, in a directory of the service.
func TestSyncOfAWARReplacesTheWelcomePageOfRoot(t *testing.T) {
	f := newSyncFixture(t)
	f.write("source/webapps/ROOT.war", makeWAR("page.jsp"))
	f.write("receiver/webapps/ROOT.war", makeWAR("old.jsp"))
	f.installWelcomePage()
	f.must(os.Chown(f.at("source/webapps"), syncedServiceUID, 0), os.Chown(f.at("receiver/webapps/ROOT.war"), syncedServiceUID, 0))
	if f.sync("webapps/ROOT.war") == nil {
		t.Error("root has removed a directory that the service could not rename")
	}

	f.must(os.Chown(f.at("receiver/webapps"), syncedServiceUID, 0), f.sync("webapps/ROOT.war", RestoreSync))
	f.expect("receiver/webapps/ROOT/index.html", "It works")
	f.must(f.sync("webapps/ROOT.war"))
	if page, _ := statEntry(f.at("receiver/webapps/ROOT/page.jsp")); page.Uid != syncedServiceUID || exists(f.at("receiver/webapps/ROOT/index.html")) {
		t.Errorf("the page belongs to user %d, or the welcome page is still there", page.Uid)
	}
}

// On a server that has had an update, Debian's package has given the same directory to the service.
func TestSyncReplacesTheWelcomePageOfRootWithAnEditedOne(t *testing.T) {
	f := newSyncFixture(t)
	f.installWelcomePage()
	for _, app := range []string{"ROOT", "other"} {
		page := "webapps/" + app + "/index.html"
		f.write("source/"+page, "edited")
		f.write("receiver/"+page, "It works")
		f.must(os.Chown(f.at("source/"+page), syncedServiceUID, 0), os.Chown(f.at("receiver/webapps"), syncedServiceUID, 0))
		if err := f.sync(page); (err == nil) != (app == "ROOT") {
			t.Errorf("%s: got %v", app, err)
		}
	}
	f.expect("receiver/webapps/ROOT/index.html", "edited")
}

func TestSyncOfAWARNamesTheProgramFilesThatItRemoves(t *testing.T) {
	f := newWebappsFixture(t)
	const root = "receiver/webapps/ROOT/"
	f.must(os.Remove(f.at(root + "index.html")))
	f.write(root+"WEB-INF/web.xml", "own")
	f.write(root+"index.jsp", "own")
	f.must(setOwner(f.at(root), syncedServiceUID, 0, 0o755))

	target := Target{Base: f.at("receiver"), User: "nobody", Hosts: []Host{{AppBase: f.at("receiver/webapps"), IsScanned: true, UnpackWARs: true}}}
	result, err := f.store.run(Job{Action: PreviewSync, Upload: testUpload, Sync: &SyncJob{Targets: map[string]Target{"service": target},
		Items: []SyncItem{{SyncedFile: SyncedFile{ChangeableBy: "service"}, Destination: f.at("receiver/webapps/ROOT.war"), Target: "service"}}}})
	f.must(err)
	if lost := slices.Sorted(slices.Values(result.Details[0].Lost)); !slices.Equal(lost, []string{f.at(root + "WEB-INF/web.xml"), f.at(root + "index.jsp")}) {
		t.Errorf("the lost files are %q", lost)
	}
}

func TestSyncLeavesTheFileOfAPackageBehindALink(t *testing.T) {
	f := newSyncFixture(t)
	defer func(previous []string) { packageDirs = previous }(packageDirs)
	packageDirs = []string{f.at("usr/share")}
	const packaged = "usr/share/java/driver.jar"
	f.write(packaged, "of package")
	f.write("source/driver.jar", "downloaded")
	f.must(os.Symlink(f.at(packaged), f.at("receiver/driver.jar")), f.sync("driver.jar", RestoreSync))
	if link, _ := os.Readlink(f.at("receiver/driver.jar")); link != f.at(packaged) {
		t.Errorf("the restored link is %q", link)
	}

	f.must(f.sync("driver.jar"))
	f.expect("receiver/driver.jar", "downloaded")
	f.expect(packaged, "of package")
}
