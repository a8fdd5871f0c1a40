package main

import (
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	"hacluster/internal/config"
	"hacluster/internal/guard/watchdog"
)

// checkCommand returns `had check [FILE]`.
func checkCommand() *cli.Command {
	return &cli.Command{Name: "check", Usage: "Check had.toml for errors", ArgsUsage: "[FILE]",
		UsageText: "had check",
		Action:    runCheck}
}

// runCheck validates had.toml and the presence of a required watchdog device.
func runCheck(c *cli.Context) error {
	file := c.Args().First()
	if file == "" {
		file = config.NodeFile()
	}
	n, err := loadNode(file)
	if err != nil {
		return configError{err}
	}
	// Opening the device would arm it, so only check that it exists.
	if _, err := os.Stat(n.Watchdog.Device); err != nil && n.Watchdog.Mode == watchdog.Required {
		return configError{fmt.Errorf("%s: watchdog.device: %w. The agent does not start without the watchdog. "+
			"Load the driver of the device, or set mode = \"auto\"", file, err)}
	}
	fmt.Fprintf(c.App.Writer, "%s is valid: node %s is a %s at %v, port %d\n", file, n.Name,
		n.Role, n.Addresses, n.Port)
	return nil
}
