package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/windows"

	"hacluster/internal/lease"
	"hacluster/internal/text"
	"hacluster/vip"
	"hacluster/vip/stack"
)

// selftest is `had selftest`. It shows on a real machine what the tests of had cannot: they run under wine.
type selftest struct {
	address netip.Prefix // a free one; invalid: the checks of addresses are left out
	to      io.Writer
	failed  int // checks
}

func selftestCommand() *cli.Command {
	v := &selftest{}
	return &cli.Command{Name: "selftest", Usage: "show whether this machine does what had needs",
		ArgsUsage: "[FREE-ADDRESS/PREFIX]",
		Description: "It takes a minute. It creates a service, an event and an address, and removes them. Run it before " +
			"the machine becomes a member, with an address of its network that nobody uses, for example 10.0.0.250/24.",
		Action: func(c *cli.Context) error {
			v.to = c.App.Writer
			if text := c.Args().First(); text != "" {
				var err error
				if v.address, err = netip.ParsePrefix(text); err != nil {
					return configError{fmt.Errorf("%w\n  what to do: write a free address with its prefix length, as in "+
						"10.0.0.250/24", err)}
				}
			}
			return v.run()
		}}
}

// left is the reason why a check was not made.
type left string

func (l left) Error() string { return string(l) }

// check prints one line. A check returns what it has seen.
func (v *selftest) check(name string, seen string, err error) {
	result := "ok"
	if _, not := err.(left); not {
		result = "-"
	} else if err != nil {
		result = "FAILED"
		v.failed++
	}
	if err != nil {
		seen = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	fmt.Fprintf(v.to, "%-7s %s: %s\n", result, name, seen)
}

func (v *selftest) run() error {
	host, _ := os.Hostname()
	w := windows.RtlGetVersion()
	fmt.Fprintf(v.to, "had selftest, %s\nhad %s on Windows %d.%d.%d, machine %s\n\n",
		time.Now().Format(time.RFC3339), version, w.MajorVersion, w.MinorVersion, w.BuildNumber, host)
	v.services()
	v.rights()
	if err := v.addresses(); err != nil {
		return err
	}
	fmt.Fprintln(v.to)
	if err := v.verdict(); err != nil {
		return err
	}
	if v.failed > 0 {
		fmt.Fprintf(v.to, "%d checks failed: do not rely on what they are about, and send this page to those who "+
			"maintain had.\n", v.failed)
		return childExit(exitFailed)
	}
	fmt.Fprintf(v.to, "No check failed.\n")
	return nil
}

// verdict says what a member on this machine does with the result.
func (v *selftest) verdict() error {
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
	fmt.Fprintf(v.to, "%s.\nWhen it is silent, another node replaces it after %v (with timing fast). "+
		"If had runs here, run %s.\n", lifetimes(known.Measured, counts), timefmt.Duration(t.TakeoverWait(0)),
		text.RestartAgentCommand)
	return nil
}

// lifetimes says what the last measurement is worth, which may be an earlier one.
func lifetimes(measured, counts bool) string {
	switch {
	case counts:
		return "The lifetime of addresses counts on this machine"
	case !measured:
		return "The lifetime of addresses is not measured on this machine: only the agent and its supervisor end a lease"
	}
	return "The lifetime of addresses does not count on this machine: only the agent and its supervisor end a lease"
}

// addresses does with an address what an agent does. It keeps how late the address was removed.
func (v *selftest) addresses() error {
	if !v.address.IsValid() {
		v.check("floating addresses", "", left("not tested: name a free address, as in had selftest 10.0.0.250/24"))
		return nil
	}
	k, err := stack.Open(slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer k.Close()
	s := vip.Spec{Address: v.address}
	by, taken, err := k.ARP.Conflict(context.Background(), s, time.Second)
	if here, e := k.VIPs.Present(s); here || errors.Is(e, vip.ErrForeign) { // the test would remove it
		err = errors.New("this machine has it: choose a free one")
	}
	if taken {
		err = fmt.Errorf("the machine with the hardware address %v has it: choose a free one", by.MAC)
	}
	if err != nil {
		v.check("floating addresses", "", err)
		return nil
	}
	defer k.VIPs.Remove(s)
	took, err := usable(k.VIPs, s)
	v.check("an added address is usable", fmt.Sprintf("after %v", took), err)
	if err != nil {
		return nil
	}
	v.neighbours(k, s)
	err = k.VIPs.Remove(s)
	v.check("it can be removed", "gone", err)
	if err != nil {
		return nil
	}
	created, err := vip.RenewalCreates(s)
	seen := "refused"
	if created {
		seen = "it creates the address; had notices that and removes it"
	}
	v.check("renewal of a missing address", seen, err)
	late, err := k.VIPs.MeasureExpiryDelay(s)
	v.check("an address that nobody renews is removed",
		fmt.Sprintf("up to %v after its lifetime", late.Round(time.Millisecond)), err)
	return vip.SaveExpiryDelay(late)
}

// usable adds an address and measures the time until a program can listen at it.
func usable(m *vip.Manager, s vip.Spec) (time.Duration, error) {
	began := time.Now()
	if err := m.Add(s, time.Minute); err != nil {
		return 0, err
	}
	for {
		l, err := net.Listen("tcp", netip.AddrPortFrom(s.Address.Addr(), 0).String())
		took := time.Since(began).Round(time.Millisecond)
		if err == nil {
			return took, l.Close()
		}
		if took > 10*time.Second {
			return took, err
		}
		time.Sleep(time.Millisecond)
	}
}

// watched is how long an administrator has to look at another machine.
const watched = 20 * time.Second

// neighbours announces the address. What other machines learn by that can be seen only there.
func (v *selftest) neighbours(k *stack.Stack, s vip.Spec) {
	link, err := k.VIPs.Resolve(s)
	if err == nil {
		err = k.ARP.Announce(s)
	}
	if err != nil {
		v.check("neighbours learn the address", "", err)
		return
	}
	v.check("neighbours learn the address", "", left(fmt.Sprintf("look yourself, within %v: on another machine of "+
		"the network that had pinged %s before, arp -a must show %v for it", watched, s.Address.Addr(), link.MAC)))
	time.Sleep(watched)
}
