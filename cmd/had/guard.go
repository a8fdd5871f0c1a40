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

// state is what had reports to the service manager, in the words of systemd (sd_notify(3)).
type state string

const (
	stateReady    state = "READY=1"
	stateStopping state = "STOPPING=1"
	stateAlive    state = "WATCHDOG=1"
)

// stalled is how long the act loop may make no progress before systemd's watchdog is no longer fed; systemd then
// restarts the agent.
const stalled = 15 * time.Second

// heartbeat reports the state of the agent to the supervisor or, without one, to the service manager.
type heartbeat struct {
	every time.Duration
	line  *supervisor.Line
}

func newHeartbeat(line *supervisor.Line) heartbeat { return heartbeat{watchdogEvery(), line} }

func (h heartbeat) ready() {
	if h.line != nil {
		h.line.Ready()
		return
	}
	report(stateReady)
}

func (h heartbeat) stopping() {
	if h.line != nil {
		h.line.Ending()
		return
	}
	report(stateStopping)
}

// alive feeds the watchdog, but only while the act loop makes progress.
func (h heartbeat) alive(silent time.Duration) {
	if h.line == nil && silent < stalled { // the supervisor gets the progress of the act loop directly
		report(stateAlive)
	}
}

// guard is the parent's part of had run: it restarts the agent until that ends for good, and returns its exit code.
func guard(ctx context.Context, file string, cfg config.Node, log *slog.Logger,
	signals <-chan os.Signal) (code int, err error) {
	bin, err := os.Executable()
	if err != nil {
		return exitFailed, err
	}
	dog, err := openWatchdog(cfg.Watchdog, log)
	if err != nil {
		return exitConfig, configError{fmt.Errorf("%s: watchdog.mode is required: %w", file, err)}
	}
	every, begun := watchdogEvery(), time.Now()
	var fed atomic.Int64 // so long after begun; Received has two callers
	d := &supervisor.Supervisor{Agent: []string{bin, "run", "--config", file}, Log: log.With("process", "supervisor"),
		Stderr: crashOutput(),
		Starts: deadline.Starts{Final: []int{exitConfig, exitUsage}, Broken: exitBroken,
			Renewed: os.Getenv("INVOCATION_ID") != ""}, Signals: signals,
		Executor: []string{bin, "execute"}, LeaseFile: supervisor.LeaseFilePath(cfg.Socket), Watchdog: dog,
		Received: func(m deadline.Message) {
			if m.Ready {
				report(stateReady)
			}
			if m.Ending {
				report(stateStopping)
			}
			if now := time.Since(begun); now-time.Duration(fed.Load()) > every {
				fed.Store(int64(now))
				report(stateAlive)
			}
		}}
	return d.Run(ctx)
}

// openWatchdog arms the watchdog device that the supervisor feeds; nil: no device is used.
func openWatchdog(c config.Watchdog, log *slog.Logger) (*watchdog.Device, error) {
	dog, why, err := watchdog.OpenFor(c.Mode, c.Device, c.Timeout)
	if err != nil {
		return nil, err
	}
	if why != "" {
		log.Info("no watchdog is used", "device", c.Device, "reason", why)
	}
	if dog == nil {
		return nil, nil
	}
	i := dog.Info()
	log.Info("watchdog armed", "device", c.Device, "identity", i.Identity, "timeout", i.Timeout)
	if i.NoWayOut {
		log.Warn("the watchdog cannot be disarmed (nowayout): this machine resets when had is stopped and nothing "+
			"else feeds it", "device", c.Device)
	}
	if !i.Lasting() {
		log.Warn("the watchdog's driver disarms it when the supervisor dies: it covers a frozen machine only",
			"device", c.Device)
	}
	return dog, nil
}

// executeVerb is `had execute`: the process that a supervisor leaves behind when it ends before its lease does. Users
// do not call it.
func executeVerb() *cli.Command {
	return &cli.Command{Name: "execute", Hidden: true, Action: func(c *cli.Context) error {
		return supervisor.Execute(os.Stdin, logger(config.Log{Level: "info"}, c.App.ErrWriter).With("process", "executor"))
	}}
}
