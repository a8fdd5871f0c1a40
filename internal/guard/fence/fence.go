// Package fence stops an unreachable node from outside. It runs the unmodified agents of the fence-agents
// package for power switches, management boards and hypervisors, and reports success only if a device has
// confirmed it. Leases do not depend on fencing. See DESIGN.md.
package fence

import (
	"errors"
	"time"
)

// Action is an operation of a fence agent.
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

// Actions lists the valid values of fence_action.
var Actions = []Action{Reboot, Off}

// State is what a device reports about the power (or the access to storage) of a node.
type State string

const (
	StateOn      State = "on"
	StateOff     State = "off"
	StateUnknown State = "unknown" // the agent failed or gave contradictory results
)

// Method is how a device reboots a node.
type Method string

const (
	OnOff Method = "onoff" // power off, verify the status, power on
	Cycle Method = "cycle" // use the agent's reboot action and trust its exit code
)

// Methods lists all methods in the order of the documentation.
var Methods = []Method{OnOff, Cycle}

// Defaults and limits for a Device. The timeout and the retries match Pacemaker's.
const (
	DefaultTimeout    = time.Minute
	DefaultRetries    = 1
	DefaultRetryDelay = time.Second
	DefaultLevel      = 1
	MaxLevel          = 9 // as in Pacemaker's topology
)

var (
	// ErrNoDevice means that no device is configured for the node.
	ErrNoDevice = errors.New("no fence device is configured for this node")
	// ErrBusy means that another operation on the node is in progress.
	ErrBusy = errors.New("a fence operation is already in progress")
	// ErrSelf means that the target is the local node, which could not confirm the result.
	ErrSelf = errors.New("a node cannot confirm its own fencing")
)

// Device is one [[fence]] table: an agent with its parameters and the nodes it can fence.
type Device struct {
	Name   string
	Agent  string // name of an installed agent such as fence_ipmilan, or an absolute path
	Params Params // parameters for all nodes
	// Nodes maps each node that the device can fence to parameters that override Params.
	Nodes map[string]Params
	// Secrets maps a parameter name to the absolute path of a file whose first line is the value. The file is
	// read for each call.
	Secrets map[string]string
	Method  Method
	// Level is between 1 and MaxLevel. A level is tried if all lower levels have failed, and succeeds if all
	// its devices do.
	Level      int
	Delay      time.Duration // wait before the first action
	Timeout    time.Duration // limit for each action, and for the wait until the status is off
	Retries    int           // additional attempts after a failed action
	RetryDelay time.Duration
}

// withDefaults fills in the unset fields of a Device that does not come from the configuration.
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

// Params maps the option names of a fence agent to their values.
type Params map[string]string
