// Package deployer is a member's part of `hactl deploy`. It distributes uploads, checks them for the leader, and carries
// out install orders. The scheduler decides when, and package deploy handles the files.
package deployer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
)

const (
	retryInterval = 10 * time.Second
	pruneInterval = time.Minute
	chunkTimeout  = 30 * time.Second
	jobTimeout    = 30 * time.Minute
)

// Config configures a Deployer. All fields are required.
type Config struct {
	Node      string
	Store     deploy.Store
	RunDir    string // see deploy.Delegate
	Log       *slog.Logger
	Dialer    *transport.Dialer
	Links     *transport.Client
	State     func() cluster.State
	IsCurrent func() bool // reports whether State follows a leader
	IsWitness func(node string) bool
	Spec      func(group, resource string) (resources.Spec, bool)
	Files     ComparedFiles
	Wake      func() // requests a pass of the reconcile loop
}

// Deployer is safe for concurrent use.
type Deployer struct {
	Archives *ArchiveWatcher // The caller runs it.

	cfg      Config
	runJob   func(context.Context, deploy.Job) (deploy.Result, error)
	busy     chan struct{} // full while a job runs
	newOrder chan struct{}

	mu      sync.Mutex
	order   cluster.InstallOrder // zero unless it may be carried out now
	report  cluster.InstallReport
	clients map[string]*api.Client // by member
}

// New returns a Deployer. Call Run to start it.
func New(cfg Config) *Deployer {
	return &Deployer{cfg: cfg, runJob: cfg.delegate, busy: make(chan struct{}, 1), newOrder: make(chan struct{}, 1),
		clients: map[string]*api.Client{}, Archives: newArchiveWatcher(cfg)}
}

// Sync is called in each pass of the reconcile loop with the report of that pass. It releases this node's install order
// when the resource is verified to be stopped, and returns the result of that order. It does not block.
func (d *Deployer) Sync(st cluster.State, isStale bool, report cluster.Report) cluster.InstallReport {
	order, hasOrder := st.InstallOrderFor(d.cfg.Node)
	mayRun := func(name string) bool {
		resource := report.Groups[order.Group].Resources[name]
		return !resource.IsVerifiedStopped()
	}
	isStopped := hasOrder && !slices.ContainsFunc(st.RunningDeployment().StoppedResources(), mayRun)

	d.mu.Lock()
	defer d.mu.Unlock()
	if d.report.Number != order.Number {
		d.report = cluster.InstallReport{}
	}
	if isStale || !isStopped {
		order = cluster.InstallOrder{}
	}
	if order != d.order {
		d.order = order
		clock.Wake(d.newOrder)
	}
	return d.report
}

// Run carries out install orders and removes old uploads until ctx is canceled.
func (d *Deployer) Run(ctx context.Context) {
	defer d.closeClients()
	prune := time.NewTicker(pruneInterval)
	defer prune.Stop()
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-prune.C:
			d.prune()
			continue
		case <-d.newOrder:
		case <-retry:
		}

		d.mu.Lock()
		order, isDone := d.order, d.report == cluster.InstallReport{Number: d.order.Number}
		d.mu.Unlock()
		if order.Number == 0 || isDone {
			continue
		}

		// The job is finished even if its order is withdrawn, so that it leaves a complete version behind.
		job := deploy.Job{Action: deploy.Install, Upload: order.Upload}
		switch {
		case order.Previous && order.Reverts:
			job.Action = deploy.Revert
		case order.Previous:
			job.Action = deploy.Restore
		}
		var result deploy.Result
		if order.IsSync {
			result = d.installSync(ctx, order)
		} else {
			result = d.run(ctx, job)
		}
		if ctx.Err() != nil {
			return // The next agent repeats the order.
		}
		log := d.cfg.Log.With("group", order.Group, "resource", order.Resource, "action", job.Action)
		if result.Error != "" {
			log.Warn("failed to replace the files of a resource", "err", result.Error)
			retry = time.After(retryInterval)
		} else {
			log.Info("replaced the files of a resource")
		}

		d.Archives.refresh(ctx) // The service starts after the report, and its version must be known by then.

		d.mu.Lock()
		d.report = cluster.InstallReport{Number: order.Number, Error: result.Error}
		d.mu.Unlock()
		d.cfg.Wake()
	}
}

func (d *Deployer) prune() {
	if !d.cfg.IsCurrent() {
		return
	}
	if err := d.cfg.Store.Prune(d.cfg.State(), time.Now()); err != nil {
		d.cfg.Log.Warn("failed to remove the files of an old deployment", "err", err)
	}
}

// run carries out one job at a time.
func (d *Deployer) run(ctx context.Context, job deploy.Job) deploy.Result {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	select {
	case d.busy <- struct{}{}:
		defer func() { <-d.busy }()
	case <-ctx.Done():
		return deploy.Result{Error: "another deployment is still being checked or installed"}
	}

	result, err := d.runJob(ctx, job)
	if err != nil {
		result.Error = err.Error()
	}
	return result
}

// Check asks whether a member can carry out a deployment.
type Check struct {
	Deployment cluster.Deployment `json:"deployment"`
	// IsUploaded means that the member must have the files already. WasInstalled is as in deploy.Job.
	IsUploaded   bool             `json:"is_uploaded,omitempty"`
	WasInstalled bool             `json:"was_installed,omitempty"`
	Allow        deploy.Overrides `json:"allow,omitzero"`
}

var checkRPC = transport.Method[Check, deploy.Result]{Name: "check-deployment", Repeatable: true}

// RegisterHandlers makes s answer the checks of the leader.
func (d *Deployer) RegisterHandlers(s *transport.Server) {
	d.registerSyncHandlers(s)
	transport.Handle(s, storeRPC, d.handleStore)
	transport.Handle(s, checkRPC, func(ctx context.Context, _ string, c Check) (deploy.Result, error) {
		return d.checkLocally(ctx, c), nil
	})
}

func (d *Deployer) checkLocally(ctx context.Context, c Check) deploy.Result {
	spec, found := d.cfg.Spec(c.Deployment.Group, c.Deployment.Resource)
	if !found {
		return deploy.Result{Error: "the node has not loaded the configuration of the resource"}
	}
	target, err := findTarget(ctx, spec)
	if errors.Is(err, deploy.ErrUnsupported) {
		return deploy.Result{Error: err.Error(), Remedy: deploy.UnsupportedRemedy}
	}
	if err != nil {
		return deploy.Result{Error: err.Error()}
	}
	target.Compared, target.SharedData = d.configuredPaths(c.Deployment.Group)

	job := deploy.Job{Action: deploy.Preview, Upload: c.Deployment.Upload, Files: c.Deployment.Files, Target: target,
		WasInstalled: c.WasInstalled, Allow: c.Allow}
	switch {
	case c.Deployment.Reverts:
		job.Action = deploy.CheckRestore
	case c.IsUploaded:
		job.Action = deploy.Seal
	}
	result := d.run(ctx, job)
	result.Java = target.Java
	if c.Deployment.NoRollback && c.IsUploaded {
		result.ReplacedArchives = d.Archives.findReplaced(ctx, c.Deployment, result.Changes)
	}
	return result
}

// configuredPaths returns the [[group.files]] tables and the shared directories of a group.
func (d *Deployer) configuredPaths(group string) (compared []drift.Files, shared []string) {
	c, _ := config.ParseApplied(d.cfg.State()) // Without the tables, no path is excluded.
	for _, g := range c.Groups {
		if g.Name == group {
			// Turning off the whole comparison does not declare the application's data disposable.
			return slices.DeleteFunc(slices.Clone(g.Files), func(f drift.Files) bool { return slices.Contains(f.Except, "*") }), g.SharedData
		}
	}
	return nil, nil
}

// CheckMembers runs a check on all given members, and returns their results in the same order.
func (d *Deployer) CheckMembers(ctx context.Context, members []string, c Check) []deploy.Result {
	results := make([]deploy.Result, len(members))
	var tasks sync.WaitGroup
	for i, member := range members {
		tasks.Go(func() {
			var err error
			if member == d.cfg.Node {
				results[i] = d.checkLocally(ctx, c)
			} else if results[i], err = transport.Call(ctx, d.cfg.Links, member, checkRPC, c, api.DeployCheckTimeout); err != nil {
				results[i] = deploy.Result{Error: fmt.Sprintf("the node did not respond: %v", err)}
			}
		})
	}
	tasks.Wait()
	return results
}

// Upload stores a chunk on all members that can run its group. A chunk that another member has forwarded is only
// stored on this node.
func (d *Deployer) Upload(ctx context.Context, chunk api.Chunk) error {
	peer, isFromNode := transport.PeerFromContext(ctx)
	if d.cfg.IsWitness(d.cfg.Node) || isFromNode && d.cfg.IsWitness(peer.Name) {
		return api.Errorf(api.CodeRefused, "run the command on a member node", "a witness cannot send or receive the files of a deployment")
	}
	st := d.cfg.State()
	group, found := st.Policy.Group(chunk.Group)
	if !found {
		return api.Errorf(api.CodeNotReady, "", "node %s does not know group %q", d.cfg.Node, chunk.Group)
	}
	members := st.PossibleOwners(group)
	if api.ForwardedBy(ctx) != "" {
		members = []string{d.cfg.Node}
	}

	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	var tasks errgroup.Group
	for _, member := range members {
		tasks.Go(func() error {
			if member != d.cfg.Node {
				return d.forward(ctx, member, chunk)
			}
			if err := d.cfg.Store.WriteChunk(chunk.Upload, chunk.File, chunk.Offset, chunk.Data); err != nil {
				return api.Errorf(api.CodeRefused, "check the disk of that node, and run the command again", "cannot store the file on %s: %v", member, err)
			}
			return nil
		})
	}
	return tasks.Wait()
}

// forward sends a chunk over a connection that carries nothing else, so that it cannot delay a heartbeat.
func (d *Deployer) forward(ctx context.Context, member string, chunk api.Chunk) error {
	d.mu.Lock()
	client := d.clients[member]
	if client == nil {
		client = api.NewClient(member, func(ctx context.Context) (net.Conn, error) {
			return d.cfg.Dialer.Dial(ctx, member, transport.ALPNAPI)
		})
		client.ForwardedBy = d.cfg.Node
		d.clients[member] = client
	}
	d.mu.Unlock()

	err := client.Upload(ctx, chunk)
	if err != nil && api.AsError(err).Code == api.CodeUnreachable {
		return api.Errorf(api.CodeNotReady, "run `hactl status` to check that node, then run the command again", "%v", err)
	}
	return err
}

func (d *Deployer) closeClients() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, client := range d.clients { // order-free: closes all
		client.Close()
	}
}
