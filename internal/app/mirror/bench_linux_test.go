package mirror

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
)

var (
	benchFiles     = flag.Int("bench.files", 100_000, "number of small files in the benchmarks")
	benchMegabytes = flag.Int("bench.megabytes", 1024, "total size of the large files in the benchmarks")
)

// fill creates files of the given size, a hundred in each directory.
func fill(s side, count, size int) {
	content := []byte(randomText(1, size))
	for i := range count {
		if i%100 == 0 {
			check(os.MkdirAll(s.path(fmt.Sprintf("%d/%d", i/10_000, i/100)), 0o755))
		}
		check(os.WriteFile(s.path(fmt.Sprintf("%d/%d/upload-%d.dat", i/10_000, i/100, i)), content, 0o644))
	}
}

func runProgram(b *testing.B, program string, args ...string) {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		b.Fatalf("%s: %v: %s", program, err, out)
	}
}

// childrenTime returns the processor time of the child processes that have exited.
func childrenTime() time.Duration {
	var usage unix.Rusage
	check(unix.Getrusage(unix.RUSAGE_CHILDREN, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkFirstCopy compares a first copy with rsync -a and sync.
func BenchmarkFirstCopy(b *testing.B) {
	for _, files := range []struct {
		name        string
		count, size int
	}{{"small", *benchFiles, 4096}, {"large", *benchMegabytes / 128, 128 << 20}} {
		b.Run(files.name, func(b *testing.B) {
			source := newSide(diskDir(b))
			fill(source, files.count, files.size)
			runProgram(b, "sync", "-f", string(source))
			var mirror, rsync, mirrorLoad, rsyncLoad time.Duration
			for b.Loop() {
				began, load := time.Now(), childrenTime()
				startHelpers(source, newSide(diskDir(b)), Cut{}, false).finish(b)
				mirror, mirrorLoad = mirror+time.Since(began), mirrorLoad+childrenTime()-load

				began, load, target := time.Now(), childrenTime(), diskDir(b)
				runProgram(b, "rsync", "-a", source.path("."), target)
				runProgram(b, "sync", "-f", target)
				rsync, rsyncLoad = rsync+time.Since(began), rsyncLoad+childrenTime()-load
			}
			b.ReportMetric(mirror.Seconds()/float64(b.N), "mirror-s")
			b.ReportMetric(rsync.Seconds()/float64(b.N), "rsync-s")
			b.ReportMetric(mirror.Seconds()/rsync.Seconds(), "ratio")
			b.ReportMetric(mirrorLoad.Seconds()/rsyncLoad.Seconds(), "cpu-ratio")
		})
	}
}

// BenchmarkLargeTree measures the idle load, the final pass, and the peak memory through a first copy and a
// comparison. The load includes FindWriters.
func BenchmarkLargeTree(b *testing.B) {
	source := newSide(diskDir(b))
	fill(source, *benchFiles, 0)
	runProgram(b, "sync", "-f", string(source))
	for b.Loop() {
		h := startHelpers(source, newSide(diskDir(b)), Cut{}, false)
		h.awaitCut(b, time.Now())
		began := time.Now()
		fmt.Fprintln(h.requests)
		for h.comparisons.Load() < 2 {
			h.awaitCut(b, time.Now())
		}
		b.ReportMetric(time.Since(began).Seconds(), "comparison-s")

		const idle = 20 * time.Second
		before := h.processorTime()
		time.Sleep(idle)
		b.ReportMetric(100*(h.processorTime()-before).Seconds()/idle.Seconds(), "idle-%core")
		for i, unit := range []string{"sender-MB", "receiver-MB"} {
			status := string(must(os.ReadFile(fmt.Sprintf("/proc/%d/status", h.processes[i].Process.Pid))))
			b.ReportMetric(must(strconv.ParseFloat(strings.TrimSuffix(proc.StatusField(status, "VmHWM"), " kB"), 64))/1000, unit)
		}

		source.write("last", "change")
		began = time.Now()
		h.finish(b)
		b.ReportMetric(time.Since(began).Seconds(), "final-pass-s")
	}
}

func (h *helpers) processorTime() (total time.Duration) {
	for _, cmd := range h.processes {
		stat := must(must(procfs.NewProc(cmd.Process.Pid)).Stat())
		total += time.Duration(stat.CPUTime() * float64(time.Second))
	}
	return total
}
