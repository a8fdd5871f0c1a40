package resources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// Driver runs one resource. Start and Stop block until the operating system confirms the result or ctx is
// done. All methods query the operating system, so they also work on a service that a previous agent started.
type Driver interface {
	Start(ctx context.Context, epoch uint64) error
	Stop(ctx context.Context, epoch uint64) error // stops gracefully
	Kill(ctx context.Context) error               // stops immediately; nil only if the OS confirms that nothing runs
	Status(ctx context.Context) (Status, error)
}

// NewDriver creates the driver of a resource without querying the service. It returns an error if the Spec is
// invalid.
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

// StartLimit says how long a start or a redeployment may take. Package reconcile computes it.
type StartLimit struct {
	Idle  time.Duration // without a sign of progress
	Total time.Duration
}

// StartLimiter is implemented by drivers that observe the progress of a start or a redeployment. The caller sets the limit
// before any other call, and may change it during a start. LimitStart must not block.
type StartLimiter interface {
	LimitStart(StartLimit)
}

// ConditionReporter is implemented by drivers that detect problems which an administrator must fix, such as a unit
// that is enabled at boot. The caller completes the subjects with the node, group and resource.
type ConditionReporter interface {
	Conditions(ctx context.Context) []incident.Condition
}

// SettingsUnchecked returns the condition of a driver that has failed to read or change the settings of its service.
func SettingsUnchecked(err error) incident.Condition {
	return incident.New(catalog.ServiceSettingsUnchecked, incident.Subject{}, "error", text.OneLine(err.Error()))
}

// Status is the state that the operating system reports.
type Status struct {
	Running bool
	Failed  bool // exited or crashed since it was started
	Pending bool // starting or stopping
	// Leftovers reports that the main process has exited but other processes may still run. Only a successful
	// Kill proves that none does.
	Leftovers  bool
	PID        int    // main process, 0 when there is none
	User       string // configured user of a systemd unit; empty if it has none
	ManualStop bool   // stopped or stopping at the request of an administrator or another program
	Restarting bool   // with ManualStop: the stop is part of a restart
	Ineligible string // why this node cannot start the resource; empty if no reason is known
	Detail     string // one-line description for users

	// UnmountedShare is a directory of shared_data in which the running service sees the bare mount point. The agent sets it.
	UnmountedShare string

	// These lists come from a log that the service's user can write, so probes must confirm them.
	FailedDeployments []FailedDeployment
	FailedConnectors  []FailedConnector
	// Deployed lists the applications that the running server has deployed, without their versions. It omits those that ship
	// with the server. IsOutOfMemory means that the latest start or redeployment has logged an OutOfMemoryError.
	Deployed      []string
	IsOutOfMemory bool
	// Redeploying names a web application that the running server is deploying again, or has just deployed. It comes from
	// the same log, so it may postpone a recovery only for a limited time.
	Redeploying string
	// ApplicationMissing means that the server has undeployed that application, and that its file is gone. Deploying means
	// that the startup or a redeployment has not finished. StartupTook is the duration of this run's startup, or 0. These
	// fields also come from the log, and are only for display.
	ApplicationMissing, Deploying bool
	StartupTook                   time.Duration
	// SessionError is why the server has recently failed to load or replicate sessions. It is only for display.
	SessionError string
	// FailsToDecrypt means that the server rejects the replicated sessions of another member. It is only for display.
	FailsToDecrypt bool
	// Exception is the latest exception that this run has logged, unless a field above has it. It is only for display.
	Exception LoggedException

	// These fields are set for exclusive services only (package containment).
	Boundary  Boundary
	Escaped   bool   // with Failed and Leftovers: the service runs outside Boundary; Detail has cause and remedy
	Unmanaged string // describes an instance that runs although the resource is stopped; empty if there is none
	// PortTaken names the program, other than the service, that listens on the port of a stopped resource.
	PortTaken catalog.Message

	// Since is when the current run was started, by the boot-time clock. It does not change during a run. It
	// is zero if nothing runs or the time is unknown, as for a script.
	Since time.Time
	// Progress is when a starting service last showed activity, by the same clock. It is zero if the driver
	// does not track progress.
	Progress time.Time
	// Freeze is read from the kernel. A frozen service still counts as Running.
	Freeze FreezeState
}

// Equal reports whether two statuses have the same content.
func (s Status) Equal(o Status) bool { return reflect.DeepEqual(s, o) }

// LoggedException is the root cause of a stack trace in a service's log.
type LoggedException struct {
	Text string    // one short line without passwords
	At   time.Time // when it was read, by the boot-time clock
}

// FailedDeployment is a web application that its server could not start.
type FailedDeployment struct {
	Application string // Tomcat's base file name, such as "ROOT", "shop" or "shop##002"
	Cause       string // the exception, if it is known
}

// WithoutVersion returns a base file name of Tomcat without the version that a parallel deployment adds.
func WithoutVersion(application string) string {
	name, _, _ := strings.Cut(application, "##")
	return name
}

// String describes the failure for users.
func (f FailedDeployment) String() string {
	return "web application " + f.Application + " failed to deploy: " + cmp.Or(f.Cause, "see the Tomcat log for the cause")
}

// FailedConnector is a port that a server could not open.
type FailedConnector struct {
	Port  int
	Cause string // the exception, if it is known
}

// String describes the failure for users.
func (f FailedConnector) String() string {
	return fmt.Sprintf("the connector on port %d failed to start: %s", f.Port, cmp.Or(f.Cause, "see the Tomcat log for the cause"))
}

// ErrNoLease reports that a start or a thaw was abandoned because the lease expired. It is not a failure of
// the resource.
var ErrNoLease = errors.New("the lease expired before the start completed")
