package supervisor

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
	"hacluster/internal/watchdog"
	"hacluster/resources"
)

// Client is the agent's end of the line. It sends the supervisor the end of the lease, and it detects the death
// of the supervisor. No call blocks: a message that does not fit the buffer is dropped, and the next one repeats its
// content.
type Client struct {
	conn messageConn
	gone chan struct{}

	mu       sync.Mutex
	kill     []resources.Spec
	killSent bool             // kill has been sent
	unsent   deadline.Message // the newest deadline, while it has not been sent
	actions  []Action
	lastSent time.Time // time of the newest message, boot time
	until    time.Time // the newest deadline; zero: nothing is held

	watchdog *watchdog.Info
	held     heldWriter
}

// Connect opens the line that a supervisor passed to this process; nil if the agent runs without a supervisor. Where
// the system has no signals, asked receives what the supervisor was asked for.
func Connect(signals chan<- os.Signal) (*Client, error) {
	p, err := inheritedConn()
	if p == nil || err != nil {
		return nil, err
	}
	l := &Client{conn: p, gone: make(chan struct{}), held: heldWriter{path: os.Getenv(heldVar), bootID: clock.BootID()}}
	os.Unsetenv(heldVar)
	if text := os.Getenv(watchdogVar); text != "" {
		os.Unsetenv(watchdogVar)
		l.watchdog = &watchdog.Info{}
		if err := json.Unmarshal([]byte(text), l.watchdog); err != nil {
			return nil, fmt.Errorf("%s=%q: %w", watchdogVar, text, err)
		}
	}
	go l.receiveLoop(signals)
	return l, nil
}

// receiveLoop receives the supervisor's messages until the other end closes. The kernel closes it whenever the supervisor
// dies.
func (l *Client) receiveLoop(signals chan<- os.Signal) {
	//safeguard:parent-death-ignored
	defer close(l.gone)
	buf := make([]byte, maxMessageSize)
	for {
		var n int
		var err error
		if l.conn.wait(func() bool { n, err = l.conn.receive(buf); return n > 0 || err != nil }) != nil || err != nil {
			return
		}
		var sig syscall.Signal
		if found, _ := fmt.Sscanf(string(buf[:n]), signalMessage, &sig); found == 1 {
			select {
			case signals <- sig:
			default: // it is ending
			}
			continue
		}
		var a Action
		if json.Unmarshal(buf[:n], &a) == nil {
			l.mu.Lock()
			l.actions = append(l.actions, a)
			l.actions = l.actions[max(0, len(l.actions)-maxActions):]
			l.mu.Unlock()
		}
	}
}

// Actions returns what the supervisor has reported since the last call, oldest first.
func (l *Client) Actions() []Action {
	l.mu.Lock()
	defer l.mu.Unlock()
	actions := l.actions
	l.actions = nil
	return actions
}

// Watchdog is the device that the supervisor feeds; nil: none.
func (l *Client) Watchdog() *watchdog.Info { return l.watchdog }

// Gone is closed when the supervisor has died.
func (l *Client) Gone() <-chan struct{} { return l.gone }

// send sends a message, together with a deadline and a kill list that could not be sent before.
func (l *Client) send(m deadline.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.Until != nil {
		l.unsent = m
	}
	m.Until, m.Lease, m.SuspendTime = l.unsent.Until, l.unsent.Lease, l.unsent.SuspendTime
	if !l.killSent && l.kill != nil {
		m.Kill = &l.kill
	}
	text, err := encodeMessage(m)
	if err == nil {
		err = l.conn.send(text)
	}
	if err == nil {
		l.lastSent, l.unsent = clock.Now(), deadline.Message{}
		l.killSent = l.killSent || m.Kill != nil
	}
}

// Armed reports whether the latest deadline and kill list were sent. The supervisor reads them before it next acts.
func (l *Client) Armed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unsent.Until == nil && l.killSent
}

// Ready reports that the agent serves.
func (l *Client) Ready() { l.send(deadline.Message{Ready: true}) }

// Ending reports that the agent ends on request: the supervisor does not start it again.
func (l *Client) Ending() { l.send(deadline.Message{Stopping: true}) }

// heartbeatInterval is the least time between two heartbeats without other content. Any message counts as a heartbeat, and
// each one wakes the supervisor, whose limits are many times longer.
const heartbeatInterval = 500 * time.Millisecond

// Alive reports that the agent's act loop runs. After the end of the lease each call sends a message, because the
// supervisor waits for one.
func (l *Client) Alive() {
	now := clock.Now()
	l.mu.Lock()
	expired := !l.until.IsZero() && !now.Before(l.until)
	lately := now.Sub(l.lastSent) < heartbeatInterval && (l.killSent || l.kill == nil)
	l.mu.Unlock()
	if expired || !lately {
		l.send(deadline.Message{})
	}
}

// Deadline reports the end of the lease; the zero time: nothing is held.
func (l *Client) Deadline(until time.Time) { l.sendDeadline(until, deadline.Message{}) }

// Backup is Deadline for a node whose kernel gate enforces the end of the lease. slept is the machine's total suspend
// time when the lease was acquired.
func (l *Client) Backup(until, lease time.Time, slept time.Duration) {
	l.sendDeadline(until, deadline.Message{Lease: lease.UnixNano(), SuspendTime: slept})
}

func (l *Client) sendDeadline(until time.Time, m deadline.Message) {
	ns := int64(0)
	if !until.IsZero() {
		ns = until.UnixNano()
	}
	m.Until = &ns
	l.mu.Lock()
	l.until = until
	l.held.setDeadline(ns) // first: whatever kills this process may kill the supervisor too
	l.mu.Unlock()
	l.send(m)
}

// Exclusive reports what is to be killed at the deadline.
func (l *Client) Exclusive(specs []resources.Spec) {
	l.mu.Lock()
	l.kill, l.killSent = slices.Clone(specs), false
	if l.kill == nil {
		l.kill = []resources.Spec{}
	}
	l.held.setKillList(l.kill)
	l.mu.Unlock()
	l.send(deadline.Message{})
}
