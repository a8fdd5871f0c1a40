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

// Line is the agent's end of the line. It sends the supervisor the end of the lease, and it detects the death
// of the supervisor. No call blocks: a message that does not fit the buffer is dropped, and the next one repeats its
// content.
type Line struct {
	port port
	gone chan struct{}

	mu       sync.Mutex
	kill     []resources.Spec
	killSent bool             // kill has been sent
	unsent   deadline.Message // the newest deadline, while it has not been sent
	news     []Action
	lastSent time.Time // time of the newest message, boot time
	until    time.Time // the newest deadline; zero: nothing is held

	watchdog *watchdog.Info
	held     keeper
}

// OpenLine opens the line that a supervisor passed to this process; nil if the agent runs without a supervisor. Where
// the system has no signals, asked receives what the supervisor was asked for.
func OpenLine(asked chan<- os.Signal) (*Line, error) {
	p, err := passedPort()
	if p == nil || err != nil {
		return nil, err
	}
	l := &Line{port: p, gone: make(chan struct{}), held: keeper{path: os.Getenv(heldVar), boot: clock.BootID()}}
	os.Unsetenv(heldVar)
	if text := os.Getenv(watchdogVar); text != "" {
		os.Unsetenv(watchdogVar)
		l.watchdog = &watchdog.Info{}
		if err := json.Unmarshal([]byte(text), l.watchdog); err != nil {
			return nil, fmt.Errorf("%s=%q: %w", watchdogVar, text, err)
		}
	}
	go l.listen(asked)
	return l, nil
}

// listen receives the supervisor's messages until the other end closes. The kernel closes it whenever the supervisor
// dies.
func (l *Line) listen(asked chan<- os.Signal) {
	//safeguard:parent-death-ignored
	defer close(l.gone)
	buf := make([]byte, maxMessage)
	for {
		var n int
		var err error
		if l.port.wait(func() bool { n, err = l.port.receive(buf); return n > 0 || err != nil }) != nil || err != nil {
			return
		}
		var sig syscall.Signal
		if found, _ := fmt.Sscanf(string(buf[:n]), signalMessage, &sig); found == 1 {
			select {
			case asked <- sig:
			default: // it is ending
			}
			continue
		}
		var a Action
		if json.Unmarshal(buf[:n], &a) == nil {
			l.mu.Lock()
			l.news = append(l.news, a)
			l.news = l.news[max(0, len(l.news)-maxActions):]
			l.mu.Unlock()
		}
	}
}

// Actions returns what the supervisor has reported since the last call, oldest first.
func (l *Line) Actions() []Action {
	l.mu.Lock()
	defer l.mu.Unlock()
	news := l.news
	l.news = nil
	return news
}

// Watchdog is the device that the supervisor feeds; nil: none.
func (l *Line) Watchdog() *watchdog.Info { return l.watchdog }

// Gone is closed when the supervisor has died.
func (l *Line) Gone() <-chan struct{} { return l.gone }

// say sends a message, together with a deadline and a kill list that could not be sent before.
func (l *Line) say(m deadline.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m.Until != nil {
		l.unsent = m
	}
	m.Until, m.Lease, m.Slept = l.unsent.Until, l.unsent.Lease, l.unsent.Slept
	if !l.killSent && l.kill != nil {
		m.Kill = &l.kill
	}
	text, err := encodeMessage(m)
	if err == nil {
		err = l.port.send(text)
	}
	if err == nil {
		l.lastSent, l.unsent = clock.Now(), deadline.Message{}
		l.killSent = l.killSent || m.Kill != nil
	}
}

// Armed reports whether the latest deadline and kill list were sent. The supervisor reads them before it next acts.
func (l *Line) Armed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unsent.Until == nil && l.killSent
}

// Ready reports that the agent serves.
func (l *Line) Ready() { l.say(deadline.Message{Ready: true}) }

// Ending reports that the agent ends on request: the supervisor does not start it again.
func (l *Line) Ending() { l.say(deadline.Message{Ending: true}) }

// aliveEvery is the least time between two heartbeats without other content. Any message counts as a heartbeat, and
// each one wakes the supervisor, whose limits are many times longer.
const aliveEvery = 500 * time.Millisecond

// Alive reports that the agent's act loop runs. After the end of the lease each call sends a message, because the
// supervisor waits for one.
func (l *Line) Alive() {
	now := clock.Now()
	l.mu.Lock()
	ended := !l.until.IsZero() && !now.Before(l.until)
	lately := now.Sub(l.lastSent) < aliveEvery && (l.killSent || l.kill == nil)
	l.mu.Unlock()
	if ended || !lately {
		l.say(deadline.Message{})
	}
}

// Deadline reports the end of the lease; the zero time: nothing is held.
func (l *Line) Deadline(until time.Time) { l.deadline(until, deadline.Message{}) }

// Backup is Deadline for a node whose kernel gate enforces the end of the lease. slept is the machine's total suspend
// time when the lease was acquired.
func (l *Line) Backup(until, lease time.Time, slept time.Duration) {
	l.deadline(until, deadline.Message{Lease: lease.UnixNano(), Slept: slept})
}

func (l *Line) deadline(until time.Time, m deadline.Message) {
	ns := int64(0)
	if !until.IsZero() {
		ns = until.UnixNano()
	}
	m.Until = &ns
	l.mu.Lock()
	l.until = until
	l.held.deadline(ns) // first: whatever kills this process may kill the supervisor too
	l.mu.Unlock()
	l.say(m)
}

// Exclusive reports what is to be killed at the deadline.
func (l *Line) Exclusive(specs []resources.Spec) {
	l.mu.Lock()
	l.kill, l.killSent = slices.Clone(specs), false
	if l.kill == nil {
		l.kill = []resources.Spec{}
	}
	l.held.exclusive(l.kill)
	l.mu.Unlock()
	l.say(deadline.Message{})
}
