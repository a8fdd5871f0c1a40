package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/agent"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/guard/watchdog"
	"hacluster/internal/peer/identity"
	"hacluster/raft"
	"hacluster/raft/votes"
)

// leaveTimeout is how long a stopping agent waits for its groups to come online elsewhere. TimeoutStopSec= in
// the unit must cover this plus the wait to give up the vote.
const leaveTimeout = 45 * time.Second

// standbyWaitTimeout is the part of leaveTimeout spent waiting for a ready standby. The rest is for the
// switchover.
const standbyWaitTimeout = 40 * time.Second

// runCommand implements `had run`. The same command runs the supervisor and, as its child, the agent.
type runCommand struct {
	config    string
	alone     bool
	recentLog logBuffer
}

func (cmd *runCommand) command() *cli.Command {
	return &cli.Command{Name: "run", Usage: "Run the agent in the foreground",
		UsageText: "had run",
		Flags: []cli.Flag{configFlag(&cmd.config), &cli.BoolFlag{Name: "alone",
			Usage:       "Run without the supervisor process, for debugging",
			Destination: &cmd.alone}},
		Action: func(c *cli.Context) error {
			signals := make(chan os.Signal, 4)
			signal.Notify(signals, stopSignals...)
			defer signal.Stop(signals)
			// Discard SIGHUP, which administrators send to reload other daemons. Child processes would
			// inherit signal.Ignore.
			signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
			return cmd.run(c.Context, c.App.ErrWriter, signals)
		},
		Description: "The agent runs under a supervisor process. The supervisor restarts the agent if it crashes or hangs, " +
			"and releases the resources of this node if the lease expires.\n\n" +
			text.Local.Choose("SIGTERM moves the groups to other nodes and then stops the agent. SIGUSR1, or a restart through systemd, "+
				"stops only the agent, and the resources keep running while the lease is valid. SIGHUP is ignored.",
				"Stopping the service moves the groups to other nodes and then stops the agent. `"+text.RestartAgentCommand+
					"` restarts only the agent, and the resources keep running while the lease is valid.")}
}

// run loads the configuration and then acts as the agent if a supervisor started this process or --alone is
// set, and as the supervisor otherwise.
func (cmd *runCommand) run(ctx context.Context, logTo io.Writer, signals chan os.Signal) error {
	cfg, err := loadNode(cmd.config)
	if isTransientOpenError(err) {
		return err
	}
	if err != nil {
		return configError{err}
	}
	parent, err := supervisor.Connect(signals)
	if err != nil {
		return err
	}
	if parent == nil { // Otherwise the supervisor holds the lock.
		unlock, err := lockNode(cfg)
		if err != nil {
			return err
		}
		defer unlock()
	}
	log := newLogger(cfg.Log, io.MultiWriter(logTo, &cmd.recentLog))
	if parent == nil && !cmd.alone {
		raisePriority(true, log)
		return exitError(runSupervisor(ctx, cmd.config, cfg, log, signals))
	}
	if parent == nil && cfg.Watchdog.Mode == watchdog.Required {
		return configError{fmt.Errorf("%s: watchdog.mode is \"required\", but the watchdog needs the supervisor, "+
			"which is not running", cmd.config)}
	}
	return cmd.runAgent(ctx, cfg, parent, log, signals)
}

func raisePriority(realTime bool, log *slog.Logger) {
	if err := proc.RaisePriority(realTime); err != nil {
		log.Info("failed to raise the process priority; on a busy machine, the lease may expire", "err", err)
	}
}

// A stopKind says what follows the stop of the agent.
type stopKind int

const (
	stopIndefinitely stopKind = iota // The agent is stopped, the machine is powered off, or the answer is unknown.
	stopForRestart                   // The agent starts again as soon as it has exited, and keeps its groups.
	stopForReboot                    // The machine reboots.
)

// runAgent runs the agent until it fails or is stopped. parent is nil with --alone.
func (cmd *runCommand) runAgent(ctx context.Context, cfg config.Node, parent *supervisor.Client, log *slog.Logger,
	signals chan os.Signal) error {
	limitThreads()
	var autostart autostartMonitor
	node, err := cmd.openNode(cfg, parent, log, &autostart)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- node.Run(ctx) }()
	go autostart.loop(ctx)
	reporter := newStateReporter(parent)
	listening := node.Listening()
	timer := time.NewTicker(reporter.interval)
	defer timer.Stop()
	for {
		select {
		case err := <-ended:
			// A restart would fail again.
			if errors.Is(err, raft.ErrNewerVersion) || errors.Is(err, identity.ErrSuperseded) || errors.Is(err, identity.ErrCopy) {
				err = configError{err}
			}
			return err
		case <-listening: // Scripts run hactl as soon as the service manager reports the start.
			listening = nil
			reporter.reportReady()
		case <-timer.C:
			reporter.reportAlive(node.SinceLastPass())
		case <-parentGone(parent):
			parent = nil
			node.Abandon(errors.New("the supervisor exited unexpectedly"))
		case sig := <-signals:
			reporter.reportStopping()
			kind := stopForRestart
			if sig != keepSignal {
				kind = findStopKind(ctx)
			}
			if kind == stopForReboot {
				node.AnnounceReboot()
			}
			if kind != stopForRestart {
				cmd.leave(ctx, node, log, signals)
			}
			stop()
			return <-ended
		}
	}
}

// openNode opens the node's files and ports. It returns a configError if a restart would not help.
func (cmd *runCommand) openNode(cfg config.Node, parent *supervisor.Client, log *slog.Logger,
	autostart *autostartMonitor) (*agent.Node, error) {
	if supervisor.FollowsStoreFailure() {
		if err := raft.CheckWritable(cfg.DataDir); err != nil {
			return nil, err
		}
	}

	// With real-time priority, a busy agent starves the services. Only short timers are worth that risk. After a change to
	// the standard profile, the agent keeps its priority until it restarts, because some short timers still apply.
	realTime := false
	followTiming := func(t lease.Timing) {
		realTime = realTime || t.Profile != lease.Standard
		raisePriority(realTime, log)
	}

	o := agent.Options{
		Config:          cfg,
		Version:         version,
		Log:             log,
		DescribeService: describeService,
		RecentLog:       cmd.recentLog.String,
		Conditions:      autostart.conditions,
		OnTiming:        followTiming,
		MOTDFile:        motdFile(),
	}
	if parent != nil {
		o.Supervisor, o.Watchdog = parent, parent.Watchdog()
	}
	if err := reservePorts(reservedPortsFile, cfg.Port, cfg.GossipPort); err != nil {
		log.Debug("failed to reserve the ports of this agent", "err", err)
	}
	node, err := agent.Open(o)
	if err != nil {
		err = fmt.Errorf("starting node %s: %w", cfg.Name, err)
		if needsAdministrator(err) {
			return nil, configError{err}
		}
		return nil, err
	}
	return node, nil
}

// needsAdministrator reports whether err is a problem with the node's files that would recur at every start.
func needsAdministrator(err error) bool {
	permanent := []error{identity.ErrWiped, identity.ErrMismatch, identity.ErrNotMember, identity.ErrIncarnation,
		identity.ErrDamaged, identity.ErrSuperseded, identity.ErrCopy, raft.ErrDamaged, raft.ErrWiped, raft.ErrNewerVersion}
	return slices.ContainsFunc(permanent, func(target error) bool { return errors.Is(err, target) })
}

// parentGone returns a channel that is closed when the supervisor dies. Without a supervisor it returns nil,
// which blocks forever.
func parentGone(parent *supervisor.Client) <-chan struct{} {
	if parent == nil {
		return nil
	}
	return parent.Gone()
}

// leave hands over the node's groups and then its vote. A second signal cancels the wait.
func (cmd *runCommand) leave(ctx context.Context, n *agent.Node, log *slog.Logger, signals <-chan os.Signal) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		startedAt := time.Now()
		for {
			select {
			case <-signals:
				if time.Since(startedAt) > time.Second { // The supervisor repeats a signal that arrived during startup.
					cancel()
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	groups, cancelGroups := context.WithTimeout(ctx, leaveTimeout)
	defer cancelGroups()
	if err := n.Leave(groups, standbyWaitTimeout); err != nil {
		log.Warn("stopping before all groups have moved to another node; they fail over when the lease expires", "err", err)
	}
	vote, cancelVote := context.WithTimeout(ctx, votes.ShutdownWait)
	defer cancelVote()
	if err := n.ReleaseVote(vote); err != nil {
		log.Warn("stopping although the cluster may lose quorum without this node", "err", err)
	}
}

func newLogger(l config.Log, out io.Writer) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(l.Level)); err != nil {
		level = slog.LevelInfo
	}
	o := &slog.HandlerOptions{Level: level}
	if l.Format == "json" {
		return slog.New(slog.NewJSONHandler(out, o))
	}
	return slog.New(slog.NewTextHandler(out, o))
}
