//go:build integration

package deploy

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"testing"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"

	"golang.org/x/sys/unix"
)

func newRootFixture(t *testing.T) *fixture {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	f := newFixture(t)
	f.upload("idm.war", "", newWAR)
	return f
}

// mount mounts a small file system.
func (f *fixture) mount(dir string) { mountPrivately(f.T, f.at(dir), "size=1m") }

// mountPrivately mounts a tmpfs that only this goroutine sees. Its thread exits with the test.
func mountPrivately(t *testing.T, dir, options string) {
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), unix.Mount("tmpfs", dir, "tmpfs", 0, options)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// The process that acts for an account closes its copy of a descriptor only after it has answered.
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}

// The main thread must keep its mounts, because /proc/self refers to it.
func init() { runtime.LockOSThread() }

func TestOwnerAndACLAreKept(t *testing.T) {
	const attribute, noID = "system.posix_acl_access", "\xff\xff\xff\xff"
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x06\x00" + noID + "\x02\x00\x04\x00\x07\x00\x00\x00" + // user 7 may read
		"\x04\x00\x00\x00" + noID + "\x10\x00\x04\x00" + noID + "\x20\x00\x00\x00" + noID
	f := newRootFixture(t)
	war := f.at("base/webapps/idm.war")
	f.must(os.Chown(war, 1234, 5678), os.Chown(f.at("base/webapps/idm"), 1234, 5678), unix.Setxattr(war, attribute, []byte(acl), 0), f.run(Seal))
	before := f.snapshot("")

	for _, action := range []Action{Install, Restore} {
		var info unix.Stat_t
		f.must(f.run(action), unix.Stat(war, &info))
		got := make([]byte, len(acl))
		if _, err := unix.Getxattr(war, attribute, got); err != nil || string(got) != acl || info.Uid != 1234 || info.Gid != 5678 {
			t.Errorf("%s: owner %d:%d, ACL %q, %v", action, info.Uid, info.Gid, got, err)
		}
	}
	f.want("", before)
}

func TestFullDiskAndMountPointChangeNothing(t *testing.T) {
	for dir, want := range map[string]string{"base/webapps": "1 MB free", "base/webapps/idm": "mount point"} {
		t.Run(want, func(t *testing.T) {
			f := newRootFixture(t)
			f.must(f.run(Seal))
			f.mount(dir)
			if err := f.run(Preview); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v", err)
			}

			f.write("base/webapps/idm/data")
			before := f.snapshot("")
			if f.run(Install) == nil {
				t.Error("the installation has succeeded")
			}
			f.must(f.run(Restore))
			f.want("", before)
		})
	}
}

func TestChosenDestinationNeedsRightsOfUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for _, docBase := range []string{"outside/shop.war", "etc/shop.war"} {
		f := newShop(t, "shop")
		f.job.Target.User = "nobody"
		user := f.job.Target.account()
		f.must(os.Chmod(f.at(".."), 0o755), setOwner(f.at("base/webapps"), user.UID, user.GID, 0o755))
		f.declare(docBase)
		f.upload("shop.war", "", newWAR)
		giveTo := func(uid int) { f.must(os.Chown(f.at(docBase), uid, 0)) }

		giveTo(0)
		f.wantRefusal(Seal, "cannot write")
		giveTo(user.UID)
		f.must(f.run(Seal))
		giveTo(0)
		f.wantRefusal(Install, "cannot write")

		giveTo(user.UID)
		before := f.snapshot("")
		f.must(f.run(Install))
		if page, _ := statEntry(f.at("base/webapps/shop/index.jsp")); f.read(docBase) != newWAR || int(page.Uid) != user.UID {
			t.Errorf("after the installation: %q", f.snapshot(""))
		}
		f.must(f.run(Restore))
		f.want("", before)
	}
}

func TestSecretOfRootIsNotExported(t *testing.T) {
	f := newRootFixture(t)
	f.job.Target.User, f.job.Transfer.Upload = "nobody", "temporary"+testUpload
	f.must(os.Chmod(f.at("base/webapps/idm.war"), 0o600), f.run(Seal))
	f.wantRefusal(Export, "permission denied")
	f.must(os.Chmod(f.at("base/webapps/idm.war"), 0o644), f.run(Export))
}

// Apache reads its keys as root, and its workers must not be able to.
func TestNewFileOfApacheIsNotGivenToItsWorkers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	f := newFixture(t)
	f.job.Target = NewTarget(installation.Installation{Base: f.at("base"), User: servicefs.User{Name: "nobody"}, StartsAsRoot: true}, nil)
	f.upload("new.pem", "conf/", "key")
	f.must(f.run(Seal), f.run(Install))
	if key, _ := statEntry(f.at("etc/new.pem")); key.Uid != 0 || key.Gid != 0 || key.Mode&0o777 != 0o640 {
		t.Errorf("the key belongs to %d:%d, and has the mode %o", key.Uid, key.Gid, key.Mode)
	}
}
