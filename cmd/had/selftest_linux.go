package main

import (
	"errors"

	"github.com/urfave/cli/v2"
)

// selftestCommand returns a stub, because the self-test exists only for Windows.
func selftestCommand() *cli.Command {
	return &cli.Command{Name: "selftest", Usage: "Test whether a Windows machine meets the requirements of had", Hidden: true,
		Action: func(*cli.Context) error {
			return configError{errors.New("had selftest is available only on Windows\n" +
				"  what to do: run `had check` to check this node, or `hactl validate` to check the cluster")}
		}}
}
