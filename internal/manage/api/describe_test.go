package api

import (
	"testing"

	"hacluster/internal/core/cluster"
)

func TestQuoteCommand(t *testing.T) {
	for want, command := range map[string][]string{
		"ssh root@{address} 'apt-get -y upgrade && reboot'": {"ssh", "root@{address}", "apt-get -y upgrade && reboot"},
		"sh -c 'echo broken; exit 3'":                       {"sh", "-c", "echo broken; exit 3"},
		`echo 'it'\''s' ''`:                                 {"echo", "it's", ""},
	} {
		if got := QuoteCommand(command); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestDescribeTurn(t *testing.T) {
	for step, want := range map[cluster.RollingStep]string{
		cluster.RollingWaiting: "n1 is next", cluster.RollingDraining: "n1 is draining",
		cluster.RollingFree:     "n1 is ready for the command",
		cluster.RollingRunning:  "the command is running for n1",
		cluster.RollingRan:      "the command for n1 has finished",
		cluster.RollingResuming: "n1 is resuming",
		cluster.RollingReady:    "n1 is ready", cluster.RollingDone: "n1 is done", cluster.RollingFailed: "n1 has failed",
	} {
		if got := DescribeTurn(cluster.RollingTurn{Node: "n1", Step: step}); got != want {
			t.Errorf("step %q: got %s, want %s", step, got, want)
		}
	}
}
