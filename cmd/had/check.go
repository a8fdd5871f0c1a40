package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/urfave/cli/v2"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/watchdog"
	"hacluster/vip/stack"
)

// checkVerb is `had check [FILE]`.
type checkVerb struct{}

func (v *checkVerb) command() *cli.Command {
	return &cli.Command{Name: "check", Usage: "check had.toml and report every fault of it", ArgsUsage: "[FILE]",
		Action: func(c *cli.Context) error {
			file := c.Args().First()
			if file == "" {
				file = config.NodeFile()
			}
			n, err := loadNode(file)
			if err != nil {
				return configError{err}
			}
			// The device is not opened: that would arm it.
			if _, err := os.Stat(n.Watchdog.Device); err != nil && n.Watchdog.Mode == watchdog.Required {
				return configError{fmt.Errorf(`%s: watchdog.device: %w; had does not start without it: load its driver, `+
					`or set mode = "auto"`, file, err)}
			}
			fmt.Fprintf(c.App.Writer, "%s: no faults; node %s is a %s at %v, port %d\n", file, n.Name,
				n.Role, n.Addresses, n.Port)
			if n.Role != cluster.RoleWitness {
				printResetSupport(c.App.Writer)
			}
			return nil
		}}
}

// printResetSupport reports what this kernel lacks to inform clients at once that an address has left. That is no fault.
func printResetSupport(w io.Writer) {
	s, err := stack.Open(slog.New(slog.DiscardHandler))
	if err != nil {
		return
	}
	defer s.Close()
	if err := s.Conns.ResetSupported(); err != nil {
		fmt.Fprintf(w, "note: %v\n", err)
	}
}
