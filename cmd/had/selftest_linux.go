package main

import (
	"errors"

	"github.com/urfave/cli/v2"
)

// selftestCommand returns a stub, because the self-test exists only for Windows.
func selftestCommand() *cli.Command {
	return &cli.Command{Name: "selftest", Usage: "on Windows: show whether this machine does what had needs", Hidden: true,
		Action: func(*cli.Context) error {
			return configError{errors.New("had selftest is for Windows\n" +
				"  what to do: run had check for this node, and hactl validate for the cluster")}
		}}
}
