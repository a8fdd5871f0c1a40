//go:build release

package mirror

import (
	"bufio"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

var applicationRounds = flag.Int("judge.rounds", 30, "number of copies to judge for each real application")

// An application stores the records 1, 2, 3 and so on.
type application struct {
	// write runs until ctx ends, and calls committed after each record.
	write func(ctx context.Context, t *testing.T, dir string, committed func())
	// check opens a copy, fails if it is damaged, and returns the number of records.
	check func(t *testing.T, dir string) int
}

func TestJudgeWithApplications(t *testing.T) {
	jars := []string{t.TempDir()}
	for _, name := range []string{"h2", "hsqldb", "derby", "lucene-core-8*", "zookeeper", "zookeeper-jute", "slf4j-api", "metrics-core", "snappy-java"} {
		jars = append(jars, must(filepath.Glob("/usr/share/java/"+name+".jar"))...)
	}
	classPath := strings.Join(jars, ":")
	testutil.Run(t, "javac", "-cp", classPath, "-d", jars[0], "testdata/Writer.java")

	applications := map[string]application{"sqlite with a journal": sqlite("delete"), "sqlite with WAL": sqlite("wal"),
		"git": git(), "mapped file": mappedFile(), "uploads": uploads()}
	for _, kind := range []string{"h2", "hsqldb", "derby", "lucene", "zookeeper"} {
		applications[kind] = java(classPath, kind)
	}
	for name, app := range applications {
		t.Run(name, func(t *testing.T) { judgeApplication(t, app) })
	}
}

func judgeApplication(t *testing.T, app application) {
	source, target := newSide(diskDir(t)), newSide(memoryDir(t))
	var mu sync.Mutex
	var commits []time.Time
	commitsBefore := func(at time.Time) int {
		mu.Lock()
		defer mu.Unlock()
		n, _ := slices.BinarySearchFunc(commits, at, time.Time.Compare)
		return n
	}
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer cancel()
	writing.Go(func() {
		app.write(ctx, t, source.path("."), func() {
			mu.Lock()
			defer mu.Unlock()
			commits = append(commits, time.Now())
		})
	})

	var common Cut
	records := 0
	for range *applicationRounds {
		// The comparison and several rounds of changes come before the kill.
		h := startHelpers(source, target, common, false)
		for range 2 {
			testutil.EventuallyWithin(t, patience, "new records", func() bool { return t.Failed() || commitsBefore(time.Now()) > records+2 })
			records = commitsBefore(time.Now())
			h.awaitCut(t, time.Now())
		}
		time.Sleep(rand.N(time.Second))
		h.kill(rand.N(2))
		h.wait(t)
		common = *h.cuts[len(h.cuts)-1].Cut
		dir, closeDir := target.open()
		check(FinishPlan(dir, func(cut Cut) error { common = cut; return nil }))
		closeDir()

		// Opening a database changes it.
		scratch := memoryDir(t)
		testutil.Run(t, "cp", "-a", target.path("."), scratch)
		if got, want := app.check(t, scratch+"/data"), commitsBefore(common.SenderTime); got < want || t.Failed() {
			t.Fatalf("the copy has %d records, and its cut came after %d", got, want)
		}
		check(os.RemoveAll(scratch))
	}
	t.Logf("%d good copies, up to record %d", *applicationRounds, commitsBefore(common.SenderTime))
}

func command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &strings.Builder{}
	return cmd
}

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := command(t.Context(), program, args...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s%s", program, err, out, cmd.Stderr)
	}
	return strings.TrimSpace(string(out))
}

// runWriter runs a program that prints the number of each record after its commit.
func runWriter(ctx context.Context, t *testing.T, cmd *exec.Cmd, committed func()) {
	lines := bufio.NewScanner(must(cmd.StdoutPipe()))
	check(cmd.Start())
	for record := 1; lines.Scan(); {
		if lines.Text() == strconv.Itoa(record) {
			committed()
			record++
		}
	}
	if err := cmd.Wait(); ctx.Err() == nil {
		t.Errorf("the writer has exited: %v: %s", err, cmd.Stderr)
	}
}

// forEachRecord calls add at random intervals until ctx ends.
func forEachRecord(ctx context.Context, add func(record int)) {
	for record := 1; ctx.Err() == nil; record++ {
		add(record)
		time.Sleep(rand.N(100 * time.Millisecond))
	}
}

func java(classPath, kind string) application {
	args := func(action, dir string) []string {
		return []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dderby.stream.error.file=/dev/null", "-cp", classPath, "Writer", action, kind, dir}
	}
	return application{
		write: func(ctx context.Context, t *testing.T, dir string, committed func()) {
			runWriter(ctx, t, command(ctx, "java", args("write", dir)...), committed)
		},
		check: func(t *testing.T, dir string) int {
			return must(strconv.Atoi(output(t, "java", args("check", dir)...)))
		},
	}
}

func sqlite(journalMode string) application {
	return application{
		write: func(ctx context.Context, t *testing.T, dir string, committed func()) {
			cmd := command(ctx, "sqlite3", "-bail", dir+"/db")
			input := must(cmd.StdinPipe())
			var feeding sync.WaitGroup
			defer feeding.Wait()
			feeding.Go(func() {
				fmt.Fprintf(input, "pragma journal_mode=%s; pragma wal_autocheckpoint=100; create table records(id integer primary key, body);"+
					"create index bodies on records(body); create table total(n); insert into total values(0);\n", journalMode)
				forEachRecord(ctx, func(record int) {
					fmt.Fprintf(input, "begin; insert into records values(%d, randomblob(20000)); update total set n=n+1; commit; select %[1]d;\n", record)
				})
			})
			runWriter(ctx, t, cmd, committed)
		},
		check: func(t *testing.T, dir string) (count int) {
			got := output(t, "sqlite3", dir+"/db", "pragma integrity_check; select max(id) from records having count(*) = max(id) and count(*) = (select n from total)")
			if _, err := fmt.Sscanf(got, "ok\n%d", &count); err != nil {
				t.Errorf("the database is damaged: %s", got)
			}
			return count
		},
	}
}

func git() application {
	return application{
		write: func(ctx context.Context, t *testing.T, dir string, committed func()) {
			run := func(args ...string) {
				options := []string{"-C", dir, "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "maintenance.auto=false"}
				if out, err := exec.Command("git", append(options, args...)...).CombinedOutput(); err != nil {
					t.Errorf("git %s: %v: %s", args[0], err, out)
				}
			}
			run("init")
			forEachRecord(ctx, func(record int) {
				check(os.WriteFile(fmt.Sprint(dir, "/", record%10), []byte(randomText(uint64(record), 5000)), 0o644))
				run("add", ".")
				run("commit", "-m", strconv.Itoa(record))
				if committed(); record%10 == 0 {
					run("gc", "--prune=now")
				}
			})
		},
		check: func(t *testing.T, dir string) int {
			output(t, "git", "-C", dir, "fsck", "--full")
			return must(strconv.Atoi(output(t, "git", "-C", dir, "rev-list", "--count", "HEAD")))
		},
	}
}

// mappedFile has a counter at each end, and scatters the records between them.
func mappedFile() application {
	const size = 8 << 20
	slot := func(record int) int { return 8 + record*4099%(size/8-2)*8 }
	return application{
		write: func(ctx context.Context, _ *testing.T, dir string, committed func()) {
			file := must(os.Create(dir + "/mapped"))
			check(file.Truncate(size))
			memory := must(unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
			defer unix.Munmap(memory)
			check(file.Close())
			forEachRecord(ctx, func(record int) {
				for _, offset := range []int{0, slot(record), size - 8} {
					binary.NativeEndian.PutUint64(memory[offset:], uint64(record))
				}
				committed()
			})
		},
		check: func(t *testing.T, dir string) int {
			content := must(os.ReadFile(dir + "/mapped"))
			at := func(offset int) int { return int(binary.NativeEndian.Uint64(content[offset:])) }
			count := at(size - 8)
			if at(0) != count && at(0) != count+1 {
				t.Errorf("the counters are %d and %d", at(0), count)
			}
			for record := 1; record <= count; record++ {
				if at(slot(record)) != record {
					t.Fatalf("record %d of %d is missing", record, count)
				}
			}
			return count
		},
	}
}

// uploads adds a piece to a large file and then a small file for each record.
func uploads() application {
	const pieceSize = 100_000
	return application{
		write: func(ctx context.Context, _ *testing.T, dir string, committed func()) {
			large := must(os.OpenFile(dir+"/large", os.O_WRONLY|os.O_CREATE, 0o644))
			defer large.Close()
			forEachRecord(ctx, func(record int) {
				must(large.WriteString(randomText(uint64(record), pieceSize)))
				check(os.WriteFile(dir+"/temporary", []byte(randomText(uint64(record), 3000)), 0o644))
				check(os.Rename(dir+"/temporary", fmt.Sprint(dir, "/small-", record)))
				committed()
			})
		},
		check: func(t *testing.T, dir string) int {
			large, count := string(must(os.ReadFile(dir+"/large"))), len(must(filepath.Glob(dir+"/small-*")))
			if len(large) < count*pieceSize || len(large) > (count+1)*pieceSize {
				t.Fatalf("the large file has %d bytes beside %d small files", len(large), count)
			}
			for record := 1; record <= count; record++ {
				small, _ := os.ReadFile(fmt.Sprint(dir, "/small-", record))
				if want := randomText(uint64(record), pieceSize); string(small) != want[:3000] || large[(record-1)*pieceSize:][:pieceSize] != want {
					t.Fatalf("record %d of %d is damaged", record, count)
				}
			}
			return count
		},
	}
}
