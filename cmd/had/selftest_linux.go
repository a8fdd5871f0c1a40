package main

import (
	"errors"

	"github.com/urfave/cli/v2"
)

// selftestCommand returns a stub, because the self-test exists only for Windows.
func selftestCommand() *cli.Command {
	return &cli.Command{Name: "selftest", Usage: "on Windows: show whether this machine does what had needs", Hidden: true,
		Action: func(*cli.Context) error {
			return configError{errors.New("had selftest is available only on Windows\n" +
				"  what to do: run `had check` to check this node, or `hactl validate` to check the cluster")}
		}}
}
