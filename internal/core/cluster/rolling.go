package cluster

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// RollingRun is the state of `hactl rolling run`, which runs a command for one node at a time. The leader drains each
// node and resumes it, and hactl runs the command in between. All progress is replicated, so that another hactl or
// another leader can continue the run.
type RollingRun struct {
	Command []string `json:"command"`
	// Deployment is set instead of Command if the agents install files. Such a run needs no hactl.
	Deployment *Deployment `json:"deployment,omitempty"`
	// Patch is set instead of Command if the run is the turn of one `hactl node patch`.
	Patch *Patch `json:"patch,omitempty"`
	// Pre and Post are shell commands that hactl runs locally, before the command and after the node is back.
	Pre    string `json:"pre,omitempty"`
	Post   string `json:"post,omitempty"`
	Reboot bool   `json:"reboot,omitempty"`
	// AllowOlder means that groups may move to a member that has older files.
	AllowOlder bool `json:"allow_older,omitempty" format:"1"`
	// MaxFailed is how many nodes may fail without stopping the run.
	MaxFailed int `json:"max_failed,omitempty"`
	// DrainTimeout is the NodeState.DrainTimeout for each node.
	DrainTimeout time.Duration `json:"drain_timeout_ns,omitempty"`
	Since        time.Time     `json:"since"`
	// StartedBy names the user who started the run, and StartedByRoot means that it was root on a member. The leader sets both.
	StartedBy     string `json:"started_by,omitempty"`
	StartedByRoot bool   `json:"started_by_root,omitempty"`
	// Turns lists the nodes in the order in which they are processed.
	Turns []RollingTurn `json:"turns"`
	// Requested holds the states that administrators have given to nodes. A node returns to that state after its turn.
	Requested map[string]Admin `json:"requested,omitempty" format:"1"`
	// Stopped is the reason why the run has stopped early, if it has.
	Stopped catalog.Message `json:"stopped,omitzero"`
}

// RollingTurn is the progress of one node in a rolling run.
type RollingTurn struct {
	Node   string      `json:"node"`
	Step   RollingStep `json:"step,omitempty"`
	BootID string      `json:"boot,omitempty"`  // the node's boot ID when the command started
	Why    string      `json:"why,omitempty"`   // the cause of RollingFailed
	Order  uint64      `json:"order,omitempty"` // the node's latest InstallOrder.Number, or 0 if its files are untouched
}

// RollingStep is a stage in a node's turn.
type RollingStep string

// The steps of a turn, in order.
const (
	RollingWaiting  RollingStep = ""         // The turn has not started.
	RollingDraining RollingStep = "draining" // The leader moves the node's groups away.
	RollingFree     RollingStep = "free"     // hactl may start the command.
	RollingRunning  RollingStep = "running"  // The step ends when hactl reports a result or the node has rebooted.
	RollingRan      RollingStep = "ran"      // The leader waits for the reboot, if one is expected.
	RollingResuming RollingStep = "resuming" // The leader waits until the node could take groups.
	RollingReady    RollingStep = "ready"    // hactl runs RollingRun.Post.
	RollingDone     RollingStep = "done"
	RollingFailed   RollingStep = "failed" // The node stays drained unless it was already resumed.

	// RollingInstalling takes the place of the three steps from RollingFree to RollingRan in a deployment.
	RollingInstalling RollingStep = "installing"
)

var rollingTransitions = map[RollingStep][]RollingStep{
	RollingWaiting:  {RollingDraining},
	RollingDraining: {RollingFree},
	RollingFree:     {RollingRunning, RollingFailed},
	RollingRunning:  {RollingRunning, RollingRan, RollingFailed},
	RollingRan:      {RollingResuming},
	RollingResuming: {RollingReady, RollingDone, RollingFailed},
	RollingReady:    {RollingDone, RollingFailed},
}

// CanAdvanceTo reports whether next may follow the turn's current step.
func (t RollingTurn) CanAdvanceTo(next RollingStep) bool {
	return slices.Contains(rollingTransitions[t.Step], next)
}

// IsFinished reports whether the turn has succeeded or failed.
func (t RollingTurn) IsFinished() bool { return t.Step == RollingDone || t.Step == RollingFailed }

// Current returns the turn in progress. It returns nil if r is nil, has finished or has stopped.
func (r *RollingRun) Current() *RollingTurn {
	if r == nil || !r.Stopped.IsZero() {
		return nil
	}
	i := slices.IndexFunc(r.Turns, func(t RollingTurn) bool { return !t.IsFinished() })
	if i < 0 {
		return nil
	}
	return &r.Turns[i]
}

// IsWorkingOn reports whether the turn of a node has begun and has not ended. r may be nil.
func (r *RollingRun) IsWorkingOn(node string) bool {
	turn := r.Current()
	return turn != nil && turn.Node == node && turn.Step != RollingWaiting
}

// ExpectsRebootOf reports whether the run explains why a node is unreachable. r may be nil.
func (r *RollingRun) ExpectsRebootOf(node string) bool {
	if !r.IsWorkingOn(node) || !r.Reboot {
		return false
	}
	step := r.Current().Step
	commandReboots := step == RollingRunning && r.Patch == nil // A patch reboots only after its command.
	return commandReboots || step == RollingRan
}

// withTurn returns a copy of the run with one node's turn replaced. The copy is stopped if too many nodes have failed.
func (r *RollingRun) withTurn(turn RollingTurn) *RollingRun {
	out := *r
	out.Turns = slices.Clone(r.Turns)
	failed := 0
	for i := range out.Turns {
		if out.Turns[i].Node == turn.Node {
			out.Turns[i] = turn
		}
		if out.Turns[i].Step == RollingFailed {
			failed++
		}
	}
	if failed > r.MaxFailed {
		out.Stopped = catalog.New(catalog.RollingNodeFailed, "node", turn.Node, "error", turn.Why)
	}
	return &out
}

// StartRollingRun starts a rolling run. It is refused while another run exists.
type StartRollingRun struct {
	Run *RollingRun `json:"rolling"`
}

// Kind implements Command.
func (StartRollingRun) Kind() CommandKind { return CmdRolling }

func (StartRollingRun) subject() subject { return subject{} }

func (c StartRollingRun) apply(s State, p Proposal) (State, Result) {
	if c.Run == nil || len(c.Run.Turns) == 0 {
		return s, incomplete(c)
	}
	if s.RunningDeployment() != nil {
		return s, refuse(catalog.DeployInProgress)
	}
	if s.Rolling != nil {
		return s, refuse(catalog.RollingRunExists)
	}
	for _, turn := range c.Run.Turns {
		if _, ok := s.Nodes[turn.Node]; !ok {
			return s, refuse(catalog.NoSuchNode, "node", turn.Node)
		}
	}
	run := *c.Run
	run.Since = p.At
	if d := run.Deployment; d != nil {
		if !s.Policy.hasResourcesOf(d) {
			return s, refuse(catalog.NoSuchResource, "group", d.Group, "resource", d.Resource)
		}
		if run.Current() == nil {
			return s, incomplete(c)
		}
		run.Deployment = s.numberDeployment(*d, p.At)
	}
	s.Rolling = &run
	return s.withEvent(p), Result{}
}

// AdvanceRollingRun moves the current node of the rolling run to its next step.
type AdvanceRollingRun struct {
	Turn RollingTurn `json:"turn"`
	// KeepsGuesses means that this step of a deployment does not reset Recovery.Guesses.
	KeepsGuesses bool `json:"keeps_guesses,omitempty" format:"1"`
}

// Kind implements Command.
func (AdvanceRollingRun) Kind() CommandKind { return CmdTurn }

func (c AdvanceRollingRun) subject() subject { return subject{node: c.Turn.Node} }

func (c AdvanceRollingRun) apply(s State, p Proposal) (State, Result) {
	current := s.Rolling.Current()
	if current == nil || current.Node != c.Turn.Node {
		return s, stale(catalog.RollingOtherNode, "node", c.Turn.Node)
	}
	if s.Rolling.Deployment != nil {
		return s.advanceDeployment(c, p)
	}
	if !current.CanAdvanceTo(c.Turn.Step) {
		return s, stale(catalog.RollingStepChanged, "node", current.Node, "step", current.Step)
	}
	s = s.enterRollingStep(c.Turn.Node, c.Turn.Step, p.At)
	s.Rolling = s.Rolling.withTurn(c.Turn)
	if s.Rolling.Current() == nil && s.Rolling.Stopped.IsZero() { // All turns are finished.
		s.Rolling = nil
	}
	return s.withEvent(p), Result{}
}

// AdminAfterTurn returns the state to which a node returns after its turn in the rolling run.
func (s State) AdminAfterTurn(node string) Admin {
	if s.Rolling == nil {
		return s.Nodes[node].Admin
	}
	var beforeSync Admin
	if d := s.Rolling.Deployment; d != nil && d.Sync != nil {
		beforeSync = d.Sync.Suspended[node]
	}
	return cmp.Or(s.Rolling.Requested[node], beforeSync, AdminUp)
}

// SuspendedNodes returns the nodes that are paused or drained, as RollingRun.Requested of a run that starts now.
func (s State) SuspendedNodes() map[string]Admin {
	suspended := map[string]Admin{}
	// order-free: the loop only fills a map.
	for name, n := range s.Nodes {
		if n.Admin != AdminUp {
			suspended[name] = n.Admin
		}
	}
	return suspended
}

// withRequest returns a copy of the run in which a node returns to the given state after its turn.
func (r *RollingRun) withRequest(node string, admin Admin) *RollingRun {
	out := *r
	out.Requested = writableCopy(r.Requested)
	out.Requested[node] = admin
	return &out
}

// hasRequest reports whether Requested has an entry for a node. r may be nil.
func (r *RollingRun) hasRequest(node string) bool { return r != nil && r.Requested[node] != "" }

// enterRollingStep drains or resumes a node, and turns its maintenance mode on or off, as the step requires.
func (s State) enterRollingStep(node string, step RollingStep, now time.Time) State {
	n, exists := s.Nodes[node] // The node may have been removed during the run.

	// An administrator's drain continues with its own options.
	keepsDrain := n.Admin == AdminDrain && s.AdminAfterTurn(node) == AdminDrain
	if keepsDrain && s.Rolling.Deployment != nil {
		return s
	}

	scope := Scope{Node: node}
	switch step {
	case RollingDraining:
		s = s.forgetRollbacks(node)
		if n.Role == RoleMember {
			n.Admin = AdminDrain
			n.setDrainOptions(false, DrainOptions{Timeout: s.Rolling.DrainTimeout})
		}
	case RollingFree:
		m := Maintenance{Scope: scope, Since: now, Reason: "hactl rolling run", ForRollingRun: true, Event: s.Seq}
		s.Maintenance = s.Maintenance.with(m)
	case RollingResuming:
		s = s.startAfterPatch(node)
		n.Admin = s.AdminAfterTurn(node)
		n.setDrainOptions(false, DrainOptions{})
		s.Maintenance = s.Maintenance.withoutScope(scope)
	case RollingFailed:
		s.Maintenance = s.Maintenance.withoutScope(scope)
	}
	if exists && !keepsDrain {
		s = s.withNode(node, n)
	}
	return s
}

// EndRollingRun aborts the rolling run. The current node leaves maintenance mode but stays drained. A deployment is
// rolled back instead, and a second EndRollingRun abandons that rollback.
type EndRollingRun struct{}

// Kind implements Command.
func (EndRollingRun) Kind() CommandKind { return CmdEndRolling }

func (EndRollingRun) subject() subject { return subject{} }

func (c EndRollingRun) apply(s State, p Proposal) (State, Result) {
	if s.Rolling == nil {
		return s, stale(catalog.NoRollingRun)
	}
	if s.Rolling.Deployment != nil {
		return s.withEvent(p).failDeployment(catalog.New(catalog.DeployCanceled), p), Result{}
	}
	s.Maintenance = s.Maintenance.without(func(m Maintenance) bool { return m.ForRollingRun })
	s.Rolling = nil
	return s.withEvent(p), Result{}
}
