//go:build release

package guests

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// fileServer is the node that runs NFS-Ganesha. It is not in the cluster, and only TestNFS boots it.
const fileServer = "files"

// The guest mounts the share with the kernel's NFS client. The host may lack one, so the peer uses the exported directory
// itself. The locks of the two exclude each other.
func TestNFS(t *testing.T) {
	testPlatform(t, platform{
		suite:    "bookworm",
		packages: []string{"nfs-common"},
		network:  "ip link set eth0 up",
		link:     "eth0",
		verify:   "findmnt -t nfs4 /srv/uploads",
		prepare:  (*site).shareUploads,
		scenarios: []scenario{
			{"lock-of-former-owner", guest, (*site).testLockOfFormerOwner},
			{"owner-cut-off", guest, (*site).testOwnerCutOffFromFileServer},
			{"server-away", guest, (*site).testFileServerAway},
		},
	})
}

const ganeshaConfig = `NFS_CORE_PARAM { Protocols = 4; Enable_NLM = false; Enable_RQUOTA = false; }
NFSv4 { Graceless = true; Only_Numeric_Owners = true; }
MDCACHE { Dir_Chunk = 0; }
EXPORT {
	Export_Id = 1; Path = %s; Pseudo = /uploads; Access_Type = RW; Squash = none; SecType = sys;
	Attr_Expiration_Time = 0;
	FSAL { Name = VFS; }
}
`

// shareUploads lets the service write to a locked file in a shared directory.
func (s *site) shareUploads(t *testing.T) {
	share, err := s.lab.NewShare("uploads")
	must(t, err)
	s.bootSystemd(t, fileServer)
	must(t, s.systems[fileServer].InstallPackages(t.Context(), "nfs-ganesha", "nfs-ganesha-vfs"))
	must(t, s.systems[fileServer].WriteFile("/etc/ganesha/ganesha.conf", fmt.Appendf(nil, ganeshaConfig, share.Source), 0o644))
	s.shell(t, fileServer, "systemctl restart nfs-ganesha")

	must(t, s.systems[peer].MountShare(t.Context(), share, "/srv/uploads"))
	s.shell(t, guest, fmt.Sprintf("mkdir /srv/uploads; echo %s:/uploads /srv/uploads nfs4 nofail 0 0 >>/etc/fstab",
		s.lab.Node(fileServer).Addr(0)))
	s.awaitScript(t, "the share is mounted", "mount /srv/uploads")
	for _, node := range []string{guest, peer} {
		s.shell(t, node, `sed -i 's,-name,-data /srv/uploads/log -lock &,' /etc/systemd/system/app.service; systemctl daemon-reload`)
	}

	s.shell(t, peer, `sed -i '/^standby/a shared_data = ["/srv/uploads"]' /cluster.toml`)
	s.addProbe(t)
}

// awaitStatus waits until `hactl status` prints a text.
func (s *site) awaitStatus(t *testing.T, text string) {
	t.Helper()
	await(t, "the status says that "+text, func() error {
		out := s.shell(t, peer, "hactl status || true")
		words := strings.Join(strings.Fields(out), " ")
		if strings.Contains(words, "power off") {
			t.Fatalf("wrong advice:\n%s", out)
		}
		if !strings.Contains(words, text) {
			return fmt.Errorf("it says:\n%s", out)
		}
		t.Log(out)
		return nil
	})
}

// The service and the agent outlast an absence of the file server that is much longer than hung_timeout.
func (s *site) testFileServerAway(t *testing.T) {
	const processes = servicePIDs + "; pgrep -f '/had run'"
	const cause = "file server of /srv/uploads is unreachable from all members"
	before := s.shell(t, guest, processes)

	// A FUSE file system that never responds stands for the silent server on the peer.
	s.shell(t, peer, `test -e /dev/fuse || mknod /dev/fuse c 10 229
		systemd-run --unit silence sh -ec 'exec 3<>/dev/fuse
			mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other silence /srv/uploads; exec sleep 1h'`)
	must(t, s.lab.IsolateFromPeers(fileServer))
	s.awaitStatus(t, cause)
	s.observeFor(t, time.Minute)
	s.awaitStatus(t, cause)
	t.Log(s.shell(t, guest, "hactl why app"))
	if after := s.shell(t, guest, processes); after != before {
		t.Errorf("the processes have changed from %q to %q", before, after)
	}

	// Calls that wait for the server must keep the agent neither from exiting nor from starting.
	before = s.shell(t, guest, servicePIDs)
	s.shell(t, guest, "systemctl restart had")
	s.observeFor(t, time.Minute)
	s.awaitStatus(t, cause)

	must(t, s.lab.Heal())
	s.shell(t, peer, "systemctl stop silence; umount --lazy --no-canonicalize /srv/uploads")
	s.awaitServer(t, guest)
	s.awaitReady(t)
	if after := s.shell(t, guest, servicePIDs); after != before {
		t.Errorf("the services had the processes %q, and now have %q", before, after)
	}
}

// The guest loses its lease but still reaches the file server. Only the service with the lock is killed.
func (s *site) testLockOfFormerOwner(t *testing.T) {
	must(t, s.lab.Partition(guest, peer))
	must(t, s.lab.Partition(guest, witness))
	s.awaitServer(t, peer)

	s.shell(t, guest, "grep had-frozen /proc/$(pgrep -xf '/bin/sleep infinity')/cgroup")
	t.Log(s.shell(t, guest, "journalctl -u had | grep 'holds a file lock'"))
	must(t, s.lab.Heal())
}

func (s *site) testOwnerCutOffFromFileServer(t *testing.T) {
	must(t, s.lab.Partition(guest, fileServer))
	s.awaitStatus(t, "file server of /srv/uploads is unreachable from guest")
	s.awaitScript(t, "the service has exited", "! pgrep -x testservice")
	s.awaitServer(t, peer)

	t.Log(s.shell(t, guest, "journalctl -u had | grep 'aborting the requests'"))
	must(t, s.lab.Heal())
}
