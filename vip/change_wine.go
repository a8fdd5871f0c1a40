//go:build windows && wine

package vip

import (
	"net/netip"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/windows"
)

// Wine has no calls that change addresses. With the build tag "wine", which only tests use, the program ip of the Linux
// host changes them. That shows the order of things, and is no evidence for Windows.

func initAddress(*windows.MibUnicastIpAddressRow) error { return nil }

func createAddress(r *windows.MibUnicastIpAddressRow) error { return ip("replace", r) }

// renewals are under way, by address. Windows renews at once. Wine needs up to a second to start the program: an agent
// that waited for it would be taken for a frozen one.
var renewals struct {
	sync.Mutex
	ends map[netip.Addr]chan struct{}
}

func renewAddress(r *windows.MibUnicastIpAddressRow) error {
	renewals.Lock()
	defer renewals.Unlock()
	a, next := fromSockaddr(r.Address), *r
	if renewals.ends[a] != nil {
		return nil // the next one counts
	}
	if renewals.ends == nil {
		renewals.ends = map[netip.Addr]chan struct{}{}
	}
	end := make(chan struct{})
	renewals.ends[a] = end
	go func() {
		defer close(end)
		_ = ip("change", &next)
		renewals.Lock()
		defer renewals.Unlock()
		delete(renewals.ends, a)
	}()
	return nil
}

// deleteAddress waits for a renewal, which would bring the address back.
func deleteAddress(r *windows.MibUnicastIpAddressRow) error {
	renewals.Lock()
	end := renewals.ends[fromSockaddr(r.Address)]
	renewals.Unlock()
	if end != nil {
		<-end
	}
	return ip("del", r)
}

// ip runs the program, and waits until the table shows the result: nothing else reports it.
func ip(verb string, r *windows.MibUnicastIpAddressRow) error {
	on := windows.MibIfRow2{InterfaceIndex: r.InterfaceIndex}
	if err := windows.GetIfEntry2Ex(windows.MibIfEntryNormal, &on); err != nil {
		return err
	}
	own := row{MibUnicastIpAddressRow: *r}
	args := []string{"/unix", "/usr/sbin/ip", "address", verb,
		netip.PrefixFrom(own.addr(), int(r.OnLinkPrefixLength)).String(), "dev", windows.UTF16ToString(on.Alias[:])}
	if verb != "del" {
		args = append(args, "valid_lft", strconv.Itoa(int(r.ValidLifetime)), "preferred_lft", "0")
	}
	_ = exec.Command("start", args...).Run()
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		there, err := find(own.addr())
		if err != nil || (len(there) > 0) == (verb != "del") {
			return err
		}
	}
	return nil
}
