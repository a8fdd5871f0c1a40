package e2e

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The exclusive service records the time in its run log every runLogInterval. A killed or frozen process
// records nothing, so the logs show when each process executed. All nodes share one kernel, and therefore one
// monotonic clock.
//
// A run log is named NODE.PID.EPOCH. Each record holds the start and end of an interval as little-endian
// 64-bit nanoseconds.
const (
	runLogInterval = 2 * time.Millisecond
	// pauseThreshold is the gap that starts a new interval. Normal scheduling delays are shorter.
	pauseThreshold = 20 * time.Millisecond
)

// The exclusive service answers HTTP requests on exclusivePort when it has run for exclusiveStartTime.
const exclusivePort, exclusiveStartTime = 8181, 500 * time.Millisecond

// RunExclusiveService is the main function of the exclusive service, and returns its exit code. It writes a
// run log in dir until it receives SIGTERM. It ignores the signal while the file refuse-NODE exists in dir.
func RunExclusiveService(dir string, stderr io.Writer) int {
	node := os.Getenv("HAD_NODE")
	term := make(chan os.Signal, 4)
	signal.Notify(term, unix.SIGTERM)
	f, err := os.Create(filepath.Join(dir, fmt.Sprintf("%s.%d.%s", node, os.Getpid(), os.Getenv("HAD_EPOCH"))))
	if err != nil {
		fmt.Fprintln(stderr, "exclusive:", err)
		return 1
	}
	defer f.Close()
	time.AfterFunc(exclusiveStartTime, func() {
		fmt.Fprintln(stderr, "exclusive:", http.ListenAndServe(fmt.Sprintf(":%d", exclusivePort), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	})

	var offset int64 // Position of the current interval's record.
	var buf [16]byte
	started := monotonicNow()
	last := started
	ticker := time.NewTicker(runLogInterval)
	defer ticker.Stop()
	for {
		now := monotonicNow()
		if now-last > pauseThreshold {
			offset += int64(len(buf))
			started = now
		}
		last = now
		binary.LittleEndian.PutUint64(buf[:], uint64(started))
		binary.LittleEndian.PutUint64(buf[8:], uint64(now))
		if _, err := f.WriteAt(buf[:], offset); err != nil {
			fmt.Fprintln(stderr, "exclusive:", err)
			return 1
		}
		select {
		case <-ticker.C:
		case <-term:
			if _, err := os.Stat(filepath.Join(dir, "refuse-"+node)); err != nil {
				return 0
			}
			fmt.Fprintln(stderr, "exclusive: ignoring SIGTERM")
		}
	}
}

func monotonicNow() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // This cannot fail. See clock_gettime(2).
	return time.Duration(t.Nano())
}

// runInterval is a span of monotonic time during which one exclusive process executed.
type runInterval struct {
	node     string
	pid      int
	from, to time.Duration
}

// readRunIntervals reads all run logs in dir and returns the parts after the monotonic time since.
func readRunIntervals(dir string, since time.Duration) (out []runInterval, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.*.*"))
	if err != nil {
		return nil, err
	}
	for _, path := range files {
		part := strings.Split(filepath.Base(path), ".")
		pid, err := strconv.Atoi(part[1])
		if err != nil {
			return nil, fmt.Errorf("reading %s: %w", path, err)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		for ; len(b) >= 16; b = b[16:] {
			s := runInterval{node: part[0], pid: pid, from: time.Duration(binary.LittleEndian.Uint64(b)),
				to: time.Duration(binary.LittleEndian.Uint64(b[8:]))}
			if s.to >= since {
				s.from = max(s.from, since)
				out = append(out, s)
			}
		}
	}
	return out, nil
}

// totalOverlap returns how long two or more processes executed at the same time. Two processes on one node
// also count, because had has then lost track of one.
func totalOverlap(list []runInterval) (total time.Duration) {
	type edge struct {
		at    time.Duration
		delta int // Change in the number of running processes.
	}
	var edges []edge
	for _, s := range list {
		edges = append(edges, edge{s.from, 1}, edge{s.to, -1})
	}
	slices.SortFunc(edges, func(a, b edge) int {
		if a.at != b.at {
			return int(a.at - b.at)
		}
		return a.delta - b.delta // Ends sort first, so that adjacent intervals do not overlap.
	})
	running := 0
	for i, e := range edges {
		if running > 1 {
			total += e.at - edges[i-1].at
		}
		running += e.delta
	}
	return total
}

// exclusiveServiceNodes returns the node of each existing exclusive process, including frozen ones.
func (c *nemesisCluster) exclusiveServiceNodes() (out []string) {
	files, _ := filepath.Glob(filepath.Join(c.runLogDir, "*.*.*"))
	for _, path := range files {
		part := strings.Split(filepath.Base(path), ".")
		line, err := os.ReadFile(filepath.Join("/proc", part[1], "cmdline"))
		if err == nil && strings.Contains(string(line), c.runLogDir) {
			out = append(out, part[0])
		}
	}
	return out
}

// removeOldRunLogs removes the run logs of processes that have exited.
func (c *nemesisCluster) removeOldRunLogs() error {
	files, err := filepath.Glob(filepath.Join(c.runLogDir, "*.*.*"))
	errs := []error{err}
	for _, path := range files {
		if _, err := os.Stat(filepath.Join("/proc", strings.Split(filepath.Base(path), ".")[1])); err != nil {
			errs = append(errs, os.Remove(path))
		}
	}
	return errors.Join(errs...)
}
