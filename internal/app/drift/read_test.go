package drift

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident/incidenttest"
)

// A read from a dead network file system cannot be interrupted. It must block neither the agent's shutdown
// nor requests from peers, which would pile up.
func TestHungFileSystemDoesNotBlockCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, standby := newPair(t, testFiles)
		hangs, ctx := make(chan struct{}), t.Context()
		r := standby.detector.findGroup("idm").reader
		r.meter.begin()
		for range 15 {
			wait, cancel := context.WithTimeout(ctx, time.Second)
			if _, err := fsutil.RunGuarded(wait, r.guard, func() any { return <-hangs }); err == nil {
				t.Error("a hung read returned no error")
			}
			cancel()
		}
		if a := standby.detector.HandleRequest(ctx, "n2", Request{Group: "idm", Version: InventoryVersion}); !strings.Contains(a.Error, "reading the files timed out") {
			t.Errorf("unexpected result %+v", a)
		}
		end, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		standby.detector.Loop(end)
		close(hangs)
		synctest.Wait()
		if a := standby.detector.HandleRequest(ctx, "n2", Request{Group: "idm", Version: InventoryVersion}); a.Error != "" || len(a.Inventory.Files) == 0 {
			t.Errorf("unexpected response after the file system recovered: %+v", a)
		}
	})
}

func TestHungReadWarnsAndKeepsDifferences(t *testing.T) {
	for _, where := range []string{"owner", "standby"} {
		synctest.Test(t, func(t *testing.T) {
			owner, standby := newPair(t, testFiles)
			owner.write(t, "webapps/new.war", "PK\x00")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go standby.detector.Loop(ctx)
			after := func(looks time.Duration, want ...string) {
				t.Helper()
				time.Sleep(looks*(scanInterval+readTimeout) + time.Second)
				got := incidenttest.Lines(t, standby.detector.Conditions())
				if !slices.EqualFunc(got, want, strings.Contains) {
					t.Errorf("on the %s: %q, want %q", where, got, want)
				}
			}
			after(2, "new.war")
			r := map[string]*node{"owner": owner, "standby": standby}[where].detector.findGroup("idm").reader
			r.guard <- struct{}{}
			after(failedScanThreshold, "reading the files timed out", "new.war")
			<-r.guard
			after(1, "new.war")
		})
	}
}

// Reproducible builds give every version of a file the same modification time.
func TestChangeWithSameModTimeAndSizeIsDetected(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a file has no other time there")
	}
	_, standby := newPair(t, testFiles)
	war, then := filepath.Join(standby.dir, "webapps/idm.war"), time.Unix(1, 0)
	for _, text := range []string{"PK\x00\x01", "PK\x00\x02"} {
		standby.write(t, "webapps/idm.war", text)
		if err := os.Chtimes(war, then, then); err != nil {
			t.Fatal(err)
		}
		if got := standby.scan(t); (len(got) > 0) != (text != "PK\x00\x01") {
			t.Errorf("%q: %q", text, got)
		}
		time.Sleep(20 * time.Millisecond) // Let the file system's clock advance.
	}
}

func TestScanToleratesVanishingFiles(t *testing.T) {
	_, standby := newPair(t, testFiles)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 4000 {
			file := filepath.Join(standby.dir, "webapps", fmt.Sprint(i%100, ".jsp"))
			if os.WriteFile(file, []byte("x"), 0o644) == nil && i%2 == 0 {
				_ = os.Remove(file)
			}
			_ = os.Remove(filepath.Join(standby.dir, "webapps", fmt.Sprint((i+50)%100, ".jsp")))
		}
	}()
	defer func() { <-done }()
	for going := true; going; {
		select {
		case <-done:
			going = false
		default:
		}
		if a := standby.detector.HandleRequest(t.Context(), "n2", Request{Group: "idm", Version: InventoryVersion}); a.Error != "" {
			t.Fatal(a.Error)
		}
	}
}

func TestListStopsOnCancel(t *testing.T) {
	_, standby := newPair(t, testFiles)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := (fileSet{Files: Files{Paths: []string{standby.dir}}}).list(ctx, servicefs.FS{}, maxFiles, new(atomic.Int64)); err == nil {
		t.Error("list ignored the canceled context")
	}
}

// An unpacked application can have 100 MB of scripts, so redaction must be limited to files that differ.
func TestChecksumsOnlySkipsDisplayValues(t *testing.T) {
	for name, text := range map[string]string{"server.xml": serverXML, "a.properties": "password=x\nb=c", "a.js": "a\nb"} {
		shown, _ := parseEntries(name, []byte(text), false)
		sums, _ := (&entryParser{checksumsOnly: true}).parse(name, []byte(text))
		for i, p := range sums {
			if p.Display != "" {
				t.Errorf("%s: %+v", name, p)
			}
			sums[i].Display = shown[i].Display
		}
		if !reflect.DeepEqual(sums, shown) {
			t.Errorf("%s: %+v, want %+v", name, sums, shown)
		}
	}
}

func TestLongReadingReportsProgressUntilItHasAResult(t *testing.T) {
	for _, where := range []string{"n1", "n2"} {
		synctest.Test(t, func(t *testing.T) {
			owner, standby := newPair(t, testFiles)
			owner.write(t, "webapps/new.war", "PK\x00")
			r := map[string]*node{"n1": owner, "n2": standby}[where].detector.findGroup("idm").reader
			r.guard <- struct{}{}
			r.meter.begin()
			go standby.detector.refresh(t.Context(), standby.detector.findGroup("idm"), "n1", forOccasion)

			readFor := func(duration time.Duration) cluster.FileComparison {
				for range duration / time.Second {
					time.Sleep(time.Second)
					r.meter.steps.Add(1)
				}
				return standby.detector.FileReport("idm").Peers["n1"]
			}
			if got := readFor(time.Minute); got.Progress != (cluster.FileProgress{Node: where}) || got.Error != "" {
				t.Errorf("after a minute: %+v", got)
			}
			if got := readFor(slowReadingTime); !got.Progress.IsSlow || got.Error != "" {
				t.Errorf("after minutes: %+v", got)
			}
			<-r.guard
			if got := readFor(time.Second); got.Progress.IsReading() || len(got.Behind) != 1 {
				t.Errorf("at the end: %+v", got)
			}
		})
	}
}

func TestCrowdedDirectoryIsOmittedAndTheRestIsCompared(t *testing.T) {
	owner, standby := newPair(t, testFiles)
	standby.write(t, "webapps/uploads/0", "x")
	for i := range maxFiles {
		owner.write(t, fmt.Sprint("webapps/uploads/", i), "")
	}
	owner.write(t, "webapps/new.war", "PK\x00")

	got := standby.detector.Compare(t.Context(), "idm", "n1").Summarize()
	if len(got.Behind) != 1 || got.More != 0 || got.Error != "" || len(got.Omitted) != 1 || !strings.Contains(got.Omitted[0], "uploads (too many files)") {
		t.Errorf("unexpected result %+v", got)
	}
}

// A dead share returns an error immediately, or after the process that opens files has been given up on.
func TestFailedReadingIsNotProgress(t *testing.T) {
	for _, where := range []string{"n1", "n2"} {
		for _, delay := range []time.Duration{time.Second / 10, 2 * time.Second, 10 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				owner, standby := newPair(t, testFiles)
				map[string]*node{"n1": owner, "n2": standby}[where].detector.cfg.Installations =
					func(context.Context, string) ([]installation.Installation, error) {
						time.Sleep(delay)
						return nil, errors.New("open /mnt/files: the server is gone")
					}

				// hactl repeats a request for as long as the response is progress.
				got := cluster.FileComparison{Progress: cluster.FileProgress{Node: where}}
				for began := time.Now(); got.Progress.IsReading() && time.Since(began) < 40*time.Second; {
					ctx, cancel := context.WithTimeout(t.Context(), 18*time.Second)
					got = standby.detector.Compare(ctx, "idm", "n1").Summarize()
					cancel()
				}
				if got.Progress.IsReading() || !strings.Contains(got.Error, "/mnt/files") {
					t.Errorf("%s fails after %s: %+v", where, delay, got)
				}

				began := time.Now()
				standby.detector.refresh(t.Context(), standby.detector.findGroup("idm"), "n1", forOccasion)
				if took := time.Since(began); took > cluster.FileComparisonTimeout {
					t.Errorf("%s fails after %s, and the leader learns of it after %s", where, delay, took)
				}
				time.Sleep(delay)
			})
		}
	}
}
