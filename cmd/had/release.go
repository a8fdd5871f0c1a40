package main

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/urfave/cli/v2"

	"hacluster/internal/agent/motd"
	"hacluster/vip/filter"
	"hacluster/vip/stack"
)

// releaseCommand implements `had release`. It needs only the kernel, so it works whatever the state of the
// agent and its disk.
type releaseCommand struct {
	unlessRestarting bool
}

func (cmd *releaseCommand) command() *cli.Command {
	return &cli.Command{Name: "release",
		Usage: "Remove all virtual IPs from this node immediately",
		Description: "Warning: If this node owns a group, this causes downtime. The command works without a running " +
			"agent.",
		UsageText: "had release",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "unless-restarting", Destination: &cmd.unlessRestarting,
			Usage: "Do nothing if the service manager is about to restart had, because the lease stays valid during a restart"}},
		Action: func(c *cli.Context) error {
			_ = motd.Remove(motdFile()) // The path is set when systemd runs this command after had has exited.
			if cmd.unlessRestarting && findStopKind(c.Context) == stopForRestart {
				return nil
			}
			return releaseVIPs(c.App.Writer)
		}}
}

// releaseVIPs closes the nftables filter, removes the VIPs, and then removes the filter. An agent that is
// still running restores both.
func releaseVIPs(out io.Writer) error {
	s, err := stack.Open(slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer s.Close()
	held, err := s.Release()
	for _, h := range held {
		fmt.Fprintf(out, "removed %s from %s\n", h.Address, h.Interface)
	}
	if err != nil {
		return err // Keep the filter, which blocks the VIPs that could not be removed.
	}
	// A kernel without nftables has no filter to remove.
	if err := s.TakeDown(); err != nil && filter.Supported() == nil {
		return err
	}
	return nil
}
