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

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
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
}

// Agent is what a Notifier needs from the node that it runs on.
type Agent interface {
	// QuorumStatus returns the current status of this node. It must not block.
	QuorumStatus() QuorumStatus
	// AssessService returns whether users are served now.
	AssessService() Service
	// PeerHandlesQuorumAlert reports whether HandlesQuorumAlert is true on any other member that can be reached.
	PeerHandlesQuorumAlert(ctx context.Context, receiver string) bool
	// RelayNotification calls Send on other nodes. It returns the receiver's response and whether any node succeeded.
	RelayNotification(ctx context.Context, req RelayRequest, timeout time.Duration) (response string, sent bool)
}

// Config configures a Notifier. All fields except Witness are required.
type Config struct {
	Ctx      context.Context // Canceled when the agent stops.
	Node     string
	Witness  bool   // A witness never leads, so it sends only the alerts about its own quorum and disk.
	Cluster  string // The name from the certificate, because a node without quorum may have no state.
	Clock    clock.Clock
	Log      *slog.Logger
	Agent    Agent
	Go       func(func()) // Starts a goroutine that the agent waits for when it stops.
	IsLeader func() bool  // Whether this node is the leader and has applied all earlier log entries.
	OnChange func()       // Called when Conditions may have changed, or an alert was sent. It must not block.

	QuorumAlertFile string // Where a quorum alert is kept until it is resolved.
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

	mu          sync.Mutex
	senders     []*sender
	quorum      quorumTracker
	disk        diskTracker
	resolutions map[string][]incident.Incident // The resolved quorum alerts that remain to be sent, by receiver.
}

// New returns a Notifier. It can be called before Raft is open; see Open.
func New(c Config) *Notifier {
	return &Notifier{cfg: c, quorum: quorumTracker{node: c.Node}, resolutions: map[string][]incident.Incident{},
		disk: diskTracker{alerted: map[string]incident.Incident{}}}
}

// Open connects the Notifier to Raft. Call it before Configure.
func (n *Notifier) Open(l ReplicatedState, e Election) { n.state, n.election = l, e }

func (n *Notifier) observe() situation {
	return situation{incidents: n.state.State().Incidents, service: n.cfg.Agent.AssessService()}
}

// Configure replaces the set of receivers. Senders of unchanged receivers keep running.
func (n *Notifier) Configure(wanted []Receiver) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var next []*sender
	for _, r := range wanted {
		i := slices.IndexFunc(n.senders, func(s *sender) bool { return reflect.DeepEqual(s.receiver, r) })
		if i >= 0 {
			next = append(next, n.senders[i])
			n.senders = slices.Delete(n.senders, i, i+1)
			continue
		}
		ctx, cancel := context.WithCancel(n.cfg.Ctx)
		s := &sender{receiver: r, notifier: n, ctx: ctx, cancel: cancel, wake: make(chan struct{}, 1), finished: map[uint64]bool{}}
		s.attempts.all = map[messageKey]*attempt{}
		s.delivery.rejections = map[messageKey]int{}
		next = append(next, s)
		n.cfg.Go(func() { s.loop(ctx) })
	}
	for _, s := range n.senders {
		s.cancel()
	}
	n.senders = next
}

func (n *Notifier) currentSenders() []*sender {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.senders)
}

// Conditions lists the receivers that are failing or are not set up correctly on this node.
func (n *Notifier) Conditions() (out []incident.Condition) {
	for _, s := range n.currentSenders() {
		out = append(out, s.delivery.conditions(n.cfg.Node, s.receiver.Name)...)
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
var ErrUnknownReceiver = errors.New("no receiver has that name")

// SendTest sends a test message to the named receiver, or to all if name is empty. It returns
// ErrUnknownReceiver if none matches.
func (n *Notifier) SendTest(ctx context.Context, name string) ([]TestResult, error) {
	senders := slices.DeleteFunc(n.currentSenders(), func(s *sender) bool { return name != "" && s.receiver.Name != name })
	if len(senders) == 0 {
		return nil, ErrUnknownReceiver
	}
	m := testMessage(n.cfg.Cluster, n.observe(), time.Now())
	m.By = n.cfg.Node
	ctx, cancel := context.WithTimeoutCause(ctx, MaxTimeout, timeoutError(MaxTimeout)) // An administrator is waiting.
	defer cancel()
	out := make([]TestResult, len(senders))
	var sending sync.WaitGroup
	for i, s := range senders {
		sending.Go(func() {
			response, err := s.receiver.send(ctx, m)
			out[i] = TestResult{s.receiver.Name, response, err}
			if err == nil { // The receiver works, so send its backlog now.
				s.delivery.resetBackoff()
				s.wakeUp()
			}
		})
	}
	sending.Wait()
	return out, nil
}

// Send makes one delivery attempt for a leader that cannot reach the receiver. It returns ErrUnknownReceiver
// or the delivery error. If the receiver is slow to confirm, the leader gets an error, and its next call gets the result.
func (n *Notifier) Send(e RelayRequest) (response string, err error) {
	for _, s := range n.currentSenders() {
		if s.receiver.Name == e.Receiver {
			e.Message.By = n.cfg.Node
			response, _, err = s.attempt(e.Message)
			return response, err
		}
	}
	return "", ErrUnknownReceiver
}

func (n *Notifier) warnOnError(msg, receiver string, err error) {
	if err != nil && n.cfg.Ctx.Err() == nil {
		n.cfg.Log.Warn(msg, "receiver", receiver, "err", err)
	}
}

// saveCursor records in the replicated state that a receiver is up to date through event.
func (n *Notifier) saveCursor(ctx context.Context, receiver string, event uint64) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	res, err := n.state.Propose(ctx, cluster.Proposal{
		Command: cluster.AdvanceReceiver{Receiver: receiver, Seq: event},
		At:      time.Now(),
		By:      n.cfg.Node,
	})
	if err == nil && !res.Applied && !res.Stale {
		err = fmt.Errorf("the command was rejected: %s", res.Why)
	}
	return err
}
