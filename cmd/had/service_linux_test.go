package main

import (
	"strings"
	"testing"

	"github.com/coreos/go-systemd/v22/dbus"
)

func TestClassifyStop(t *testing.T) {
	for _, c := range []struct {
		jobs      string // UNIT:TYPE
		hasExited bool
		want      stopKind
	}{
		{"had.service:stop", false, stopIndefinitely},
		{"had.service:restart", false, stopForRestart},
		{"", false, stopIndefinitely},
		{"tomcat10.service:stop", true, stopForRestart},
		{"had.service:stop shutdown.target:start reboot.target:start", false, stopForReboot},
		{"had.service:stop shutdown.target:start reboot.target:start", true, stopForReboot},
		{"had.service:stop shutdown.target:start poweroff.target:start", false, stopIndefinitely},
	} {
		var jobs []dbus.JobStatus
		for job := range strings.FieldsSeq(c.jobs) {
			unit, kind, _ := strings.Cut(job, ":")
			jobs = append(jobs, dbus.JobStatus{Unit: unit, JobType: kind})
		}
		if got := classifyStop(jobs, unitName, c.hasExited); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
