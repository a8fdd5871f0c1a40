package main

import (
	"strings"
	"testing"
)

func TestPatchAcceptsRebootRequired(t *testing.T) {
	for _, c := range []struct {
		exitCode             string
		reboot, fails, warns bool
	}{
		{exitCode: "0"},
		{exitCode: "3010", reboot: true},
		{exitCode: "3010", warns: true},
		{exitCode: "1603", reboot: true, fails: true},
		{exitCode: "194", reboot: true, fails: true}, // The low byte of 3010.
	} {
		var out, errs buffer
		e := newEnv(&out, &errs)
		cmd := &patchCmd{env: e, Command: []string{"cmd", "/c", "exit", c.exitCode}, progress: e.newProgress()}
		cmd.request.Reboot = c.reboot

		err := cmd.runCommand(t.Context())
		if warns := strings.Contains(errs.String(), "--reboot"); (err != nil) != c.fails || warns != c.warns {
			t.Errorf("%+v: error %v, output %q", c, err, errs.String())
		}
	}
}
