//go:build release

package guests

import (
	"bytes"
	"context"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/test/e2e"
	"hacluster/test/lab"
)

var insideFlag = flag.Bool("guests.inside", false, "run the part of TestARM64 that belongs into its guest")

// arm64Init is the first process of the guest.
const arm64Init = `#!/bin/busybox sh
busybox mount -t proc proc /proc
busybox --install -s
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t devtmpfs dev /dev
echo root:x:0:0::/root:/bin/sh >/etc/passwd
echo root:x:0: >/etc/group
/sbin/depmod # The kernel runs Debian's modprobe, which cannot read the index that BusyBox writes.
modprobe crc32c_generic # nf_tables needs it, but does not declare that.
uname -srm
guests.test -test.v -test.run '^TestARM64$' -guests.inside
echo "exit status $?"
poweroff -f
`

// arm64Boot runs the Debian tree $1 in QEMU, with the files of the directory $2 added. The guest has no disk and no network
// card. With -icount, its clock counts instructions, so that neither emulation nor a busy host makes a timer expire.
const arm64Boot = `{
	cd "$1"
	find . -path ./boot -prune -o -path ./usr/share -prune -o \( ! -name '*.ko' -o -path '*/kernel/net/*' \
		-o -path '*/kernel/lib/*' -o -name 'crc32c*' -o -name veth.ko \) -print | cpio --quiet -o -H newc
	cd "$2"
	find . | cpio --quiet -o -H newc
} >"$3"
exec qemu-system-aarch64 -M virt -cpu cortex-a57 -icount shift=0,sleep=off -m 2048 -nodefaults -display none \
	-serial stdio -no-reboot -kernel "$1"/boot/vmlinuz-* -initrd "$3" \
	-append 'quiet norandmaps panic=-1 mitigations=off cryptomgr.notests'`

// The programs of the arm64 package run as two members and a witness on Debian's arm64 kernel, without systemd or Java.
// The test compiles itself for the guest, and runs a whole lab there.
func TestARM64(t *testing.T) {
	if *insideFlag {
		testClusterInsideGuest(t)
		return
	}
	for _, program := range []string{"qemu-system-aarch64", "cpio"} {
		if _, err := exec.LookPath(program); err != nil || os.Getuid() != 0 {
			t.Skip("needs root, qemu-system-arm and cpio")
		}
	}
	system, err := lab.UnpackForeignSystem(t.Context(), "bookworm", "arm64",
		"linux-image-cloud-arm64", "busybox-static", "nftables", "util-linux")
	must(t, err)

	files := t.TempDir()
	testutil.Run(t, "dpkg-deb", "--extract", buildPackage(t, "arm64"), files)
	t.Setenv("GOARCH", "arm64")
	t.Setenv("CGO_ENABLED", "0")
	must(t, lab.Build(t.Context(), files+"/usr/bin", lab.TestService))
	testutil.Run(t, "go", "test", "-c", "-trimpath", "-tags", "release", "-o", files+"/usr/bin/guests.test")
	must(t, os.WriteFile(files+"/init", []byte(arm64Init), 0o755))
	for _, dir := range []string{"dev", "proc", "root", "run", "sys", "tmp"} {
		must(t, os.Mkdir(filepath.Join(files, dir), 0o755))
	}

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	qemu := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", arm64Boot, "boot", system, files, t.TempDir()+"/initrd")
	var console bytes.Buffer
	qemu.Stdout = io.MultiWriter(&console, t.Output())
	qemu.Stderr = qemu.Stdout
	must(t, qemu.Run())
	if !regexp.MustCompile(`(?m)^exit status 0\r?$`).Match(console.Bytes()) {
		t.Error("the test has not passed in the guest")
	}
}

func testClusterInsideGuest(t *testing.T) {
	c, err := e2e.StartCluster(t.Context(), e2e.Options{Bin: "/usr/bin", Timing: "standard", Cold: true, DefaultProbe: true,
		RequestInterval: 100 * time.Millisecond, Log: t.Logf})
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for _, node := range e2e.Nodes {
				log, _ := os.ReadFile(c.Supervisor(node).Log)
				t.Logf("--- had on %s\n%s", node, log)
			}
		}
		must(t, c.Close())
	})

	// Each ability rests on system calls or kernel structures, which can differ between architectures.
	status, err := c.Status(t.Context())
	must(t, err)
	for _, node := range status.Nodes {
		for _, ability := range []cluster.Ability{cluster.AbilityFilter, cluster.AbilitySupervisor, cluster.AbilityFreeze,
			cluster.AbilityReset, cluster.AbilityDrain} {
			if node.Role == cluster.RoleMember && !node.Abilities.Has(ability) {
				t.Errorf("%s reports %v, but should have %s", node.Name, node.Abilities, ability)
			}
		}
	}

	// When all processes of the owner are frozen, only the kernel is left to silence the virtual IP.
	for _, name := range []string{"planned move", "agent killed", "cut from peers", "all frozen", "power cut"} {
		scenario, found := e2e.FindScenario(name)
		if !found {
			t.Fatalf("unknown scenario %q", name)
		}
		out, err := c.Run(t.Context(), scenario)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		t.Logf("%s: %s -> %s, %d requests failed, outage of %s in guest time", name, out.From, out.To, out.Failed,
			out.Outage.Round(time.Millisecond))

		if violation := out.Violation(); violation != "" {
			t.Error(violation)
		}
		if moved := out.From != out.To; moved != scenario.MovesGroup {
			t.Errorf("%s: the group moved: %t, want %t", name, moved, scenario.MovesGroup)
		}
		if !scenario.MovesGroup && out.Failed > 0 {
			t.Errorf("%s: clients noticed the fault", name)
		}
	}
}
