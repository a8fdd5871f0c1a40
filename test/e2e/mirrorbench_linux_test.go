//go:build mirrorbench

package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/appdata"
	"hacluster/internal/app/mirror"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
)

// These are the parts of scripts/bench mirror. They print lines that start with FIGURE. A part fails if the mirror loses
// a file that it must keep or disturbs the cluster, but never because of a duration.

var (
	mirrorMovesFlag     = flag.Int("mirror.moves", 200, "number of switchovers in Moves")
	mirrorFilesFlag     = flag.Int("mirror.files", 1_000_000, "number of files in LargeMoves")
	mirrorCutsFlag      = flag.Int("mirror.cuts", 10, "number of power cuts")
	mirrorRoundsFlag    = flag.Int("mirror.rounds", 2, "number of rounds in FirstCopy; rsync goes first in every other one")
	mirrorGigabytesFlag = flag.Int("mirror.gb", 10, "size of the large files in FirstCopy, in GB; the disk needs twice as much")
	mirrorIdleFlag      = flag.Duration("mirror.idle", time.Minute, "length of each measurement in Idle")
)

// A large file has 125 MB.
const largeFilesPerGigabyte, largeFileSize = 8, 125_000_000

func formatSpread(values []time.Duration) string {
	if len(values) == 0 {
		return "not measured"
	}
	sorted := slices.Sorted(slices.Values(values))
	return fmt.Sprintf("median %.2f s, %.2f to %.2f s", sorted[len(sorted)/2].Seconds(), sorted[0].Seconds(), sorted[len(sorted)-1].Seconds())
}

// letUsersWork waits for a random time, so that the next event has no fixed place in the cycle of the copier.
func (p *benchPair) letUsersWork() { p.sleep(500*time.Millisecond + rand.N(time.Second)) }

// hasTimeLeft lets a series end with a figure before the -timeout of go test.
func (p *benchPair) hasTimeLeft() bool {
	deadline, hasDeadline := p.t.Deadline()
	return !hasDeadline || time.Until(deadline) > time.Minute
}

// measureMoves switches over while users work. If mustBeExact is set, a lost or revived file fails the test.
func (p *benchPair) measureMoves(what string, u *fileUsers, count int, mustBeExact bool) {
	var outages, commands []time.Duration
	var lostFiles, revivedFiles, badMoves int
	changes := u.acknowledged.Load()
	for i := 0; i < count && p.hasTimeLeft(); i++ {
		p.letUsersWork()
		owner, began := p.owner(), time.Now()
		_, err := p.Hactl(p.ctx, owner, "switchover", "--yes", "--wait", "--timeout", "20m")
		p.must(err)
		commands = append(commands, time.Since(began))
		if p.owner() == owner {
			p.t.Fatalf("the group has stayed on %s", owner)
		}

		lost, revived := u.audit()
		report, err := p.Client.Report(began)
		p.must(err)
		outages = append(outages, report.Gap)
		lostFiles, revivedFiles = lostFiles+len(lost), revivedFiles+revived
		if len(lost)+revived > 0 {
			badMoves++
			if mustBeExact {
				p.t.Errorf("move %d has revived %d files, and lost %v", i+1, revived, lost)
			}
		}
	}
	p.printFigure("%d moves %s, %d uploads and deletions: %d files lost and %d revived, in %d moves; outage: %s; command: %s", len(outages), what,
		u.acknowledged.Load()-changes, lostFiles, revivedFiles, badMoves, formatSpread(outages), formatSpread(commands))
	if aside := slices.Concat(p.listSetAside(members[0]), p.listSetAside(members[1])); len(aside) > 0 {
		p.t.Errorf("planned moves have set aside %d files as lost, such as %s", len(aside), aside[0])
	}
}

// listSetAside returns the uploads that a member keeps as lost files.
func (p *benchPair) listSetAside(member string) []string {
	files, err := filepath.Glob(filepath.Join(DataDisk(p.Lab.Node(member)), ".had-mirror/*/*", mirror.LostDirectory, "*/upload-*"))
	p.must(err)
	return files
}

func TestMirrorBenchMoves(t *testing.T) {
	forEachCopier(t, func(p *benchPair, isMirror bool) {
		p.startClient()
		p.measureMoves(fmt.Sprintf("with %d files", keptUploads), p.startFileUsers(), *mirrorMovesFlag, isMirror)
	})
}

// The moves without the mirror come last, because they leave different files on the members.
func TestMirrorBenchLargeMoves(t *testing.T) {
	const moves = 5
	p := newBenchPair(t)
	p.fill(*mirrorFilesFlag-keptUploads, 0)
	reportMemory := p.watchHelperMemory()
	took, cpu := p.measureCost(p.startMirror)
	p.printFigure("first copy of %d empty files: %.1f s, %.1f s of CPU", *mirrorFilesFlag, took.Seconds(), cpu.Seconds())
	reportMemory("the first copy")

	p.startClient()
	u := p.startFileUsers()
	reportMemory = p.watchHelperMemory()
	p.measureMoves(fmt.Sprintf("with %d mirrored files", *mirrorFilesFlag), u, moves, true)
	reportMemory("the moves")

	p.declare("--local")
	p.measureMoves("without a copy", u, moves, false)
}

// The service flushes each upload before it responds, so every lost upload has reached the disk of the dead owner.
func TestMirrorBenchPowerCuts(t *testing.T) {
	forEachCopier(t, func(p *benchPair, isMirror bool) {
		u := p.startFileUsers()
		var spans []time.Duration
		var lostFiles, revivedFiles, keptFiles int
		for len(spans) < *mirrorCutsFlag && p.hasTimeLeft() {
			p.sleep(2 * time.Second) // The copier has just caught up.
			p.letUsersWork()
			dead, cutAt := p.owner(), time.Now()
			p.cutPower(dead)
			lost, revived := u.audit()
			span := time.Duration(0)
			if len(lost) > 0 {
				span = max(0, cutAt.Sub(lost[0].acknowledgedAt))
			}
			spans, lostFiles, revivedFiles = append(spans, span), lostFiles+len(lost), revivedFiles+revived

			p.boot(dead)
			p.awaitNewUpload(dead, u)
			p.mustBeReady()
			if isMirror {
				keptFiles += p.takeSetAside(dead, lost)
				continue
			}
			for _, upload := range lost {
				if isIntactUpload(filepath.Join(benchDir(p.Lab, dead), upload.name)) {
					keptFiles++
				}
			}
		}
		p.printFigure("%d power cuts: age of the oldest lost upload: %s; %d files lost and %d revived; "+
			"the returned owner has %d of the lost files", len(spans), formatSpread(spans), lostFiles, revivedFiles, keptFiles)
	})
}

// awaitNewUpload returns when a member has caught up so far that it has an upload from after this call.
func (p *benchPair) awaitNewUpload(member string, u *fileUsers) {
	since := time.Now()
	p.eventually(member+" receives uploads", func() (bool, string) {
		u.mu.Lock()
		defer u.mu.Unlock()
		oldest := slices.IndexFunc(u.uploads, func(upload storedUpload) bool { return upload.acknowledgedAt.After(since) })
		return oldest >= 0 && isIntactUpload(filepath.Join(benchDir(p.Lab, member), u.uploads[oldest].name)), ""
	})
}

// takeSetAside counts the lost uploads that a member has set aside and reported. It then removes them, as the warning advises.
func (p *benchPair) takeSetAside(member string, lost []storedUpload) (kept int) {
	if len(lost) > 0 {
		p.waitForStatus("the lost files are reported", func(st api.Status) bool { return st.HasIncident(catalog.FilesSetAside) })
	}
	aside := p.listSetAside(member)
	for _, upload := range lost {
		if slices.ContainsFunc(aside, func(file string) bool { return filepath.Base(file) == upload.name && isIntactUpload(file) }) {
			kept++
		} else {
			p.t.Errorf("%s has not set aside %s", member, upload.name)
		}
	}
	p.t.Logf("%s has set aside %d files, and users miss %d", member, len(aside), len(lost))

	for _, file := range aside {
		p.must(os.RemoveAll(filepath.Dir(filepath.Dir(file))))
	}
	p.waitForStatus("the warning ends", func(st api.Status) bool { return !st.HasIncident(catalog.FilesSetAside) })
	return kept
}

// Both programs read from the page cache, and use the same link and disk. Only the mirror encrypts. Its time runs from
// the command until the status shows a complete copy.
func TestMirrorBenchFirstCopy(t *testing.T) {
	for _, files := range []struct {
		name        string
		count, size int
	}{{"small", 100_000, 4096}, {"large", *mirrorGigabytesFlag * largeFilesPerGigabyte, largeFileSize}} {
		t.Run(files.name, func(t *testing.T) {
			for round := range *mirrorRoundsFlag {
				t.Run(fmt.Sprint(round+1), func(t *testing.T) { compareFirstCopies(newBenchPair(t), files.count, files.size, round%2 == 0) })
			}
		})
	}
}

func compareFirstCopies(p *benchPair, count, size int, isRsyncFirst bool) {
	p.fill(count, size)
	owner := p.owner()
	standby := OtherMember(owner)
	source, disk := benchDir(p.Lab, owner), DataDisk(p.Lab.Node(standby))

	measure := func(target string, work func()) (took, cpu time.Duration) {
		_, want := p.readAll(source)
		took, cpu = p.measureCost(work)
		if files, bytes := p.readAll(target); files != count || bytes != want {
			p.t.Fatalf("%s has %d files with %d bytes, want %d with %d", target, files, bytes, count, want)
		}

		// The next copy gets the same free memory, and an image that is as sparse.
		p.declare("--local")
		p.eventually("the helper ends", func() (bool, string) { return p.findHelper(standby) == 0, "" })
		p.must(os.RemoveAll(filepath.Join(target, "archive")))
		testutil.Run(p.t, "sync", "-f", disk)
		testutil.Run(p.t, "fstrim", disk)
		return took, cpu
	}
	runRsync := func() {
		p.must(p.Lab.Node(owner).Command(p.ctx, "rsync", "-a", source+"/", p.rsyncURL(standby, "rsync")).Run())
		p.must(p.Lab.Node(standby).Command(p.ctx, "sync", "-f", disk).Run())
	}

	var rsync, rsyncCPU time.Duration
	if isRsyncFirst {
		rsync, rsyncCPU = measure(disk+"/rsync", runRsync)
	}
	had, hadCPU := measure(benchDir(p.Lab, standby), p.startMirror)
	if !isRsyncFirst {
		rsync, rsyncCPU = measure(disk+"/rsync", runRsync)
	}
	p.printFigure("first copy of %d files of %d bytes: had %.1f s, rsync and sync %.1f s, ratio %.2f; CPU: %.1f s and %.1f s, ratio %.2f; "+
		"protect estimates %s", count, size, had.Seconds(), rsync.Seconds(), had.Seconds()/rsync.Seconds(), hadCPU.Seconds(), rsyncCPU.Seconds(),
		hadCPU.Seconds()/rsyncCPU.Seconds(), appdata.Survey{Files: int64(count), Bytes: int64(count) * int64(size)}.EstimateCopy())
}

// Heartbeats and responses wait in the same queue as the copy, which holds up to 200 ms.
func TestMirrorBenchSlowLink(t *testing.T) {
	p := newBenchPair(t)
	p.fill(largeFilesPerGigabyte, largeFileSize)
	for _, member := range members {
		p.must(p.Lab.Node(member).Command(p.ctx, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "100mbit", "burst", "64k",
			"latency", "200ms").Run())
	}
	p.startClient()
	countElections := func() (count uint64) {
		for _, node := range Nodes {
			count += uint64(strings.Count(p.agentLog(node), "this node is now the leader"))
		}
		return count
	}
	earlierElections := countElections()
	if earlierElections == 0 {
		t.Fatal("the logs do not show the first election")
	}
	before, began := p.await(func(st api.Status) bool { return !st.Stale }), time.Now()
	p.startMirror()
	took := time.Since(began)

	after := p.await(func(st api.Status) bool { return !st.Stale })
	report, err := p.Client.Report(began)
	p.must(err)
	elections, failovers := countElections()-earlierElections, MainGroup(after).Epoch-MainGroup(before).Epoch
	p.printFigure("first copy of 1 GB at 100 Mbit/s: %.1f s, %d elections, %d failovers, %d incidents; client: %s", took.Seconds(),
		elections, failovers, len(after.Incidents), report)
	if elections+failovers > 0 {
		t.Error("the copy has disturbed the cluster")
	}
}

// The agents are measured without the mirror before and afterwards, because their usage depends on the load of the host.
func TestMirrorBenchIdle(t *testing.T) {
	const files = 100_000
	p := newBenchPair(t)
	p.fill(files, 0)
	owner := p.owner()

	measure := func(state string) {
		p.sleep(10 * time.Second) // The agents still react to the last change.
		read := func() (agents, helpers [2]time.Duration) {
			for i, member := range []string{owner, OtherMember(owner)} {
				_, agents[i] = agentUsage(t, p.Cluster, member)
				if pid := p.findHelper(member); pid != 0 {
					helpers[i] = cpuTime(t, pid)
				}
			}
			return agents, helpers
		}
		began := time.Now()
		agentsBefore, helpersBefore := read()
		p.sleep(*mirrorIdleFlag)
		agents, helpers := read()
		percent := func(d time.Duration) float64 { return 100 * d.Seconds() / time.Since(began).Seconds() }
		for i, role := range []string{"owner", "standby"} {
			p.printFigure("idle %s with %d files, %s: agent %.2f %% of a core, helper %.2f %%", role, files, state,
				percent(agents[i]-agentsBefore[i]), percent(helpers[i]-helpersBefore[i]))
		}
	}

	measure("before the mirror")
	p.startMirror()
	measure("mirrored")
	p.declare("--local")
	measure("after the mirror")
}

func TestMirrorBenchLimit(t *testing.T) {
	p := newBenchPair(t)
	p.fill(mirror.MaxFiles+1, 0)
	reportMemory, began := p.watchHelperMemory(), time.Now()
	p.declare("--mirrored")
	st := p.await(func(st api.Status) bool { return hasCompleteCopy(st) || st.HasIncident(catalog.MirrorStopped) })
	if hasCompleteCopy(st) {
		t.Error("a directory above the limit was mirrored")
	}
	took := time.Since(began)
	out, _ := p.Hactl(p.ctx, p.owner(), "status") // The incident sets the exit code.
	p.printFigure("%d files are refused after %.0f s", mirror.MaxFiles+1, took.Seconds())
	reportMemory("the copy")
	t.Log(out)
}
