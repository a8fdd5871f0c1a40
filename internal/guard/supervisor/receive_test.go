package supervisor

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
	"hacluster/vip"
)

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
	agent.SetDeadline(clock.Now().Add(-time.Second))
	open := agent.conn
	agent.conn = unwritableConn{}
	agent.SetDeadline(time.Time{})
	agent.conn = open
	agent.Ready()
	if task, _ := s.nextTask(make([]byte, maxMessageSize+1)); task.Release {
		t.Error("released, although nothing is held")
	}
}

// S1, S2: a kill may take a whole kill timeout. Meanwhile the agent may acquire another lease, hang, and lose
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
		agent.SetDeadline(clock.Now().Add(time.Duration(lease-20) * time.Second))
		testutil.Eventually(t, "the end of the lease is enforced", func() bool {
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
		send    func(*Client)
		release bool
	}{
		"the lease was renewed": {func(l *Client) {
			l.SetDeadline(now.Add(-30 * time.Second))
			l.SetDeadline(now.Add(time.Minute))
		}, false},
		"it was renewed, and ended":     {func(l *Client) { l.SetDeadline(now.Add(-30 * time.Second)) }, true},
		"nothing is held any more":      {func(l *Client) { l.SetDeadline(time.Time{}) }, false},
		"a heartbeat without renewal":   {(*Client).Alive, true},
		"no message":                    {func(*Client) {}, true},
		"a malformed message":           {func(l *Client) { _ = l.conn.send([]byte("{")) }, true},
		"the agent has ended meanwhile": {func(l *Client) { l.conn.close() }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s, agent := connectedPair(t)
			s.tracker.AgentStarted(now.Add(-2 * time.Minute))
			s.tracker.Receive(deadline.Message{Until: new(int64)}, now.Add(-2*time.Minute))
			ns := now.Add(-time.Minute).UnixNano()
			s.tracker.Receive(deadline.Message{Until: &ns}, now.Add(-2*time.Minute))
			c.send(agent)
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
	t.Logf("room for %d messages", n)
	if n < 200 {
		t.Errorf("room for %d messages only", n)
	}
	buf := make([]byte, maxMessageSize+1)
	s.drainMessages(buf)
	if _, got, err := s.receiveOne(buf); got || err != nil {
		t.Errorf("a message is left of %d, %v", n, err)
	}
}

// An agent may exit without reading the supervisor's messages. Its own messages must still be applied.
func TestMessagesOfExitedAgentAreApplied(t *testing.T) {
	s, agent := connectedPair(t)
	s.queueActions(Action{Reason: "never read"})
	s.sendActions(s.agent.conn)
	agent.SetKillList([]resources.Spec{{Name: "tomcat"}})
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

// The kill list of a large node exceeds maxMessageSize unless it is compressed.
func TestLargeKillListIsDelivered(t *testing.T) {
	var many []resources.Spec
	for i := range 2000 {
		many = append(many, resources.Spec{Group: fmt.Sprint("group-", i), Name: "tomcat", Kind: resources.KindTomcat,
			Unit: fmt.Sprintf("tomcat-%d.service", i), Exclusive: true, KillTimeout: time.Second})
	}
	s, agent := connectedPair(t)
	agent.held = heldWriter{path: filepath.Join(t.TempDir(), "held"), bootID: "boot"}
	agent.SetKillList(many)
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
