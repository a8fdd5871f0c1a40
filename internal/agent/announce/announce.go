// Package announce runs the announce commands of the groups that this node owns. Such a command directs clients to this
// node where ARP cannot, for example by changing a route in a cloud or a DNS record. Package reconcile decides when a
// command runs and when it is killed.
package announce

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/reconcile"
)

const (
	// waitDelay bounds the wait for a pipe that a process outside the command's group still holds.
	waitDelay = 100 * time.Millisecond
	// outputLimit is how many bytes from the end of the output describe a failure.
	outputLimit = 400
)

// Config configures a Runner. All fields are required.
type Config struct {
	Cluster     string
	Node        string
	NodeAddress string // the first of this node's cluster addresses
	// File holds the latest successes for the next agent. A restart of the agent would otherwise look like an outage
	// until each command has run again (L3).
	File  string
	Log   *slog.Logger
	Tasks *sync.WaitGroup // counts the commands that have not exited
	Wake  func()          // called when Results changes; must not block
}

// Runner starts and kills the announce commands. Only the reconcile loop may use it.
type Runner struct {
	cfg      Config
	commands map[string][]string // by group
	started  map[string]startedRun

	mu      sync.Mutex
	results map[string]reconcile.AnnounceResult
}

type startedRun struct {
	id   uint64
	kill context.CancelFunc
}

// savedSuccesses is the content of Config.File.
type savedSuccesses struct {
	Boot   string
	Groups map[string]reconcile.AnnounceTarget
}

// Open returns a Runner that knows which commands have succeeded since the machine booted.
func Open(c Config) *Runner {
	r := &Runner{cfg: c, started: map[string]startedRun{}, results: map[string]reconcile.AnnounceResult{}}
	var saved savedSuccesses
	data, err := os.ReadFile(c.File)
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.Log.Warn("failed to read which announce commands have succeeded", "file", c.File, "err", err)
	}
	if err == nil && saved.Boot == clock.BootID() {
		for group, target := range saved.Groups {
			r.results[group] = reconcile.AnnounceResult{Succeeded: target}
		}
	}
	return r
}

// Configure selects the commands for the next runs.
func (r *Runner) Configure(c config.Cluster) {
	r.commands = map[string][]string{}
	for _, g := range c.Groups {
		r.commands[g.Name] = g.AnnounceCommand
	}
}

// Results returns the value of reconcile.Input.Announcements.
func (r *Runner) Results() map[string]reconcile.AnnounceResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.results)
}

// Sync starts the planned runs that are new, and kills all runs that are not planned. It does not block. The commands
// are also killed when ctx is canceled.
func (r *Runner) Sync(ctx context.Context, planned map[string]reconcile.AnnounceRun) {
	for group, run := range r.started {
		if planned[group].ID != run.id {
			run.kill()
			delete(r.started, group)
		}
	}
	for group, run := range planned {
		if _, isStarted := r.started[group]; isStarted {
			continue
		}
		runCtx, kill := context.WithCancel(ctx)
		r.started[group] = startedRun{id: run.ID, kill: kill}
		command := r.commands[group]
		r.cfg.Tasks.Go(func() {
			err := execute(runCtx, command, r.environment(group, run.Target))
			if runCtx.Err() != nil {
				r.cfg.Log.Info("killed the announce command", "group", group, "epoch", run.Target.Epoch)
				return
			}
			r.record(group, run, err)
			r.cfg.Wake()
		})
	}
}

// environment returns the variables that describe a run to the command.
func (r *Runner) environment(group string, target reconcile.AnnounceTarget) []string {
	first, _, _ := strings.Cut(target.Addresses, " ")
	return []string{
		"HAD_CLUSTER=" + r.cfg.Cluster,
		"HAD_GROUP=" + group,
		"HAD_EPOCH=" + strconv.FormatUint(target.Epoch, 10),
		"HAD_NODE=" + r.cfg.Node,
		"HAD_NODE_ADDRESS=" + r.cfg.NodeAddress,
		"HAD_ADDRESS=" + first,
		"HAD_ADDRESSES=" + target.Addresses,
	}
}

// execute runs a command until it exits or ctx is canceled. The error includes the end of the output.
func execute(ctx context.Context, command, environment []string) error {
	if len(command) == 0 {
		return errors.New("this version of had cannot read the configuration that contains the command")
	}
	out := &proc.TailBuffer{Limit: outputLimit, Secrets: secret.InArguments(command[1:])}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.Env = append(proc.Environment(), environment...)
	cmd.WaitDelay = waitDelay
	err := proc.Run(cmd)
	if err == nil || errors.Is(err, exec.ErrWaitDelay) && cmd.ProcessState.Success() {
		return nil
	}
	return fmt.Errorf("%w%s", err, out)
}

// record stores the result of a run that has exited by itself. Repeated successes are not logged.
func (r *Runner) record(group string, run reconcile.AnnounceRun, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	previous := r.results[group]
	if previous.Finished > run.ID {
		return // This run exited just before it was replaced, and its successor was faster.
	}
	log := r.cfg.Log.With("group", group, "epoch", run.Target.Epoch)
	if err != nil {
		log.Warn("announce command failed", "err", err)
		r.results[group] = reconcile.AnnounceResult{Finished: run.ID, Failure: catalog.Quote(err.Error()),
			Succeeded: previous.Succeeded}
		return
	}
	r.results[group] = reconcile.AnnounceResult{Finished: run.ID, Succeeded: run.Target}
	if previous.Succeeded == run.Target && previous.Failure.IsZero() {
		return
	}
	log.Info("announce command succeeded")
	if err := r.saveSuccesses(); err != nil {
		log.Warn("failed to save that the announce command has succeeded", "err", err)
	}
}

// saveSuccesses writes Config.File. The caller holds mu.
func (r *Runner) saveSuccesses() error {
	saved := savedSuccesses{Boot: clock.BootID(), Groups: map[string]reconcile.AnnounceTarget{}}
	for group, result := range r.results {
		saved.Groups[group] = result.Succeeded
	}
	data, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	return os.WriteFile(r.cfg.File, data, 0o644)
}
