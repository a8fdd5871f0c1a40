//go:build mirrorbench

package e2e

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// A benchPair is a cold pair with a witness and the default timing, which runs the test service. Its directory is local
// data at first. Each member has that directory on an ext4 image of its own, and an rsync daemon that can write there.
type benchPair struct {
	*fixture
	config string
}

func newBenchPair(t *testing.T) *benchPair {
	p := &benchPair{fixture: newFixture(t, Options{Timing: "standard", DefaultProbe: true, SlowWaits: true, Cold: true, Mirrored: true,
		NoApply: true, Prepare: func(l *lab.Lab) error {
			for _, member := range members {
				n := l.Node(member)
				// Without noinit_itable in mountImage, the kernel would fill this sparse file during the measurement.
				testutil.Run(t, "mkfs.ext4", "-q", "-E", "lazy_itable_init,lazy_journal_init", n.Path("image"), "100G")
				mountImage(t, n)
				if err := os.Mkdir(benchDir(l, member), 0o755); err != nil {
					return err
				}
			}
			return nil
		}})}
	p.ctx = t.Context() // A part can take longer than a test may.
	t.Cleanup(func() {
		// A mount namespace that another program has created meanwhile would keep the space of a removed image.
		for _, member := range members {
			p.cutPower(member)
			p.must(os.Truncate(p.Lab.Node(member).Path("image"), 0))
		}
	})

	text, err := p.Config()
	p.must(err)
	p.config = strings.Replace(text, "mirrored_data", "local_data", 1)
	p.must(p.Apply(p.ctx, p.config))
	for _, member := range members {
		p.startRsyncDaemon(member)
	}
	p.mustBeReady()
	return p
}

// benchDir returns the directory of the host that a member sees as MirroredDir.
func benchDir(l *lab.Lab, member string) string {
	return filepath.Join(DataDisk(l.Node(member)), filepath.Base(MirroredDir(l)))
}

// mountImage uses a new loop device, because the agents' mount namespaces keep a file system whose power was cut.
func mountImage(t *testing.T, n *lab.Node) {
	device := strings.TrimSpace(testutil.Run(t, "losetup", "--find", "--show", "--direct-io=on", n.Path("image")))
	defer testutil.Run(t, "losetup", "--detach", device) // This takes effect with the last unmount.
	testutil.Run(t, "mount", "--mkdir", "-o", "noinit_itable", device, DataDisk(n))
}

// cutPower also drops what the member has not flushed to its image.
func (p *benchPair) cutPower(member string) {
	const shutdown, withoutLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH
	n := p.Lab.Node(member)
	p.must(n.PowerCut())

	// The call must never reach the host's file system, as it would while the image is not mounted.
	top, err := os.Open(DataDisk(n))
	p.must(err)
	defer top.Close()
	var disk, host unix.Stat_t
	p.must(errors.Join(unix.Fstat(int(top.Fd()), &disk), unix.Stat(n.Root, &host)))
	if disk.Dev != host.Dev {
		p.must(errors.Join(unix.IoctlSetPointerInt(int(top.Fd()), shutdown, withoutLogFlush), unix.Unmount(DataDisk(n), unix.MNT_DETACH)))
	}
}

func (p *benchPair) boot(member string) {
	mountImage(p.t, p.Lab.Node(member))
	p.must(p.PowerOn(member))
	p.startRsyncDaemon(member)
}

func (p *benchPair) startRsyncDaemon(member string) {
	n := p.Lab.Node(member)
	p.must(os.WriteFile(n.Path("rsyncd.conf"), fmt.Appendf(nil,
		"log file = %s\nreverse lookup = no\n[disk]\npath = %s\nread only = no\nuid = root\ngid = root\n",
		n.Path("log", "rsyncd.log"), DataDisk(n)), 0o644))
	_, err := n.Start(lab.ProcOptions{Name: "rsyncd", Args: []string{"rsync", "--daemon", "--no-detach", "--config", n.Path("rsyncd.conf")}})
	p.must(err)
	p.eventually("rsync listens on "+member, func() (bool, string) {
		err := n.Do(func() error {
			conn, err := net.Dial("tcp", "127.0.0.1:873")
			if err != nil {
				return err
			}
			return conn.Close()
		})
		return err == nil, fmt.Sprint(err)
	})
}

func (p *benchPair) rsyncURL(member, dir string) string {
	return fmt.Sprintf("rsync://%s/disk/%s/", p.addr(member), dir)
}

// declare makes the directory "--mirrored" or "--local".
func (p *benchPair) declare(option string) {
	_, err := p.Hactl(p.ctx, p.owner(), "group", "data", Group, "--yes", option, MirroredDir(p.Lab))
	p.must(err)
}

// await waits for a status without a time limit, and asks rarely enough not to disturb the measurement.
func (p *benchPair) await(ok func(api.Status) bool) api.Status {
	for loggedAt := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		st, err := p.Status(p.ctx)
		if err == nil && ok(st) {
			return st
		}
		if time.Since(loggedAt) > 30*time.Second {
			loggedAt = time.Now()
			for _, m := range MainGroup(st).Mirrors {
				p.t.Log(m.Summary)
			}
		}
	}
}

func hasCompleteCopy(st api.Status) bool {
	mirrors := MainGroup(st).Mirrors
	return len(mirrors) == 1 && mirrors[0].Complete
}

func (p *benchPair) startMirror() {
	p.declare("--mirrored")
	p.await(hasCompleteCopy)
}

// Without a probe, each switchover would spend 10 s on watching whether lsyncd stays up.
const lsyncdResource = `
[[group.resource]]
name = "lsyncd"
type = "process"
run_on = "owner"
command = ["/bin/sh", "-c", "exec lsyncd -log scarce %s/$HAD_NODE.lua"]
probe = [{ type = "script", command = ["/bin/true"] }]
`

// startLsyncd adds lsyncd to the group. It starts before the service and stops after it, and copies to the other member.
func (p *benchPair) startLsyncd() {
	for _, member := range members {
		p.must(os.WriteFile(filepath.Join(p.Lab.Dir(), member+".lua"), fmt.Appendf(nil,
			"settings { nodaemon = true, insist = true }\nsync { default.rsync, source = %q, target = %q, delay = 1, rsync = { archive = true } }\n",
			MirroredDir(p.Lab), p.rsyncURL(OtherMember(member), filepath.Base(MirroredDir(p.Lab)))), 0o644))
	}
	text := strings.Replace(p.config, `name = "service"`, `name = "service"`+"\n"+`depends_on = "lsyncd"`, 1)
	p.must(p.Apply(p.ctx, text+fmt.Sprintf(lsyncdResource, p.Lab.Dir())))
	p.mustBeReady()
}

// forEachCopier runs a measurement with the mirror and with lsyncd.
func forEachCopier(t *testing.T, measure func(p *benchPair, isMirror bool)) {
	t.Run("had", func(t *testing.T) {
		p := newBenchPair(t)
		p.startMirror()
		measure(p, true)
	})
	t.Run("lsyncd", func(t *testing.T) {
		testutil.Run(t, "lsyncd", "-version")
		p := newBenchPair(t)
		p.startLsyncd()
		measure(p, false)
	})
}

// fill creates files below the owner's directory, a hundred in each subdirectory, and flushes them.
func (p *benchPair) fill(count, size int) {
	top, content := benchDir(p.Lab, p.owner()), make([]byte, size)
	rand.Read(content)
	for i := range count {
		dir := fmt.Sprintf("%s/archive/%d/%d", top, i/10_000, i/100)
		if i%100 == 0 {
			p.must(os.MkdirAll(dir, 0o755))
		}
		p.must(os.WriteFile(fmt.Sprintf("%s/upload-%d.dat", dir, i), content, 0o644))
	}
	testutil.Run(p.t, "sync", "-f", top)
}

// readAll reads every file below a directory, which also brings it into the page cache.
func (p *benchPair) readAll(dir string) (files int, bytes int64) {
	p.must(filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		size, err := io.Copy(io.Discard, f)
		files, bytes = files+1, bytes+size
		return errors.Join(err, f.Close())
	}))
	return files, bytes
}

// startClient starts the instrument for outages.
func (p *benchPair) startClient() {
	var err error
	p.Client, err = p.Lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(p.VIP.Addr(), Port), Interval: 20 * time.Millisecond})
	p.must(err)
}

// findHelper returns the process ID of a member's helper, or 0.
func (p *benchPair) findHelper(member string) int {
	for _, pid := range p.Lab.Node(member).PIDs() {
		if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); string(name) == "had-mirror\n" {
			return pid
		}
	}
	return 0
}

// watchHelperMemory samples the helpers every second until report is called, which prints the highest values.
func (p *benchPair) watchHelperMemory() (report func(during string)) {
	resident, allocated := map[string]int64{}, map[string]int64{}
	stop := repeatUntilStopped(1, time.Second, func() {
		for _, member := range members {
			status := fmt.Sprintf("/proc/%d/status", p.findHelper(member))
			peak, _ := readNumber(status, "VmHWM:") // Each move replaces the helpers.
			anonymous, _ := readNumber(status, "RssAnon:")
			resident[member], allocated[member] = max(resident[member], peak<<10), max(allocated[member], anonymous<<10)
		}
	})
	p.t.Cleanup(stop)
	return func(during string) {
		stop()
		for _, member := range members {
			p.printFigure("helper on %s during %s: at most %.1f MB resident with the mapped program, %.1f MB allocated", member, during,
				float64(resident[member])/1e6, float64(allocated[member])/1e6)
		}
	}
}

// measureCost returns the duration of some work, and the processor time that both members used meanwhile.
func (p *benchPair) measureCost(work func()) (took, cpu time.Duration) {
	readCPU := func() time.Duration {
		first, err1 := p.Lab.Node(members[0]).CPUTime()
		second, err2 := p.Lab.Node(members[1]).CPUTime()
		p.must(cmp.Or(err1, err2))
		return first + second
	}
	began, before := time.Now(), readCPU()
	work()
	return time.Since(began), readCPU() - before
}

func (p *benchPair) sleep(d time.Duration) { clock.Sleep(p.ctx, d) }

func (p *benchPair) printFigure(format string, args ...any) {
	p.t.Helper()
	load, _ := os.ReadFile("/proc/loadavg")
	p.t.Logf("FIGURE %s (load %.4s)", fmt.Sprintf(format, args...), load)
}
