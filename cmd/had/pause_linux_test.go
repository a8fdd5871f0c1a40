package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/lease"
	"hacluster/internal/guard/watchdog"
)

// L4: a tolerated pause triggers no watchdog, even if it begins just before the watchdog is fed.
func TestWatchdogsOutlastAToleratedPause(t *testing.T) {
	const idleAgent = 2 * time.Second // between two messages to the supervisor
	timing, err := lease.Derive(lease.Standard, lease.Filter, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	check := func(name string, timeout, interval time.Duration) {
		if interval+timing.PauseTolerance() >= timeout {
			t.Errorf("%s: fed every %s with a timeout of %s", name, interval, timeout)
		}
	}
	check("watchdog device", watchdog.DefaultTimeout, watchdog.FeedInterval(watchdog.DefaultTimeout))
	check("act loop", stallTimeout, idleAgent)
	for _, unit := range []string{"had.service", "had@.service"} {
		text, err := os.ReadFile(unit)
		if err != nil {
			t.Fatal(err)
		}
		var seconds int
		for line := range strings.Lines(string(text)) {
			fmt.Sscanf(line, "WatchdogSec=%d", &seconds)
		}
		t.Setenv("WATCHDOG_USEC", strconv.Itoa(seconds*1e6))
		check(unit, time.Duration(seconds)*time.Second, keepaliveInterval()+idleAgent)
	}
}
