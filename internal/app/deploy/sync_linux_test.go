//go:build integration

package deploy

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
)

// A syncFixture has the files of two members in the directories "source" and "receiver". The service runs as nobody.
type syncFixture struct {
	*testing.T
	dir   string
	files servicefs.FS

	application *installation.Application // in whose unpacked directory the source has the file
	isListed    bool
}

const syncedServiceUID = 65534

func newSyncFixture(t *testing.T) syncFixture {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	f := syncFixture{T: t, dir: t.TempDir(), files: servicefs.ForConfiguredPaths(servicefs.User{Name: "nobody"})}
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
	const upload = "0123456789abcdef"
	store, targets := Store{Dir: f.TempDir()}, map[string]Target{"service": {Base: f.at("receiver"), User: "nobody"}}
	at := drift.Location{Path: f.at("source/" + name), Files: f.files, Application: f.application}
	var content []byte
	file, err := ReadSynced(drift.FileID{Resource: "service"}, at, targets,
		func(r io.Reader) (err error) {
			content, err = io.ReadAll(r)
			return errors.Join(err, store.WriteChunk(upload, 0, 0, content))
		})
	if err != nil {
		return err
	}
	file.SHA256, _, _ = Checksum(strings.NewReader(string(content)))

	job := &SyncJob{Targets: targets, OwnNames: []string{"tomcat2"},
		Items: []SyncItem{{SyncedFile: file, Destination: f.at("receiver/" + name), Target: "service", IsListed: f.isListed}}}
	for _, action := range append([]Action{SealSync, InstallSync}, further...) {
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
