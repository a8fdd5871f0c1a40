package supervisor

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
	"hacluster/internal/testutil"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/vip"
)

// killBoth is kill -9 for a supervisor and its agent at once.
func killBoth(t *testing.T, dir string, parent int) {
	t.Helper()
	pids := []int{parent}
	for _, n := range notes(dir) {
		if pid, err := strconv.Atoi(n[1]); err == nil && n[0] == "started" && isOurs(pid) {
			pids = append(pids, pid)
		}
	}
	if len(pids) != 2 {
		t.Fatalf("one agent is expected: %v", pids)
	}
	for _, do := range []func(int) error{freeze, kill} { // frozen first: none of them sees the other's end
		for _, pid := range pids {
			if err := do(pid); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// S2: agent and supervisor are killed at once. Their successors have no lease, and the agent does not even know what
// runs here.
func TestWhatBothLeftEndsWithItsLease(t *testing.T) {
	for _, how := range []string{"says nothing", "knows nothing"} {
		t.Run(how, func(t *testing.T) {
			dir, parent := guarded(t, "renews")
			testutil.EventuallyWithin(t, 10*time.Second, "the agent holds the service", func() bool { return noted(dir, "holds") == 1 })
			killBoth(t, dir, parent.Process.Pid)
			parent.Wait()
			if !running(t, dir) {
				t.Fatal("the service ended before the lease")
			}
			guardedIn(t, dir, how)
			took := testutil.EventuallyWithin(t, lease+2*time.Second, "the service is gone", func() bool { return !running(t, dir) })
			t.Logf("gone %s after both were killed (lease %s)", took.Round(time.Millisecond), lease)
		})
	}
}

// L3: a successor that gets its lease in time keeps what runs.
func TestWhatBothLeftLivesOnUnderANewLease(t *testing.T) {
	dir, parent := guarded(t, "renews")
	testutil.EventuallyWithin(t, 10*time.Second, "the agent holds the service", func() bool { return noted(dir, "holds") == 1 })
	before := processID(t, dir)
	killBoth(t, dir, parent.Process.Pid)
	parent.Wait()
	guardedIn(t, dir, "renews")
	testutil.EventuallyWithin(t, 10*time.Second, "the second agent holds the service",
		func() bool { return noted(dir, "holds") == 2 })
	for end := time.Now().Add(2 * lease); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if after := processID(t, dir); after != before {
			t.Fatalf("process %d runs, or none, and not %d: the deadline of the killed ones ended it", after, before)
		}
	}
}

func processID(t *testing.T, dir string) int {
	t.Helper()
	drv, err := driver.New(service(dir), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	st, err := drv.Status(t.Context())
	if err != nil || !st.Running {
		t.Fatalf("%+v, %v", st, err)
	}
	return st.PID
}

func heldText(t *testing.T, h deadline.Held, boot string) string {
	t.Helper()
	text, err := encodeHeld(h, boot)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestWhatASuccessorInherits(t *testing.T) {
	const boot, other = "11111111-2222-3333-4444-555555555555", "00000000-2222-3333-4444-555555555555"
	now := at(0)
	list := []resources.Spec{{Group: "g", Name: "svc", Kind: resources.KindProcess}}
	sound := heldText(t, deadline.Held{Until: at(700).UnixNano(), Kill: list}, boot)
	for name, c := range map[string]struct {
		text, will string // empty: no such file
		want       time.Time
		kill       int
		lost       bool
	}{
		"what a killed agent held": {sound, "", at(700), 1, false},
		"of another boot": {heldText(t, deadline.Held{Until: at(700).UnixNano(), Kill: list}, other), "",
			time.Time{}, 0, false},
		"nothing was held": {heldText(t, deadline.Held{Kill: list}, boot), "", time.Time{}, 0, false},
		"nobody was here":  {"", "", time.Time{}, 0, false},
		"a lease that is long over": {heldText(t, deadline.Held{Until: at(-9000).UnixNano(), Kill: list}, boot), "",
			at(-9000), 1, false},
		"a list that is cut off":                   {sound[:len(sound)-1], "", now, 0, true},
		"a head that is cut off":                   {sound[:30], "", now, 0, true},
		"an empty file":                            {"\n", "", now, 0, true},
		"a damaged file, and a will that tells on": {"x", "will", at(400), 0, true},
		"a will that was revoked":                  {sound, "will", at(400), 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			will := filepath.Join(t.TempDir(), "lease")
			d := &Supervisor{Log: slog.New(slog.DiscardHandler), LeaseFile: will, clock: deadline.Clock{}}
			d.clock.Started(now)
			id := boot
			if c.will != "" { // ReadLeaseFile knows the boot of this machine only
				if id = clock.BootID(); id == "" {
					t.Skip("needs an id of this boot")
				}
				c.text = string(bytes.ReplaceAll([]byte(c.text), []byte(boot), []byte(id)))
				w, _ := OpenLeaseFile(will, now, time.Minute)
				w.Leave(at(400))
				w.Close()
			}
			if c.text != "" {
				if err := os.WriteFile(heldPath(will), []byte(c.text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			d.inherit(now, id)
			if d.clock.Holding() == c.want.IsZero() || len(d.clock.Kill()) != c.kill {
				t.Errorf("holding %v, %d to kill; want until %v, %d", d.clock.Holding(), len(d.clock.Kill()), c.want, c.kill)
			}
			if !c.want.IsZero() {
				if v := d.clock.Due(c.want.Add(-1)); v.Release {
					t.Error("released before the end of the lease")
				}
				if v := d.clock.Due(c.want); !v.Release || v.Restart {
					t.Errorf("at the end of the lease: %+v", v)
				}
				d.clock.Released(c.want, true, c.want)
				if d.clock.Holding() != c.lost {
					t.Errorf("after the release something may still run: %v, want %v", d.clock.Holding(), c.lost)
				}
			}
		})
	}
}

// A successor that has had no lease may not know what runs, so its word takes nothing off the file.
func TestOnlyALeaseEndsWhatAFormerProcessLeft(t *testing.T) {
	const boot = "11111111-2222-3333-4444-555555555555"
	path := filepath.Join(t.TempDir(), "run", "held")
	a, b := resources.Spec{Group: "g", Name: "a"}, resources.Spec{Group: "g", Name: "b"}
	onFile := func(until int64, kill ...resources.Spec) {
		t.Helper()
		h, err := readHeld(path, boot)
		if err != nil || h == nil || h.Until != until || !reflect.DeepEqual(h.Kill, kill) {
			t.Fatalf("on file: %+v, %v; want until %d, kill %v", h, err, until, kill)
		}
	}
	end := func(k *keeper) { // as the end of its process does
		if k.file != nil {
			k.file.Close()
			k.file = nil
		}
	}
	first := keeper{path: path, boot: boot}
	first.exclusive([]resources.Spec{a})
	onFile(0, a)
	first.deadline(1000)
	first.deadline(2000)
	onFile(2000, a)
	end(&first)
	second := keeper{path: path, boot: boot}
	second.exclusive([]resources.Spec{b})
	onFile(2000, a, b)
	second.deadline(0)
	onFile(2000, a, b)
	end(&second)
	third := keeper{path: path, boot: boot}
	third.deadline(0)
	third.exclusive(nil)
	onFile(2000, a, b)
	end(&third)
	second.deadline(3000)
	onFile(3000, b)
	second.deadline(0)
	onFile(0, b)
	end(&second)
	if err := os.WriteFile(path, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	fourth := keeper{path: path, boot: boot}
	fourth.exclusive([]resources.Spec{a})
	onFile(1, a) // what was lost has ended at once
	end(&fourth)
}

// What is held is on file before the supervisor hears of it, whatever becomes of the two.
func TestTheAgentWritesDownWhatItTells(t *testing.T) {
	if clock.BootID() == "" {
		t.Skip("needs an id of this boot")
	}
	path := filepath.Join(t.TempDir(), "held")
	l := &Line{port: deaf{}, gone: make(chan struct{}), held: keeper{path: path, boot: clock.BootID()}}
	l.Exclusive([]resources.Spec{{Group: "g", Name: "svc"}})
	l.Deadline(at(700))
	defer l.held.file.Close()
	h, err := readHeld(path, clock.BootID())
	if err != nil || h == nil || h.Until != at(700).UnixNano() || len(h.Kill) != 1 {
		t.Errorf("%+v, %v", h, err)
	}
}

// The next supervisor would end everything at the deadline of the agent before.
func TestTheDeadlineIsWrittenDownWhereNoNewFileFits(t *testing.T) {
	path := filepath.Join(t.TempDir(), "held")
	for _, until := range []int64{700, 900} {
		k := keeper{path: path, boot: "boot"}
		k.exclusive([]resources.Spec{{Group: "g", Name: "svc"}})
		k.deadline(until)
		k.file.Close()
		if h, err := readHeld(path, "boot"); err != nil || h == nil || h.Until != until {
			t.Errorf("%+v, %v; want %d", h, err, until)
		}
		if err := os.MkdirAll(path+".new", 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

// deaf is a line on which no message can be sent.
type deaf struct{ port }

func (deaf) send([]byte) error { return errClosed }

// lineTo gives a supervisor the near end of a line, which nobody listens at.
func lineTo(t *testing.T) (d *Supervisor, agent *Line) {
	t.Helper()
	near, far := pair(t)
	t.Cleanup(near.close)
	t.Cleanup(far.close)
	d = &Supervisor{Log: slog.New(slog.DiscardHandler)}
	d.agent.port = near
	return d, &Line{port: far, gone: make(chan struct{})}
}

func TestADeadlineThatWasNotSentIsRepeated(t *testing.T) {
	d, agent := lineTo(t)
	agent.Deadline(clock.Now().Add(-time.Second))
	open := agent.port
	agent.port = deaf{}
	agent.Deadline(time.Time{})
	agent.port = open
	agent.Ready()
	if task, _ := d.look(make([]byte, maxMessage+1)); task.Release {
		t.Error("released, although nothing is held")
	}
}

// S1, S2: a kill may take a whole stop budget. Meanwhile the agent may get another lease, freeze, and lose it.
func TestASlowReleaseDoesNotDelayTheNext(t *testing.T) {
	d, agent := lineTo(t)
	ctx, end := context.WithCancel(t.Context())
	slow := make(chan struct{})
	var begun atomic.Int32
	defer func(real func() ([]vip.Held, error)) { dropAddresses = real }(dropAddresses)
	dropAddresses = func() ([]vip.Held, error) {
		begun.Add(1)
		<-slow
		return nil, nil
	}
	rings := make(chan struct{}, 1)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer close(slow)
	defer end()
	watching.Go(func() { d.watch(ctx, rings) })
	for lease := range int32(20) {
		if lease == 2 { // an executor begins only when the supervisor has ended
			end()
		}
		agent.Deadline(clock.Now().Add(time.Duration(lease-20) * time.Second))
		testutil.EventuallyWithin(t, 5*time.Second, "the end of the lease is enforced", func() bool {
			clock.Wake(rings)
			return begun.Load() > lease
		})
	}
}

// A supervisor that was frozen past a deadline hears what waits before it acts. It never kills the agent
// immediately, because the agent may have been paused too.
func TestAThawedSupervisorHearsBeforeItActs(t *testing.T) {
	now := clock.Now()
	for name, c := range map[string]struct {
		say     func(*Line)
		release bool
	}{
		"the lease was renewed": {func(l *Line) {
			l.Deadline(now.Add(-30 * time.Second))
			l.Deadline(now.Add(time.Minute))
		}, false},
		"it was renewed, and ended":     {func(l *Line) { l.Deadline(now.Add(-30 * time.Second)) }, true},
		"nothing is held any more":      {func(l *Line) { l.Deadline(time.Time{}) }, false},
		"it speaks and does not renew":  {(*Line).Alive, true},
		"nothing was said":              {func(*Line) {}, true},
		"what is said makes no sense":   {func(l *Line) { _ = l.port.send([]byte("{")) }, true},
		"the agent has ended meanwhile": {func(l *Line) { l.port.close() }, true},
	} {
		t.Run(name, func(t *testing.T) {
			d, agent := lineTo(t)
			d.clock.Started(now.Add(-2 * time.Minute))
			d.clock.Receive(deadline.Message{Until: new(int64)}, now.Add(-2*time.Minute))
			ns := now.Add(-time.Minute).UnixNano()
			d.clock.Receive(deadline.Message{Until: &ns}, now.Add(-2*time.Minute))
			c.say(agent)
			if v, _ := d.look(make([]byte, maxMessage+1)); v.Release != c.release || v.Restart {
				t.Errorf("release %v, restart %v; want %v and no restart", v.Release, v.Restart, c.release)
			}
		})
	}
}

// A line that is full is read to its end: the newest deadline that it took is in it.
func TestAFullLineIsReadToItsEnd(t *testing.T) {
	d, agent := lineTo(t)
	text, err := encodeMessage(deadline.Message{})
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for ; agent.port.send(text) == nil; n++ {
	}
	t.Logf("room for %d words", n)
	if n < 200 {
		t.Errorf("room for %d words only", n)
	}
	buf := make([]byte, maxMessage+1)
	d.drain(buf)
	if _, got, err := d.take(buf); got || err != nil {
		t.Errorf("a word is left of %d, %v", n, err)
	}
}

// An agent may end before it has read what it was told. What it has said then still counts.
func TestTheLastWordsOfAnAgentCount(t *testing.T) {
	d, agent := lineTo(t)
	d.remember(Action{Why: "never read"})
	d.report(d.agent.port)
	agent.Exclusive([]resources.Spec{{Name: "tomcat"}})
	agent.port.close()
	d.drain(make([]byte, maxMessage+1))
	if len(d.clock.Kill()) != 1 {
		t.Error("the supervisor does not know what to kill")
	}
}

// However much an agent says, the deadline fires.
func TestAnAgentThatNeverStopsTalkingDoesNotHoldTheDeadlineUp(t *testing.T) {
	d, agent := lineTo(t)
	now := clock.Now()
	ns := now.Add(-time.Second).UnixNano()
	d.clock.Started(now)
	d.clock.Receive(deadline.Message{Until: &ns}, now)
	done := make(chan deadline.Task)
	go func() {
		v, _ := d.look(make([]byte, maxMessage+1))
		done <- v
	}()
	for limit := time.After(30 * time.Second); ; {
		select {
		case v := <-done:
			if !v.Release {
				t.Error("not released")
			}
			return
		case <-limit:
			t.Fatal("it reads on and on")
		default:
			for range 100 {
				agent.say(deadline.Message{})
			}
		}
	}
}

// The whole of it with real processes: frozen past its deadline, and thawed, while its agent renews all the time.
func TestAThawedSupervisorEndsNothingThatWasRenewed(t *testing.T) {
	dir, parent := guarded(t, "renews")
	testutil.EventuallyWithin(t, 10*time.Second, "the agent holds the service", func() bool { return noted(dir, "holds") == 1 })
	before := processID(t, dir)
	for range 3 {
		if err := freeze(parent.Process.Pid); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease + 400*time.Millisecond) // the fault itself: longer than the lease
		if err := thaw(parent.Process.Pid); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			if after := processID(t, dir); after != before {
				t.Fatalf("process %d runs and not %d", after, before)
			}
		}
	}
}

// A node may have hundreds of exclusive services, and each message repeats the list until it has arrived.
func TestTheSupervisorOfALargeNodeKnowsWhatToKill(t *testing.T) {
	var many []resources.Spec
	for i := range 2000 {
		many = append(many, resources.Spec{Group: fmt.Sprint("group-", i), Name: "tomcat", Kind: resources.KindTomcat,
			Unit: fmt.Sprintf("tomcat-%d.service", i), Exclusive: true, StopBudget: time.Second})
	}
	d, agent := lineTo(t)
	agent.held = keeper{path: filepath.Join(t.TempDir(), "held"), boot: "boot"}
	agent.Exclusive(many)
	defer agent.held.file.Close()
	d.drain(make([]byte, maxMessage+1))
	if got := len(d.clock.Kill()); got != len(many) {
		t.Errorf("the supervisor knows %d of %d", got, len(many))
	}
	h, err := readHeld(agent.held.path, "boot")
	if err != nil || len(h.Kill) != len(many) {
		t.Errorf("its successor: %v, %v", h, err)
	}
}

func FuzzHeld(f *testing.F) {
	const boot = "11111111-2222-3333-4444-555555555555"
	text, err := encodeHeld(deadline.Held{Until: 7, Kill: []resources.Spec{{Group: "g", Name: "svc"}}}, boot)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Add(text[:40])
	f.Add([]byte(heldMagic + " " + boot + " 00000000000000000000\nnull"))
	f.Fuzz(func(t *testing.T, text []byte) {
		h, err := parseHeld(text, boot)
		if h == nil {
			return
		}
		if h.Until < 0 || err != nil {
			t.Fatalf("%+v, %v", h, err)
		}
		again, err := encodeHeld(*h, boot)
		if err != nil {
			t.Fatal(err)
		}
		if h2, err := parseHeld(again, boot); err != nil || h2 == nil || h2.Until != h.Until ||
			len(h2.Kill) != len(h.Kill) {
			t.Fatalf("%+v became %+v, %v", h, h2, err)
		}
	})
}
