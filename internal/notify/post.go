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

// ReplicatedState reads and changes the cluster state through Raft.
type ReplicatedState interface {
	State() cluster.State
	Changed() <-chan struct{} // The channel is closed when State changes.
	Propose(ctx context.Context, c cluster.Proposal) (cluster.Result, error)
}

// Election reports which node is the Raft leader.
type Election interface {
	LeadershipChanged() <-chan struct{} // The channel is closed when Leader may have changed.
	Leader() string                     // The result is empty if no leader is known.
	IsCommitStalled() bool              // This node leads but cannot commit. No channel signals this.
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

// RelayRequest is a message that another node should deliver on the leader's behalf.
type RelayRequest struct {
	Receiver string  `json:"receiver"`
	Message  Message `json:"message"`
}

// Notifier delivers notifications to the configured receivers. It runs a goroutine for each receiver on every
// node, because any node can become the leader or lose quorum.
type Notifier struct {
	cfg      Config
	state    ReplicatedState
	election Election

	mu      sync.Mutex
	senders []*sender
}

// New returns a Notifier. It can be called before Raft is open; see Open.
func New(c Config) *Notifier { return &Notifier{cfg: c} }

// Open connects the Notifier to Raft. Call it before Configure.
func (p *Notifier) Open(l ReplicatedState, e Election) { p.state, p.election = l, e }

// Configure replaces the set of receivers. Senders of unchanged receivers keep running.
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

func (p *Notifier) currentSenders() []*sender {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.senders)
}

// Warnings describes the receivers that are failing or are not set up correctly on this node.
func (p *Notifier) Warnings() (out []string) {
	for _, s := range p.currentSenders() {
		if text := s.delivery.warning(s.receiver.Name); text != "" {
			out = append(out, text)
		}
	}
	return out
}

// TestResult is the outcome of sending a test message to one receiver.
type TestResult struct {
	Receiver string
	Response string
	Err      error
}

// ErrUnknownReceiver means that no configured receiver has the given name.
var ErrUnknownReceiver = errors.New("there is no such receiver")

// SendTest sends a test message to the named receiver, or to all if name is empty. It returns
// ErrUnknownReceiver if none matches.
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
			if err == nil { // The receiver works, so send its backlog now.
				s.delivery.resetBackoff()
				clock.Wake(s.wake)
			}
		})
	}
	sending.Wait()
	return out, nil
}

// Send makes one delivery attempt for a leader that cannot reach the receiver. It returns ErrUnknownReceiver
// or the delivery error.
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

// saveCursor records in the replicated state that a receiver is up to date through event.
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
