package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/config"
	"hacluster/internal/supervisor"
	"hacluster/internal/supervisor/deadline"
	"hacluster/internal/watchdog"
)

// serviceState is what had reports to the service manager, in the words of systemd (sd_notify(3)).
type serviceState string

const (
	stateReady    serviceState = "READY=1"
	stateStopping serviceState = "STOPPING=1"
	stateAlive    serviceState = "WATCHDOG=1"
)

// stallTimeout is how long the act loop may make no progress before systemd's watchdog is no longer fed; systemd then
// restarts the agent.
const stallTimeout = 15 * time.Second

// stateReporter reports the state of the agent to the supervisor or, without one, to the service manager.
type stateReporter struct {
	interval time.Duration
	parent   *supervisor.Client
}

func newStateReporter(parent *supervisor.Client) stateReporter {
	return stateReporter{keepaliveInterval(), parent}
}

func (h stateReporter) reportReady() {
	if h.parent != nil {
		h.parent.Ready()
		return
	}
	notifyServiceManager(stateReady)
}

func (h stateReporter) reportStopping() {
	if h.parent != nil {
		h.parent.Ending()
		return
	}
	notifyServiceManager(stateStopping)
}

// reportAlive feeds the watchdog, but only while the act loop makes progress.
func (h stateReporter) reportAlive(sinceLastPass time.Duration) {
	if h.parent == nil && sinceLastPass < stallTimeout { // the supervisor gets the progress of the act loop directly
		notifyServiceManager(stateAlive)
	}
}

// runSupervisor is the parent's part of had run: it restarts the agent until that ends for good, and returns its exit code.
func runSupervisor(ctx context.Context, file string, cfg config.Node, log *slog.Logger,
	signals <-chan os.Signal) (code int, err error) {
	bin, err := os.Executable()
	if err != nil {
		return exitFailed, err
	}
	device, err := openWatchdog(cfg.Watchdog, log)
	if err != nil {
		return exitConfig, configError{fmt.Errorf("%s: watchdog.mode is required: %w", file, err)}
	}
	every, begun := keepaliveInterval(), time.Now()
	var fed atomic.Int64 // so long after begun; Received has two callers
	d := &supervisor.Supervisor{AgentCommand: []string{bin, "run", "--config", file}, Log: log.With("process", "supervisor"),
		Stderr: crashOutput(),
		Restarts: deadline.RestartPolicy{FatalCodes: []int{exitConfig, exitUsage}, StoreFailureCode: exitStoreFailure,
			CanRestartSupervisor: os.Getenv("INVOCATION_ID") != ""}, Signals: signals,
		ExecutorCommand: []string{bin, "execute"}, LeaseFile: supervisor.LeaseFilePath(cfg.Socket), Watchdog: device,
		OnMessage: func(m deadline.Message) {
			if m.Ready {
				notifyServiceManager(stateReady)
			}
			if m.Stopping {
				notifyServiceManager(stateStopping)
			}
			if now := time.Since(begun); now-time.Duration(fed.Load()) > every {
				fed.Store(int64(now))
				notifyServiceManager(stateAlive)
			}
		}}
	return d.Run(ctx)
}

// openWatchdog arms the watchdog device that the supervisor feeds; nil: no device is used.
func openWatchdog(c config.Watchdog, log *slog.Logger) (*watchdog.Device, error) {
	device, why, err := watchdog.OpenWithMode(c.Mode, c.Device, c.Timeout)
	if err != nil {
		return nil, err
	}
	if why != "" {
		log.Info("no watchdog is used", "device", c.Device, "reason", why)
	}
	if device == nil {
		return nil, nil
	}
	i := device.Info()
	log.Info("watchdog armed", "device", c.Device, "identity", i.Identity, "timeout", i.Timeout)
	if i.NoWayOut {
		log.Warn("the watchdog cannot be disarmed (nowayout): this machine resets when had is stopped and nothing "+
			"else feeds it", "device", c.Device)
	}
	if !i.StaysArmedAfterCrash() {
		log.Warn("the watchdog's driver disarms it when the supervisor dies: it covers a frozen machine only",
			"device", c.Device)
	}
	return device, nil
}

// executeCommand is `had execute`: the process that a supervisor leaves behind when it ends before its lease does. Users
// do not call it.
func executeCommand() *cli.Command {
	return &cli.Command{Name: "execute", Hidden: true, Action: func(c *cli.Context) error {
		return supervisor.RunExecutor(os.Stdin, newLogger(config.Log{Level: "info"}, c.App.ErrWriter).With("process", "executor"))
	}}
}
