package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/agent/motd"
	"hacluster/internal/config"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/internal/guard/watchdog"
)

// serviceState is a notification for the service manager, in the format of sd_notify(3).
type serviceState string

const (
	stateReady    serviceState = "READY=1"
	stateStopping serviceState = "STOPPING=1"
	stateAlive    serviceState = "WATCHDOG=1"
)

// stallTimeout is how long the reconcile loop may make no progress before the keepalives to systemd stop.
// systemd then restarts the agent.
const stallTimeout = 15 * time.Second

// stateReporter reports the state of the agent to the supervisor or, without one, to the service manager.
type stateReporter struct {
	interval time.Duration
	parent   *supervisor.Client
}

func newStateReporter(parent *supervisor.Client) stateReporter {
	return stateReporter{interval: keepaliveInterval(), parent: parent}
}

func (r stateReporter) reportReady() {
	if r.parent != nil {
		r.parent.Ready()
		return
	}
	notifyServiceManager(stateReady)
}

func (r stateReporter) reportStopping() {
	if r.parent != nil {
		r.parent.Stopping()
		return
	}
	notifyServiceManager(stateStopping)
}

// reportAlive sends a keepalive to the service manager if the reconcile loop is making progress.
func (r stateReporter) reportAlive(sinceLastPass time.Duration) {
	if r.parent == nil && sinceLastPass < stallTimeout { // The loop reports to a supervisor directly.
		notifyServiceManager(stateAlive)
	}
}

// runSupervisor runs the parent process of `had run`, and returns the exit code of its last agent.
func runSupervisor(ctx context.Context, file string, cfg config.Node, log *slog.Logger,
	signals chan os.Signal) (code int, err error) {
	bin, err := os.Executable()
	if err != nil {
		return exitFailed, err
	}
	device, err := openWatchdog(cfg.Watchdog, log)
	if err != nil {
		return exitConfig, configError{fmt.Errorf("%s: watchdog.mode is \"required\", but the "+
			"watchdog is unavailable: %w", file, err)}
	}
	relay := &stateRelay{interval: keepaliveInterval(), startedAt: time.Now()}
	s := &supervisor.Supervisor{
		AgentCommand:    []string{bin, "run", "--config", file},
		ExecutorCommand: []string{bin, "execute"},
		Log:             log.With("process", "supervisor"),
		Stderr:          crashOutput(),
		Signals:         signals,
		LeaseFile:       supervisor.LeaseFilePath(cfg.Socket),
		Watchdog:        device,
		OnMessage:       relay.forward,
		OnAgentGone:     func() { _ = motd.Remove(motdFile()) },
		Restarts: deadline.RestartPolicy{
			FatalCodes:           []int{exitConfig, exitUsage},
			StoreFailureCode:     exitStoreFailure,
			CanRestartSupervisor: isUnderSystemd(),
		},
	}
	stopHandling := handleWatchdogTimeout(ctx, s, signals)
	defer stopHandling()
	return s.Run(ctx)
}

// isUnderSystemd reports whether this process is part of a systemd unit (systemd.exec(5)).
func isUnderSystemd() bool { return os.Getenv("INVOCATION_ID") != "" }

// stateRelay runs in the supervisor and passes the agent's state on to the service manager.
type stateRelay struct {
	interval      time.Duration // minimum time between keepalives
	startedAt     time.Time
	lastKeepalive atomic.Int64 // a time.Duration since startedAt
}

// forward handles one message of the agent. It is safe for concurrent use.
func (r *stateRelay) forward(m deadline.Message) {
	if m.Ready {
		notifyServiceManager(stateReady)
	}
	if m.Stopping {
		notifyServiceManager(stateStopping)
	}
	uptime := time.Since(r.startedAt)
	if uptime-time.Duration(r.lastKeepalive.Load()) > r.interval {
		r.lastKeepalive.Store(int64(uptime))
		notifyServiceManager(stateAlive)
	}
}

// openWatchdog arms the watchdog device for the supervisor. It returns nil if no device is used.
func openWatchdog(c config.Watchdog, log *slog.Logger) (*watchdog.Device, error) {
	device, why, err := watchdog.OpenWithMode(c.Mode, c.Device, c.Timeout)
	if err != nil {
		return nil, err
	}
	if why != "" {
		log.Info("running without a watchdog", "device", c.Device, "reason", why)
	}
	if device == nil {
		return nil, nil
	}
	i := device.Info()
	log.Info("watchdog armed", "device", c.Device, "identity", i.Identity, "timeout", i.Timeout)
	if i.NoWayOut {
		log.Warn("the watchdog cannot be disarmed (nowayout); this machine will reset after had stops, unless "+
			"another program feeds the watchdog", "device", c.Device)
	}
	if !i.StaysArmedAfterCrash() {
		log.Warn("the watchdog driver disarms the device if the supervisor dies, so the watchdog protects only "+
			"against a frozen machine",
			"device", c.Device)
	}
	return device, nil
}

// executeCommand returns the hidden command `had execute`. A supervisor starts it if it exits before the
// lease expires.
func executeCommand() *cli.Command {
	return &cli.Command{Name: "execute", Hidden: true, Action: func(c *cli.Context) error {
		return supervisor.RunExecutor(os.Stdin, newLogger(config.Log{Level: "info"}, c.App.ErrWriter).With("process", "executor"))
	}}
}
