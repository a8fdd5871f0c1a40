package cluster

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// A Deployment installs files of one resource on all of its members. It is carried out as a rolling run in which the
// agents take the place of the command. The state holds only names and checksums. Each member keeps the files on its
// own disk, together with those that they have replaced.
type Deployment struct {
	// Number counts the deployments of the cluster. It is set when the run starts.
	Number uint64 `json:"number"`
	// Upload identifies the staged files on the members.
	Upload   string         `json:"upload"`
	Group    string         `json:"group"`
	Resource string         `json:"resource"`
	Files    []DeployedFile `json:"files"`
	// Sync is set instead of Resource if the files come from a member.
	Sync *Sync `json:"sync,omitempty" format:"1"`
	// Reverts means that the deployment installs the files that Upload has replaced (`hactl deploy --rollback`).
	Reverts bool `json:"reverts,omitempty"`
	// NoRollback means that a failure leaves the new files in place, because they may have migrated a database.
	NoRollback bool `json:"no_rollback,omitempty"`
	// Migration is set with NoRollback, for as long as the previous versions must not run.
	Migration *Migration `json:"migration,omitempty" format:"1"`
	// WasOffline means that an administrator had stopped the group before the deployment, so the files are not checked.
	WasOffline bool `json:"was_offline,omitempty"`
	// WasStopped means that the resource did not run on an owner, so the next two fields are incomplete.
	WasStopped bool `json:"was_stopped,omitempty"`
	// FailedProbes lists the probes that already failed before the deployment, as RESOURCE/PROBE.
	FailedProbes []string `json:"failed_probes,omitempty"`
	// FailedParts is the same for the keys of ResourceReport.FailedParts.
	FailedParts []string `json:"failed_parts,omitempty"`

	By    string    `json:"by,omitempty"` // the user who requested it
	Since time.Time `json:"since"`
	Until time.Time `json:"until,omitzero"`
	// Failure is set as soon as the deployment has failed, and Result when it has ended.
	Failure catalog.Message  `json:"failure,omitzero"`
	Result  DeploymentResult `json:"result,omitempty"`
}

// A DeployedFile describes one file of a Deployment.
type DeployedFile struct {
	Name string `json:"name"` // without a directory
	// To is the destination that the administrator has named. If it is empty, the file is a WAR for Tomcat's appBase.
	To     string `json:"to,omitempty"`
	Size   int64  `json:"size"`   // in bytes
	SHA256 string `json:"sha256"` // in hexadecimal
	// IsRemoved means that a sync removes the file.
	IsRemoved bool `json:"is_removed,omitempty" format:"1"`
}

// DeploymentResult says which files the members have after a Deployment.
type DeploymentResult string

const (
	DeploymentSucceeded  DeploymentResult = "succeeded"   // All members have the new files.
	DeploymentRolledBack DeploymentResult = "rolled-back" // All members have the files that they had before.
	DeploymentFailed     DeploymentResult = "failed"      // Some or all members have kept the new files.
)

// maxDeployments is how many deployments of each resource State.Deployments holds.
const maxDeployments = 10

// IsRollingBack reports whether the run is restoring the files that the deployment has replaced.
func (d *Deployment) IsRollingBack() bool { return !d.Failure.IsZero() && !d.NoRollback }

// FileNames returns the names of the files.
func (d *Deployment) FileNames() (names []string) {
	for _, f := range d.Files {
		names = append(names, f.Name)
	}
	if d.Sync != nil && d.Sync.More > 0 {
		names = append(names, "...")
	}
	return names
}

// RunningDeployment returns the deployment in progress, or nil.
func (s State) RunningDeployment() *Deployment {
	if s.Rolling == nil {
		return nil
	}
	return s.Rolling.Deployment
}

// RevertibleDeployment returns the deployment of a resource that `hactl deploy --rollback` would undo, or nil. The
// members keep the files of its upload.
func (s State) RevertibleDeployment(group, resource string) *Deployment {
	for _, d := range slices.Backward(s.Deployments) {
		switch {
		case d.Group != group || d.Resource != resource || d.Result == DeploymentRolledBack:
		case d.Reverts && d.Result == DeploymentSucceeded:
			return nil
		default:
			return &d
		}
	}
	return nil
}

// An InstallOrder makes a member install files as soon as it has verified that the resource is stopped. The resource
// stays offline there until the member has reported success. Carrying out an order twice does no harm.
type InstallOrder struct {
	Number          uint64 // differs from that of every other order
	Upload          string
	Group, Resource string
	IsSync          bool
	// Previous selects the files that the upload has replaced. If it has replaced none on the member, nothing changes.
	Previous bool
	// Reverts means that an administrator has requested the rollback, so all members must end with the same files.
	Reverts bool
}

// InstallReport is a member's result for the current InstallOrder. It is zero while there is no order or no result.
type InstallReport struct {
	Number uint64 `json:"number"`
	Error  string `json:"error,omitempty"`
}

// InstallOrderFor returns the order that a node has to carry out now, if there is one.
func (s State) InstallOrderFor(node string) (order InstallOrder, exists bool) {
	d, turn := s.RunningDeployment(), s.Rolling.Current()
	if d == nil || turn == nil || turn.Node != node || turn.Step != RollingInstalling {
		return InstallOrder{}, false
	}
	return InstallOrder{Number: turn.Order, Upload: d.Upload, Group: d.Group, Resource: d.Resource, IsSync: d.Sync != nil,
		Previous: d.Reverts != d.IsRollingBack(), Reverts: d.Reverts}, true
}
