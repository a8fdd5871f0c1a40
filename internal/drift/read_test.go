package drift

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/fsutil"
)

// Nothing interrupts a read of a network file system whose server is gone. Neither may the agent wait for it when it
// ends, nor another node: its questions would pile up.
func TestAFileSystemThatHangsHoldsNobodyUp(t *testing.T) {
	_, standby := pair(t, all)
	synctest.Test(t, func(t *testing.T) {
		hangs, ctx := make(chan struct{}), t.Context()
		r := &reader{turn: fsutil.NewHangGuard()}
		standby.guard.readers["idm"], standby.guard.looking = r, make(chan struct{}, 1)
		for range 3 {
			wait, cancel := context.WithTimeout(ctx, time.Second)
			if _, err := fsutil.RunGuarded(wait, r.turn, func() any { return <-hangs }); err == nil {
				t.Error("what hangs counts as done")
			}
			cancel()
		}
		if a := standby.guard.Answer(ctx, Question{Group: "idm"}); !strings.Contains(a.Fault, "still being read") {
			t.Errorf("%+v", a)
		}
		end, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		standby.guard.Loop(end)
		close(hangs)
		synctest.Wait()
		if a := standby.guard.Answer(ctx, Question{Group: "idm"}); a.Fault != "" || len(a.Files) == 0 {
			t.Errorf("when it answers again: %+v", a)
		}
	})
}

func TestFilesThatHangAreToldAndHideNoDifference(t *testing.T) {
	for _, where := range []string{"owner", "standby"} {
		synctest.Test(t, func(t *testing.T) {
			owner, standby := pair(t, all)
			owner.write(t, "webapps/new.war", "PK\x00")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go standby.guard.Loop(ctx)
			after := func(looks time.Duration, want ...string) {
				t.Helper()
				time.Sleep(looks*(every+patience) + time.Second)
				got := standby.guard.Warnings()
				if !slices.EqualFunc(got, want, strings.Contains) {
					t.Errorf("on the %s: %q, want %q", where, got, want)
				}
			}
			after(2, "new.war")
			_, r := map[string]*node{"owner": owner, "standby": standby}[where].guard.of("idm")
			r.turn <- struct{}{}
			after(unreadLooks, "still being read", "new.war")
			<-r.turn
			after(1, "new.war")
		})
	}
}

// Archives of builds that can be repeated give every version of a file the same time.
func TestAnotherVersionWithTheSameTimeAndSizeIsSeen(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("says: a file has no other time there")
	}
	_, standby := pair(t, all)
	war, then := filepath.Join(standby.dir, "webapps/idm.war"), time.Unix(1, 0)
	for _, text := range []string{"PK\x00\x01", "PK\x00\x02"} {
		standby.write(t, "webapps/idm.war", text)
		if err := os.Chtimes(war, then, then); err != nil {
			t.Fatal(err)
		}
		if got := standby.look(t); (len(got) > 0) != (text != "PK\x00\x01") {
			t.Errorf("%q: %q", text, got)
		}
		time.Sleep(20 * time.Millisecond) // the clock of the file system
	}
}

func TestFilesThatComeAndGoAreNoFault(t *testing.T) {
	_, standby := pair(t, all)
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
		if a := standby.guard.Answer(t.Context(), Question{Group: "idm"}); a.Fault != "" {
			t.Fatal(a.Fault)
		}
	}
}

func TestALongListEndsWithTheAgent(t *testing.T) {
	_, standby := pair(t, all)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := (Files{Paths: []string{standby.dir}}).list(ctx); err == nil {
		t.Error("it goes on")
	}
}

// An unpacked application has 100 MB of scripts, and nobody is shown what is equal.
func TestSecretsAreLookedForOnlyInWhatIsShown(t *testing.T) {
	for name, text := range map[string]string{"server.xml": server, "a.properties": "password=x\nb=c", "a.js": "a\nb"} {
		shown, _ := parts(name, []byte(text), false)
		sums, _ := (&values{sums: true}).read(name, []byte(text))
		for i, p := range sums {
			if p.Shown != "" {
				t.Errorf("%s: %+v", name, p)
			}
			sums[i].Shown = shown[i].Shown
		}
		if !reflect.DeepEqual(sums, shown) {
			t.Errorf("%s: %+v, want %+v", name, sums, shown)
		}
	}
}
