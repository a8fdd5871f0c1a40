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

// Client is the agent's connection to its supervisor. It reports the deadline and the kill list, and detects
// the death of the supervisor. Sending never blocks: a message that does not fit into the buffer is dropped,
// and the next message repeats its deadline and kill list.
type Client struct {
	conn messageConn
	gone chan struct{}

	mu       sync.Mutex
	kill     []resources.Spec
	killSent bool             // whether the current kill list has been sent
	unsent   deadline.Message // the latest deadline, until it has been sent
	actions  []Action
	lastSent time.Time // in boot time
	until    time.Time // the latest deadline; zero if nothing is held

	watchdog *watchdog.Info
	held     heldWriter
}

// Connect opens the connection that this process inherited from its supervisor. It returns nil if there is no
// supervisor. On Windows, the stop requests that the supervisor forwards are delivered to signals.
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

// receiveLoop handles the supervisor's messages until the connection is closed. The kernel closes it however
// the supervisor dies.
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
			default: // A stop request is already pending.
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

// Actions returns and clears the actions that the supervisor has reported, oldest first.
func (l *Client) Actions() []Action {
	l.mu.Lock()
	defer l.mu.Unlock()
	actions := l.actions
	l.actions = nil
	return actions
}

// Watchdog describes the device that the supervisor feeds. It returns nil if there is none.
func (l *Client) Watchdog() *watchdog.Info { return l.watchdog }

// Gone returns a channel that is closed when the supervisor dies.
func (l *Client) Gone() <-chan struct{} { return l.gone }

// send sends m, adding any deadline or kill list that could not be sent earlier.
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

// Ready reports that the agent has finished starting.
func (l *Client) Ready() { l.send(deadline.Message{Ready: true}) }

// Stopping reports that the agent is exiting on request and must not be restarted.
func (l *Client) Ending() { l.send(deadline.Message{Stopping: true}) }

// heartbeatInterval is the minimum time between empty messages. Each message wakes the supervisor, whose
// timeouts are many times longer.
const heartbeatInterval = 500 * time.Millisecond

// Alive reports that the agent's reconcile loop is making progress. Messages are rate limited until the
// deadline has passed. After that the supervisor expects a prompt response, so every call sends one.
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

// Deadline reports when the lease expires, in boot time. The zero time means that nothing is held.
func (l *Client) Deadline(until time.Time) { l.sendDeadline(until, deadline.Message{}) }

// Backup is like Deadline for a node whose nftables filter enforces the expiry. The lease expires at lease,
// and the supervisor acts at the later time until. slept is the machine's total suspend time when the lease
// was acquired.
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
	l.held.setDeadline(ns) // Write first: both processes may be killed together.
	l.mu.Unlock()
	l.send(m)
}

// Exclusive reports the resources that must be frozen or killed at the deadline.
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
