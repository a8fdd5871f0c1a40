package api

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
)

// A Request asks the cluster to do something. Each kind of request is a struct type, which is passed by value.
//
// The struct is the JSON body of the HTTP request. Fields that are tagged `json:"-"` are part of the path instead. If
// DryRun is set, the leader checks the request and replies without changing anything.
type Request interface {
	Info() RequestInfo
}

// RequestInfo describes a request to code that handles all kinds of requests.
type RequestInfo struct {
	Endpoint string // The HTTP method and the path pattern, in the syntax of http.ServeMux.
	Names    Names
	DryRun   bool
}

// Names identifies the existing objects that a request refers to. Fields that do not apply are empty.
type Names struct {
	Group, Resource, Node, User, Token string
}

// AsDryRun returns a copy of req with DryRun set. A request without that field is returned unchanged.
func AsDryRun(req Request) Request {
	clone := reflect.New(reflect.TypeOf(req)).Elem()
	clone.Set(reflect.ValueOf(req))
	if field := clone.FieldByName("DryRun"); field.IsValid() {
		field.SetBool(true)
	}
	return clone.Interface().(Request)
}

// MaxTokenTTL limits the lifetime of a join token.
const MaxTokenTTL = 7 * 24 * time.Hour

// WitnessTokenTTL is the lifetime of a token that a witness requests for itself, regardless of the requested TTL.
const WitnessTokenTTL = 10 * time.Minute

const (
	// maxScheduleAhead is how far in the future a switchover, the end of a pin or the end of maintenance mode may be.
	maxScheduleAhead = 30 * 24 * time.Hour
	// maxDrainTimeout limits how long connections may stay on the previous owner.
	maxDrainTimeout = 50 * time.Minute
)

// ApplyRequest replaces the cluster configuration.
type ApplyRequest struct {
	Config    string `json:"config,omitempty"`     // The content of cluster.toml.
	File      string `json:"file,omitempty"`       // The file name to show in error messages.
	IfVersion uint64 `json:"if_version,omitempty"` // If not 0, it must be the current version.
	DryRun    bool   `json:"dry_run,omitempty"`
	// Units of the configuration whose start at boot is disabled on every member.
	DisableUnits []string `json:"disable_units,omitempty"`
	// The member whose files count in the directories that the configuration adds to mirrored_data. The default is the owner.
	MirrorFrom string `json:"mirror_from,omitempty"`
}

// Info implements Request.
func (r ApplyRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/config", DryRun: r.DryRun}
}

func (r ApplyRequest) validate() error {
	if strings.TrimSpace(r.Config) == "" {
		return Errorf(CodeInvalid, `put the content of cluster.toml into the field "config"`, "the configuration is empty")
	}
	return nil
}

// ConfirmationTimeout is how long the leader holds a MoveRequest until the target confirms. It covers two checks of a
// page that takes 10 seconds, because one check may already be in progress.
const ConfirmationTimeout = 25 * time.Second

// MoveRequest starts or schedules a switchover of a group.
type MoveRequest struct {
	Group  string        `json:"-"`
	Node   string        `json:"to,omitempty"`       // The destination. If it is empty, the leader chooses.
	Force  bool          `json:"force,omitempty"`    // Move even if the standby is not ready.
	Drain  time.Duration `json:"drain_ns,omitempty"` // How long open connections may stay on the previous owner.
	At     time.Time     `json:"at,omitzero"`        // When to move. The zero time means now.
	Pin    time.Time     `json:"pin_until,omitzero"` // Until this time only a failure moves the group again.
	DryRun bool          `json:"dry_run,omitempty"`
	// Proceed even if users then get older files, such as an earlier WAR or certificate.
	AllowOlder bool `json:"allow_older,omitempty"`
	// Continue with the files that the destination has in the mirrored directories, even if it lacks changes.
	AllowDataLoss bool `json:"allow_data_loss,omitempty"`
}

// Info implements Request.
func (r MoveRequest) Info() RequestInfo {
	return RequestInfo{
		Endpoint: "POST /v1/groups/{group}/move",
		Names:    Names{Group: r.Group, Node: r.Node},
		DryRun:   r.DryRun,
	}
}

func (r MoveRequest) validate() error {
	if r.AllowDataLoss && (r.Node == "" || !r.At.IsZero() || !r.Pin.IsZero()) {
		return Errorf(CodeInvalid, "name the member whose files you want to keep, as in `hactl switchover --to NODE --allow-data-loss`",
			"a switchover that may lose data needs a destination, and cannot be scheduled or pinned")
	}
	if err := validateSchedule(r.At, r.Pin); err != nil {
		return err
	}
	return validateDrainTimeout(r.Drain)
}

// CancelMoveRequest cancels the scheduled switchover of a group and unpins the group.
type CancelMoveRequest struct {
	Group  string `json:"-"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r CancelMoveRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "DELETE /v1/groups/{group}/move", Names: Names{Group: r.Group}, DryRun: r.DryRun}
}

// ClearFailureRequest clears the failed start of a group, so that the node counts as a ready standby again.
type ClearFailureRequest struct {
	Group  string `json:"-"`
	Node   string `json:"node,omitempty"` // The node on which the start failed. The default is all nodes.
	DryRun bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r ClearFailureRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/groups/{group}/clear-failure", Names: Names{Group: r.Group, Node: r.Node},
		DryRun: r.DryRun}
}

// GroupStateRequest brings a group online or takes it offline.
type GroupStateRequest struct {
	Group   string `json:"-"`
	Offline bool   `json:"-"`
	Force   bool   `json:"force,omitempty"` // This field has no effect.
	DryRun  bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r GroupStateRequest) Info() RequestInfo {
	state := "online"
	if r.Offline {
		state = "offline"
	}
	return RequestInfo{Endpoint: "POST /v1/groups/{group}/" + state, Names: Names{Group: r.Group}, DryRun: r.DryRun}
}

// ResourceStateRequest brings a resource online or takes it offline.
type ResourceStateRequest struct {
	Group    string `json:"-"`
	Resource string `json:"-"`
	Offline  bool   `json:"-"`
	Node     string `json:"node,omitempty"` // Empty means all nodes.
	DryRun   bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r ResourceStateRequest) Info() RequestInfo {
	state := "online"
	if r.Offline {
		state = "offline"
	}
	return RequestInfo{
		Endpoint: "POST /v1/groups/{group}/resources/{resource}/" + state,
		Names:    Names{Group: r.Group, Resource: r.Resource, Node: r.Node},
		DryRun:   r.DryRun,
	}
}

// RestartResourceRequest stops a resource on one node and starts it again. A ready hot standby takes the group first.
type RestartResourceRequest struct {
	Group    string `json:"-"`
	Resource string `json:"-"`
	Node     string `json:"node,omitempty"` // Empty means the owner.
	DryRun   bool   `json:"dry_run,omitempty"`
	// Proceed even if users then get older files, such as an earlier WAR or certificate.
	AllowOlder bool `json:"allow_older,omitempty"`
}

// Info implements Request.
func (r RestartResourceRequest) Info() RequestInfo {
	return RequestInfo{
		Endpoint: "POST /v1/groups/{group}/resources/{resource}/restart",
		Names:    Names{Group: r.Group, Resource: r.Resource, Node: r.Node},
		DryRun:   r.DryRun,
	}
}

// FailResourceRequest makes a resource fail in order to test recovery.
type FailResourceRequest struct {
	Group    string `json:"-"`
	Resource string `json:"-"`
	Node     string `json:"node,omitempty"` // Empty means the owner.
	DryRun   bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r FailResourceRequest) Info() RequestInfo {
	return RequestInfo{
		Endpoint: "POST /v1/groups/{group}/resources/{resource}/fail",
		Names:    Names{Group: r.Group, Resource: r.Resource, Node: r.Node},
		DryRun:   r.DryRun,
	}
}

// PauseRequest keeps a node from taking over further groups.
type PauseRequest struct {
	Node   string `json:"-"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r PauseRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/nodes/{node}/pause", Names: Names{Node: r.Node}, DryRun: r.DryRun}
}

// DrainRequest pauses a node and moves its groups to other nodes.
type DrainRequest struct {
	Node   string        `json:"-"`
	To     string        `json:"to,omitempty"`       // The preferred destination of the groups.
	Force  bool          `json:"force,omitempty"`    // Move the groups even if no standby is ready.
	Drain  time.Duration `json:"drain_ns,omitempty"` // How long open connections may stay on the node.
	DryRun bool          `json:"dry_run,omitempty"`
	// Proceed even if users then get older files, such as an earlier WAR or certificate.
	AllowOlder bool `json:"allow_older,omitempty"`
}

// Info implements Request.
func (r DrainRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/nodes/{node}/drain", Names: Names{Node: r.Node}, DryRun: r.DryRun}
}

func (r DrainRequest) validate() error { return validateDrainTimeout(r.Drain) }

// ResumeRequest makes a paused or drained node eligible again.
type ResumeRequest struct {
	Node   string `json:"-"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r ResumeRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/nodes/{node}/resume", Names: Names{Node: r.Node}, DryRun: r.DryRun}
}

// RemoveNodeRequest removes a node from the cluster and revokes its certificate.
type RemoveNodeRequest struct {
	Node   string `json:"-"`
	Force  bool   `json:"force,omitempty"` // Remove the node even if it is up, or if it is down and owns a group.
	DryRun bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r RemoveNodeRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "DELETE /v1/nodes/{node}", Names: Names{Node: r.Node}, DryRun: r.DryRun}
}

// FenceRequest fences a node. The reply is sent when the result is known, which can take minutes.
type FenceRequest struct {
	Node   string `json:"-"`
	Action string `json:"action,omitempty"` // "reboot", "off" or "on". Empty means the configured action.
	DryRun bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r FenceRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/nodes/{node}/fence", Names: Names{Node: r.Node}, DryRun: r.DryRun}
}

func (r FenceRequest) validate() error {
	if !slices.Contains([]string{"", "reboot", "off", "on"}, r.Action) {
		return Errorf(CodeInvalid, "use reboot, off or on", "unknown action %q", r.Action)
	}
	return nil
}

// BalancerRequest changes the state of a node's members in the load balancers.
type BalancerRequest struct {
	Node   string `json:"-"`
	Action string `json:"action,omitempty"` // "drain", "disable" or "activate".
	DryRun bool   `json:"dry_run,omitempty"`
	// Proceed even if users then get older files, such as an earlier WAR or certificate.
	AllowOlder bool `json:"allow_older,omitempty"`
}

// Info implements Request.
func (r BalancerRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/nodes/{node}/balancer", Names: Names{Node: r.Node}, DryRun: r.DryRun}
}

// MaintenanceRequest turns maintenance mode on or off for a node, a group or a resource. A request that names none
// of them turns it on for the whole cluster, or off everywhere.
type MaintenanceRequest struct {
	Off      bool          `json:"-"`
	Node     string        `json:"node,omitempty"`
	Group    string        `json:"group,omitempty"`
	Resource string        `json:"resource,omitempty"`
	For      time.Duration `json:"for_ns,omitempty"` // 0 means until it is turned off.
	Reason   string        `json:"reason,omitempty"` // A note for other administrators.
	DryRun   bool          `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r MaintenanceRequest) Info() RequestInfo {
	state := "on"
	if r.Off {
		state = "off"
	}
	return RequestInfo{
		Endpoint: "POST /v1/maintenance/" + state,
		Names:    Names{Node: r.Node, Group: r.Group, Resource: r.Resource},
		DryRun:   r.DryRun,
	}
}

func (r MaintenanceRequest) validate() error {
	switch {
	case r.Node != "" && r.Group != "", r.Resource != "" && r.Group == "":
		return Errorf(CodeInvalid, "specify a node, a group, or a resource together with its group",
			"invalid scope for maintenance mode")
	case r.For < 0 || r.For > maxScheduleAhead:
		return Errorf(CodeInvalid, "use a duration of up to 720h (30 days), or omit it to keep maintenance mode on "+
			"until you turn it off",
			"invalid duration for maintenance mode: %s", timefmt.Setting(r.For))
	}
	return nil
}

// StartRollingRequest starts a rolling run, which runs a command for one drained node at a time.
type StartRollingRequest struct {
	Rolling *cluster.RollingRun `json:"rolling,omitempty"`
	DryRun  bool                `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r StartRollingRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/rolling", DryRun: r.DryRun}
}

func (r StartRollingRequest) validate() error { return validateRun(r.Rolling) }

// RollingTurnRequest reports the progress of the command for the current node of a rolling run.
type RollingTurnRequest struct {
	Rolling *cluster.RollingRun `json:"rolling,omitempty"` // Only its first turn is used.
	DryRun  bool                `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r RollingTurnRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/rolling/turn", DryRun: r.DryRun}
}

func (r RollingTurnRequest) validate() error { return validateRun(r.Rolling) }

// AbortRollingRequest stops a rolling run before it has finished.
type AbortRollingRequest struct {
	DryRun bool `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r AbortRollingRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "DELETE /v1/rolling", DryRun: r.DryRun}
}

// RotateKeysRequest rotates the cluster CA and the gossip encryption key.
type RotateKeysRequest struct {
	DryRun bool `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r RotateKeysRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/keys/rotate", DryRun: r.DryRun}
}

// FenceCheckRequest queries the fence devices. The agent that receives it does so itself instead of forwarding it
// to the leader.
type FenceCheckRequest struct {
	Node string `json:"node,omitempty"` // Empty means the devices of all nodes.
}

// Info implements Request.
func (r FenceCheckRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/fence/check", Names: Names{Node: r.Node}}
}

// NotifyTestRequest sends a test notification.
type NotifyTestRequest struct {
	Receiver string `json:"receiver,omitempty"` // Empty means all receivers.
}

// Info implements Request.
func (r NotifyTestRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/notify/test"}
}

// TokenRequest creates a join token.
type TokenRequest struct {
	Role   cluster.Role  `json:"role,omitempty"`   // The default is member.
	TTL    time.Duration `json:"ttl_ns,omitempty"` // 0 selects the default lifetime.
	Rejoin string        `json:"rejoin,omitempty"` // The existing node that may rejoin with the token.
}

// Info implements Request.
func (r TokenRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/tokens"}
}

// validate also fills in the default role.
func (r *TokenRequest) validate() error {
	switch {
	case r.Role == "":
		r.Role = cluster.RoleMember
	case r.Role != cluster.RoleMember && r.Role != cluster.RoleWitness:
		return Errorf(CodeInvalid, "use member or witness", "unknown role %q", r.Role)
	}
	if r.TTL < 0 || r.TTL > MaxTokenTTL {
		return Errorf(CodeInvalid, "use a duration from 1s to 168h (7 days)", "invalid token lifetime: %s", timefmt.Setting(r.TTL))
	}
	return nil
}

// RevokeTokenRequest revokes a join token that has not been used yet.
type RevokeTokenRequest struct {
	ID     string `json:"-"`
	DryRun bool   `json:"dry_run,omitempty"` // Check the request without changing anything.
}

// Info implements Request.
func (r RevokeTokenRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "DELETE /v1/tokens/{token}", Names: Names{Token: r.ID}, DryRun: r.DryRun}
}

// AddUserRequest creates a user and issues a client certificate.
type AddUserRequest struct {
	User     string         `json:"name,omitempty"` // The name of the new user.
	UserRole localsock.Role `json:"role,omitempty"`
	CSR      []byte         `json:"csr,omitempty"` // The certificate signing request, in DER.
}

// Info implements Request.
func (r AddUserRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/users"}
}

func (r AddUserRequest) validate() error {
	if !slices.Contains(localsock.Roles, r.UserRole) {
		return Errorf(CodeInvalid, "use viewer, operator or admin", "unknown role %q", r.UserRole)
	}
	return nil
}

// RemoveUserRequest removes a user and revokes the user's certificate.
type RemoveUserRequest struct {
	User   string `json:"-"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r RemoveUserRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "DELETE /v1/users/{user}", Names: Names{User: r.User}, DryRun: r.DryRun}
}

// RenewUserRequest issues a new client certificate for a user, and revokes the previous one. The role and the password
// stay the same.
type RenewUserRequest struct {
	User string `json:"-"`
	CSR  []byte `json:"csr,omitempty"` // The certificate signing request, in DER.
}

// Info implements Request.
func (r RenewUserRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/users/{user}/certificate", Names: Names{User: r.User}}
}

// SetPasswordRequest sets a user's password for the web console.
type SetPasswordRequest struct {
	User     string `json:"-"`
	Password string `json:"password,omitempty"` // The argon2id hash, never the password itself.
}

// Info implements Request.
func (r SetPasswordRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/users/{user}/password", Names: Names{User: r.User}}
}

func validateRun(run *cluster.RollingRun) error {
	if run == nil || len(run.Turns) == 0 {
		return Errorf(CodeInvalid, "use `hactl rolling run`", "a rolling run requires at least one node")
	}
	if run.Deployment != nil { // A deployment needs the admin role.
		return Errorf(CodeInvalid, "use `hactl deploy`", "a rolling run cannot contain a deployment")
	}
	return validateDrainTimeout(run.DrainTimeout)
}

// validateSchedule checks the time of a switchover and the end of its pin. Either may be zero.
func validateSchedule(at, pin time.Time) error {
	for _, t := range []time.Time{at, pin} {
		if t.IsZero() {
			continue
		}
		const clockSkew = time.Minute
		if d := time.Until(t); d < -clockSkew || d > maxScheduleAhead {
			return Errorf(CodeInvalid, "use a time within the next 30 days", "%s is in the past or too far in the future",
				timefmt.Timestamp(t))
		}
	}
	if !pin.IsZero() && !pin.After(at) {
		return Errorf(CodeInvalid, "use a later time for --pin-until", "the pin would expire before the switchover starts")
	}
	return nil
}

func validateDrainTimeout(d time.Duration) error {
	if d < 0 || d > maxDrainTimeout {
		return Errorf(CodeInvalid, "use a duration from 0 (no connection draining) to 50m", "invalid connection drain timeout: %s", timefmt.Setting(d))
	}
	return nil
}
