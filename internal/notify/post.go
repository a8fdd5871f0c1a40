package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

// Log is the replicated state.
type Log interface {
	State() cluster.State
	Changed() <-chan struct{} // closed when State changes
	Propose(ctx context.Context, c cluster.Proposal) (cluster.Result, error)
}

// Election reports who leads.
type Election interface {
	LeadershipChanged() <-chan struct{} // closed when Leader may have changed
	Leader() string                     // empty: none is known
	IsCommitStalled() bool              // this node leads, and no majority stores its entries; no event says so
}

// Config of a Post. Everything but Witness and Relay is required.
type Config struct {
	Ctx     context.Context // of the node
	Node    string
	Witness bool   // it never leads, so it can only tell that there is no majority
	Cluster string // from its certificate: a node without a leader may not have the state
	Clock   clock.Clock
	Log     *slog.Logger
	Go      func(func())                  // starts a goroutine that the node waits for when it ends
	Leads   func() bool                   // this node leads, and knows every earlier decision
	Now     func(ctx context.Context) Now // asked when a message is about to be sent
	News    func()                        // called when Warnings may have changed; must not wait
	// Relay has another node Send a message, and returns the receiver's answer; false: none could.
	Relay func(ctx context.Context, e Errand, limit time.Duration) (answer string, sent bool)
}

// Errand is a message for a receiver.
type Errand struct {
	Receiver string  `json:"receiver"`
	Message  Message `json:"message"`
}

// Post tells the receivers of the configuration in force what happens. Each has a goroutine on each node: any node may
// come to lead, or be alone.
type Post struct {
	Config
	state    Log
	election Election

	mu      sync.Mutex
	senders []*sender
}

// New makes the Post of a node. It comes before Raft is open; see Open.
func New(c Config) *Post { return &Post{Config: c} }

// Open comes before Configure.
func (p *Post) Open(l Log, e Election) { p.state, p.election = l, e }

// Configure sets the receivers of a configuration. A receiver that is the same goes on.
func (p *Post) Configure(wanted []Receiver) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var next []*sender
	for _, r := range wanted {
		i := slices.IndexFunc(p.senders, func(s *sender) bool { return reflect.DeepEqual(s.Receiver, r) })
		if i >= 0 {
			next = append(next, p.senders[i])
			p.senders = slices.Delete(p.senders, i, i+1)
			continue
		}
		ctx, cancel := context.WithCancel(p.Ctx)
		s := &sender{Receiver: r, post: p, cancel: cancel, wake: make(chan struct{}, 1)}
		next = append(next, s)
		p.Go(func() { s.loop(ctx) })
	}
	for _, s := range p.senders {
		s.cancel()
	}
	p.senders = next
}

// all are the present senders.
func (p *Post) all() []*sender {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.senders)
}

// Warnings names the receivers that take no messages, and those that this node could not tell anything.
func (p *Post) Warnings() (out []string) {
	for _, s := range p.all() {
		if text := s.warning(s.Name); text != "" {
			out = append(out, text)
		}
	}
	return out
}

// Answer is what a receiver said to a test message.
type Answer struct {
	Receiver string
	Answer   string
	Err      error
}

// ErrUnknown says that no receiver has this name.
var ErrUnknown = errors.New("there is no such receiver")

// Test sends a test message to the receiver, or without a name to all. Errors: ErrUnknown.
func (p *Post) Test(ctx context.Context, name string) ([]Answer, error) {
	senders := slices.DeleteFunc(p.all(), func(s *sender) bool { return name != "" && s.Name != name })
	if len(senders) == 0 {
		return nil, ErrUnknown
	}
	m := trial(p.Cluster, p.Now(ctx), time.Now())
	m.By = p.Node
	out := make([]Answer, len(senders))
	var sending sync.WaitGroup
	for i, s := range senders {
		sending.Go(func() {
			answer, err := s.send(ctx, m)
			out[i] = Answer{s.Name, answer, err}
			if err == nil { // what waits need not wait any longer
				s.forget()
				clock.Wake(s.wake)
			}
		})
	}
	sending.Wait()
	return out, nil
}

// Send tries an errand once, for a leader that does not reach its receiver. Errors: ErrUnknown, those of the receiver.
func (p *Post) Send(ctx context.Context, e Errand) (answer string, err error) {
	for _, s := range p.all() {
		if s.Name == e.Receiver {
			e.Message.By = p.Node
			return s.send(ctx, e.Message)
		}
	}
	return "", ErrUnknown
}

func (p *Post) warn(what, receiver string, err error) {
	if err != nil && p.Ctx.Err() == nil {
		p.Log.Warn(what, "receiver", receiver, "err", err)
	}
}

// propose notes in the replicated state how far a receiver is.
func (p *Post) propose(ctx context.Context, receiver string, event uint64) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	res, err := p.state.Propose(ctx, cluster.Proposal{
		Command: cluster.AdvanceReceiver{Receiver: receiver, Seq: event},
		At:      time.Now(),
		By:      p.Node,
	})
	if err == nil && !res.Applied && !res.Stale {
		err = fmt.Errorf("not applied: %s", res.Why)
	}
	return err
}
