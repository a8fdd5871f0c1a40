package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/windows"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/lease"
	"hacluster/vip"
)

func systemName() string {
	v := windows.RtlGetVersion()
	return fmt.Sprintf("Windows %d.%d.%d", v.MajorVersion, v.MinorVersion, v.BuildNumber)
}

// checkSystem runs the checks that need no address.
func (cmd *selftest) checkSystem(ctx context.Context) {
	cmd.checkServices(ctx)
	cmd.checkPermissions(ctx)
	cmd.check(ctx, selftestCheck{"links-refused", "had follows no junction or link of a service"}, checkLinks)
}

// checkLinks stores whether the agent may write saved sessions. If nothing can be observed, the previous result remains.
func checkLinks() finding {
	dir, err := os.MkdirTemp("", testServiceName)
	if err != nil {
		return finding{err: skipReason(err.Error())}
	}
	defer os.RemoveAll(dir)
	if err := fsutil.MakePrivateDir(dir); err != nil {
		return finding{err: skipReason(err.Error())}
	}

	err = servicefs.ProbeLinks(dir)
	if errors.Is(err, servicefs.ErrCannotProbe) {
		return finding{err: skipReason("saved sessions move only after this check has passed; " + err.Error())}
	}
	saveErr := servicefs.SaveSelftest(err == nil)
	return finding{seen: "yes, so saved sessions can move", err: errors.Join(err, saveErr)}
}

// checkRenewalOfMissing observes whether a late renewal brings back a removed address.
var checkRenewalOfMissing = func(s vip.Spec) finding {
	created, err := vip.RenewalCreates(s)
	if created {
		return finding{seen: "the renewal creates the address, which had detects and removes", err: err}
	}
	return finding{seen: "refused", err: err}
}

// printTakeoverTime prints how the measured expiry delay of VIPs affects a takeover from this machine.
func printTakeoverTime(out io.Writer) {
	if err := describeTakeoverTime(out); err != nil {
		fmt.Fprintf(out, "Failed to compute the failover time: %v.\n", err)
	}
}

func describeTakeoverTime(out io.Writer) error {
	known, err := vip.LoadExpiryDelay()
	if err != nil {
		return err
	}
	t, err := lease.Derive(lease.Fast, lease.Filter, lease.Overrides{})
	if err != nil {
		return err
	}
	late, counts := known.Slack()
	if t, err = t.WithoutFilter(late); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s.\nIf this node becomes unreachable, another node takes over after %v (with timing "+
		"\"fast\"). If had is running "+
		"on this node, run %s.\n", describeLifetimes(known.Measured, counts), timefmt.Duration(t.TakeoverWait(0)),
		text.RestartAgentCommand)
	return nil
}

// describeLifetimes describes the latest measurement of VIP lifetimes, which may come from an earlier
// self-test.
func describeLifetimes(measured, counts bool) string {
	switch {
	case counts:
		return "Address lifetimes are enforced on this machine"
	case !measured:
		return "Address lifetimes have not been measured on this machine, so only the agent and its " +
			"supervisor enforce the lease"
	}
	return "Address lifetimes are not reliable on this machine, so only the agent and its supervisor enforce the lease"
}
