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

// killBoth kills a supervisor and its agent simultaneously.
func killBoth(t *testing.T, dir string, parent int) {
	t.Helper()
	pids := []int{parent}
	for _, n := range readEvents(dir) {
		if pid, err := strconv.Atoi(n[1]); err == nil && n[0] == "started" && runsTestBinary(pid) {
			pids = append(pids, pid)
		}
	}
	if len(pids) != 2 {
		t.Fatalf("one agent is expected: %v", pids)
	}
	for _, do := range []func(int) error{freeze, kill} { // Freeze first, so that neither notices the other's death.
		for _, pid := range pids {
			if err := do(pid); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// S2: agent and supervisor are killed together. The next agent has no lease and does not know what is
// running.
func TestNewSupervisorEnforcesInheritedDeadline(t *testing.T) {
	for _, behavior := range []string{"says nothing", "knows nothing"} {
		t.Run(behavior, func(t *testing.T) {
			dir, parent := startSupervisor(t, "renews")
			testutil.EventuallyWithin(t, 10*time.Second, "the agent holds the service", func() bool { return countEvents(dir, "holds") == 1 })
			killBoth(t, dir, parent.Process.Pid)
			parent.Wait()
			if !isServiceRunning(t, dir) {
				t.Fatal("the service ended before the lease")
			}
			startSupervisorIn(t, dir, behavior)
			took := testutil.EventuallyWithin(t, testLease+2*time.Second, "the service is gone", func() bool { return !isServiceRunning(t, dir) })
			t.Logf("gone %s after both were killed (lease %s)", took.Round(time.Millisecond), testLease)
		})
	}
}

// L3: the service keeps running if the next agent acquires a lease in time.
func TestNewLeaseKeepsInheritedService(t *testing.T) {
	dir, parent := startSupervisor(t, "renews")
	testutil.EventuallyWithin(t, 10*time.Second, "the agent holds the service", func() bool { return countEvents(dir, "holds") == 1 })
	before := processID(t, dir)
	killBoth(t, dir, parent.Process.Pid)
	parent.Wait()
	startSupervisorIn(t, dir, "renews")
	testutil.EventuallyWithin(t, 10*time.Second, "the second agent holds the service",
		func() bool { return countEvents(dir, "holds") == 2 })
	for end := time.Now().Add(2 * testLease); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if after := processID(t, dir); after != before {
			t.Fatalf("process %d runs, or none, and not %d: the deadline of the killed ones ended it", after, before)
		}
	}
}

func processID(t *testing.T, dir string) int {
	t.Helper()
	drv, err := driver.New(serviceSpec(dir), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	st, err := drv.Status(t.Context())
	if err != nil || !st.Running {
		t.Fatalf("%+v, %v", st, err)
	}
	return st.PID
}

func heldText(t *testing.T, h deadline.Held, bootID string) string {
	t.Helper()
	text, err := encodeHeld(h, bootID)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestInheritDeadline(t *testing.T) {
	const bootID, other = "11111111-2222-3333-4444-555555555555", "00000000-2222-3333-4444-555555555555"
	now := at(0)
	list := []resources.Spec{{Group: "g", Name: "svc", Kind: resources.KindProcess}}
	sound := heldText(t, deadline.Held{Until: at(700).UnixNano(), Kill: list}, bootID)
	for name, c := range map[string]struct {
		text, leaseFile string // empty if the file does not exist
		want            time.Time
		kill            int
		lost            bool
	}{
		"what a killed agent held": {sound, "", at(700), 1, false},
		"of another boot": {heldText(t, deadline.Held{Until: at(700).UnixNano(), Kill: list}, other), "",
			time.Time{}, 0, false},
		"nothing was held": {heldText(t, deadline.Held{Kill: list}, bootID), "", time.Time{}, 0, false},
		"nobody was here":  {"", "", time.Time{}, 0, false},
		"a lease that is long over": {heldText(t, deadline.Held{Until: at(-9000).UnixNano(), Kill: list}, bootID), "",
			at(-9000), 1, false},
		"a list that is cut off":                   {sound[:len(sound)-1], "", now, 0, true},
		"a head that is cut off":                   {sound[:30], "", now, 0, true},
		"an empty file":                            {"\n", "", now, 0, true},
		"a damaged file, and a will that tells on": {"x", "will", at(400), 0, true},
		"a will that was revoked":                  {sound, "will", at(400), 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			leaseFile := filepath.Join(t.TempDir(), "lease")
			s := &Supervisor{Log: slog.New(slog.DiscardHandler), LeaseFile: leaseFile, tracker: deadline.Tracker{}}
			s.tracker.AgentStarted(now)
			id := bootID
			if c.leaseFile != "" { // ReadLeaseFile accepts only the real boot ID.
				if id = clock.BootID(); id == "" {
					t.Skip("needs an id of this boot")
				}
				c.text = string(bytes.ReplaceAll([]byte(c.text), []byte(bootID), []byte(id)))
				w, _ := OpenLeaseFile(leaseFile, now, time.Minute)
				w.Write(at(400))
				w.Close()
			}
			if c.text != "" {
				if err := os.WriteFile(heldPath(leaseFile), []byte(c.text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			s.inheritDeadline(now, id)
			if s.tracker.IsHolding() == c.want.IsZero() || len(s.tracker.KillList()) != c.kill {
				t.Errorf("holding %v, %d to kill; want until %v, %d", s.tracker.IsHolding(), len(s.tracker.KillList()), c.want, c.kill)
			}
			if !c.want.IsZero() {
				if v := s.tracker.Step(c.want.Add(-1)); v.Release {
					t.Error("released before the end of the lease")
				}
				if v := s.tracker.Step(c.want); !v.Release || v.RestartAgent {
					t.Errorf("at the end of the lease: %+v", v)
				}
				s.tracker.RecordRelease(c.want, true, c.want)
				if s.tracker.IsHolding() != c.lost {
					t.Errorf("after the release something may still run: %v, want %v", s.tracker.IsHolding(), c.lost)
				}
			}
		})
	}
}

// An agent that has not had a lease may not know what is running, so it cannot remove anything from the file.
func TestOnlyNewLeaseClearsHeldFile(t *testing.T) {
	const bootID = "11111111-2222-3333-4444-555555555555"
	path := filepath.Join(t.TempDir(), "run", "held")
	a, b := resources.Spec{Group: "g", Name: "a"}, resources.Spec{Group: "g", Name: "b"}
	onFile := func(until int64, kill ...resources.Spec) {
		t.Helper()
		h, err := readHeld(path, bootID)
		if err != nil || h == nil || h.Until != until || !reflect.DeepEqual(h.Kill, kill) {
			t.Fatalf("on file: %+v, %v; want until %d, kill %v", h, err, until, kill)
		}
	}
	end := func(w *heldWriter) { // simulates the exit of the process
		if w.file != nil {
			w.file.Close()
			w.file = nil
		}
	}
	first := heldWriter{path: path, bootID: bootID}
	first.setKillList([]resources.Spec{a})
	onFile(0, a)
	first.setDeadline(1000)
	first.setDeadline(2000)
	onFile(2000, a)
	end(&first)
	second := heldWriter{path: path, bootID: bootID}
	second.setKillList([]resources.Spec{b})
	onFile(2000, a, b)
	second.setDeadline(0)
	onFile(2000, a, b)
	end(&second)
	third := heldWriter{path: path, bootID: bootID}
	third.setDeadline(0)
	third.setKillList(nil)
	onFile(2000, a, b)
	end(&third)
	second.setDeadline(3000)
	onFile(3000, b)
	second.setDeadline(0)
	onFile(0, b)
	end(&second)
	if err := os.WriteFile(path, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	fourth := heldWriter{path: path, bootID: bootID}
	fourth.setKillList([]resources.Spec{a})
	onFile(1, a) // A damaged file counts as an expired deadline.
	end(&fourth)
}

func TestHeldFileIsWrittenEvenIfSendFails(t *testing.T) {
	if clock.BootID() == "" {
		t.Skip("needs an id of this boot")
	}
	path := filepath.Join(t.TempDir(), "held")
	l := &Client{conn: unwritableConn{}, gone: make(chan struct{}), held: heldWriter{path: path, bootID: clock.BootID()}}
	l.Exclusive([]resources.Spec{{Group: "g", Name: "svc"}})
	l.Deadline(at(700))
	defer l.held.file.Close()
	h, err := readHeld(path, clock.BootID())
	if err != nil || h == nil || h.Until != at(700).UnixNano() || len(h.Kill) != 1 {
		t.Errorf("%+v, %v", h, err)
	}
}

// Otherwise the next supervisor would release everything at a stale deadline.
func TestHeldFileIsUpdatedOnFullFileSystem(t *testing.T) {
	path := filepath.Join(t.TempDir(), "held")
	for _, until := range []int64{700, 900} {
		w := heldWriter{path: path, bootID: "boot"}
		w.setKillList([]resources.Spec{{Group: "g", Name: "svc"}})
		w.setDeadline(until)
		w.file.Close()
		if h, err := readHeld(path, "boot"); err != nil || h == nil || h.Until != until {
			t.Errorf("%+v, %v; want %d", h, err, until)
		}
		if err := os.MkdirAll(path+".new", 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

// unwritableConn is a connection on which every send fails.
type unwritableConn struct{ messageConn }

func (unwritableConn) send([]byte) error { return errClosed }

// connectedPair returns a supervisor and a client that are connected, but run no receive loops.
func connectedPair(t *testing.T) (s *Supervisor, agent *Client) {
	t.Helper()
	local, remote := connPair(t)
	t.Cleanup(local.close)
	t.Cleanup(remote.close)
	s = &Supervisor{Log: slog.New(slog.DiscardHandler)}
	s.agent.conn = local
	return s, &Client{conn: remote, gone: make(chan struct{})}
}

func TestADeadlineThatWasNotSentIsRepeated(t *testing.T) {
	s, agent := connectedPair(t)
	agent.Deadline(clock.Now().Add(-time.Second))
	open := agent.conn
	agent.conn = unwritableConn{}
	agent.Deadline(time.Time{})
	agent.conn = open
	agent.Ready()
	if task, _ := s.nextTask(make([]byte, maxMessageSize+1)); task.Release {
		t.Error("released, although nothing is held")
	}
}

// S1, S2: a kill may take a whole stop budget. Meanwhile the agent may acquire another lease, hang, and lose
// it.
func TestASlowReleaseDoesNotDelayTheNext(t *testing.T) {
	s, agent := connectedPair(t)
	ctx, end := context.WithCancel(t.Context())
	slow := make(chan struct{})
	var begun atomic.Int32
	defer func(real func() ([]vip.Held, error)) { removeAllVIPs = real }(removeAllVIPs)
	removeAllVIPs = func() ([]vip.Held, error) {
		begun.Add(1)
		<-slow
		return nil, nil
	}
	wakeups := make(chan struct{}, 1)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer close(slow)
	defer end()
	watching.Go(func() { s.enforceDeadlines(ctx, wakeups) })
	for lease := range int32(20) {
		if lease == 2 { // A stopping supervisor is still responsible, because the executor starts later.
			end()
		}
		agent.Deadline(clock.Now().Add(time.Duration(lease-20) * time.Second))
		testutil.EventuallyWithin(t, 5*time.Second, "the end of the lease is enforced", func() bool {
			clock.Wake(wakeups)
			return begun.Load() > lease
		})
	}
}

// A supervisor that was paused past a deadline reads the queued messages before it acts. It never kills the
// agent immediately, because the agent may have been paused too.
func TestResumedSupervisorReadsMessagesFirst(t *testing.T) {
	now := clock.Now()
	for name, c := range map[string]struct {
		say     func(*Client)
		release bool
	}{
		"the lease was renewed": {func(l *Client) {
			l.Deadline(now.Add(-30 * time.Second))
			l.Deadline(now.Add(time.Minute))
		}, false},
		"it was renewed, and ended":     {func(l *Client) { l.Deadline(now.Add(-30 * time.Second)) }, true},
		"nothing is held any more":      {func(l *Client) { l.Deadline(time.Time{}) }, false},
		"it speaks and does not renew":  {(*Client).Alive, true},
		"nothing was said":              {func(*Client) {}, true},
		"what is said makes no sense":   {func(l *Client) { _ = l.conn.send([]byte("{")) }, true},
		"the agent has ended meanwhile": {func(l *Client) { l.conn.close() }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s, agent := connectedPair(t)
			s.tracker.AgentStarted(now.Add(-2 * time.Minute))
			s.tracker.Receive(deadline.Message{Until: new(int64)}, now.Add(-2*time.Minute))
			ns := now.Add(-time.Minute).UnixNano()
			s.tracker.Receive(deadline.Message{Until: &ns}, now.Add(-2*time.Minute))
			c.say(agent)
			if v, _ := s.nextTask(make([]byte, maxMessageSize+1)); v.Release != c.release || v.RestartAgent {
				t.Errorf("release %v, restart %v; want %v and no restart", v.Release, v.RestartAgent, c.release)
			}
		})
	}
}

// The latest deadline is at the end of the buffer.
func TestDrainEmptiesFullBuffer(t *testing.T) {
	s, agent := connectedPair(t)
	text, err := encodeMessage(deadline.Message{})
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for ; agent.conn.send(text) == nil; n++ {
	}
	t.Logf("room for %d words", n)
	if n < 200 {
		t.Errorf("room for %d words only", n)
	}
	buf := make([]byte, maxMessageSize+1)
	s.drainMessages(buf)
	if _, got, err := s.receiveOne(buf); got || err != nil {
		t.Errorf("a word is left of %d, %v", n, err)
	}
}

// An agent may exit without reading the supervisor's messages. Its own messages must still be applied.
func TestMessagesOfExitedAgentAreApplied(t *testing.T) {
	s, agent := connectedPair(t)
	s.queueActions(Action{Reason: "never read"})
	s.sendActions(s.agent.conn)
	agent.Exclusive([]resources.Spec{{Name: "tomcat"}})
	agent.conn.close()
	s.drainMessages(make([]byte, maxMessageSize+1))
	if len(s.tracker.KillList()) != 1 {
		t.Error("the supervisor does not know what to kill")
	}
}

func TestMessageFloodDoesNotDelayDeadline(t *testing.T) {
	s, agent := connectedPair(t)
	now := clock.Now()
	ns := now.Add(-time.Second).UnixNano()
	s.tracker.AgentStarted(now)
	s.tracker.Receive(deadline.Message{Until: &ns}, now)
	done := make(chan deadline.Task)
	go func() {
		v, _ := s.nextTask(make([]byte, maxMessageSize+1))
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
				agent.send(deadline.Message{})
			}
		}
	}
}

// A real supervisor process is paused past its deadline while its agent keeps renewing the lease.
func TestResumedSupervisorKeepsRenewedService(t *testing.T) {
	dir, parent := startSupervisor(t, "renews")
	testutil.EventuallyWithin(t, 10*time.Second, "the agent holds the service", func() bool { return countEvents(dir, "holds") == 1 })
	before := processID(t, dir)
	for range 3 {
		if err := freeze(parent.Process.Pid); err != nil {
			t.Fatal(err)
		}
		time.Sleep(testLease + 400*time.Millisecond) // The pause outlasts the lease.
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

// The kill list of a large node exceeds maxMessageSize unless it is compressed.
func TestLargeKillListIsDelivered(t *testing.T) {
	var many []resources.Spec
	for i := range 2000 {
		many = append(many, resources.Spec{Group: fmt.Sprint("group-", i), Name: "tomcat", Kind: resources.KindTomcat,
			Unit: fmt.Sprintf("tomcat-%d.service", i), Exclusive: true, StopBudget: time.Second})
	}
	s, agent := connectedPair(t)
	agent.held = heldWriter{path: filepath.Join(t.TempDir(), "held"), bootID: "boot"}
	agent.Exclusive(many)
	defer agent.held.file.Close()
	s.drainMessages(make([]byte, maxMessageSize+1))
	if got := len(s.tracker.KillList()); got != len(many) {
		t.Errorf("the supervisor knows %d of %d", got, len(many))
	}
	h, err := readHeld(agent.held.path, "boot")
	if err != nil || len(h.Kill) != len(many) {
		t.Errorf("its successor: %v, %v", h, err)
	}
}

func FuzzHeld(f *testing.F) {
	const bootID = "11111111-2222-3333-4444-555555555555"
	text, err := encodeHeld(deadline.Held{Until: 7, Kill: []resources.Spec{{Group: "g", Name: "svc"}}}, bootID)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Add(text[:40])
	f.Add([]byte(heldMagic + " " + bootID + " 00000000000000000000\nnull"))
	f.Fuzz(func(t *testing.T, text []byte) {
		h, err := parseHeld(text, bootID)
		if h == nil {
			return
		}
		if h.Until < 0 || err != nil {
			t.Fatalf("%+v, %v", h, err)
		}
		again, err := encodeHeld(*h, bootID)
		if err != nil {
			t.Fatal(err)
		}
		if h2, err := parseHeld(again, bootID); err != nil || h2 == nil || h2.Until != h.Until ||
			len(h2.Kill) != len(h.Kill) {
			t.Fatalf("%+v became %+v, %v", h, h2, err)
		}
	})
}
