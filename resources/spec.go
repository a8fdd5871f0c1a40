// Package resources defines what a resource is: its types with their keys, and the interface of their drivers. The
// drivers are in the package driver below it, because most programs need none.
package resources

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"
)

// Kind names a Type of resource.
type Kind string

// Spec is one configured resource. Which fields apply depends on Kind; config validates that. The tags are those of
// strict.Properties.
type Spec struct {
	Group string
	Name  string
	Kind  Kind `key:"type,restart"`

	Address   netip.Prefix `key:"address,restart"`   // address
	Interface string       `key:"interface,restart"` // address; empty: the interface is found by subnet
	Tickle    bool         `key:"tickle"`            // address: inform clients when their owner was lost

	Unit string `key:"unit,restart"` // systemd, windows-service, tomcat, shared

	Command    []string          `key:"command,command,restart"` // process: program and arguments
	Dir        string            `key:"dir,restart"`             // process, script: working directory
	Env        map[string]string `key:"env,secret,restart"`      // process, script: added to a minimal environment
	User       string            `key:"user,restart"`            // process, script: run as
	StopSignal string            `key:"stop_signal"`             // process: default SIGTERM

	Start  []string `key:"start,command,restart"` // script; windows-service: parameters
	Stop   []string `key:"stop,command"`          // script
	Status []string `key:"status,command"`        // script: exit 0 running, 3 (LSB) or 7 (OCF) stopped

	Agent Agent `key:",inline" json:",omitzero"` // ocf

	StatusInterval time.Duration `key:"looks_alive_interval"` // script, ocf: how often to ask

	EveryNode      bool          // run_on = "every-node": a unit that is enabled at boot is no fault then
	Exclusive      bool          // script: only an answer of Status proves that it is stopped; set by the node
	Probed         bool          // it has a probe; set by the node
	PendingTimeout time.Duration // bound on start and stop; ocf: 0 is what the agent advises
	StopBudget     time.Duration // bound on a kill at the end of a lease
	FreezeTimeout  time.Duration // how long it may stay frozen after the end of a lease; 0: it is killed
	StateDir       string        // process, script, ocf: where its pid file and log live; set by the node
	// systemd: where it is recorded who stopped it; script, ocf: whether it was started. Deleted by a reboot; set by the
	// node
	RunDir string
	// the secrets that its probes send it, by name: it may write them into its log; set by the node
	ProbeSecrets map[string]string `json:"-"`
}

// Scripted reports that only a command tells whether the resource runs.
func (s Spec) Scripted() bool { return s.Kind == KindScript || s.Kind == KindOCF }

// Programs are those that the resource needs on a node, by name or path.
func (s Spec) Programs() (names []string) {
	for _, command := range [][]string{s.Command, s.Start, s.Stop, s.Status} {
		if len(command) > 0 && !slices.Contains(names, command[0]) {
			names = append(names, command[0])
		}
	}
	return names
}

// Status is the state that the operating system reports.
type Status struct {
	Running bool
	Failed  bool // exited or crashed since it was started
	Pending bool // starting or stopping
	// the main process has ended and another process still runs, or may run: only a Kill proves that none does
	Leftovers  bool
	PID        int    // main process, 0 when there is none
	ManualStop bool   // stopped or stopping, because somebody other than the cluster requested it
	Restarting bool   // with ManualStop: it is about to start again
	Ineligible string // why it could not be started now; empty: no reason is known
	Detail     string // one line

	// These fields are set for exclusive services only (package containment).
	Boundary  Boundary
	Escaped   bool   // with Failed and Left: the service runs outside Boundary, and Detail has the cause and the remedy
	Unmanaged string // describes an instance that runs although the resource is stopped; empty if there is none

	// Since is when the current run was started, by the boot-time clock (package boottime). Zero: nothing runs, or the
	// operating system does not report it, as for a script. It is the same in every answer about the same start.
	Since time.Time
	// Progress is when something that is starting last showed that it goes on, by the same clock. Zero: it shows nothing.
	Progress time.Time
	// Freeze is read from the kernel. A frozen service still counts as Running.
	Freeze FreezeState
}

// KillContext bounds a kill by the stop budget, unless the caller has set a deadline.
func (s Spec) KillContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, limited := ctx.Deadline(); limited {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, s.StopBudget)
}

// Driver runs one resource. Start and Stop block until the operating system confirms the goal or ctx ends; the caller
// bounds them by ctx. All methods may be called after a restart of the agent: they ask the operating system what
// runs.
type Driver interface {
	Start(ctx context.Context, epoch uint64) error
	Stop(ctx context.Context, epoch uint64) error // orderly
	Kill(ctx context.Context) error               // at once; nil only when the OS confirms that nothing runs
	Status(ctx context.Context) (Status, error)
}

// NewDriver makes the driver of a resource. It does not ask the operating system; an error names the fault in the Spec.
type NewDriver func(Spec, *slog.Logger) (Driver, error)

// Watcher is implemented by drivers that detect changes automatically. Watch blocks until ctx ends and calls wake at
// each change that may affect Status; wake must not block. An event is only a hint.
type Watcher interface {
	Watch(ctx context.Context, wake func()) error
}

// Adopter is implemented by drivers of resources that another program, such as systemd, also controls. Adopt
// transfers this control to the cluster and Disown returns it; neither changes what runs. Adopt is called repeatedly
// on every possible owner, and does nothing when nothing has to change.
type Adopter interface {
	Adopt(ctx context.Context) error
	Disown(ctx context.Context) error
}

// Warner is implemented by drivers that can find settings by which the resource would run without the cluster, such
// as a unit that is enabled at boot. Each warning is one sentence with advice.
type Warner interface {
	Warnings(ctx context.Context) []string
}

// ErrNoLease ends a start or a thaw for a reason that does not concern the resource. Test with errors.Is.
var ErrNoLease = errors.New("the lease ended before the start did")

// ProgressFactor bounds a start that keeps reporting progress, in multiples of pending_timeout.
const ProgressFactor = 10
