// Package fence stops a silent node from outside. It runs the unmodified agents of the fence-agents package (power
// switches, management boards, hypervisors), and reports "confirmed" only if a device confirmed it. Leases do not
// depend on it; see DESIGN.md.
package fence

import (
	"errors"
	"time"
)

// Action is what an agent is to do.
type Action string

const (
	Off            Action = "off"
	Reboot         Action = "reboot"
	On             Action = "on"
	Status         Action = "status"
	Monitor        Action = "monitor"
	actionMetadata Action = "metadata"
	actionValidate Action = "validate-all"
)

// Actions are those that the configuration may choose for a silent node.
var Actions = []Action{Reboot, Off}

// State is what a device reports about the power (or the access to storage) of a node.
type State string

const (
	StateOn      State = "on"
	StateOff     State = "off"
	StateUnknown State = "unknown" // the agent failed, or contradicts itself
)

// Method is how a device reboots a node.
type Method string

const (
	OnOff Method = "onoff" // off, status must report off, on: proves that the node was off
	Cycle Method = "cycle" // the agent's own reboot: proven by its exit code only
)

// Methods in the order they are documented.
var Methods = []Method{OnOff, Cycle}

// Defaults of a device; timeout and retries are those of Pacemaker.
const (
	DefaultTimeout    = time.Minute
	DefaultRetries    = 1
	DefaultRetryDelay = time.Second
	DefaultLevel      = 1
	MaxLevel          = 9 // as in Pacemaker's topology
)

var (
	// ErrNoDevice says that no device is configured for the node.
	ErrNoDevice = errors.New("no fence device for this node")
	// ErrBusy says that the node is already being fenced.
	ErrBusy = errors.New("already being fenced")
	// ErrSelf says that a node was asked to fence itself, which nobody could confirm.
	ErrSelf = errors.New("a node cannot confirm its own fencing")
)

// Device is one [[fence]] table: an agent with its parameters and the nodes it can fence.
type Device struct {
	Name   string
	Agent  string // name of an installed agent such as fence_ipmilan, or an absolute path
	Params Params // for every node
	// by node: parameters of this node, over Params; a node that is not here is not fenced by the device
	Nodes map[string]Params
	// parameter to the absolute path of a file whose first line is the value, read when it is needed
	Secrets map[string]string
	Method  Method
	// 1 to MaxLevel; a level succeeds when all its devices do, and is tried when all lower ones failed
	Level      int
	Delay      time.Duration // before the first action
	Timeout    time.Duration // of one action of the agent, and of the wait for status to say off
	Retries    int           // after a failed action
	RetryDelay time.Duration
}

// withDefaults sets missing values of a device made in code; config sets everything.
func (d Device) withDefaults() Device {
	if d.Method == "" {
		d.Method = OnOff
	}
	if d.Level == 0 {
		d.Level = DefaultLevel
	}
	if d.Timeout <= 0 {
		d.Timeout = DefaultTimeout
	}
	return d
}

// Params are options of an agent.
type Params map[string]string
