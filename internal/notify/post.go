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

// ReplicatedState is the replicated state.
type ReplicatedState interface {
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
	Ctx      context.Context // of the node
	Node     string
	Witness  bool   // it never leads, so it can only tell that there is no majority
	Cluster  string // from its certificate: a node without a leader may not have the state
	Clock    clock.Clock
	Log      *slog.Logger
	Go       func(func())                            // starts a goroutine that the node waits for when it ends
	IsLeader func() bool                             // this node leads, and knows every earlier decision
	Status   func(ctx context.Context) ClusterStatus // asked when a message is about to be sent
	OnChange func()                                  // called when Warnings may have changed; must not wait
	// Relay has another node Send a message, and returns the receiver's answer; false: none could.
	Relay func(ctx context.Context, e RelayRequest, limit time.Duration) (answer string, sent bool)
}

// RelayRequest is a message for a receiver.
type RelayRequest struct {
	Receiver string  `json:"receiver"`
	Message  Message `json:"message"`
}

// Notifier tells the receivers of the configuration in force what happens. Each has a goroutine on each node: any node may
// come to lead, or be alone.
type Notifier struct {
	cfg      Config
	state    ReplicatedState
	election Election

	mu      sync.Mutex
	senders []*sender
}

// New makes the Post of a node. It comes before Raft is open; see Open.
func New(c Config) *Notifier { return &Notifier{cfg: c} }

// Open comes before Configure.
func (p *Notifier) Open(l ReplicatedState, e Election) { p.state, p.election = l, e }

// Configure sets the receivers of a configuration. A receiver that is the same goes on.
func (p *Notifier) Configure(wanted []Receiver) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var next []*sender
	for _, r := range wanted {
		i := slices.IndexFunc(p.senders, func(s *sender) bool { return reflect.DeepEqual(s.receiver, r) })
		if i >= 0 {
			next = append(next, p.senders[i])
			p.senders = slices.Delete(p.senders, i, i+1)
			continue
		}
		ctx, cancel := context.WithCancel(p.cfg.Ctx)
		s := &sender{receiver: r, notifier: p, cancel: cancel, wake: make(chan struct{}, 1)}
		next = append(next, s)
		p.cfg.Go(func() { s.loop(ctx) })
	}
	for _, s := range p.senders {
		s.cancel()
	}
	p.senders = next
}

// currentSenders are the present senders.
func (p *Notifier) currentSenders() []*sender {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.senders)
}

// Warnings names the receivers that take no messages, and those that this node could not tell anything.
func (p *Notifier) Warnings() (out []string) {
	for _, s := range p.currentSenders() {
		if text := s.delivery.warning(s.receiver.Name); text != "" {
			out = append(out, text)
		}
	}
	return out
}

// TestResult is what a receiver said to a test message.
type TestResult struct {
	Receiver string
	Response string
	Err      error
}

// ErrUnknownReceiver says that no receiver has this name.
var ErrUnknownReceiver = errors.New("there is no such receiver")

// SendTest sends a test message to the receiver, or without a name to all. Errors: ErrUnknownReceiver.
func (p *Notifier) SendTest(ctx context.Context, name string) ([]TestResult, error) {
	senders := slices.DeleteFunc(p.currentSenders(), func(s *sender) bool { return name != "" && s.receiver.Name != name })
	if len(senders) == 0 {
		return nil, ErrUnknownReceiver
	}
	m := testMessage(p.cfg.Cluster, p.cfg.Status(ctx), time.Now())
	m.By = p.cfg.Node
	out := make([]TestResult, len(senders))
	var sending sync.WaitGroup
	for i, s := range senders {
		sending.Go(func() {
			response, err := s.receiver.send(ctx, m)
			out[i] = TestResult{s.receiver.Name, response, err}
			if err == nil { // what waits need not wait any longer
				s.delivery.resetBackoff()
				clock.Wake(s.wake)
			}
		})
	}
	sending.Wait()
	return out, nil
}

// Send tries an errand once, for a leader that does not reach its receiver. Errors: ErrUnknownReceiver, those of the receiver.
func (p *Notifier) Send(ctx context.Context, e RelayRequest) (response string, err error) {
	for _, s := range p.currentSenders() {
		if s.receiver.Name == e.Receiver {
			e.Message.By = p.cfg.Node
			return s.receiver.send(ctx, e.Message)
		}
	}
	return "", ErrUnknownReceiver
}

func (p *Notifier) warnOnError(what, receiver string, err error) {
	if err != nil && p.cfg.Ctx.Err() == nil {
		p.cfg.Log.Warn(what, "receiver", receiver, "err", err)
	}
}

// saveCursor notes in the replicated state how far a receiver is.
func (p *Notifier) saveCursor(ctx context.Context, receiver string, event uint64) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	res, err := p.state.Propose(ctx, cluster.Proposal{
		Command: cluster.AdvanceReceiver{Receiver: receiver, Seq: event},
		At:      time.Now(),
		By:      p.cfg.Node,
	})
	if err == nil && !res.Applied && !res.Stale {
		err = fmt.Errorf("not applied: %s", res.Why)
	}
	return err
}
