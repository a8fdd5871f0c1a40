package supervisor

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/internal/guard/watchdog"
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
	conn, err := inheritedConn()
	if conn == nil || err != nil {
		return nil, err
	}
	c := &Client{conn: conn, gone: make(chan struct{}), held: heldWriter{path: os.Getenv(heldVar), bootID: clock.BootID()}}
	os.Unsetenv(heldVar)
	if text := os.Getenv(watchdogVar); text != "" {
		os.Unsetenv(watchdogVar)
		c.watchdog = &watchdog.Info{}
		if err := json.Unmarshal([]byte(text), c.watchdog); err != nil {
			return nil, fmt.Errorf("%s=%q: %w", watchdogVar, text, err)
		}
	}
	go c.receiveLoop(signals)
	return c, nil
}

// receiveLoop handles the supervisor's messages until the connection is closed. The kernel closes it however
// the supervisor dies.
func (c *Client) receiveLoop(signals chan<- os.Signal) {
	//safeguard:parent-death-ignored
	defer close(c.gone)
	buf := make([]byte, maxMessageSize)
	for {
		var n int
		var err error
		waitErr := c.conn.wait(func() bool {
			n, err = c.conn.receive(buf)
			return n > 0 || err != nil
		})
		if waitErr != nil || err != nil {
			return
		}
		c.handleMessage(buf[:n], signals)
	}
}

// handleMessage delivers a forwarded signal or stores an Action. It ignores anything else.
func (c *Client) handleMessage(text []byte, signals chan<- os.Signal) {
	var sig syscall.Signal
	if _, err := fmt.Sscanf(string(text), signalMessage, &sig); err == nil {
		select {
		case signals <- sig:
		default: // A stop request is already pending.
		}
		return
	}
	var action Action
	if err := json.Unmarshal(text, &action); err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.actions = append(c.actions, action)
	c.actions = c.actions[max(0, len(c.actions)-maxActions):]
}

// TakeActions returns and clears the actions that the supervisor has reported, oldest first.
func (c *Client) TakeActions() []Action {
	c.mu.Lock()
	defer c.mu.Unlock()
	actions := c.actions
	c.actions = nil
	return actions
}

// Watchdog describes the device that the supervisor feeds. It returns nil if there is none.
func (c *Client) Watchdog() *watchdog.Info { return c.watchdog }

// Gone returns a channel that is closed when the supervisor dies.
func (c *Client) Gone() <-chan struct{} { return c.gone }

// send sends m, adding any deadline or kill list that could not be sent earlier.
func (c *Client) send(m deadline.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.Until != nil {
		c.unsent = m
	}
	m.Until, m.Lease, m.SuspendTime = c.unsent.Until, c.unsent.Lease, c.unsent.SuspendTime
	if !c.killSent && c.kill != nil {
		m.Kill = &c.kill
	}
	text, err := encodeMessage(m)
	if err != nil {
		return
	}
	if err := c.conn.send(text); err != nil {
		return
	}
	c.lastSent = clock.Now()
	c.unsent = deadline.Message{}
	if m.Kill != nil {
		c.killSent = true
	}
}

// IsArmed reports whether the latest deadline and kill list were sent. The supervisor reads them before it next acts.
func (c *Client) IsArmed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unsent.Until == nil && c.killSent
}

// Ready reports that the agent has finished starting.
func (c *Client) Ready() { c.send(deadline.Message{Ready: true}) }

// Stopping reports that the agent is exiting on request and must not be restarted.
func (c *Client) Stopping() { c.send(deadline.Message{Stopping: true}) }

// heartbeatInterval is the minimum time between empty messages. Each message wakes the supervisor, whose
// timeouts are many times longer.
const heartbeatInterval = 500 * time.Millisecond

// Alive reports that the agent's reconcile loop is making progress. Messages are rate limited until the
// deadline has passed. After that the supervisor expects a prompt response, so every call sends one.
func (c *Client) Alive() {
	now := clock.Now()
	c.mu.Lock()
	expired := !c.until.IsZero() && !now.Before(c.until)
	heartbeatDue := now.Sub(c.lastSent) >= heartbeatInterval
	killListPending := c.kill != nil && !c.killSent
	c.mu.Unlock()
	if expired || heartbeatDue || killListPending {
		c.send(deadline.Message{})
	}
}

// SetDeadline reports when the lease expires, in boot time. The zero time means that nothing is held.
func (c *Client) SetDeadline(until time.Time) { c.sendDeadline(until, deadline.Message{}) }

// SetBackupDeadline is like SetDeadline for a node whose nftables filter enforces the expiry. The lease expires at lease,
// and the supervisor acts at the later time until. slept is the machine's total suspend time when the lease
// was acquired.
func (c *Client) SetBackupDeadline(until, lease time.Time, slept time.Duration) {
	c.sendDeadline(until, deadline.Message{Lease: lease.UnixNano(), SuspendTime: slept})
}

// sendDeadline writes the deadline to the held file, and then sends it as part of m.
func (c *Client) sendDeadline(until time.Time, m deadline.Message) {
	ns := int64(0)
	if !until.IsZero() {
		ns = until.UnixNano()
	}
	m.Until = &ns
	c.mu.Lock()
	c.until = until
	c.held.setDeadline(ns) // Write first: both processes may be killed together.
	c.mu.Unlock()
	c.send(m)
}

// SetKillList reports the resources that must be frozen or killed at the deadline.
func (c *Client) SetKillList(specs []resources.Spec) {
	c.mu.Lock()
	c.killSent = false
	c.kill = slices.Clone(specs)
	if c.kill == nil {
		c.kill = []resources.Spec{} // An empty list must be sent too.
	}
	c.held.setKillList(c.kill)
	c.mu.Unlock()
	c.send(deadline.Message{})
}
